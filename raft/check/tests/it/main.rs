//! Checks every model to its bound, and that every broken variant is detected. The gate allows 90 seconds in all.

mod credits;
mod escrow;
mod lease;
mod live;
mod objects;
mod replace;
mod scan;
mod slots;
