//! Keeps this node out of the cluster once a peer has proved that its data folder is a copy.
//!
//! Often only one peer has the proof. Without this record, the copy could form a quorum with the others.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use flotilla_model::NodeId;
use parking_lot::Mutex;

use crate::blocking;
use crate::folder::{self, Lineage};

/// A node recognises a final refusal by these words, so they must be the same in all releases.
const FINAL: &str = "this data folder stays refused";

/// Returns the message that refuses the data folder of `node` for good. `proof` must be one that no intact node gives.
pub(super) fn final_refusal(node: NodeId, proof: &str) -> String {
    format!(
        "{proof}; {FINAL}: if node {node} runs elsewhere, only stop this copy; otherwise use the node's newest data \
         folder if it still exists, or else remove the node (flotilla cluster remove {node}), and join it afresh with \
         an empty data folder (flotilla cluster token, flotilla join)"
    )
}

/// The final refusal of this node's data folder, if there is one.
pub struct Exclusion {
    reason: OnceLock<String>,
    /// The lock serializes writes to the file.
    file: Arc<Mutex<PathBuf>>,
}

impl Exclusion {
    /// `file` is where `lineage` is stored.
    pub(super) fn new(file: PathBuf, lineage: &Lineage) -> Self {
        let reason = lineage.refusal.clone().map_or_else(OnceLock::new, OnceLock::from);
        Exclusion { reason, file: Arc::new(Mutex::new(file)) }
    }

    /// Fails with the peer's message if this node must not take part in the cluster.
    pub fn check(&self) -> Result<(), String> {
        self.reason.get().cloned().map_or(Ok(()), Err)
    }

    /// Excludes this node if a peer's `refusal` is final. The write completes even if this future is dropped.
    pub(super) async fn record(&self, refusal: &str, lineage: &Lineage) {
        if !refusal.contains(FINAL) {
            return;
        }

        let reason = self.reason.get_or_init(|| refusal.to_owned());
        let lineage = Lineage { refusal: Some(reason.clone()), ..lineage.clone() };
        let file = Arc::clone(&self.file);
        let written = blocking::run(move || folder::write_value(&file.lock(), &lineage).map_err(io::Error::other));
        if let Err(error) = written.await {
            tracing::error!(%error, "the refusal of this data folder cannot be saved: do not start this node again");
        }
    }
}
