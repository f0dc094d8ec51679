//! Checks every model up to its bound, and that every deliberately broken rule is detected. Together these tests have a
//! time budget of 90 seconds.

mod blobs;
mod collect;
mod credits;
mod delivery;
mod escrow;
mod folders;
mod lease;
mod live;
mod objects;
mod renames;
mod replace;
mod scan;
mod slots;
