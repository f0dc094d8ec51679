//! Tries what stores get wrong: files of several parts, copies, and names that need escaping.

use crate::files::Client;
use crate::report::{Failure, Report};

/// With the default part size, the large file has three parts and its replacement has two.
const LARGE_BYTES: usize = (16 << 20) + 1;
const REPLACEMENT_BYTES: usize = (9 << 20) + 1;
const SMALL_BYTES: usize = 1_000;

/// A store that decodes a name twice confuses the first three. They are renamed in this order.
const ODD_NAMES: [&str; 6] = ["a%20b", "a+b", "a b", "100%", "zoë-漢", "a?b=c&d#e;'"];

const WRONG_STORE: &str = "the storage changes or confuses files, or a job or hook takes them";

pub async fn run(client: &Client, report: &mut Report) {
    let id: u64 = rand::random();
    let mut large = [File::new(id, "large")];
    let mut odd = ODD_NAMES.map(|label| File::new(id, label));

    let target = &client.target;
    let with_large_file = async {
        report.step("large file", target, None, upload(client, &mut large, LARGE_BYTES)).await?;
        report.step("replace it", target, None, upload(client, &mut large, REPLACEMENT_BYTES)).await?;
        report.step("rename it", target, None, rename(client, &large)).await?;
        report.step("empty file", target, None, upload(client, &mut large, 0)).await
    };
    with_large_file.await;

    if report.step("odd names", target, None, upload(client, &mut odd, SMALL_BYTES)).await.is_some() {
        report.step("rename them", target, None, rename(client, &odd)).await;
    }
    report.step("clean up", target, None, remove(client, large.iter().chain(&odd))).await;
}

struct File {
    name: String,
    renamed: String,
    content: Vec<u8>,
}

impl File {
    /// Both names are temporary, so the file never arrives for an automation or a deadline.
    fn new(id: u64, label: &str) -> File {
        let stem = format!("flotilla-probe-{id:016x}-{label}");
        File { name: format!("{stem}.tmp"), renamed: format!("{stem}-renamed.tmp"), content: Vec::new() }
    }
}

async fn upload(client: &Client, files: &mut [File], size: usize) -> Result<(), Failure> {
    for file in files.iter_mut() {
        file.content = vec![0; size];
        rand::fill(&mut file.content[..]);
        client.write(&file.name, &file.content).await?;
    }

    for file in files {
        expect(client, &file.name, Some(&file.content)).await?;
    }
    Ok(())
}

async fn rename(client: &Client, files: &[File]) -> Result<(), Failure> {
    for file in files {
        client.rename(&file.name, &file.renamed).await?;
        expect(client, &file.renamed, Some(&file.content)).await?;
        expect(client, &file.name, None).await?;
    }
    Ok(())
}

async fn remove(client: &Client, files: impl Iterator<Item = &File>) -> Result<(), Failure> {
    for file in files {
        client.remove_if_present(&file.name).await?;
        client.remove_if_present(&file.renamed).await?;
    }
    Ok(())
}

/// Checks a download and the listing. `None` means that the name must be free.
async fn expect(client: &Client, name: &str, content: Option<&[u8]>) -> Result<(), Failure> {
    let found = client.read(name, content.unwrap_or_default().len()).await?;
    let problem = match (found, content) {
        (None, Some(_)) => "is missing",
        (Some(_), None) => "is still there",
        (Some(found), Some(content)) if found != content => "has other bytes than were uploaded",
        _ if client.lists(name).await? != content.is_some() => "is listed wrongly",
        _ => return Ok(()),
    };
    Err(Failure::new(format!("{name} {problem}"), WRONG_STORE))
}
