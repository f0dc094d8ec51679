//! Rechecks the users of this node's open sessions, and ends the sessions of those whom their directory refuses.

use std::sync::Arc;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep};

use crate::core::registry::Entry;
use crate::credentials::directory::MonitoredDirectory;
use crate::credentials::recheck::{Client, Unconfirmed};
use crate::{Core, EndReason};

/// The number of rechecks under way at one directory. It leaves most of the directory's capacity to logins.
const AT_ONCE: usize = 8;

pub(super) async fn run(core: &Core) {
    let mut watchers = Vec::new();
    for monitored in core.directories() {
        watchers.push(watch(core, monitored));
    }
    join_all(watchers).await;
}

async fn watch(core: &Core, monitored: &MonitoredDirectory) {
    let Some(interval) = monitored.directory.recheck_policy().sessions else { return };
    loop {
        sleep(interval).await;

        let begun = Instant::now();
        let mut running = FuturesUnordered::new();
        for entry in core.registry.all() {
            running.push(recheck(core, monitored, entry, begun));
            if running.len() >= AT_ONCE {
                running.next().await;
            }
        }
        while running.next().await.is_some() {}
    }
}

async fn recheck(core: &Core, monitored: &MonitoredDirectory, entry: Arc<Entry>, round_begun: Instant) {
    let state = core.state();
    // The session of a job has no slot.
    let Some(row) = state.session(entry.id).filter(|row| row.slots > 0) else { return };
    let Some(user) = state.user(&entry.username).filter(|user| monitored.directory.checks(user)).cloned() else {
        return;
    };
    let by_password = row
        .method
        .split(['+', ':'])
        .any(|step| matches!(step, "password" | "keyboard-interactive" | flotilla_model::SIGN_ON));
    drop(state);

    // A failure ends no session, so that an outage of the directory breaks no transfer.
    let client = Client::of(&entry.connection, by_password, *entry.connection.login.password_version.lock());
    if let Err(Unconfirmed::Refused(reason)) = core.recheck(&user, Some(client), round_begun.elapsed()).await {
        tracing::info!(sender = "directory", username = user.username.as_str(), reason, "a session is ended");
        entry.connection.gate().cut(EndReason::Other("the user's directory no longer admits the user".into()));
    }
}
