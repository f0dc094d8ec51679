//! The trait through which the health endpoints learn whether the node is ready.

/// Reports whether this node is ready for logins.
pub trait Readiness: Send + Sync + 'static {
    /// Returns the reasons why the node is not ready. An empty list means ready.
    fn reasons(&self) -> Vec<String>;
}
