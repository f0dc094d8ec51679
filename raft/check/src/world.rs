//! The initial cluster of the session and quota models: registered nodes and one user.

use flotilla_model::command::{AccountCommand, CreateUser, RootInspection};
use flotilla_model::{AccountId, Amount, Command, Envelope, Root, StorageName, UserSpec, Username};

use crate::logs::{ToEnvelope, cluster, register, unnumbered};
use crate::quota::ModelEntry;

pub const USER: &str = "demo";
/// The index of the log entry that creates the user. It is also the account id, and the user's incarnation, which
/// distinguishes users of the same name.
pub const USER_AT: u64 = 4;
/// The epoch (lease id) of the first node. The second node's epoch is one higher.
pub const FIRST_EPOCH: u64 = USER_AT + 2;

/// Returns the commands that create two nodes with leases, and a user whose initial usage is `found`. A limit of 0
/// means unlimited.
pub fn with_user(nodes: u64, max_sessions: u32, quota_size: u64, found: Amount) -> Vec<Envelope> {
    let home = Root::new(StorageName::parse("files").expect("a name"), "home").expect("a root");
    let spec = UserSpec { password_hash: Some("$argon2id$1".into()), max_sessions, quota_size, ..UserSpec::new(home) };
    assert_eq!(nodes, 2, "the user's log index assumes two nodes");
    let username = Username::parse(USER).expect("a name");
    let account = AccountId(USER_AT);
    let inspected = RootInspection { account, found, uncounted: false };
    let mut all = cluster(nodes);
    all.push(unnumbered(Command::CreateUser(CreateUser { username, spec })));
    all.push(unnumbered(Command::Account(AccountCommand::Inspected(inspected))));
    all.extend((1..=nodes).map(|node| unnumbered(register(node, 1, 0))));
    all
}

/// Returns the commands that open a session on each of the two nodes of [`with_user`].
pub fn opened(ahead: i64) -> Vec<Envelope> {
    [(1, FIRST_EPOCH), (2, FIRST_EPOCH + 1)]
        .map(|(node, epoch)| ModelEntry::Open { node, epoch, ahead }.envelope())
        .to_vec()
}
