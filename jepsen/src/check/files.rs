//! Checks that an upload is stored once its close is acknowledged (promise P5), using the writes and reads of one path.

use super::Findings;

/// An upload, or a removal (`content` = `None`), of one path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// The content id, which is unique in a run, or `None` for a removal.
    pub content: Option<u64>,
    pub invoked: u64,
    /// The time of the reply, or `u64::MAX` if the outcome is unknown.
    pub returned: u64,
    /// Whether the write certainly had no effect.
    pub failed: bool,
    /// Whether the user is limited to one session. Such writes cannot overlap, so a reader must never see an older
    /// write after a newer one, even if the older write was never acknowledged.
    pub exclusive: bool,
}

/// A read of one path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    pub saw: ReadOutcome,
    pub invoked: u64,
    pub returned: u64,
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    Absent,
    /// The whole content of one upload.
    Whole(u64),
    /// Content so short that it matches any of these uploads.
    OneOf(Vec<u64>),
    /// Any other content, with a description.
    Broken(String),
}

/// Checks that each read returns a write that may have been the latest at some instant of the read.
pub fn check(path: &str, writes: &[Write], reads: &[Read], findings: &mut Findings) {
    findings.checked += (writes.len() + reads.len()) as u64;
    for read in reads {
        match &read.saw {
            ReadOutcome::Broken(what) => findings.violated("F-whole", read.invoked, format!("{path}: read {what}")),
            ReadOutcome::Whole(content) => whole(path, *content, writes, read, findings),
            ReadOutcome::OneOf(contents) => {
                let explained = |content: &u64| {
                    let mut own = Findings::default();
                    whole(path, *content, writes, read, &mut own);
                    own.violations.is_empty()
                };
                // If no candidate can be the latest write, report the violation for the newest.
                if !contents.iter().any(explained) {
                    whole(path, contents.last().copied().unwrap_or(0), writes, read, findings);
                }
            }
            ReadOutcome::Absent => absent(path, writes, read, findings),
        }
    }
    orders(path, writes, reads, findings);
}

fn whole(path: &str, content: u64, writes: &[Write], read: &Read, findings: &mut Findings) {
    let write = writes.iter().find(|write| write.content == Some(content));
    explain(path, write, Some(content), writes, read, findings);
}

/// Checks a read that found no file. That is legal only if a removal may have been the latest write, or if no write had
/// been acknowledged yet.
fn absent(path: &str, writes: &[Write], read: &Read, findings: &mut Findings) {
    let may_be_last = writes.iter().any(|write| write.content.is_none() && covered_by(write, writes, read).is_none());
    let acknowledged = writes.iter().find(|write| !write.failed && write.returned < read.invoked);
    if !may_be_last && let Some(newer) = acknowledged {
        let text = format!("{path}: absent, although {} was acknowledged before and not removed", name(newer));
        findings.violated("F-lost", read.invoked, text);
    }
}

fn explain(
    path: &str,
    write: Option<&Write>,
    content: Option<u64>,
    writes: &[Write],
    read: &Read,
    findings: &mut Findings,
) {
    let shown = content.map_or("nothing".to_owned(), |content| format!("content {content}"));
    let Some(write) = write else {
        return findings.violated("F-phantom", read.invoked, format!("{path}: read {shown}, which nobody wrote"));
    };
    if write.failed {
        findings.violated("F-aborted", read.invoked, format!("{path}: read {shown}, whose upload failed for certain"));
    }
    if write.invoked > read.returned {
        findings.violated("F-future", read.invoked, format!("{path}: read {shown} before it was written"));
    }
    if let Some(newer) = covered_by(write, writes, read) {
        let text =
            format!("{path}: read {shown}, although {} was acknowledged after it and before the read", name(newer));
        findings.violated("F-stale", read.invoked, text);
    }
}

/// Finds a write that certainly came after `write` and was acknowledged before the read began.
fn covered_by<'a>(write: &Write, writes: &'a [Write], read: &Read) -> Option<&'a Write> {
    writes.iter().find(|newer| {
        let after = if write.exclusive && newer.exclusive {
            newer.invoked > write.invoked
        } else {
            write.returned < newer.invoked
        };
        after && !newer.failed && newer.returned < read.invoked
    })
}

fn name(write: &Write) -> String {
    write.content.map_or("a removal".to_owned(), |content| format!("content {content}"))
}

/// Checks that no read returns older content after another read returned newer content.
fn orders(path: &str, writes: &[Write], reads: &[Read], findings: &mut Findings) {
    let write_of = |read: &Read| match read.saw {
        ReadOutcome::Whole(content) => writes.iter().find(|write| write.content == Some(content)),
        _ => None,
    };
    let mut in_order: Vec<(&Read, &Write)> =
        reads.iter().filter_map(|read| write_of(read).map(|write| (read, write))).collect();
    in_order.sort_by_key(|(read, _)| read.invoked);
    for (at, (later, older)) in in_order.iter().enumerate() {
        let newer = in_order[..at].iter().find(|(earlier, newer)| {
            let ordered = if older.exclusive && newer.exclusive {
                older.invoked < newer.invoked
            } else {
                older.returned < newer.invoked
            };
            earlier.returned < later.invoked && ordered
        });
        if let Some((_, newer)) = newer {
            let text = format!("{path}: read {} again after {} had been read", name(older), name(newer));
            findings.violated("F-order", later.invoked, text);
        }
    }
}
