//! The commands and events of the portal: tickets, a user's own credentials, and links (protocol section 24).

use serde::{Deserialize, Serialize};

use super::NewTotp;
use crate::{
    DownloadNames, DropId, LinkId, LinkSpec, LogIndex, Person, SecretDigest, Ticket, User, Username, WallTime,
};

/// A step for one version of a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortalCommand {
    pub username: Username,
    pub incarnation: LogIndex,
    /// The revision whose credentials were verified. Only the steps that follow a password check it.
    pub credential_revision: LogIndex,
    pub step: PortalStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PortalStep {
    IssueTicket(Ticket),
    EndTicket(SecretDigest),
    /// `enrolment` is the revision whose code the user has spent for this change.
    ChangeCredential {
        new: OwnCredential,
        enrolment: Option<LogIndex>,
    },
    /// Creates a link for the holder of a ticket.
    CreateLink {
        spec: LinkSpec,
        ticket: SecretDigest,
    },
    RevokeLink(LinkId),
    /// Spends a use, unless the transfer has done so.
    BeginTransfer {
        link: LinkId,
        transfer: SecretDigest,
    },
    /// Allows a dropped file to be published. A further one needs another use.
    EndTransfer {
        link: LinkId,
        transfer: SecretDigest,
    },
    /// Cuts the newest guest's session, if the user is at its session limit.
    MakeRoom,
    /// Like `IssueTicket`, for a script. Its ticket displaces no browser's.
    IssueToken(Ticket),
    /// Ends a link for good, because its folder was removed or renamed. Its owner still sees it.
    EndLink(LinkId),
    /// Gives back the use of an upload that has stored nothing. `transfer` is `None` after `EndTransfer`.
    ReturnUse {
        link: LinkId,
        transfer: Option<SecretDigest>,
    },
    /// Lets the transfer `to` go on with the use of `from`, which ends unless `is_shared`.
    PassUse {
        link: LinkId,
        from: SecretDigest,
        to: SecretDigest,
        is_shared: bool,
    },
    /// Allows a guest to make one folder.
    SpendFolder(LinkId),
    OpenSetup {
        needs_password: bool,
        needs_codes: bool,
        hours: u32,
    },
    CancelSetup,
    FinishSetup {
        ticket: SecretDigest,
        password_hash: Option<String>,
        totp: Option<NewTotp>,
    },
    /// Adds a guest's refusal to the history. The link may have been revoked.
    RecordRefusal {
        link: LinkId,
        reason: String,
    },
    /// Like `EndTransfer`, and lists the file as unconfirmed. It is refused if the file is listed already.
    EndDrop {
        link: LinkId,
        transfer: SecretDigest,
        file: DropId,
    },
    /// Lists a file or a folder as stored, or removes one from the list that has surely not been stored.
    SettleDrop {
        link: LinkId,
        file: DropId,
        is_stored: bool,
    },
    /// Spends a use for each file that holds none. It spends nothing if too few are left.
    BeginArchive {
        link: LinkId,
        files: Vec<DownloadNames>,
    },
    /// Shares the uses of a broken archive with the next request from the guest's address.
    LeaveArchive {
        link: LinkId,
        files: Vec<DownloadNames>,
    },
    /// Binds the user to a name at the identity provider, or removes its binding.
    Bind(Option<String>),
    /// Like `IssueTicket`, for the person of the user's binding. The first one pins that person's identity.
    SignOn {
        ticket: Ticket,
        person: Person,
    },
}

/// All that a user can change about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnCredential {
    PasswordHash(String),
    Keys(Vec<String>),
    /// Its protocols are added to those of the present enrolment.
    Totp(NewTotp),
}

impl PortalStep {
    /// Returns the command for the user as it is now.
    pub fn of(self, user: &User) -> super::Command {
        let User { username, incarnation, credential_revision, .. } = user;
        super::Command::Portal(Box::new(PortalCommand {
            username: username.clone(),
            incarnation: *incarnation,
            credential_revision: *credential_revision,
            step: self,
        }))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkEvent {
    Created { kind: String, path: Vec<u8>, expires: WallTime, max_uses: u32 },
    Revoked,
    Refused { reason: String },
}
