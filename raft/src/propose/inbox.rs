//! The receiving end of a queue of commands. It hands them out in batches, in their order.
//!
//! A commit costs far more than a command. So while logins follow each other closely, the commands that end sessions
//! wait for the next login's batch (protocol rule 2.6). The end of a replacement's note waits for the next file's note.

use std::collections::VecDeque;

use flotilla_model::command::{AccountCommand, FilesCommand, NoteStep, UploadCommand, VisitStep};
use flotilla_model::{Command, State, Username};
use tokio::sync::mpsc;
use tokio::time::{Duration, Instant, timeout_at};

/// After two logins within this time, a third is expected within it too.
const LOGIN_GAP: Duration = Duration::from_millis(50);
/// How long the settlement and the events of a session's end wait for each other.
const END_GAP: Duration = Duration::from_millis(1);
/// How long a command that nobody awaits waits for another. A client at 20 ms opens its next file within that time.
const IDLE_GAP: Duration = Duration::from_millis(50);
/// The number of waiting commands, or of file events in one command, that is worth a commit of its own.
const WORTH_A_COMMIT: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// The command goes at once, and counts as a login.
    Login,
    AtOnce,
    /// The command may wait for an expected login.
    Later,
    /// Nobody awaits the command, so it waits for any other.
    Idle,
}

impl Urgency {
    /// Judges a command. The close of a user at its session limit goes at once, because its next login needs the slot.
    pub fn of(command: &Command, state: &State, strict_history: bool) -> Self {
        let has_free_slots = |name: &Username, slots: u32| {
            state
                .user(name)
                .is_some_and(|user| user.max_sessions == 0 || state.slots_in_use(name) + slots <= user.max_sessions)
        };
        match command {
            Command::OpenSession(open) if has_free_slots(&open.username, 2) => Urgency::Login,
            Command::CloseSession(close)
                if state.session(close.session).is_some_and(|row| has_free_slots(&row.username, 1)) =>
            {
                Urgency::Later
            }
            Command::Account(AccountCommand::Settle(_)) => Urgency::Later,
            Command::Account(
                AccountCommand::Upload { command, .. } | AccountCommand::Visit { step: VisitStep::Upload(command), .. },
            ) if matches!(command, UploadCommand::Note { step: NoteStep::ForgetEnded, .. }) => Urgency::Idle,
            Command::Files(FilesCommand::Record { reports, .. })
                if !strict_history && reports.len() < WORTH_A_COMMIT =>
            {
                Urgency::Later
            }
            _ => Urgency::AtOnce,
        }
    }
}

pub struct Inbox<T> {
    queue: mpsc::Receiver<(Urgency, T)>,
    /// The items that have left `queue` and are in no batch yet.
    ahead: VecDeque<(Urgency, T)>,
    last_login: Option<Instant>,
    expects_login_until: Instant,
}

impl<T> Inbox<T> {
    pub fn new(queue: mpsc::Receiver<(Urgency, T)>) -> Self {
        Inbox { queue, ahead: VecDeque::new(), last_login: None, expects_login_until: Instant::now() }
    }

    /// Waits until a batch is due, and returns its first item. Returns `None` once the queue is closed and empty.
    pub async fn first(&mut self) -> Option<T> {
        if self.ahead.is_empty() {
            self.ahead.push_back(self.queue.recv().await?);
        }

        let mut until = Instant::now() + IDLE_GAP;
        while self.may_wait() {
            if self.ahead.iter().any(|(urgency, _)| *urgency == Urgency::Later) {
                until = until.min(self.expects_login_until.max(Instant::now() + END_GAP));
            }

            let Ok(Some(next)) = timeout_at(until, self.queue.recv()).await else { break };
            self.ahead.push_back(next);
        }
        self.next_if(|_| true)
    }

    /// Completes the batch of `first` with the queued items, up to the first one that does not fit.
    pub fn batch(&mut self, first: T, mut fits: impl FnMut(&T) -> bool) -> Vec<T> {
        std::iter::successors(Some(first), |_| self.next_if(&mut fits)).collect()
    }

    fn may_wait(&self) -> bool {
        self.ahead.len() < WORTH_A_COMMIT
            && self.ahead.iter().all(|(urgency, _)| matches!(urgency, Urgency::Later | Urgency::Idle))
    }

    pub fn next_if(&mut self, fits: impl FnOnce(&T) -> bool) -> Option<T> {
        if self.ahead.is_empty() {
            self.ahead.push_back(self.queue.try_recv().ok()?);
        }
        let (urgency, item) = self.ahead.pop_front_if(|(_, item)| fits(item))?;
        if urgency == Urgency::Login
            && self.last_login.replace(Instant::now()).is_some_and(|last| last.elapsed() < LOGIN_GAP)
        {
            self.expects_login_until = Instant::now() + LOGIN_GAP;
        }
        Some(item)
    }
}

#[cfg(test)]
mod tests {
    use flotilla_cluster::{Cluster, LocalCluster};
    use flotilla_model::command::{CloseSession, CreateUser, OpenSession};
    use flotilla_model::{Amount, BatchId, Epoch, NodeId, Root, StorageName, UserSpec};
    use futures::FutureExt;

    use super::Urgency::{AtOnce, Idle, Later, Login};
    use super::*;

    fn inbox() -> (impl Fn(Urgency, usize), Inbox<usize>) {
        let (queue, received) = mpsc::channel(100);
        (move |urgency, item| queue.try_send((urgency, item)).expect("room"), Inbox::new(received))
    }

    /// Returns the batch that is due now. Item 99 fits into no other item's batch.
    fn due(inbox: &mut Inbox<usize>) -> Vec<usize> {
        let first = inbox.first().now_or_never().flatten();
        first.map(|first| inbox.batch(first, |item| *item != 99)).unwrap_or_default()
    }

    #[test]
    fn the_last_slot_is_freed_at_once() {
        let (cluster, username) = (LocalCluster::start(), Username::parse("ann").expect("a name"));
        let home = Root::new(StorageName::parse("files").expect("a name"), "ann").expect("a home");
        let spec = UserSpec { max_sessions: 2, ..UserSpec::new(home) };
        let created = cluster.apply(Command::CreateUser(CreateUser { username: username.clone(), spec })).index;
        let open = Command::OpenSession(OpenSession {
            username: username.clone(),
            incarnation: created,
            credential_revision: created,
            remote: "192.0.2.1:1".into(),
            protocol: "SFTP".into(),
            method: "password".into(),
            ahead: Amount::ZERO,
            handshake: None,
        });
        for (of_open, of_close) in [(Login, Later), (AtOnce, AtOnce)] {
            assert_eq!(Urgency::of(&open, &cluster.state(), false), of_open);
            cluster.apply_as(cluster.lease().expect("a lease").number(), "test", open.clone()).reply.expect("a slot");
            let session = cluster.state().user_sessions(&username).next().expect("a session").id;
            let close = CloseSession { session, reason: String::new(), bytes_uploaded: 0, bytes_downloaded: 0 };
            assert_eq!(Urgency::of(&Command::CloseSession(close), &cluster.state(), false), of_close);
        }
    }

    #[test]
    fn a_strict_history_gets_its_events_at_once() {
        let batch = BatchId { node: NodeId(1), epoch: Epoch(1), sequence: 0 };
        let record = Command::Files(FilesCommand::Record { batch, reports: Vec::new() });
        assert_eq!([false, true].map(|strict| Urgency::of(&record, &State::default(), strict)), [Later, AtOnce]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_close_waits_long_only_for_an_expected_login() {
        let (send, mut inbox) = inbox();
        for (item, urgency) in [AtOnce, Login, Later, Login].into_iter().enumerate() {
            let sent = Instant::now();
            send(urgency, item);
            assert_eq!(inbox.first().await, Some(item));
            assert_eq!(sent.elapsed(), if urgency == Later { END_GAP } else { Duration::ZERO });
        }
        send(Later, 4);
        assert!(due(&mut inbox).is_empty());
        send(Login, 5);
        assert_eq!(due(&mut inbox), [4, 5]);

        let login = Instant::now();
        send(Later, 6);
        assert_eq!(inbox.first().await, Some(6));
        assert_eq!(login.elapsed(), LOGIN_GAP);
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_command_goes_with_the_next_one_and_delays_none() {
        let (send, mut inbox) = inbox();
        for (next, wait) in [(Idle, IDLE_GAP), (Later, END_GAP), (AtOnce, Duration::ZERO)] {
            let sent = Instant::now();
            send(Idle, 0);
            assert!(due(&mut inbox).is_empty());
            send(next, 1);

            let first = inbox.first().await.expect("an item");
            assert_eq!(inbox.batch(first, |_| true), [0, 1]);
            assert_eq!(sent.elapsed(), wait);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_commands_are_bounded_and_hold_up_no_other() {
        let (send, mut inbox) = inbox();
        (0..2).for_each(|item| send(Login, item));
        assert_eq!(due(&mut inbox), [0, 1]);
        (0..WORTH_A_COMMIT).for_each(|item| send(Later, item));
        assert_eq!(due(&mut inbox).len(), WORTH_A_COMMIT);

        [(Later, 1), (Later, 99), (AtOnce, 2)].into_iter().for_each(|(urgency, item)| send(urgency, item));
        assert_eq!(due(&mut inbox), [1]);
        assert_eq!(due(&mut inbox), [99, 2]);
    }
}
