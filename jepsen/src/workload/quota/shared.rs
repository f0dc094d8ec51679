//! Clients that overwrite, append to, resize, replace and remove the same few files through all nodes at once.
//!
//! The contents end up mixed, so only the sizes are checked against the counted usage.

use std::time::Duration;

use rand::RngExt;
use serde_json::json;

use super::{ChangeOutcome, Client, Protocol, STEP, Session, World};
use crate::content::content;
use crate::workload::ssh::Change;

pub(super) const USER: &str = "w4-shared";

const NAMES: u64 = 4;
const MAX_FILE_BYTES: u64 = 200_000;
/// The interval at which clients switch renames and resizes on and off, in nanoseconds. A quota scan can get an exact
/// result while those operations are off.
const TURN: u64 = 4_000_000_000;

pub(super) async fn one_client(world: &World, number: u64) {
    let mut client = Client::new(world, USER, number);
    let mut sources = Vec::new();
    while !world.stopping() {
        let Some(session) = client.session().await else {
            tokio::time::sleep(Duration::from_millis(200)).await;
            continue;
        };
        let ended = client.change_shared(&session, &mut sources).await;
        let goes_on = !matches!(ended, ChangeOutcome::Unknown(_)) && !session.is_closed();
        if goes_on && client.random.random_ratio(1, 20) {
            session.leave().await;
        } else {
            client.session = goes_on.then_some(session);
        }
    }
    if let Some(session) = client.session {
        session.leave().await;
    }
}

impl Client<'_> {
    /// Makes one random change to a file that all clients write to. `sources` lists the files that this client has
    /// uploaded in order to rename them over such a file.
    async fn change_shared(&mut self, session: &Session, sources: &mut Vec<String>) -> ChangeOutcome {
        let path = format!("/s{}", self.random.random_range(0..NAMES));
        let (size, at) = (self.random.random_range(0..MAX_FILE_BYTES), self.random.random_range(0..MAX_FILE_BYTES));
        let part = self.random.random_range(1..60_000);
        let exact = (self.world.recorder.now_ns() / TURN).is_multiple_of(2);
        // FTP can neither write into a file nor resize it. HTTPS only stores and removes whole files.
        let (is_sftp, is_https) = (self.protocol == Protocol::Sftp, self.protocol == Protocol::Https);
        match self.random.random_range(0..100) {
            20..40 if is_sftp => self.change_in_place(session, "write", &path, Change::Write { at, bytes: part }).await,
            40..60 if !is_https => self.change_in_place(session, "append", &path, Change::Append { bytes: part }).await,
            60..80 if is_sftp && !exact => {
                self.change_in_place(session, "resize", &path, Change::Resize { size }).await
            }
            80..95 if !exact && !is_https => self.rename_over(session, sources, &path, size as usize).await,
            95.. => {
                let open = self.begin("remove", &path);
                let ended = session.remove(&path, STEP).await;
                ended.close(open);
                ended
            }
            _ => {
                let (open, id) = (self.begin("put", &path), self.next_content);
                let ended = session.upload(&path, &content(id, size as usize), None, STEP).await;
                ended.close(open);
                ended
            }
        }
    }

    fn begin(&mut self, how: &str, path: &str) -> crate::history::OpenOperation {
        self.next_content += 1;
        let mut asked = self.asked(path);
        asked["how"] = json!(how);
        self.world.recorder.invoke(self.process, "W4.shared", asked)
    }

    async fn change_in_place(&mut self, session: &Session, how: &str, path: &str, change: Change) -> ChangeOutcome {
        let open = self.begin(how, path);
        let ended = session.change(path, change, STEP).await;
        ended.close(open);
        ended
    }

    async fn rename_over(
        &mut self,
        session: &Session,
        sources: &mut Vec<String>,
        path: &str,
        size: usize,
    ) -> ChangeOutcome {
        let Some(source) = sources.pop() else {
            let source = format!("/source-{}", self.next_content + 1);
            let made = self.put(session, &source, size, None).await;
            if !matches!(made, ChangeOutcome::Failed(_)) {
                sources.push(source);
            }
            return made;
        };
        let open = self.begin("rename-over", path);
        let ended = session.rename_over(&source, path, STEP).await;
        if matches!(ended, ChangeOutcome::Unknown(_)) {
            sources.push(source);
        }
        ended.close(open);
        ended
    }
}
