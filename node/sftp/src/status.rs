//! Maps each failure to an SFTP status code and a detail message.

use bytes::Bytes;
use flotilla_session::FileError;
use flotilla_vfs::VfsError;

use crate::codec::{numbers::code, reply};

/// Returns the reply to a failed request. If the session has ended, returns the reason to close the channel instead.
pub fn answer(id: u32, failure: &FileError) -> Result<Bytes, String> {
    if let FileError::SessionOver(reason) = failure {
        return Err(reason.clone());
    }
    if let FileError::Storage(VfsError::Stopped(stopped)) = failure {
        return Err(stopped.to_string());
    }
    Ok(reply::status(id, code_of(failure), &detail_of(failure)))
}

fn code_of(failure: &FileError) -> u32 {
    match failure {
        FileError::NotFound => code::NO_SUCH_FILE,
        FileError::NotAllowed(_) | FileError::RefusedByHook | FileError::Denied => code::PERMISSION_DENIED,
        FileError::Unsupported(_) => code::OP_UNSUPPORTED,
        FileError::NotSymlink => code::BAD_MESSAGE,
        FileError::Storage(error) => code_of_storage(error),
        // Version 3 has no codes for these; CONNECTION_LOST and NO_CONNECTION must not be sent by a server.
        FileError::Exists
        | FileError::QuotaExceeded(_)
        | FileError::FileTooLarge { .. }
        | FileError::Invalid(_)
        | FileError::TooManyHandles
        | FileError::UploadTaken
        | FileError::CannotResume
        | FileError::NotResumable(_)
        | FileError::ChangedSinceDownload
        | FileError::UploadFailed(_)
        | FileError::SessionOver(_)
        | FileError::Unavailable(_) => code::FAILURE,
    }
}

fn code_of_storage(error: &VfsError) -> u32 {
    use std::io::ErrorKind;
    match error {
        VfsError::NotFound | VfsError::NotDirectory | VfsError::LinkLoop => code::NO_SUCH_FILE,
        VfsError::Denied | VfsError::NotAllowed(_) => code::PERMISSION_DENIED,
        VfsError::Unsupported(_) => code::OP_UNSUPPORTED,
        VfsError::Io(error) => match error.kind() {
            ErrorKind::NotFound => code::NO_SUCH_FILE,
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => code::PERMISSION_DENIED,
            _ => code::FAILURE,
        },
        _ => code::FAILURE,
    }
}

/// Returns the text that follows the standard message in a STATUS reply, without repeating that message. For an I/O
/// error it gives only the error's kind, because the full error may contain server paths.
fn detail_of(failure: &FileError) -> String {
    match failure {
        FileError::NotFound | FileError::Denied | FileError::Storage(VfsError::NotFound) => String::new(),
        FileError::NotAllowed(right) => format!("{right} is not allowed here"),
        FileError::Storage(VfsError::NotAllowed(right)) => format!("{right} is not allowed there"),
        FileError::Storage(VfsError::Denied) => "by the storage".to_owned(),
        FileError::Unsupported(what) => (*what).to_owned(),
        FileError::Storage(VfsError::Unsupported(what)) => format!("{what}, by this storage"),
        FileError::Storage(VfsError::Io(error)) => format!("storage error: {}", error.kind()),
        FileError::Storage(VfsError::StorageRefused(_)) => "storage is not usable".to_owned(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code_in(reply: &[u8]) -> u32 {
        u32::from_be_bytes(reply[9..13].try_into().unwrap())
    }

    #[test]
    fn a_quota_refusal_reaches_the_client_with_its_numbers() {
        let reply = answer(7, &FileError::QuotaExceeded("quota: 10 of 10 bytes used".to_owned())).unwrap();
        assert_eq!(code_in(&reply), code::FAILURE);
        assert!(reply.windows(26).any(|text| text == b"quota: 10 of 10 bytes used"));
        assert!(reply.ends_with(b"\0\0\0\x02en"));
    }

    /// Each error's status text begins with OpenSSH's message for its status code, because scripts and paramiko's own
    /// tests match some of those messages.
    #[test]
    fn every_text_begins_with_openssh_s_words_for_the_code() {
        let table = [
            (FileError::NotFound, "No such file"),
            (VfsError::NotFound.into(), "No such file"),
            (VfsError::NotDirectory.into(), "No such file: is not a directory"),
            (FileError::Denied, "Permission denied"),
            (FileError::NotAllowed("upload"), "Permission denied: upload is not allowed here"),
            (VfsError::NotAllowed("upload").into(), "Permission denied: upload is not allowed there"),
            (VfsError::Denied.into(), "Permission denied: by the storage"),
            (FileError::Exists, "Failure: already exists"),
            (VfsError::IsDirectory.into(), "Failure: is a directory"),
            (FileError::Unsupported("unknown request"), "Operation unsupported: unknown request"),
            (VfsError::Unsupported("links").into(), "Operation unsupported: links, by this storage"),
            (VfsError::Io(std::io::ErrorKind::ReadOnlyFilesystem.into()).into(), "Permission denied: storage error: "),
        ];
        for (failure, wanted) in table {
            let reply = answer(7, &failure).unwrap();
            assert!(reply[17..].starts_with(wanted.as_bytes()), "{failure:?}: {}", reply.escape_ascii());
        }
    }

    #[test]
    fn an_ended_session_is_answered_by_nothing() {
        assert!(answer(7, &FileError::SessionOver("kicked".to_owned())).is_err());
        assert!(answer(7, &FileError::Storage(VfsError::Stopped(flotilla_vfs::Stopped))).is_err());
    }

    #[test]
    fn an_io_error_does_not_tell_paths_of_the_server() {
        let error = std::io::Error::other("/srv/secret: went away");
        let reply = answer(7, &FileError::Storage(VfsError::Io(error))).unwrap();
        assert!(!reply.windows(6).any(|text| text == b"secret"));
    }
}
