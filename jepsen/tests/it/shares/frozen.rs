//! Tests that a hanging share blocks only its own users.

use std::sync::Arc;
use std::time::Duration;

use flotilla_jepsen::disk::share::Client;
use flotilla_vfs::{LocalOptions, LocalStorage, NoGuard, OpenHow, Storage};
use futures::future::join_all;

use super::{FOR_LONG, Share, upload};

/// The number of concurrent calls to the hanging share. It exceeds the number of threads in tokio's blocking pool.
const MANY: usize = 600;
const LONG: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_share_keeps_no_thread_from_other_work_and_goes_on_once_it_answers() {
    for believes in [Duration::ZERO, FOR_LONG] {
        let share = Share::new(vec![Client { believes, ..Client::default() }]);
        let (storages, guard) = (share.storages().await, NoGuard::shared());
        let root = storages[0].open_root("home", 7).await.unwrap();
        upload(&root, "file", 1000, 1).await;
        let how = OpenHow { read: true, ..OpenHow::default() };
        let file = root.open(b"file", how, &guard).await.unwrap();
        let going = root.open(b"file", how, &guard).await.unwrap();

        share.lines[0].freeze(LONG);
        let asked = (0..MANY).map(|number| {
            let (root, file, guard) = (Arc::clone(&root), Arc::clone(&file), Arc::clone(&guard));
            tokio::spawn(async move {
                match number % 3 {
                    // Like a session, try a non-blocking read first.
                    0 => match file.read_now(0, 1000, &mut Vec::new()) {
                        Some(read) => read.unwrap() == 1000,
                        None => file.read(0, 1000, &guard).await.unwrap().len() == 1000,
                    },
                    1 => root.stat(b"file", true, &guard).await.unwrap().size == 1000,
                    _ => root.open(b"file", how, &guard).await.is_ok(),
                }
            })
        });
        let asked: Vec<_> = asked.collect();
        // Closing a file also calls the share.
        drop(going);
        // A node checks the marker periodically and at each login.
        let looks: Vec<_> = (0..MANY).map(|_| tokio::spawn(look(Arc::clone(&storages[0])))).collect();

        let folder = tempfile::tempdir().unwrap();
        let healthy = LocalStorage::open("healthy", folder.path(), LocalOptions::default()).await.unwrap();
        assert!(healthy.read_marker().await.unwrap().is_none());
        tokio::task::spawn_blocking(|| ()).await.unwrap();
        assert!(share.lines[0].thaw(), "others' work waited for the share");
        assert!(join_all(asked).await.into_iter().all(|done| done.unwrap()));
        assert!(join_all(looks).await.into_iter().all(|done| done.unwrap()));
    }
}

async fn look(storage: Arc<dyn Storage>) -> bool {
    storage.read_marker().await.unwrap().is_some()
}
