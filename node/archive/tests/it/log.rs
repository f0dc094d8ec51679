//! Produces events with the real state machine, from any event number on.

use flotilla_archive::{ChainedEvent, DAY_MS};
use flotilla_model::command::*;
use flotilla_model::event::Detail;
use flotilla_model::*;

/// The time of a log's start, which is a midnight in UTC.
pub const START: u64 = 19_000 * DAY_MS;
/// A first event number that puts 20 events into the first segment, and the others into the second.
pub const NEAR_BOUNDARY: u64 = 99_980;
const SESSION: SessionId = SessionId { node: NodeId(1), epoch: Epoch(3), number: 1 };

pub struct Log {
    pub state: State,
    pub events: Vec<ChainedEvent>,
    pub wall: u64,
    /// The time between two entries, in ms.
    pub step: u64,
}

impl Log {
    /// Starts a log whose first two events add and register node 1. Its state holds the last `event_window` events.
    pub fn new(first: u64, event_window: u64) -> Log {
        let mut log = Log { state: empty_state(first - 1, event_window), events: Vec::new(), wall: START, step: 1_000 };
        log.run(Command::RaiseFeatureLevel(level::FULL_HISTORY));
        let (node, name, version) = (SESSION.node, "peer".into(), "test".into());
        let (public_key, peer_address, admin_address, sftp_address) = Default::default();
        log.run(Command::PutNode(PutNode { node, name, public_key, peer_address, admin_address, sftp_address }));
        log.run(Command::RegisterNode(RegisterNode {
            node,
            store: 1,
            nonce: 1,
            start: 1,
            replaces: Epoch(0),
            version,
        }));
        log
    }

    /// Adds events of many kinds, `step` ms apart, until there are `count`. The golden segment was made by this.
    pub fn mixed(mut self, count: usize, step: u64) -> Log {
        self.step = step;
        self.create("ann", 1);
        self.log_in("ann").unwrap();
        self.log_in("ann").unwrap_err();
        for turn in self.events.len()..count {
            let user = ["ann", "bob", "cy"][turn % 3];
            let verb = ["upload", "download", "rename", "upload", "delete"][turn % 5];
            let path = ["/in/a.csv", "/in/b/c/d/a.csv", r"/out/\xff.txt", "/in"][turn % 4];
            let mut report =
                report(&format!("{user} {verb} {path} {}", if verb == "rename" { "/out/b.csv" } else { "" }));
            report.event.size = turn as u64;
            (report.event.status, report.details) = match turn % 7 {
                0 => (FileStatus::Failed, vec![Detail::Refused, Detail::reason("denied")]),
                1 => (FileStatus::QuotaExceeded, Vec::new()),
                _ => (FileStatus::Ok, Vec::new()),
            };
            self.record(report);
        }
        self
    }

    pub fn run(&mut self, command: Command) {
        self.apply(CommandId::Unnumbered, command).unwrap();
    }

    pub fn create(&mut self, user: &str, max_sessions: u32) {
        let spec = UserSpec { max_sessions, password_hash: Some("$argon2id$1".into()), ..UserSpec::new(home(user)) };
        self.run(Command::CreateUser(CreateUser { username: name(user), spec }));
    }

    pub fn log_in(&mut self, user: &str) -> Reply {
        let user = self.state.user(&name(user)).unwrap();
        let open = OpenSession {
            username: user.username.clone(),
            incarnation: user.incarnation,
            credential_revision: user.credential_revision,
            remote: "[::ffff:192.0.2.1]:4711".into(),
            protocol: "SFTP".into(),
            method: "password".into(),
            ahead: Amount::ZERO,
            handshake: None,
        };
        self.run_on_node(Command::OpenSession(open))
    }

    pub fn run_on_node(&mut self, command: Command) -> Reply {
        let number = self.state.applied_index();
        let id = CommandId::Node { node: SESSION.node, epoch: SESSION.epoch, number, answered_below: number };
        self.apply(id, command)
    }

    /// Records a file operation that ends now, and returns its event's number.
    pub fn record(&mut self, mut report: FileReport) -> u64 {
        report.event.at_ms = self.wall;
        let batch = BatchId { node: SESSION.node, epoch: SESSION.epoch, sequence: self.state.applied_index() };
        self.run(Command::Files(FilesCommand::Record { batch, reports: vec![report] }));
        self.state.last_event_number()
    }

    fn apply(&mut self, id: CommandId, command: Command) -> Reply {
        self.wall += self.step;
        let (index, mut previous) = (self.state.applied_index() + 1, self.state.last_event_hash());
        let commands = vec![Envelope { id, actor: "test".into(), command }];
        let mut output = self.state.apply(index, &Entry { time: LogTime(index), wall: WallTime(self.wall), commands });
        for event in output.events {
            self.events.push(ChainedEvent { previous: Some(std::mem::replace(&mut previous, event.hash)), event });
        }
        output.replies.remove(0)
    }
}

/// Builds a state from a snapshot's header, because no command sets the last event or the window.
fn empty_state(last_event: u64, event_window: u64) -> State {
    let settings = Settings {
        cluster_id: "test".into(),
        feature_level: level::INITIAL_LEVEL,
        event_window,
        request_window: 10,
        last_node: NodeId(0),
        join_tokens: Vec::new(),
        revision: 0,
    };
    let (section, hash, rows) = (0_u8, [0_u8; 32], [0_u64; 24]);
    let meta = (0_u64, LogTime(0), hash, 0_u64, AccountId(0), RequestId(0));
    State::from_snapshot([codec::encode(&(section, meta, Some(settings), (last_event, hash), rows))]).unwrap()
}

pub fn name(user: &str) -> Username {
    Username::parse(user).unwrap()
}

/// Returns a user's home. That of `ann` is the folder `/ann` in that of `bob`.
fn home(user: &str) -> Root {
    Root::new(StorageName::parse("files").unwrap(), if user == "ann" { "bob/ann" } else { user }).unwrap()
}

/// Parses `USER VERB PATH [TARGET]`. Only `ann` has the role `east` and the address 192.0.2.1.
pub fn report(line: &str) -> FileReport {
    let mut words = line.split(' ');
    let [user, verb, path, target] = std::array::from_fn(|_| words.next().unwrap_or_default());
    let verbs = [FileVerb::Upload, FileVerb::Download, FileVerb::Rename, FileVerb::Delete, FileVerb::Mkdir];
    let event = FileEvent {
        verb: verbs.into_iter().find(|known| known.name() == verb).unwrap(),
        status: FileStatus::Ok,
        session: SESSION,
        username: name(user),
        role: (user == "ann").then(|| Name::parse("east").unwrap()),
        address: if user == "ann" { "192.0.2.1" } else { "2001:db8::1" }.into(),
        protocol: "SFTP".into(),
        home: home(user),
        path: flotilla_archive::text::path_bytes(path.as_bytes()),
        target: target.into(),
        command: String::new(),
        size: 0,
        elapsed_ms: 0,
        at_ms: 0,
        mounts: Vec::new(),
    };
    FileReport { event, details: Vec::new(), owes_action: false }
}

/// Like [`report`], for a refused open.
pub fn refusal(line: &str, status: FileStatus) -> FileReport {
    FileReport { event: FileEvent { status, ..report(line).event }, details: vec![Detail::Refused], owes_action: false }
}

pub fn numbers<'a>(events: impl IntoIterator<Item = &'a ChainedEvent>) -> Vec<u64> {
    events.into_iter().map(|event| event.number).collect()
}
