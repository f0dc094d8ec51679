//! The state that the engine and its jobs share: the schedule, the unsent replies, and whether the session has ended.

use std::{
    collections::VecDeque,
    sync::{Arc, OnceLock},
};

use flotilla_session::{ChannelId, Files, OpenFile};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    runtime::Handle as Runtime,
    sync::{Notify, watch},
};

use super::{
    CloseReason, Config, ReplySink,
    complete::Job,
    reorder::{ReorderBuffer, Reply},
    schedule::{Schedule, StartedJob},
    sender,
};

pub(super) struct EngineCore {
    pub files: Arc<dyn Files>,
    /// Set at the first request after INIT, whose version helps to tell clients apart.
    pub channel: OnceLock<ChannelId>,
    pub out: Arc<dyn ReplySink>,
    pub config: Config,
    state: Mutex<State>,
    /// Notified when a job finishes, a reply has been sent, an unclosed file has been cleaned up, or the session ends.
    changed: Notify,
    /// Becomes `true` when replies can no longer be delivered.
    pub client_gone: watch::Sender<bool>,
    runtime: Runtime,
}

#[derive(Default)]
pub(super) struct State {
    pub schedule: Schedule,
    pub reorder: ReorderBuffer,
    /// The replies that are ready to send, in order.
    pub replies: VecDeque<Reply>,
    pub is_sending: bool,
    /// Whether a job is running directly in `Engine::feed`. That call then sends the job's reply, instead of the sender
    /// task.
    pub is_inline: bool,
    pub close_reason: Option<CloseReason>,
    /// Whether the client has left. Pending requests on open files still run.
    pub client_gone: bool,
    pub abandoning: usize,
}

/// The effects of a state change. They are carried out after the lock is released.
#[derive(Default)]
pub(super) struct DeferredEffects {
    start: Vec<StartedJob>,
    abandon: Vec<Arc<dyn OpenFile>>,
    send: bool,
    close: Option<CloseReason>,
}

impl State {
    pub fn outstanding(&self) -> usize {
        self.reorder.len() + self.replies.len()
    }

    /// Returns whether there is no queued request, running job or unsent reply.
    pub fn is_idle(&self) -> bool {
        self.outstanding() == 0 && !self.is_sending
    }

    /// Returns the sequence number of the oldest unanswered request, or `None` while earlier replies are still being
    /// sent.
    fn awaited(&self) -> Option<u64> {
        (self.replies.is_empty() && !self.is_sending).then(|| self.reorder.first())
    }

    pub fn end(&mut self, reason: CloseReason) {
        if self.close_reason.is_none() {
            self.close_reason = Some(reason);
            self.replies.clear();
            drop(self.reorder.drain());
            self.schedule.clear();
        }
    }

    /// Records that the client has left. Requests on open files still run, unless they only fetch data.
    pub fn on_client_gone(&mut self) {
        self.client_gone = true;
        self.schedule.on_client_gone();
        std::mem::take(&mut self.replies)
            .into_iter()
            .filter_map(|reply| reply.memory)
            .for_each(|memory| self.schedule.sent(memory));
        self.reorder.drain().filter_map(|reply| reply.memory).for_each(|memory| self.schedule.discarded(memory));
    }

    /// Queues a reply to be sent in order. Discards it if the session has ended or the client has left.
    pub fn answer(&mut self, sequence: u64, reply: Reply) {
        if self.close_reason.is_some() || self.client_gone {
            reply.memory.into_iter().for_each(|memory| self.schedule.discarded(memory));
            return;
        }
        self.reorder.answer(sequence, reply);
        while let Some(reply) = self.reorder.pop_ready() {
            reply.memory.iter().for_each(|memory| self.schedule.due(memory));
            self.replies.push_back(reply);
        }
    }

    /// Ends the session from within a job, and arranges for the channel to be closed. If the job runs directly in
    /// `Engine::feed`, that call returns `FeedResult::Close` and its caller closes the channel.
    pub fn end_and_close(&mut self, reason: CloseReason, next: &mut DeferredEffects) {
        if self.close_reason.is_none() {
            next.close = (!self.is_inline).then(|| reason.clone());
            self.end(reason);
        }
    }

    /// Adds the work that can start now to `next`: queued jobs, and the task that sends replies. If the session has
    /// ended, it instead adds the cleanup of open files that no job is using.
    fn advance(&mut self, config: &Config, next: &mut DeferredEffects) {
        if self.close_reason.is_some() {
            let idle = self.schedule.take_idle_files();
            self.abandoning += idle.len();
            next.abandon.extend(idle);
            return;
        }
        let awaited = self.awaited();
        next.start.extend(std::iter::from_fn(|| self.schedule.start_next(awaited, config)));
        if !self.replies.is_empty() && !self.is_sending && !self.is_inline {
            self.is_sending = true;
            next.send = true;
        }
    }
}

impl EngineCore {
    pub fn new(files: Arc<dyn Files>, config: Config, out: Arc<dyn ReplySink>) -> Self {
        let mut state = State::default();
        state.schedule.start = files.start_path().to_vec();
        Self {
            files,
            channel: OnceLock::new(),
            out,
            config,
            state: Mutex::new(state),
            changed: Notify::new(),
            client_gone: watch::Sender::new(false),
            runtime: Runtime::current(),
        }
    }

    pub fn channel(&self) -> ChannelId {
        self.channel.get().copied().unwrap_or_default()
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Runs `change` on the locked state, and then spawns the jobs and other tasks that have become ready. All work is
    /// started this way.
    pub fn change<T>(self: &Arc<Self>, change: impl FnOnce(&mut State, &mut DeferredEffects) -> T) -> T {
        self.change_and_keep(false, change).0
    }

    /// Like [`EngineCore::change`], but returns one ready job instead of spawning it. The caller runs that job on its
    /// own task.
    pub fn change_to_run<T>(
        self: &Arc<Self>,
        change: impl FnOnce(&mut State, &mut DeferredEffects) -> T,
    ) -> (T, Option<StartedJob>) {
        self.change_and_keep(true, change)
    }

    fn change_and_keep<T>(
        self: &Arc<Self>,
        keeps: bool,
        change: impl FnOnce(&mut State, &mut DeferredEffects) -> T,
    ) -> (T, Option<StartedJob>) {
        let mut next = DeferredEffects::default();
        let mut state = self.lock();
        let result = change(&mut state, &mut next);
        state.advance(&self.config, &mut next);
        if state.close_reason.is_some() || state.client_gone {
            self.client_gone.send_replace(true);
        }
        let kept = if keeps { next.start.pop() } else { None };
        state.is_inline |= kept.is_some();
        drop(state);
        self.carry_out(next);
        (result, kept)
    }

    /// Like [`EngineCore::change`], but also wakes the callers of [`EngineCore::wait_for`].
    pub fn change_and_notify<T>(self: &Arc<Self>, change: impl FnOnce(&mut State, &mut DeferredEffects) -> T) -> T {
        let result = self.change(change);
        self.changed.notify_waiters();
        result
    }

    fn carry_out(self: &Arc<Self>, next: DeferredEffects) {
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
    pub async fn drop_blocking<T: Send + 'static>(&self, last: T) {
        // This fails if the runtime is shutting down, and the value is dropped anyway.
        let _ = self.runtime.spawn_blocking(move || drop(last)).await;
    }

    pub fn spawn(&self, job: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(job);
    }

    async fn abandon(self: Arc<Self>, file: Arc<dyn OpenFile>) {
        file.abandon().await;
        self.drop_blocking(file).await;
        self.change_and_notify(|state, _| state.abandoning -= 1);
    }

    pub fn end(self: &Arc<Self>, reason: CloseReason) {
        self.change_and_notify(|state, _| state.end(reason));
    }

    /// Waits until the closure returns `Some`. It is called again after every notified change.
    pub async fn wait_for<T>(&self, mut check: impl FnMut(&mut State) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if let Some(found) = check(&mut self.lock()) {
                return found;
            }
            changed.await;
        }
    }

    /// Waits until all requests have completed or the session has ended.
    pub async fn done(&self) {
        self.wait_for(|state| (state.close_reason.is_some() || state.schedule.outstanding() == 0).then_some(())).await;
    }

    /// Waits until no job is running, no reply is being sent and no unclosed file is being cleaned up.
    pub async fn quiet(&self) {
        let is_quiet = |state: &State| state.schedule.running() == 0 && state.abandoning == 0 && !state.is_sending;
        self.wait_for(|state| is_quiet(state).then_some(())).await;
    }
}
