//! Decides which upload mode is in force for a user on a storage.

use flotilla_model::{Rules, UploadMode};

/// What a node and a storage say about the mode.
#[derive(Clone, Copy, Debug)]
pub struct UploadPlace {
    pub node_mode: UploadMode,
    pub has_sync_hook: bool,
    /// Whether files are encrypted or in an object store.
    pub has_versions: bool,
}

/// The reason why a user's `direct` acts as `whole`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DirectObstacle {
    #[error("its files are encrypted or in an object store")]
    Storage,
    #[error("a synchronous hook checks uploads")]
    Hook,
}

impl UploadPlace {
    pub fn mode(self, rules: &Rules) -> UploadMode {
        match UploadMode::parse(&rules.upload_mode) {
            // Only the node's own setting may show a file before the operator's scanner has seen it.
            Some(UploadMode::Direct) if self.direct_obstacle().is_some() => UploadMode::Whole,
            None if self.node_mode == UploadMode::Direct && self.has_versions => UploadMode::Whole,
            mode => mode.unwrap_or(self.node_mode),
        }
    }

    pub fn direct_obstacle(self) -> Option<DirectObstacle> {
        if self.has_versions {
            return Some(DirectObstacle::Storage);
        }
        self.has_sync_hook.then_some(DirectObstacle::Hook)
    }
}
