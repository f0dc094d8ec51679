//! Decides what the import does with each section of a dump. The plan names every section that is not imported.

use flotilla_model::RecordKind;

use crate::catalog::Kind;

pub(super) enum Section {
    Users,
    Catalog(Kind),
    EventRules,
    EventActions,
    /// Records that are not imported, with advice for the operator.
    NotImported(&'static str),
    /// SFTPGo's settings, which are not imported.
    Configs,
    /// The section that only Flotilla's own dumps have.
    LeftOut,
    /// A fact about the dump itself.
    Metadata,
    Unknown,
}

impl Section {
    pub fn named(name: &str) -> Section {
        match name {
            "users" => Section::of(RecordKind::User),
            "roles" => Section::of(RecordKind::Role),
            "folders" => Section::of(RecordKind::Folder),
            "groups" => Section::of(RecordKind::Group),
            "ip_lists" => Section::of(RecordKind::IpListEntry),
            "admins" => Section::of(RecordKind::Admin),
            "api_keys" => Section::of(RecordKind::ApiKey),
            "event_rules" => Section::of(RecordKind::Automation),
            "event_actions" => Section::EventActions,
            "shares" => Section::NotImported("their owners make new links in the portal"),
            "configs" => Section::Configs,
            "left_out" => Section::LeftOut,
            "version" | "hash_unknown_to_sftpgo" | "directory_groups" => Section::Metadata,
            _ => Section::Unknown,
        }
    }

    /// Returns the section of a kind of record. A new kind does not compile until it is imported or named.
    fn of(kind: RecordKind) -> Section {
        match kind {
            RecordKind::User => Section::Users,
            RecordKind::Role => Section::Catalog(Kind::Role),
            RecordKind::Folder => Section::Catalog(Kind::Folder),
            RecordKind::Group => Section::Catalog(Kind::Group),
            RecordKind::IpListEntry => Section::Catalog(Kind::IpListEntry),
            RecordKind::Automation => Section::EventRules,
            RecordKind::Admin => Section::NotImported("POST /api/v2/loaddata takes them"),
            RecordKind::Token | RecordKind::ApiKey => Section::NotImported("make them anew"),
        }
    }
}
