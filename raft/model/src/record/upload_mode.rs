//! The upload modes, which decide when an upload becomes visible and what an interruption leaves.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadMode {
    /// The file has its name from OPEN on. An interruption leaves what has arrived.
    Direct,
    /// The file gets its name at CLOSE. An interruption leaves nothing.
    Whole,
    /// The file gets its name at CLOSE. An interruption leaves a part, which its user can resume.
    Resumable,
}

impl UploadMode {
    /// The modes in the order of their numbers in `sftp.upload_mode`.
    pub const ALL: [UploadMode; 3] = [UploadMode::Direct, UploadMode::Whole, UploadMode::Resumable];

    pub fn name(self) -> &'static str {
        match self {
            UploadMode::Direct => "direct",
            UploadMode::Whole => "whole",
            UploadMode::Resumable => "resumable",
        }
    }

    pub fn parse(name: &str) -> Option<UploadMode> {
        Self::ALL.into_iter().find(|mode| mode.name() == name)
    }
}
