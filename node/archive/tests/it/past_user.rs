//! Tests rebuilding a user's record as it was at some time.

use flotilla_archive::PastUserError;
use flotilla_model::UserPatch;
use flotilla_model::command::*;

use crate::log::*;
use crate::node::Node;

fn update(max_sessions: u32) -> Command {
    let patch = UserPatch { max_sessions: Some(max_sessions), ..UserPatch::default() };
    Command::UpdateUser(UpdateUser { username: name("ann"), expected_revision: None, patch })
}

async fn max_sessions_at(node: &Node, time: u64) -> Result<u32, PastUserError> {
    let fields = node.history.user_at(&node.state(), &name("ann"), time).await?;
    assert_eq!([&fields["password"], &fields["home_dir"]], [r#""[redacted]""#, r#""files:bob/ann""#]);
    Ok(fields["max_sessions"].parse().unwrap())
}

#[tokio::test]
async fn a_user_is_rebuilt_across_updates_a_deletion_and_a_namesake() {
    let mut log = Log::new(1, 1);
    log.create("ann", 1);
    let created = log.wall;
    log.run(update(2));
    log.run(Command::DeleteUser(DeleteUser { username: name("ann"), expected_revision: None }));
    log.create("ann", 3);
    log.run(update(4));
    let node = Node::new(&log, &log.events);
    for (steps, expected) in (0..).zip([None, Some(1), Some(2), None, Some(3), Some(4)]) {
        let found = max_sessions_at(&node, created + steps * log.step).await;
        assert_eq!(found, expected.ok_or(PastUserError::DidNotExist), "after {steps} changes");
    }
}

#[tokio::test]
async fn without_an_archive_only_the_retained_changes_give_an_answer() {
    let mut log = Log::new(100, 1);
    log.create("ann", 1);
    let created = log.wall;
    (2..5).for_each(|max_sessions| log.run(update(max_sessions)));
    let node = Node::new(&log, &[]);
    assert!(matches!(max_sessions_at(&node, START).await, Err(PastUserError::Missing(_))));
    assert_eq!(max_sessions_at(&node, created + 1).await, Ok(1));
}
