//! All that we know of single clients, with its evidence. A client that is not listed gets the plain rules.

use flotilla_cluster::login_monitor::FTP_CLIENT;

/// What a client does differently from the plain rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habit {
    /// Its SYMLINK has the link before the target, as in the SFTP draft. OpenSSH and most clients have the reverse.
    LinkFirst,
    /// It takes a listing in large replies, which saves round trips. Ganymed SSH-2 fails beyond 34,000 bytes.
    LargeListings,
    /// It spreads one job over several channels, which must then see each other's drafts (protocol rule 11.9).
    SharesDrafts,
    /// It resumes from the sizes in listings (protocol rule 11.8).
    ResumesFromListings,
    /// It resumes by a STAT and an OPEN with CREAT. Its OPEN without CREAT is an append or an edit.
    ResumesWithCreate,
    /// It may be one of the clients with `ResumesWithCreate`, or one that resumes by the plain rules.
    ResumesEitherWay,
    /// It opens without CREAT only to resume, and asks the handle for the size.
    ResumesByHandle,
    /// It reconnects by itself, and may then send a later block of its file at the place where it goes on. Only its
    /// first connection sends REALPATH.
    RetriesWrongly,
    /// It sends FSETSTAT after the last WRITE of a finished upload. It closes an unfinished one without that.
    SetsAttributesLast,
    /// It may announce a larger size at OPEN than it sends.
    AnnouncesTooMuch,
    /// It ignores a refused CLOSE, but fails if the channel ends instead.
    IgnoresClose,
    /// It sends EOF when its script closes the client, and not when it is killed. Scripts often leave their files open.
    ClosesByEof,
    /// It doubles the byte 255 in FTP's names, as Telnet asks.
    DoublesIac,
}

use Habit::*;

struct Known {
    /// The start of the SSH banner after `SSH-2.0-`, or of the name in FTP's CLNT.
    prefix: &'static str,
    /// The lowest version in its SFTP INIT.
    version: u32,
    habits: &'static [Habit],
}

/// The first row that fits counts. Each client with `LargeListings` was tried with such a listing.
const KNOWN: &[Known] = &[
    // lftp runs OpenSSH's `ssh`, and differs by its version. Version 4.9.2 was traced. `IOBuffer::Put` in its
    // `buffer.cc` keeps stale data after a lost connection, and `SFtp.cc` has the order of requests.
    Known {
        prefix: "OpenSSH",
        version: 4,
        habits: &[LargeListings, ResumesWithCreate, RetriesWrongly, SetsAttributesLast],
    },
    Known { prefix: "lftp/", version: 0, habits: &[DoublesIac] },
    // The banner also stands for sshfs, which opens a stored file without CREAT. `reput` of 9.2 was traced.
    Known { prefix: "OpenSSH", version: 0, habits: &[LargeListings, ResumesWithCreate] },
    // Version 5.1 was traced. `SFTPFile._close` swallows each IOError.
    Known { prefix: "paramiko_", version: 0, habits: &[LargeListings, IgnoresClose, ClosesByEof] },
    // `reput` of psftp 0.78 was traced, and so was FileZilla 3.63, whose SFTP code derives from it.
    Known { prefix: "PuTTY", version: 0, habits: &[LargeListings, ResumesByHandle] },
    Known { prefix: "FileZilla", version: 0, habits: &[ResumesByHandle, ResumesFromListings] },
    // This row comes from the source. `SftpFileSystem.cpp` announces the local size, also for a text transfer.
    Known { prefix: "WinSCP", version: 0, habits: &[LinkFirst, ResumesFromListings, AnnouncesTooMuch] },
    // MINA's file system takes a channel from a pool for each call. Commons VFS does so with JSch.
    Known { prefix: "APACHE-SSHD", version: 0, habits: &[SharesDrafts, AnnouncesTooMuch] },
    Known { prefix: "JSCH", version: 0, habits: &[LargeListings, SharesDrafts] },
    // These libraries use OpenSSH's order of SYMLINK only if the server has OpenSSH's banner. libssh2 is another library.
    Known { prefix: "AsyncSSH_", version: 0, habits: &[LinkFirst, LargeListings] },
    Known { prefix: "phpseclib_", version: 0, habits: &[LinkFirst, LargeListings] },
    Known { prefix: "libssh-", version: 0, habits: &[LinkFirst] },
    Known { prefix: "libssh_", version: 0, habits: &[LinkFirst] },
    Known { prefix: "ssh2js", version: 0, habits: &[LinkFirst] },
    Known { prefix: "libssh2_1.1", version: 0, habits: &[LargeListings] },
    Known { prefix: "Ruby/Net::SSH", version: 0, habits: &[LargeListings] },
    Known { prefix: "rclone/", version: 0, habits: &[LargeListings] },
    // The later drafts of SFTP call the size at OPEN a hint.
    Known { prefix: "", version: 4, habits: &[AnnouncesTooMuch] },
];

/// The habits of one client. The default has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Client(&'static [Habit]);

impl Client {
    /// Looks up the result of [`super::Connection::client`]. `sftp_version` is 0 outside an SFTP channel.
    pub fn of(name: &str, sftp_version: u32) -> Client {
        let name = name.strip_prefix("SSH-2.0-").or(name.strip_prefix(FTP_CLIENT)).unwrap_or(name).trim_start();
        let known = KNOWN.iter().find(|known| name.starts_with(known.prefix) && sftp_version >= known.version);
        known.map_or_default(|known| Client(known.habits))
    }

    /// Returns what is known without a banner. lftp asks for a later version than 3, and OpenSSH's `sftp` begins by
    /// asking for the limits. paramiko, JSch and sshfs do neither, so their appends go on working.
    pub fn behind_sshd(sftp_version: u32, first_id: u32, asks_for_limits: bool) -> Client {
        match sftp_version {
            // lftp counts its INIT as request 0. asyncssh begins at 0, and MINA and WinSCP above 100.
            6 if first_id == 1 => Client(&[ResumesEitherWay, AnnouncesTooMuch, RetriesWrongly]),
            4.. => Client(&[ResumesEitherWay, AnnouncesTooMuch]),
            _ if asks_for_limits => Client(&[ResumesEitherWay]),
            _ => Client::default(),
        }
    }

    pub fn has(self, habit: Habit) -> bool {
        self.0.contains(&habit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_known_by_its_banner_and_its_version() {
        for (name, version, habit, expected) in [
            ("SSH-2.0-OpenSSH_9.2p1 Debian-2", 6, RetriesWrongly, true),
            ("SSH-2.0-OpenSSH_9.2p1 Debian-2", 3, RetriesWrongly, false),
            ("SSH-2.0-libssh_0.10.6", 3, LinkFirst, true),
            ("SSH-2.0-libssh2_1.10.0", 3, LinkFirst, false),
            ("SSH-2.0-WinSCP_release_6.5", 6, LinkFirst, true),
            ("FTP FileZilla", 0, ResumesFromListings, true),
            ("FTP lftp/4.9.2", 0, DoublesIac, true),
        ] {
            assert_eq!(Client::of(name, version).has(habit), expected, "{name}");
        }
        assert_eq!(Client::of("SSH-2.0-Go", 3), Client::default());
    }
}
