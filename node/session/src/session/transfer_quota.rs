//! Charges each read and write to this node's share of the user's transfer quota (protocol rule 20.1).

use std::sync::Arc;
use std::time::Duration;

use flotilla_model::command::{ExchangeShare, RulesCommand, RulesStep};
use flotilla_model::{Command, CommandOutput, Direction, State, TransferQuota, User};
use tokio::sync::OwnedMutexGuard;

use crate::rules::wall_time;
use crate::{FileError, Session};

/// The time after which a node returns the rest of a share, so that other nodes can use it.
const SHARE_LIFETIME: Duration = Duration::from_secs(1);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a node asks for a share that other nodes take first.
const MAX_ATTEMPTS: usize = 8;

#[derive(Default)]
pub(crate) struct Share {
    /// The bytes that are left, or `None` if the node holds no share.
    left: Option<u64>,
    /// The quota under which the share was taken. It is not used under another one.
    quota: TransferQuota,
    /// Whether a task waits to return the share.
    has_timer: bool,
}

impl Share {
    fn take(&mut self, quota: TransferQuota, bytes: u64) -> bool {
        let rest = self.left.filter(|_| self.quota == quota).and_then(|left| left.checked_sub(bytes));
        self.left = rest.or(self.left);
        rest.is_some()
    }
}

impl Session {
    /// Charges bytes before they are stored or sent.
    ///
    /// Only users with a transfer quota are counted. The bytes of a transfer that fails later stay charged. A copy that
    /// a client requests on the server is charged in both directions.
    pub(crate) async fn charge_transfer(&self, direction: Direction, bytes: usize) -> Result<(), FileError> {
        if !self.has_transfer_quota || bytes == 0 {
            return Ok(());
        }
        let _job = self.connection.job();
        let mut share = Arc::clone(&self.meter.shares[direction as usize]).lock_owned().await;
        self.check()?;
        let quota = self.user_record()?.rules.transfer_quota;
        if !quota.is_limited() || share.take(quota, bytes as u64) {
            return Ok(());
        }
        // A task runs the exchange, because its outcome must reach the share even if the request is dropped.
        let refill = tokio::spawn(self.arc().refill(share, direction, bytes as u64));
        refill.await.map_err(|_| self.session_over_error())?
    }

    /// Takes a new share, and charges `bytes` to it.
    async fn refill(
        self: Arc<Self>,
        mut share: OwnedMutexGuard<Share>,
        direction: Direction,
        bytes: u64,
    ) -> Result<(), FileError> {
        for _ in 0..MAX_ATTEMPTS {
            if share.left.is_none() && !self.await_free_bytes(direction, bytes).await? {
                break;
            }
            let quota = self.user_record()?.rules.transfer_quota;
            share.quota = quota;
            self.exchange(&mut share, direction, bytes).await?;
            if share.take(quota, bytes) {
                if !std::mem::replace(&mut share.has_timer, true) {
                    tokio::spawn(self.return_later(direction));
                }
                return Ok(());
            }
        }
        self.check()?;
        Err(FileError::QuotaExceeded("transfer quota exceeded: other transfers hold the rest of it".into()))
    }

    /// Waits while other shares hold the bytes, and returns whether they are free. Fails if they are used.
    async fn await_free_bytes(&self, direction: Direction, bytes: u64) -> Result<bool, FileError> {
        let user = self.require_transfer_bytes(direction, bytes).await?;
        let is_decided = |state: &State| {
            let (usage, quota) = (state.transfer_usage(&user, wall_time()), &user.rules.transfer_quota);
            usage.taken().left(quota, direction) >= bytes || usage.used.left(quota, direction) < bytes
        };
        let is_free = self.await_state(is_decided).await;
        self.require_transfer_bytes(direction, bytes).await.map(|_| is_free)
    }

    /// Refuses an OPEN if the quota is used up.
    pub async fn check_transfer_quota(&self, direction: Direction) -> Result<(), FileError> {
        self.check_transfer_bytes(direction, 1).await
    }

    /// Fails unless the quota has `bytes` left. It reserves nothing.
    pub async fn check_transfer_bytes(&self, direction: Direction, bytes: u64) -> Result<(), FileError> {
        if self.has_transfer_quota { self.require_transfer_bytes(direction, bytes).await.map(drop) } else { Ok(()) }
    }

    /// Fails unless `bytes` are unused, and returns the record that was checked.
    async fn require_transfer_bytes(&self, direction: Direction, bytes: u64) -> Result<Arc<User>, FileError> {
        let check = || {
            let user = self.user_record()?;
            match self.state().transferred(&user, wall_time()).left(&user.rules.transfer_quota, direction) {
                left if left >= bytes => Ok(user),
                left => Err(FileError::QuotaExceeded(format!("transfer quota exceeded: {left} bytes are left"))),
            }
        };
        if let Ok(user) = check() {
            return Ok(user);
        }
        // This node may not have applied a reset yet.
        let barrier = self.services.cluster.refusal_barrier(BARRIER_TIMEOUT).await;
        barrier.map_err(|why| FileError::Unavailable(why.to_string()))?;
        check()
    }

    async fn exchange(&self, share: &mut Share, direction: Direction, needed: u64) -> Result<(), FileError> {
        let unused = share.left.take().unwrap_or(0);
        let step = RulesStep::ExchangeShare(ExchangeShare { incarnation: self.incarnation, direction, unused, needed });
        if let CommandOutput::TransferShare(bytes @ 1..) = self.submit_rules(step).await? {
            share.left = Some(bytes);
        }
        Ok(())
    }

    pub(crate) async fn submit_rules(&self, step: RulesStep) -> Result<CommandOutput, FileError> {
        let command = Command::Rules(RulesCommand { username: self.username.clone(), role: None, step });
        self.submit(command).await?.reply.map_err(|refusal| FileError::SessionOver(refusal.to_string()))
    }

    async fn return_later(self: Arc<Self>, direction: Direction) {
        tokio::time::sleep(SHARE_LIFETIME).await;
        self.meter.shares[direction as usize].lock().await.has_timer = false;
        self.return_share(direction).await;
    }

    /// Returns the node's shares, so that the counters are exact when the session is closed.
    pub(crate) async fn return_shares(&self) {
        tokio::join!(self.return_share(Direction::Upload), self.return_share(Direction::Download));
    }

    async fn return_share(&self, direction: Direction) {
        let mut share = self.meter.shares[direction as usize].lock().await;
        if share.left.is_some() {
            // An error means that the lease or the user is gone, and the share with it.
            let _ = self.exchange(&mut share, direction, 0).await;
        }
    }
}
