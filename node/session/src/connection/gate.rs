//! The gate of a connection, a switch that stops all its IO permanently. Closing the gate is called a cut.
//!
//! Every socket write, and every system call made for the client, checks the gate first (protocol rules 2.3 and 3.2).

use std::io;
use std::sync::{Arc, OnceLock};
use std::task::Waker;
use std::time::Duration;

use flotilla_cluster::Lease;
use flotilla_model::CutReason;
use flotilla_vfs::{Guard, Stopped};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The maximum number of tasks per connection that register to be woken when it is ended by force, such as its reader
/// and its writer.
const MAX_WAKERS: usize = 8;

/// The reason why the server ended a connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndReason {
    #[error("{}", cut_text(*.0))]
    Cut(CutReason),
    #[error("this node lost its lease in the cluster")]
    LeaseLost,
    #[error("the client's machine did not answer while another login needed the session")]
    Silent,
    #[error("idle for too long")]
    Idle,
    #[error("the client's machine does not answer any more")]
    Lost,
    #[error("this node is shutting down")]
    Drained,
    #[error("{0}")]
    Other(String),
}

fn cut_text(reason: CutReason) -> &'static str {
    match reason {
        CutReason::UserDisabled => "the user was disabled",
        CutReason::UserDeleted => "the user was deleted",
        CutReason::UserChanged => "the user's rights or limits changed",
        CutReason::CredentialChanged => "the user's credentials changed",
        CutReason::SessionLimitLowered => "the session limit was lowered",
        CutReason::QuotaLowered => "the quota was lowered",
        CutReason::Killed => "an administrator ended the session",
        CutReason::FilesMoving => "the files are being moved to another storage",
        CutReason::AccessEnded => "the login or the link has ended",
        CutReason::OwnerNeedsSlot => "the link's owner needed the session",
        CutReason::EpochEnded => "this node lost its lease in the cluster",
    }
}

type AbortHook = Box<dyn Fn() + Send + Sync>;

/// Identifies a hook that [`Gate::add_abort`] has registered. Removing the hook consumes it, because a later hook
/// may get the same number.
pub struct AbortId(usize);

/// Whether socket writes are blocked, and the time at which they last progressed or began to block.
#[derive(Clone, Copy)]
struct SendState {
    progressed: Instant,
    blocked: bool,
}

/// Stops all IO of one connection once the server ends it by force or the node loses its lease in the cluster.
///
/// The lease is checked only after a successful login, so the handshake works without one.
pub struct Gate {
    lease: OnceLock<Arc<Lease>>,
    ended: OnceLock<EndReason>,
    /// The progress of socket writes. The lock is held during each write's system call, and while [`Self::cut`] resets
    /// the connection.
    sending: Mutex<SendState>,
    /// The hooks that reset the connection's sockets. They are changed and run only while `sending` is locked.
    aborts: Mutex<Vec<Option<AbortHook>>>,
    wakers: Mutex<Vec<Waker>>,
    changed: tokio::sync::Notify,
}

impl Default for Gate {
    fn default() -> Self {
        Gate {
            lease: OnceLock::new(),
            ended: OnceLock::new(),
            sending: Mutex::new(SendState { progressed: Instant::now(), blocked: false }),
            aborts: Mutex::default(),
            wakers: Mutex::new(Vec::new()),
            changed: tokio::sync::Notify::new(),
        }
    }
}

impl Gate {
    pub fn new() -> Arc<Self> {
        Arc::new(Gate::default())
    }

    /// Registers a hook that resets one socket when the gate closes. If the gate is already closed, the hook runs at
    /// once.
    ///
    /// The hook runs under the gate's lock, so it must not block or call the gate.
    pub fn add_abort(&self, hook: AbortHook) -> AbortId {
        let _no_write_runs = self.sending.lock();
        if self.ended.get().is_some() {
            hook();
        }
        let mut aborts = self.aborts.lock();
        let index = aborts.iter().position(Option::is_none).unwrap_or_else(|| {
            aborts.push(None);
            aborts.len() - 1
        });
        aborts[index] = Some(hook);
        AbortId(index)
    }

    /// Unregisters a hook that resets a socket. If the gate is just being closed, first waits until the hook has run.
    pub fn remove_abort(&self, AbortId(index): AbortId) {
        // A socket's own task may see the lease's end first. An orderly close would then deliver the queued data.
        if self.lease_is_over() {
            self.cut(EndReason::LeaseLost);
        }

        let _no_cut_runs = self.sending.lock();
        self.aborts.lock()[index] = None;
    }

    /// Sets the lease under which the session was admitted. All later checks include it.
    pub(crate) fn set_lease(&self, lease: Arc<Lease>) {
        let _ = self.lease.set(lease);
    }

    pub fn lease(&self) -> Option<&Arc<Lease>> {
        self.lease.get()
    }

    /// Fails if the connection was ended by force or the node's lease is over. Call it directly before each system call
    /// or backend request.
    pub fn check(&self) -> Result<(), EndReason> {
        if let Some(reason) = self.ended.get() {
            return Err(reason.clone());
        }
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("lease-timer-only") {
            return Ok(());
        }
        if self.lease_is_over() { Err(EndReason::LeaseLost) } else { Ok(()) }
    }

    fn lease_is_over(&self) -> bool {
        self.lease.get().is_some_and(|lease| lease.check().is_err())
    }

    pub fn is_open(&self) -> bool {
        self.check().is_ok()
    }

    /// Returns the reason why the server ended the connection, if it has done so.
    pub fn ended(&self) -> Option<&EndReason> {
        self.ended.get()
    }

    /// Runs a non-blocking socket write, or fails with `ConnectionAborted` if the gate is closed.
    ///
    /// The check and the write hold the same lock as [`Self::cut`], so no write starts after that method has returned.
    pub fn write(&self, syscall: impl FnOnce() -> io::Result<usize>) -> io::Result<usize> {
        let mut sending = self.sending.lock();
        if let Err(reason) = self.check() {
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, reason.to_string()));
        }
        let written = syscall();
        match &written {
            Ok(0) => {}
            Ok(_) => *sending = SendState { progressed: Instant::now(), blocked: false },
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && !sending.blocked => {
                *sending = SendState { progressed: Instant::now(), blocked: true };
            }
            Err(_) => {}
        }
        written
    }

    /// Returns how long the send queue has been blocked, or `None` if it is not blocked.
    pub fn stalled(&self) -> Option<Duration> {
        let sending = *self.sending.lock();
        sending.blocked.then(|| sending.progressed.elapsed())
    }

    /// Closes the gate permanently and resets the connection. Later calls do nothing.
    pub fn cut(&self, reason: EndReason) {
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("no-revoke") && matches!(reason, EndReason::Cut(_)) {
            return;
        }
        {
            // A task that sees the cut waits on this lock, so it cannot close the socket gracefully before the reset.
            let _no_write_runs = self.sending.lock();
            if self.ended.set(reason).is_err() {
                return;
            }
            self.aborts.lock().iter().flatten().for_each(|abort| abort());
        }
        for waker in self.wakers.lock().drain(..) {
            waker.wake();
        }
        self.changed.notify_waiters();
    }

    /// Registers a waker to be woken when the gate closes. A socket's `poll_*` methods call this before they return
    /// `Pending`.
    pub fn register(&self, waker: &Waker) {
        if self.ended.get().is_some() {
            return waker.wake_by_ref();
        }
        let mut wakers = self.wakers.lock();
        if !wakers.iter().any(|known| known.will_wake(waker)) {
            if wakers.len() == MAX_WAKERS {
                wakers.remove(0).wake();
            }
            wakers.push(waker.clone());
        }
        drop(wakers);
        if self.ended.get().is_some() {
            waker.wake_by_ref();
        }
    }

    /// Waits until the server ends the connection, and returns the reason.
    pub async fn closed(&self) -> EndReason {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if let Some(reason) = self.ended.get() {
                return reason.clone();
            }
            changed.await;
        }
    }
}

impl Guard for Gate {
    fn check(&self) -> Result<(), Stopped> {
        #[cfg(feature = "planted-bugs")]
        if flotilla_model::planted::is("check-at-dispatch") {
            return if self.ended.get().is_some() { Err(Stopped) } else { Ok(()) };
        }
        Gate::check(self).map_err(|_| Stopped)
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        if self.lease_is_over() { Err(Stopped) } else { Ok(()) }
    }
}
