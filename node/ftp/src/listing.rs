//! The lines of LIST, NLST, MLSD and MLST.

use std::time::UNIX_EPOCH;

use flotilla_auth::utc;
use flotilla_session::{FileKind, FileStat};

use crate::command::argument::TIME_FORMAT;

const FACTS: [&str; 4] = ["type", "size", "modify", "UNIX.mode"];
/// How far ahead a file's time may be, and still show in LIST with its time of day. Stores have their own clocks.
const CLOCK_SLACK_SECONDS: i64 = 60;
/// The first second of the year 1000.
const EARLIEST_TIME: i64 = -30_610_224_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// The lines of `ls -l`, for LIST.
    Long,
    /// Only names, for NLST.
    Names,
    /// Machine-readable facts, for MLSD and MLST.
    Facts(Facts),
}

impl Format {
    /// Appends the line of one entry, without its line end.
    pub fn write(self, out: &mut Vec<u8>, name: &[u8], stat: &FileStat) {
        match self {
            Format::Long => {
                let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed();
                let dated = FileStat { mtime: (modified(stat).unwrap_or(now), 0), ..*stat };
                return flotilla_sftp::codec::long_name(out, name, &dated, now + CLOCK_SLACK_SECONDS);
            }
            Format::Names => {}
            Format::Facts(facts) => out.extend(facts.of(stat).bytes().chain(*b" ")),
        }
        out.extend(name);
    }
}

/// The facts that a client has selected with OPTS MLST, in the order of [`FACTS`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Facts([bool; FACTS.len()]);

impl Facts {
    pub const ALL: Facts = Facts([true; FACTS.len()]);

    /// Parses a list such as `type;size;`, and ignores unknown facts.
    pub fn parse(list: &[u8]) -> Self {
        Facts(FACTS.map(|fact| list.split(|byte| *byte == b';').any(|name| name.eq_ignore_ascii_case(fact.as_bytes()))))
    }

    /// Lists all facts for FEAT, with a star after each selected one.
    pub fn offered(self) -> String {
        FACTS.into_iter().zip(self.0).flat_map(|(fact, is_on)| [fact, if is_on { "*;" } else { ";" }]).collect()
    }

    pub fn selected(self) -> String {
        FACTS.into_iter().zip(self.0).filter(|(_, is_on)| *is_on).flat_map(|(fact, _)| [fact, ";"]).collect()
    }

    fn of(self, stat: &FileStat) -> String {
        let kind = match stat.kind {
            FileKind::File => "file",
            FileKind::Directory => "dir",
            FileKind::Symlink => "OS.unix=symlink",
            FileKind::Other => "OS.unix=special",
        };
        let mode = format!("{:04o}", stat.mode & 0o7777);
        let values = [Some(kind.to_owned()), Some(stat.size.to_string()), modified(stat).map(time), Some(mode)];
        let selected = (0..FACTS.len()).filter(|at| self.0[*at]);
        selected.filter_map(|at| Some([FACTS[at], "=", values[at].as_ref()?, ";"])).flatten().collect()
    }
}

/// Returns the time of the last change in Unix seconds. S3 and Swift have none for a folder.
pub(crate) fn modified(stat: &FileStat) -> Option<i64> {
    Some(stat.mtime.0).filter(|time| *time != 0 || stat.kind != FileKind::Directory)
}

/// Formats Unix seconds as in RFC 3659.
pub(crate) fn time(seconds: i64) -> String {
    utc::of_seconds(seconds.max(EARLIEST_TIME)).strftime(TIME_FORMAT).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_from_a_clock_that_is_slightly_ahead_shows_its_time_of_day() {
        for (ahead, shows_time) in [(30, true), (86_400, false)] {
            let mtime = (UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed() + ahead, 0);
            let (kind, atime, ctime, inode) = (FileKind::File, mtime, mtime, Default::default());
            let stat = FileStat { kind, size: 1, mode: 0o644, uid: 0, gid: 0, atime, mtime, ctime, links: 1, inode };
            let mut line = Vec::new();
            Format::Long.write(&mut line, b"f", &stat);
            assert_eq!(line.contains(&b':'), shows_time);
        }
    }
}
