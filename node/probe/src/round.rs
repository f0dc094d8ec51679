//! Changes one file through one address, and checks each change through all addresses.
//!
//! A round can pass although a mount caches names. `flotilla cluster status` names the missing mount options.

use crate::files::Client;
use crate::report::{Failure, Report};

/// The two versions differ in size, so that a stale size shows too.
const FIRST_BYTES: usize = 40_000;
const SECOND_BYTES: usize = 50_000;

const OTHER_SHARE: &str = "this node is on another share, or gives the user another home";
const STALE: &str = "this node sees stale names or data. Check the share's mount options (docs/file-systems.md)";

pub async fn run(writer: &Client, readers: &[Client], report: &mut Report) {
    // Both names are temporary, so the file never arrives for an automation or a deadline.
    // Hooks do see the file, and so do automations on downloads or removals. A killed probe can leave it behind.
    let id: u64 = rand::random();
    let names = [format!("flotilla-probe-{id:016x}.tmp"), format!("flotilla-probe-{id:016x}-renamed.tmp")];

    let mut round = Round { writer, readers: readers.iter().collect(), report };
    if round.change_and_check(&names).await.is_none() {
        let removal = async {
            writer.remove_if_present(&names[0]).await?;
            writer.remove_if_present(&names[1]).await
        };
        round.change("clean up", removal).await;
    }
}

struct Round<'a> {
    writer: &'a Client,
    /// The clients that have passed all checks of this round so far.
    readers: Vec<&'a Client>,
    report: &'a mut Report,
}

impl Round<'_> {
    /// Returns `None` if a change has failed, so that a file may be left.
    async fn change_and_check(&mut self, [name, renamed]: &[String; 2]) -> Option<()> {
        let writer = self.writer;
        let first = Vec::from_iter(rand::random_iter::<u8>().take(FIRST_BYTES));
        let second = Vec::from_iter(rand::random_iter::<u8>().take(SECOND_BYTES));

        // A share can remember that a name is missing only if its node has asked before.
        self.check("look", async |reader| expect_missing(reader, name).await).await;

        self.change("upload", writer.write(name, &first)).await?;
        let has_arrived = async |reader: &Client| {
            if !reader.exists(name).await? {
                let cause = why_missing(writer, reader, name, renamed).await.unwrap_or(OTHER_SHARE);
                return Err(Failure::new(format!("{name} is missing"), cause));
            }
            expect_content(reader, name, &first).await
        };
        self.check("read", has_arrived).await;

        self.change("replace", writer.write(name, &second)).await?;
        self.check("read", async |reader| expect_content(reader, name, &second).await).await;

        self.change("rename", writer.rename(name, renamed)).await?;
        let has_moved = async |reader: &Client| {
            expect_missing(reader, name).await?;
            expect_content(reader, renamed, &second).await?;
            expect_listed(reader, renamed).await
        };
        self.check("read", has_moved).await;

        self.change("remove", writer.remove(renamed)).await?;
        self.check("look", async |reader| expect_missing(reader, renamed).await).await;
        Some(())
    }

    async fn change(&mut self, step: &'static str, work: impl Future<Output = Result<(), Failure>>) -> Option<()> {
        self.report.step(step, &self.writer.target, None, work).await
    }

    async fn check(&mut self, step: &'static str, check: impl AsyncFn(&Client) -> Result<(), Failure>) {
        for reader in std::mem::take(&mut self.readers) {
            if self.report.step(step, &reader.target, Some(&self.writer.target), check(reader)).await.is_some() {
                self.readers.push(reader);
            }
        }
    }
}

/// Shows the file under a name that the reader has never asked for, and so cannot remember as missing.
async fn why_missing(writer: &Client, reader: &Client, name: &str, unseen: &str) -> Result<&'static str, Failure> {
    writer.rename(name, unseen).await?;
    let is_seen = reader.exists(unseen).await;
    writer.rename(unseen, name).await?;

    Ok(if is_seen? { STALE } else { OTHER_SHARE })
}

async fn expect_content(reader: &Client, name: &str, expected: &[u8]) -> Result<(), Failure> {
    match reader.read(name, expected.len()).await? {
        Some(content) if content == expected => Ok(()),
        Some(_) => Err(Failure::new(format!("{name} has other bytes than were uploaded"), STALE)),
        None => Err(Failure::new(format!("{name} is missing"), STALE)),
    }
}

async fn expect_listed(reader: &Client, name: &str) -> Result<(), Failure> {
    if !reader.lists(name).await? {
        return Err(Failure::new(format!("the listing lacks {name}"), STALE));
    }
    Ok(())
}

async fn expect_missing(reader: &Client, name: &str) -> Result<(), Failure> {
    if reader.exists(name).await? {
        return Err(Failure::new(format!("{name} is still there"), STALE));
    }
    Ok(())
}
