//! Replies on the control connection, and the reply code of each failure.

use flotilla_session::FileError;
use flotilla_vfs::VfsError;

/// The outcome of a command. Both variants go to the client.
pub(crate) type Outcome<T = Reply> = Result<T, Reply>;

/// An encoded reply. No text in it can begin a line of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reply {
    pub code: u16,
    pub bytes: Vec<u8>,
    /// Whether the server closes the connection after this reply.
    pub is_last: bool,
    /// What the operator can change. The log and the history show it, and the client does not see it.
    pub advice: Option<String>,
}

impl Reply {
    pub fn new(code: u16, text: impl AsRef<[u8]>) -> Self {
        Reply {
            code,
            bytes: line(&format!("{code} "), text.as_ref()),
            is_last: matches!(code, 221 | 421),
            advice: None,
        }
    }

    /// Creates a reply of several lines.
    pub fn list(code: u16, title: &str, items: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        let mut bytes = line(&format!("{code}-"), title.as_bytes());
        bytes.extend(items.into_iter().flat_map(|item| line(" ", item.as_ref())));
        bytes.extend(Reply::new(code, "End").bytes);
        Reply { bytes, ..Reply::new(code, "") }
    }

    /// Creates the reply to STAT from lines of `ls -l`, of which none begins with a digit.
    pub fn listing(lines: &[u8]) -> Self {
        let end = Reply::new(213, "End");
        Reply { bytes: [b"213-Status\r\n", lines, &end.bytes].concat(), ..end }
    }

    /// Creates the reply to PWD or MKD, in which quotes within the path are doubled.
    pub fn folder(path: &[u8], remark: &str) -> Self {
        let quoted = Vec::from_iter(path.split(|byte| *byte == b'"')).join(&b"\"\""[..]);
        Reply::new(257, [b"\"", &quoted[..], b"\" ", remark.as_bytes()].concat())
    }

    /// Puts the lines of `text` before this reply.
    pub fn below(self, text: &str) -> Self {
        let above = text.lines().flat_map(|text| line(&format!("{}-", self.code), text.as_bytes()));
        Reply { bytes: above.chain(self.bytes).collect(), ..self }
    }

    /// Returns the text of a reply of one line, without its code and with the advice.
    pub fn reason(&self) -> String {
        let text = String::from_utf8_lossy(self.bytes.get("000 ".len()..).unwrap_or_default().trim_ascii());
        self.advice.as_ref().map_or_else(|| text.to_string(), |advice| format!("{text} ({advice})"))
    }

    pub fn then_close(self) -> Self {
        Reply { is_last: true, ..self }
    }
}

/// Fails with a reply unless `condition` holds.
pub(crate) fn require(condition: bool, code: u16, text: &str) -> Outcome<()> {
    if condition { Ok(()) } else { Err(Reply::new(code, text)) }
}

fn line(prefix: &str, text: &[u8]) -> Vec<u8> {
    let mut line = prefix.as_bytes().to_vec();
    for byte in text {
        match byte {
            b'\r' | b'\n' | 0 => line.extend(byte.escape_ascii()),
            _ => line.push(*byte),
        }
    }
    line.extend(b"\r\n");
    line
}

impl From<FileError> for Reply {
    fn from(error: FileError) -> Self {
        use FileError::*;
        let code = match error {
            NotFound | Exists | NotAllowed(_) | Denied | RefusedByHook | ChangedSinceDownload => 550,
            QuotaExceeded(_) | FileTooLarge { .. } => 552,
            Invalid(_) | NotSymlink => 553,
            CannotResume | NotResumable(_) => 554,
            Unsupported(_) => 502,
            TooManyHandles | UploadTaken => 450,
            UploadFailed(_) | Unavailable(_) => 451,
            // The closed gate keeps this reply from being sent.
            SessionOver(_) => 421,
            Storage(error) => return error.into(),
        };
        Reply::new(code, error.to_string())
    }
}

impl From<VfsError> for Reply {
    fn from(error: VfsError) -> Self {
        use VfsError::*;
        let code = match error {
            NotFound | Exists | Denied | NotAllowed(_) | IsDirectory | NotDirectory | NotEmpty | SpecialFile
            | LinkLoop | CrossDevice => 550,
            BeingWritten => 450,
            NameTooLong | Invalid(_) => 553,
            Unsupported(_) => 502,
            NoSpace => 452,
            Undecryptable(_) | Fenced | Stale => 451,
            Stopped(_) => 421,
            Made(after) | Taken { after, .. } => return (*after).into(),
            // The full text of these errors may contain the server's paths.
            Io(error) => return Reply::new(451, format!("storage error: {}", error.kind())),
            StorageRefused(_) => return Reply::new(451, "storage is not usable"),
        };
        Reply::new(code, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_end_its_line_or_its_quotes() {
        assert_eq!(Reply::folder(b"/a\"\r\n226 b", "made").bytes, b"257 \"/a\"\"\\r\\n226 b\" made\r\n");
        assert_eq!(Reply::list(250, "Facts", ["250 a\nb"]).bytes, b"250-Facts\r\n 250 a\\nb\r\n250 End\r\n");
    }

    #[test]
    fn storage_errors_hide_the_servers_paths() {
        let io = || VfsError::Io(std::io::Error::other("/srv/files"));
        for error in [io(), VfsError::Made(Box::new(io())), VfsError::StorageRefused("/srv/files".into())] {
            let reply = Reply::from(FileError::Storage(error));
            assert_eq!((reply.code, reply.bytes.contains(&b'/')), (451, false));
        }
    }
}
