//! Tests the quota usage of a file that two nodes extend in place. The usage is never too low, and a scan corrects any
//! bytes that were counted twice.

use super::*;

const APPEND: OpenFlags = OpenFlags { append: true, ..IN_PLACE };

/// A way to extend a file by 300 bytes.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Write,
    Append,
    SizeByPath,
    SizeByHandle,
    /// Writes one byte after a hole.
    Sparse,
}

async fn grow(session: &Session, file: &dyn OpenFile, way: Way, to: u64) {
    let size = SetStat { size: Some(to), ..SetStat::default() };
    match way {
        Way::Write => file.write(to - 300, vec![b'w'; 300].into()).await.unwrap(),
        Way::Append => file.write(0, vec![b'a'; 300].into()).await.unwrap(),
        Way::SizeByPath => session.set_stat(b"/f", size).await.unwrap(),
        Way::SizeByHandle => file.set_stat(size).await.unwrap(),
        Way::Sparse => file.write(to - 1, b"s".to_vec().into()).await.unwrap(),
    }
}

async fn settled(town: &Town, bytes: i64, what: &str) {
    eventually(what, || town.account().used == Amount::new(bytes, i64::from(bytes > 0))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_two_nodes_add_to_one_file_is_counted_once() {
    let town = Town::build(61, 2).await;
    let sessions = [town.session(0).await, town.session(1).await];
    let [one, two] = sessions.each_ref().map(|session| Arc::clone(session.session()));
    for way in [Way::Write, Way::Append, Way::SizeByPath, Way::SizeByHandle, Way::Sparse] {
        put(&one, "/f", 300).await.unwrap();
        let flags = if way == Way::Append { APPEND } else { IN_PLACE };
        // Both are open before either grows.
        let files = [
            one.open(b"/f", flags, SetStat::default()).await.unwrap(),
            two.open(b"/f", flags, SetStat::default()).await.unwrap(),
        ];
        grow(&one, &*files[0], way, 600).await;
        if way != Way::Append {
            // Overwriting existing bytes costs nothing.
            grow(&two, &*files[1], way, 600).await;
        }
        grow(&two, &*files[1], way, 900).await;
        grow(&one, &*files[0], way, 1200).await;
        for file in files {
            file.close().await.unwrap();
        }
        settled(&town, 1200, &format!("{way:?}: the file is counted once")).await;
        two.remove(b"/f").await.unwrap();
        settled(&town, 0, &format!("{way:?}: nothing stays counted")).await;
    }
}

/// Two nodes concurrently extend a file by writing the same range. The recorded usage must never be too low, and must
/// be exact once the sessions have ended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_that_write_one_range_at_once_are_never_counted_short_and_right_in_the_end() {
    let town = Town::build(67, 2).await;
    let sessions = [town.session(0).await, town.session(1).await];
    let clients = sessions.each_ref().map(|session| Arc::clone(session.session()));
    for round in 0..40 {
        let path = format!("/f{round}");
        put(&clients[0], &path, 100).await.unwrap();
        let writes = clients.each_ref().map(|client| {
            let (client, path) = (Arc::clone(client), path.clone());
            tokio::spawn(async move { write_in_place(&client, &path, 100).await })
        });
        for write in writes {
            write.await.unwrap().unwrap();
        }
        town.assert_nothing_is_uncounted(round);
    }
    drop(clients);
    assert_counted_right_at_rest(&town, sessions).await;
}

/// An append and a write at the file's old end run concurrently on one node. The append may land after the written
/// bytes, so the two cannot share one charge. The usage must be exact without a scan.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_append_beside_a_write_of_the_same_node_is_counted_beside_it() {
    let town = Town::build(71, 1).await;
    let admitted = town.session(0).await;
    let session = Arc::clone(admitted.session());
    for round in 0..200 {
        let path = format!("/f{round}");
        put(&session, &path, 10).await.unwrap();
        let add = |flags: OpenFlags| {
            let (session, path) = (Arc::clone(&session), path.clone());
            async move {
                let file = session.open(path.as_bytes(), flags, SetStat::default()).await.unwrap();
                file.write(10, vec![b'x'; 500].into()).await.unwrap();
                file.close().await.unwrap();
            }
        };
        let (append, write) = (tokio::spawn(add(APPEND)), tokio::spawn(add(IN_PLACE)));
        append.await.unwrap();
        write.await.unwrap();
    }
    drop(admitted);
    session.closed().await;
    let row = town.account();
    assert_eq!((row.used, row.marked), (town.stored(), false), "without a scan");
}
