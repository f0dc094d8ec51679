//! What the health routes ask of the node.

/// Whether this node may be sent logins.
pub trait Readiness: Send + Sync + 'static {
    /// Why not; empty: ready.
    fn reasons(&self) -> Vec<String>;
}
