//! Test implementations of `Guard`, which the storage checks before each system call. They count the calls, stop the
//! operation at a chosen call, or run an action just before it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use flotilla_vfs::{Guard, GuardRef, Stopped};

/// A guard that allows the first `allowed` system calls and then stops the operation.
pub struct StopAfter {
    allowed: usize,
    asked: AtomicUsize,
}

impl StopAfter {
    pub fn new(allowed: usize) -> Arc<Self> {
        Arc::new(Self { allowed, asked: AtomicUsize::new(0) })
    }

    /// How many checks were made, refused ones included.
    pub fn asked(&self) -> usize {
        self.asked.load(Ordering::SeqCst)
    }

    pub fn has_stopped(&self) -> bool {
        self.asked() > self.allowed
    }
}

impl Guard for StopAfter {
    fn check(&self) -> Result<(), Stopped> {
        let before = self.asked.fetch_add(1, Ordering::SeqCst);
        if before < self.allowed { Ok(()) } else { Err(Stopped) }
    }
}

type Action = Box<dyn FnOnce() + Send>;

/// A guard that runs an action just before system call number `at`, counted from 0, and then allows that call. If
/// `only_that_call` is set, it refuses all later calls.
pub struct Interrupt {
    at: usize,
    only_that_call: bool,
    asked: AtomicUsize,
    action: Mutex<Option<Action>>,
}

impl Interrupt {
    /// Creates a guard that runs `action` before system call number `at`, to simulate a concurrent session.
    pub fn meanwhile(at: usize, action: impl FnOnce() + Send + 'static) -> Arc<Self> {
        Self::new(at, false, action)
    }

    /// Creates a guard that simulates a thread freezing between its lease check and system call number `at`. `action`
    /// runs during the freeze. That call then proceeds, and later ones are refused as if the lease had expired.
    pub fn frozen(at: usize, action: impl FnOnce() + Send + 'static) -> Arc<Self> {
        Self::new(at, true, action)
    }

    fn new(at: usize, only_that_call: bool, action: impl FnOnce() + Send + 'static) -> Arc<Self> {
        let action: Action = Box::new(action);
        Arc::new(Self { at, only_that_call, asked: AtomicUsize::new(0), action: Mutex::new(Some(action)) })
    }

    pub fn has_acted(&self) -> bool {
        self.action.lock().unwrap().is_none()
    }
}

impl Guard for Interrupt {
    fn check(&self) -> Result<(), Stopped> {
        let before = self.asked.fetch_add(1, Ordering::SeqCst);
        if before == self.at {
            let action = self.action.lock().unwrap().take();
            action.expect("reached once")();
        }
        if self.only_that_call && before > self.at { Err(Stopped) } else { Ok(()) }
    }
}

/// A guard that simulates a session being terminated before system call number `at`. Unless `keeps_lease` is set, the
/// node loses its lease at the same moment.
pub struct Cut {
    at: usize,
    keeps_lease: bool,
    asked: AtomicUsize,
    others: Arc<Interrupt>,
}

impl Cut {
    /// Creates the guard. `others` runs another session's concurrent action.
    pub fn new(at: usize, keeps_lease: bool, others: Arc<Interrupt>) -> Arc<Self> {
        Arc::new(Self { at, keeps_lease, asked: AtomicUsize::new(0), others })
    }

    pub fn has_cut(&self) -> bool {
        self.asked.load(Ordering::SeqCst) > self.at
    }
}

impl Guard for Cut {
    fn check(&self) -> Result<(), Stopped> {
        self.others.check()?;
        if self.asked.fetch_add(1, Ordering::SeqCst) < self.at { Ok(()) } else { Err(Stopped) }
    }

    fn check_lease(&self) -> Result<(), Stopped> {
        let checked = self.check();
        if self.keeps_lease { Ok(()) } else { checked }
    }
}

pub fn as_guard<G: Guard>(guard: &Arc<G>) -> GuardRef {
    guard.clone()
}
