//! openraft's async runtime: tokio, with seeded random numbers in the simulation.

#[cfg(not(feature = "simulation"))]
pub use openraft::impls::TokioRuntime as Runtime;

#[cfg(feature = "simulation")]
pub mod seeded;
#[cfg(feature = "simulation")]
pub use seeded::SeededRuntime as Runtime;
