//! Tests of the cards for a user's transfer quota and retention.

use flotilla_model::command::{RulesCommand, RulesStep};
use flotilla_model::{Command, Retention, Transferred};

use crate::fixture::Site;

#[tokio::test]
async fn the_cards_show_counters_and_runs_and_a_reset_asks_first() {
    let site = Site::start();
    site.add_user("acme", |user| {
        user.rules.transfer_quota.total_bytes = 10 << 20;
        user.rules.retention = vec![Retention { path: "/in".into(), hours: 1, delete_empty_dirs: false }];
    });
    let (root, username) = (site.root(), site.user("acme").unwrap().username.clone());
    let bytes = Transferred { upload: 7 << 20, download: 0 };
    for step in [RulesStep::SetTransferred { bytes, adds: false }, RulesStep::RequestRetention] {
        site.apply(Command::Rules(RulesCommand { username: username.clone(), role: None, step }));
    }
    let question = root.post("/user/transfer-reset", &[("name", "acme")]).await;
    root.get("/user?name=acme").await.shows("Uploaded: 7").shows("A run waits for a node");
    root.submit(&question.form("/user/transfer-reset")).await.shows("The counters are reset").shows("Uploaded: 0");
}
