//! Tests of storage backends: the conformance suite and the local backend's further guarantees.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod capabilities;
mod conformance;
mod credits;
mod cuts;
mod escapes;
mod fence;
mod fixtures;
mod freezes;
mod full_disk;
mod guards;
mod hidden_folder;
mod inheritance;
mod kills;
mod listings;
mod made;
mod marker;
mod moved_away;
mod names;
mod owner;
mod power_cuts;
mod publish_races;
mod reading;
mod rename_races;
mod scan;
mod spared_calls;
mod special_files;
mod swaps;
