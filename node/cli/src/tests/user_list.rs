//! Tests filtering and sorting more users than fit one page.

use std::time::UNIX_EPOCH;

use flotilla_model::command::CreateUser;
use flotilla_model::{Command, Root, StorageName, UserSpec, Username};

use super::{Node, value};

#[tokio::test]
async fn a_sorted_list_covers_all_pages_and_says_when_it_is_cut() {
    let node = Node::start().await;
    let tomorrow = (UNIX_EPOCH.elapsed().unwrap().as_secs() + 86_400) * 1_000;
    let name = |n: u64| format!("u{n:04}");
    for n in 0..1_002 {
        let home = Root::new(StorageName::parse("files").unwrap(), &name(n)).unwrap();
        let spec = UserSpec { expiration_date: if n == 0 { 0 } else { tomorrow + n }, ..UserSpec::new(home) };
        let create = CreateUser { username: Username::parse(&name(n)).unwrap(), spec };
        node.cluster.apply(Command::CreateUser(create)).reply.unwrap();
    }
    for (limit, count, notes) in [(&[][..], 1_001, 0), (&["--limit", "2"][..], 2, 1)] {
        let words = [&["user", "list", "expires<2d", "enabled", "--sort", "-expires"][..], limit].concat();
        let output = node.run(&words).await.expect("listed");
        let names: Vec<_> = value(&output).as_array().unwrap().iter().map(|row| row["username"].clone()).collect();
        assert_eq!(names, (1..1_002).rev().take(count).map(name).collect::<Vec<_>>());
        assert_eq!(output.notes.len(), notes);
    }
    let watched = value(&node.run(&["user", "watchlist"]).await.expect("listed"));
    assert_eq!(watched["near_expiry_count"], 1_001);
    assert_eq!(watched["near_expiry"][0]["username"], "u0001");
}
