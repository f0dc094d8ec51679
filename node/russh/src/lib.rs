//! The published russh with the changes in `changes/`. `build.rs` writes the source.
// Its own tests are not built.
#![cfg(not(test))]
#![allow(warnings, clippy::all, macro_expanded_macro_exports_accessed_by_absolute_paths)]

include!(concat!(env!("OUT_DIR"), "/src/lib_inner.rs"));
