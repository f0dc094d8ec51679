//! Verifies and spends the one-time codes of users and admins (protocol rule 19.2).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use flotilla_auth::{Secret, totp};
use flotilla_cluster::{Cluster, new_request_id};
use flotilla_model::command::LoginCommand;
use flotilla_model::{Command, CommandId, LogIndex, Refusal, SealedSecret, Totp, TotpOwner};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The number of wrong codes after which the delay begins. It doubles with each further one.
const FREE_GUESSES: u32 = 5;
const FIRST_DELAY: Duration = Duration::from_secs(30);
const MAX_DELAY: Duration = Duration::from_secs(3_600);
/// How long wrong codes are remembered after the last one.
const RETENTION: Duration = Duration::from_secs(24 * 3_600);

/// Encrypts and decrypts secrets with the cluster key.
pub trait Sealer: Send + Sync + std::fmt::Debug {
    fn seal(&self, name: &str, plain: &Secret) -> Result<Vec<u8>, String>;
    fn unseal(&self, secret: &SealedSecret) -> Result<Secret, String>;
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodeError {
    #[error("a one-time code is needed, but no secret is set for it")]
    NoSecret,
    #[error("the one-time code is wrong")]
    Wrong,
    #[error("the one-time code was used before: wait for the next one")]
    Used,
    #[error("too many wrong one-time codes: try again in {seconds} s")]
    Throttled { seconds: u16 },
    #[error("{0}")]
    Unavailable(String),
}

/// A node's verifier of one-time codes.
#[derive(Debug)]
pub struct Codes {
    pub sealer: Arc<dyn Sealer>,
    /// At most one row per enrolled owner. Only a client with the first credential can cause one.
    failures: Mutex<BTreeMap<TotpOwner, Failures>>,
}

#[derive(Debug)]
struct Failures {
    /// The enrolment's revision. A new secret starts without failures.
    revision: LogIndex,
    count: u32,
    last: Instant,
}

impl Codes {
    pub fn new(sealer: Arc<dyn Sealer>) -> Arc<Codes> {
        Arc::new(Codes { sealer, failures: Mutex::default() })
    }

    /// Verifies a code and spends it in the log. Returns the enrolment's revision.
    pub async fn spend(
        &self,
        cluster: &dyn Cluster,
        owner: TotpOwner,
        code: &[u8],
        wait: Duration,
    ) -> Result<LogIndex, CodeError> {
        cluster.refusal_barrier(wait).await.map_err(unavailable)?;
        let state = cluster.state();
        let (row, sealed) = state.totp(&owner).zip(state.secret(&owner.secret_name())).ok_or(CodeError::NoSecret)?;
        let step = self.verify(row, &self.sealer.unseal(sealed).map_err(unavailable)?, code)?;
        let command = Command::Login(LoginCommand::UseCode { owner, revision: row.revision, step });
        let spent = cluster.submit(CommandId::Request(new_request_id()), "login", command, wait).await;
        match spent.map_err(unavailable)?.reply {
            Ok(_) => Ok(row.revision),
            Err(Refusal::Invalid(_)) => Err(CodeError::Used),
            Err(refusal) => Err(unavailable(refusal)),
        }
    }

    /// Returns the code's step. One lock covers the check and the count, so parallel guesses gain nothing.
    fn verify(&self, row: &Totp, secret: &Secret, code: &[u8]) -> Result<u64, CodeError> {
        let mut failures = self.failures.lock();
        failures.retain(|_, known| known.last.elapsed() < RETENTION);
        let known = failures.get(&row.owner).filter(|known| known.revision == row.revision);
        if let Some(left) = known.and_then(Failures::delay_left) {
            return Err(CodeError::Throttled { seconds: left.as_secs() as u16 + 1 });
        }
        let count = known.map_or(0, |known| known.count) + 1;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        match totp::matching_step(secret, code, now.as_secs()) {
            Some(step) if step <= row.last_step => Err(CodeError::Used),
            Some(step) => {
                failures.remove(&row.owner);
                Ok(step)
            }
            None => {
                failures.insert(row.owner.clone(), Failures { revision: row.revision, count, last: Instant::now() });
                Err(CodeError::Wrong)
            }
        }
    }
}

impl Failures {
    fn delay_left(&self) -> Option<Duration> {
        let doublings = self.count.checked_sub(FREE_GUESSES)?.min(16);
        (FIRST_DELAY * 2_u32.pow(doublings)).min(MAX_DELAY).checked_sub(self.last.elapsed())
    }
}

fn unavailable(error: impl ToString) -> CodeError {
    CodeError::Unavailable(error.to_string())
}
