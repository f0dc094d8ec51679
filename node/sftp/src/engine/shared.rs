//! The state that the engine and its jobs share: the schedule, the unsent replies, and whether the session has ended.

use std::{collections::VecDeque, sync::Arc};

use flotilla_session::{Files, OpenFile};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    runtime::Handle as Runtime,
    sync::{Notify, watch},
};

use super::{
    CloseReason, Config, Out,
    complete::Job,
    line::{Line, Reply},
    schedule::{Schedule, Started},
    sender,
};

pub(super) struct Shared {
    pub files: Arc<dyn Files>,
    pub out: Arc<dyn Out>,
    pub config: Config,
    state: Mutex<State>,
    /// Notified when a job, a send, the abandoning of a file, or the session ends.
    changed: Notify,
    /// Becomes `true` when replies can no longer be delivered.
    pub unheard: watch::Sender<bool>,
    runtime: Runtime,
}

#[derive(Default)]
pub(super) struct State {
    pub schedule: Schedule,
    pub line: Line,
    /// The replies that are ready to send, in order.
    pub replies: VecDeque<Reply>,
    pub is_sending: bool,
    /// Whether a job is running inline. The connection's loop then sends the reply itself.
    pub is_here: bool,
    pub over: Option<CloseReason>,
    /// Whether the client has left. Pending requests on open files still run.
    pub unheard: bool,
    pub abandoning: usize,
}

/// The effects of a state change. They are carried out after the lock is released.
#[derive(Default)]
pub(super) struct Next {
    start: Vec<Started>,
    abandon: Vec<Arc<dyn OpenFile>>,
    send: bool,
    close: Option<CloseReason>,
}

impl State {
    pub fn outstanding(&self) -> usize {
        self.line.len() + self.replies.len()
    }

    /// Returns whether there is no queued request, running job or unsent reply.
    pub fn is_idle(&self) -> bool {
        self.outstanding() == 0 && !self.is_sending
    }

    /// Returns the request whose reply could be sent at once. All other replies wait for it.
    fn awaited(&self) -> Option<u64> {
        (self.replies.is_empty() && !self.is_sending).then(|| self.line.first())
    }

    pub fn end(&mut self, reason: CloseReason) {
        if self.over.is_none() {
            self.over = Some(reason);
            self.replies.clear();
            drop(self.line.disband());
            self.schedule.clear();
        }
    }

    /// Records that the client has left. Requests on open files still run, unless they only fetch data.
    pub fn leave(&mut self) {
        self.unheard = true;
        self.schedule.leave();
        std::mem::take(&mut self.replies)
            .into_iter()
            .filter_map(|reply| reply.room)
            .for_each(|room| self.schedule.sent(room));
        self.line.disband().filter_map(|reply| reply.room).for_each(|room| self.schedule.unheard(room));
    }

    /// Queues a reply to be sent in order. Discards it if the session has ended or the client has left.
    pub fn answer(&mut self, place: u64, reply: Reply) {
        if self.over.is_some() || self.unheard {
            reply.room.into_iter().for_each(|room| self.schedule.unheard(room));
            return;
        }
        self.line.answer(place, reply);
        while let Some(reply) = self.line.leave() {
            reply.room.iter().for_each(|room| self.schedule.due(room));
            self.replies.push_back(reply);
        }
    }

    /// Ends the session from within a job, and closes the channel. For an inline job, `feed` returns `Feed::Close`
    /// instead.
    pub fn end_and_close(&mut self, reason: CloseReason, next: &mut Next) {
        if self.over.is_none() {
            next.close = (!self.is_here).then(|| reason.clone());
            self.end(reason);
        }
    }

    /// Starts the jobs and the sender that can start now. After the session's end, it abandons idle files instead.
    fn settle(&mut self, config: &Config, next: &mut Next) {
        if self.over.is_some() {
            let idle = self.schedule.take_idle_files();
            self.abandoning += idle.len();
            next.abandon.extend(idle);
            return;
        }
        let awaited = self.awaited();
        next.start.extend(std::iter::from_fn(|| self.schedule.start_next(awaited, config)));
        if !self.replies.is_empty() && !self.is_sending && !self.is_here {
            self.is_sending = true;
            next.send = true;
        }
    }
}

impl Shared {
    pub fn new(files: Arc<dyn Files>, config: Config, out: Arc<dyn Out>) -> Self {
        Self {
            files,
            out,
            config,
            state: Mutex::default(),
            changed: Notify::new(),
            unheard: watch::Sender::new(false),
            runtime: Runtime::current(),
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Changes the state and then carries out the effects. All work is started this way.
    pub fn change<T>(self: &Arc<Self>, change: impl FnOnce(&mut State, &mut Next) -> T) -> T {
        self.change_and_keep(false, change).0
    }

    /// Like [`Shared::change`], but returns one started job for the caller to run inline.
    pub fn change_to_run<T>(self: &Arc<Self>, change: impl FnOnce(&mut State, &mut Next) -> T) -> (T, Option<Started>) {
        self.change_and_keep(true, change)
    }

    fn change_and_keep<T>(
        self: &Arc<Self>,
        keeps: bool,
        change: impl FnOnce(&mut State, &mut Next) -> T,
    ) -> (T, Option<Started>) {
        let mut next = Next::default();
        let mut state = self.lock();
        let result = change(&mut state, &mut next);
        state.settle(&self.config, &mut next);
        if state.over.is_some() || state.unheard {
            self.unheard.send_replace(true);
        }
        let kept = if keeps { next.start.pop() } else { None };
        state.is_here |= kept.is_some();
        drop(state);
        self.carry_out(next);
        (result, kept)
    }

    /// Like [`Shared::change`], but also wakes the callers of [`Shared::wait_for`].
    pub fn change_and_tell<T>(self: &Arc<Self>, change: impl FnOnce(&mut State, &mut Next) -> T) -> T {
        let result = self.change(change);
        self.changed.notify_waiters();
        result
    }

    fn carry_out(self: &Arc<Self>, next: Next) {
        for started in next.start {
            self.spawn(Job::new(self.clone(), started).run());
        }
        for file in next.abandon {
            self.runtime.spawn(self.clone().abandon(file));
        }
        if next.send {
            self.runtime.spawn(sender::run(self.clone()));
        }
        if let Some(reason) = next.close {
            let out = self.out.clone();
            self.runtime.spawn(async move { out.close(reason).await });
        }
    }

    /// Drops a value on a blocking thread. Closing the last descriptor of a removed file frees its blocks, which can
    /// block.
    pub async fn drop_aside<T: Send + 'static>(&self, last: T) {
        // This fails if the runtime is shutting down, and the value is dropped anyway.
        let _ = self.runtime.spawn_blocking(move || drop(last)).await;
    }

    pub fn spawn(&self, job: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(job);
    }

    async fn abandon(self: Arc<Self>, file: Arc<dyn OpenFile>) {
        file.abandon().await;
        self.drop_aside(file).await;
        self.change_and_tell(|state, _| state.abandoning -= 1);
    }

    pub fn end(self: &Arc<Self>, reason: CloseReason) {
        self.change_and_tell(|state, _| state.end(reason));
    }

    /// Waits until the closure returns `Some`. It is called again after every notified change.
    pub async fn wait_for<T>(&self, mut look: impl FnMut(&mut State) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if let Some(found) = look(&mut self.lock()) {
                return found;
            }
            changed.await;
        }
    }

    /// Waits until all requests have completed or the session has ended.
    pub async fn done(&self) {
        self.wait_for(|state| (state.over.is_some() || state.schedule.outstanding() == 0).then_some(())).await;
    }

    /// Waits until no job is running, no reply is being sent and no file is being abandoned.
    pub async fn quiet(&self) {
        let is_quiet = |state: &State| state.schedule.running() == 0 && state.abandoning == 0 && !state.is_sending;
        self.wait_for(|state| is_quiet(state).then_some(())).await;
    }
}
