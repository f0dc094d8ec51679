//! The initial cluster of the session and quota models: registered nodes, and one user or one shared folder.

use flotilla_model::command::{AccountCommand, CreateUser, Put, RootInspection, VisitStep, WriteCondition};
use flotilla_model::{AccountId, Amount, Command, Envelope, Root, StorageName, UserSpec, Username};
use flotilla_model::{FolderSpec, Mount, Name, level};

use crate::logs::{ToEnvelope, cluster, register, unnumbered};
use crate::quota::{ACCOUNT, ModelEntry};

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
/// Returns the commands that create a folder with a quota, and two users without one who mount a part of it. Each user
/// has a session on a node of its own. The account and the epochs have the same ids as in [`with_user`].
pub fn with_folder(quota_size: u64, found: Amount) -> Vec<Envelope> {
    let root = |path| Root::new(StorageName::parse("files").expect("a name"), path).expect("a root");
    let name = Name::parse("shared").expect("a name");
    let spec = FolderSpec { root: Some(root("shared")), quota_size, ..FolderSpec::default() };
    let folder = Command::PutFolder(Put { name: name.clone(), expected: WriteCondition::Absent, spec });
    let inspected = AccountCommand::Inspected(RootInspection { account: ACCOUNT, found, uncounted: false });
    let mut all = cluster(2);
    all.insert(1, unnumbered(Command::RaiseFeatureLevel(level::FEATURE_LEVEL)));
    all.insert(USER_AT as usize - 1, unnumbered(folder));
    all.extend([register(1, 1, 0), register(2, 1, 0), Command::Account(inspected)].map(unnumbered));
    for (user, mut open) in [USER, "guest"].into_iter().zip(opened(0)) {
        let (username, mut spec) = (Username::parse(user).expect("a name"), UserSpec::new(root(user)));
        spec.password_hash = Some("$argon2id$1".into());
        spec.rules.mounts.push(Mount { subpath: "in".into(), ..Mount::new(name.clone(), "/in") });
        all.push(unnumbered(Command::CreateUser(CreateUser { username: username.clone(), spec })));
        if let Command::OpenSession(open) = &mut open.command {
            (open.username, open.incarnation, open.credential_revision) =
                (username, all.len() as u64, all.len() as u64);
        }
        all.push(open);
    }
    all
}

/// Like [`with_folder`], after both sessions have entered the folder's account.
pub fn in_folder(quota_size: u64, found: Amount) -> Vec<Envelope> {
    let enter = |node: u64| {
        let command = AccountCommand::Visit { session: 1, account: ACCOUNT, step: VisitStep::Enter };
        ModelEntry::Numbered { node, epoch: FIRST_EPOCH + node - 1, number: 2, command }.envelope()
    };
    [with_folder(quota_size, found), vec![enter(1), enter(2)]].concat()
}
