//! The line that `ls -l` would print for an entry: numeric owners, UTC, no locale.

use std::io::Write as _;

use flotilla_session::FileStat;
use jiff::Timestamp;

use super::attributes::wire_mode;
use super::numbers::mode;

/// `ls` shows the year instead of the time for files older than half a Gregorian year.
const HALF_YEAR_S: i64 = 31_556_952 / 2;

/// Appends the line for `name` to `out`. `now_s` is the current Unix time in seconds.
pub fn long_name(out: &mut Vec<u8>, name: &[u8], stat: &FileStat, now_s: i64) {
    let mode = wire_mode(stat);
    out.push(type_letter(mode));
    out.extend_from_slice(&permission_letters(mode));
    let (links, uid, gid, size) = (stat.links, stat.uid, stat.gid, stat.size);
    put(out, format_args!(" {links:>3} {uid:<8} {gid:<8} {size:>8} "));
    put_date(out, stat.mtime.0, now_s);
    out.push(b' ');
    out.extend_from_slice(name);
}

fn put(out: &mut Vec<u8>, text: std::fmt::Arguments<'_>) {
    out.write_fmt(text).expect("writing to a Vec cannot fail");
}

fn type_letter(bits: u32) -> u8 {
    match bits & mode::TYPE {
        mode::DIRECTORY => b'd',
        mode::SYMLINK => b'l',
        mode::FIFO => b'p',
        mode::CHARACTER => b'c',
        mode::BLOCK => b'b',
        mode::SOCKET => b's',
        mode::FILE => b'-',
        _ => b'?',
    }
}

fn permission_letters(bits: u32) -> [u8; 9] {
    let mut letters = *b"---------";
    for (place, letter) in letters.iter_mut().enumerate() {
        if bits & (0o400 >> place) != 0 {
            *letter = b"rwx"[place % 3];
        }
    }
    for (bit, place, set) in [(0o4000, 2, b's'), (0o2000, 5, b's'), (0o1000, 8, b't')] {
        if bits & bit != 0 {
            let executable = letters[place] == b'x';
            letters[place] = if executable { set } else { set.to_ascii_uppercase() };
        }
    }
    letters
}

fn put_date(out: &mut Vec<u8>, at_s: i64, now_s: i64) {
    // A time beyond the calendar's range is shown as 1970.
    let time = Timestamp::from_second(at_s).unwrap_or_default();
    let is_recent = at_s > now_s - HALF_YEAR_S && at_s <= now_s;
    put(out, format_args!("{}", time.strftime(if is_recent { "%b %e %H:%M" } else { "%b %e  %_4Y" })));
}

#[cfg(test)]
mod tests {
    use flotilla_session::FileKind;

    use super::*;

    const NOV_25_2026: i64 = 1_795_566_600; // 2026-11-25 00:30:00 UTC

    fn stat(kind: FileKind, mode: u32, mtime: i64) -> FileStat {
        let (atime, mtime) = ((0, 0), (mtime, 0));
        FileStat {
            kind,
            size: 1234,
            mode,
            uid: 1000,
            gid: 100,
            atime,
            mtime,
            ctime: mtime,
            links: 2,
            inode: Default::default(),
        }
    }

    fn line(stat: &FileStat) -> String {
        let mut out = Vec::new();
        long_name(&mut out, b"name", stat, NOV_25_2026);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_recent_file_shows_its_time_and_an_old_one_its_year() {
        let recent = stat(FileKind::File, 0o100_644, NOV_25_2026 - 60);
        assert_eq!(line(&recent), "-rw-r--r--   2 1000     100          1234 Nov 25 00:29 name");
        let old = stat(FileKind::File, 0o100_644, 951_782_400);
        assert_eq!(line(&old), "-rw-r--r--   2 1000     100          1234 Feb 29  2000 name");
    }

    #[test]
    fn each_type_has_its_letter_and_special_bits_show() {
        let shown = |mode| line(&stat(FileKind::Other, mode, 0))[..10].to_owned();
        assert_eq!(shown(0o041_777), "drwxrwxrwt");
        assert_eq!(shown(0o120_777), "lrwxrwxrwx");
        assert_eq!(shown(0o010_600), "prw-------");
        assert_eq!(shown(0o020_600), "crw-------");
        assert_eq!(shown(0o060_600), "brw-------");
        assert_eq!(shown(0o140_755), "srwxr-xr-x");
        assert_eq!(shown(0o104_755), "-rwsr-xr-x");
        assert_eq!(shown(0o106_644), "-rwSr-Sr--");
        assert_eq!(line(&stat(FileKind::Directory, 0o755, 0))[..10], *"drwxr-xr-x");
    }

    #[test]
    fn dates_are_those_of_the_calendar() {
        for (seconds, date) in [
            (0, "Jan  1  1970"),
            (-1, "Dec 31  1969"),
            (11_017 * 86_400, "Mar  1  2000"),
            (47_540 * 86_400, "Feb 28  2100"),
            (47_541 * 86_400, "Mar  1  2100"),
            (i64::MAX, "Jan  1  1970"),
            (i64::MIN, "Jan  1  1970"),
        ] {
            let line = line(&stat(FileKind::File, 0o644, seconds));
            assert!(line.contains(date), "{seconds}: {line}");
        }
    }
}
