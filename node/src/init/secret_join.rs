//! `flotilla join --with-secret`: asks the contacts again and again, until a member admits this machine.
//!
//! No refusal is final. The operator may yet remove the old node of this name, or a member may get a newer file.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail};
use flotilla_raft::{JoinRequest, JoinResponse, JoinSecret, ProvenResponse, SecretJoinError, Welcome};
use tokio::time::{Instant, sleep};

use super::contacts;
use crate::authority::wall_ms;
use crate::join_secret;

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// One run prints each reason once, and at most this many. Some contain a changing number, and would fill the log.
const MAX_REASONS: usize = 100;

/// One machine's attempts to join.
pub(super) struct SecretJoin<'a> {
    pub secret_file: &'a Path,
    pub contacts: &'a [String],
    pub key_pem: &'a str,
    pub request: JoinRequest,
}

/// What the attempts have found so far.
#[derive(Default)]
struct Progress {
    printed: BTreeSet<String>,
    has_found_node: bool,
}

impl Progress {
    /// Prints a reason at its first occurrence, because the operator may have to act while this command waits.
    fn report(&mut self, reason: String) {
        if self.printed.len() < MAX_REASONS && self.printed.insert(reason.clone()) {
            eprintln!("waiting: {reason}");
        }
    }
}

impl SecretJoin<'_> {
    /// Returns the cluster's id and its welcome.
    pub async fn run(&self, time: Duration) -> Result<(String, Welcome)> {
        let end = Instant::now() + time;
        let mut progress = Progress::default();
        loop {
            if let Some(admitted) = self.ask_all(&mut progress).await? {
                return Ok(admitted);
            }
            if Instant::now() + RETRY_DELAY > end {
                break;
            }
            sleep(RETRY_DELAY).await;
        }

        if !progress.has_found_node {
            bail!(
                "no node answers: a new cluster needs `flotilla init` on one machine, and then its start. \
                If all nodes have lost their data, restore a backup on the first node with `flotilla backup restore`. \
                See \"All volumes are lost\" in docs/kubernetes.md"
            );
        }
        bail!("no node let this machine in within {} s: mend the cause, and run the same command again", time.as_secs())
    }

    async fn ask_all(&self, progress: &mut Progress) -> Result<Option<(String, Welcome)>> {
        let secret = join_secret::read(self.secret_file)?;

        let mut addresses = Vec::new();
        for contact in self.contacts {
            match contacts::addresses(contact).await {
                Ok(found) => addresses.extend(found),
                Err(error) => progress.report(format!("{contact}: {error}")),
            }
        }

        for address in addresses {
            let answer = self.ask(address, &secret).await;
            progress.has_found_node |= !matches!(answer, Err(SecretJoinError::Unanswered(_)));
            match answer {
                Ok(ProvenResponse { cluster_id, response: JoinResponse::Welcome(welcome) }) => {
                    return Ok(Some((cluster_id, *welcome)));
                }
                Ok(ProvenResponse { response: JoinResponse::Refused { why, .. }, .. }) => {
                    progress.report(format!("{address} refuses: {why}"));
                }
                Err(error) => progress.report(format!("{address}: {error}")),
            }
        }
        Ok(None)
    }

    async fn ask(&self, address: SocketAddr, secret: &JoinSecret) -> Result<ProvenResponse, SecretJoinError> {
        let request = JoinRequest { wall_ms: wall_ms(), ..self.request.clone() };
        flotilla_raft::join_with_secret(address, secret, self.key_pem, request).await
    }
}
