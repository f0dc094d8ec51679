//! The backup file, which both the service and the command line write.

pub mod file;
pub mod history;
pub mod seal;
#[cfg(test)]
mod tests;
