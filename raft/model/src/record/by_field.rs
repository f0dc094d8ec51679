//! Compares and copies records field by field. Each field has one writer (protocol rule 19.8).

use crate::{BanSpec, Filters, FolderSpec, GroupSpec, ImportedRecord, Rules, UserSpec};

/// A record whose fields have names. A user's status is no such field, because several parties can close an account.
pub trait ByField: Clone + PartialEq {
    fn field_names() -> Vec<&'static str>;

    /// Returns the fields in which two records differ.
    fn differing(&self, other: &Self) -> Vec<&'static str>;

    fn copy_field(&mut self, field: &str, from: &Self);
}

/// A record after its source has said something new.
pub struct Followed<T> {
    pub values: T,
    /// What counts as the source's values from now on. A held field keeps its earlier value here, so that a change at
    /// the source shows again in each round.
    pub given: T,
    /// The mapped fields that keep an admin's value.
    pub held: Vec<&'static str>,
    /// The held fields that the source has changed.
    pub disputed: Vec<&'static str>,
}

impl<T: ByField> Followed<T> {
    /// Gives the values `now` to those fields of `own` that still have the source's `last` values.
    /// A field that has the value of `now` already is no longer held.
    pub(crate) fn new(own: &T, last: &T, now: &T, is_mapped: impl Fn(&str) -> bool) -> Self {
        let mut followed = Followed { values: now.clone(), given: now.clone(), held: Vec::new(), disputed: Vec::new() };
        let edited = own.differing(last);
        if edited.is_empty() {
            return followed;
        }

        let changed = last.differing(now);
        for field in own.differing(now).into_iter().filter(|field| edited.contains(field)) {
            followed.values.copy_field(field, own);
            if !is_mapped(field) {
                continue;
            }

            followed.given.copy_field(field, last);
            followed.held.push(field);
            if changed.contains(&field) {
                followed.disputed.push(field);
            }
        }
        followed
    }
}

/// Implements [`ByField`]. A name may stand for several paths, and a part after `and` has fields of its own.
macro_rules! by_field {
    ($type:ty { $($name:literal: $($($path:ident).+),+;)+ } $(and $($part:ident).+: $kind:ty;)*) => {
        impl ByField for $type {
            fn field_names() -> Vec<&'static str> {
                [vec![$($name),+], $(<$kind>::field_names()),*].concat()
            }

            fn differing(&self, other: &Self) -> Vec<&'static str> {
                let mut fields = Vec::new();
                $(if $(self.$($path).+ != other.$($path).+)||+ {
                    fields.push($name);
                })+
                $(fields.extend(self.$($part).+.differing(&other.$($part).+));)*
                fields
            }

            fn copy_field(&mut self, field: &str, from: &Self) {
                $(if field == $name {
                    $(self.$($path).+.clone_from(&from.$($path).+);)+
                })+
                $(self.$($part).+.copy_field(field, &from.$($part).+);)*
            }
        }
    };
}

by_field! {
    UserSpec {
        "expiration_date": expiration_date;
        "password": password_hash;
        "public_keys": public_keys;
        "home_dir": home;
        "uid": uid;
        "gid": gid;
        "max_sessions": max_sessions;
        "quota_size": quota_size;
        "quota_files": quota_files;
        "permissions": permissions;
        "upload_bandwidth": upload_bandwidth;
        "download_bandwidth": download_bandwidth;
        "email": email;
        "description": description;
        "additional_info": additional_info;
        "groups": groups;
        "role": role;
    }
    and filters: Filters;
    and rules: Rules;
}

by_field! {
    Filters {
        "allowed_ip": allowed_ip;
        "denied_ip": denied_ip;
        "denied_login_methods": denied_login_methods;
        "denied_protocols": denied_protocols;
        "max_upload_file_size": max_upload_file_size;
    }
}

by_field! {
    GroupSpec {
        "description": description;
        "home_dir": home, settings.home_dir;
        "max_sessions": settings.max_sessions;
        "quota_size": settings.quota_size;
        "quota_files": settings.quota_files;
        "permissions": settings.permissions;
        "upload_bandwidth": settings.upload_bandwidth;
        "download_bandwidth": settings.download_bandwidth;
        "expires_in": settings.expires_in;
        "virtual_folders": virtual_folders;
    }
    and settings.filters: Filters;
    and rules: Rules;
}

by_field! {
    FolderSpec {
        "mapped_path": mapped_path, root, subpath;
        "description": description;
        "quota_size": quota_size;
        "quota_files": quota_files;
    }
}

by_field! {
    BanSpec {
        // The protocols of a block would mean the opposite in a safe range.
        "mode": mode, protocols;
        "description": description;
    }
}

impl ByField for ImportedRecord {
    fn field_names() -> Vec<&'static str> {
        [FolderSpec::field_names(), GroupSpec::field_names(), BanSpec::field_names()].concat()
    }

    fn differing(&self, other: &Self) -> Vec<&'static str> {
        match (self, other) {
            (Self::Folder(_, one), Self::Folder(_, other)) => one.differing(other),
            (Self::Group(_, one), Self::Group(_, other)) => one.differing(other),
            (Self::ListEntry(_, one), Self::ListEntry(_, other)) => one.differing(other),
            _ => Vec::new(),
        }
    }

    fn copy_field(&mut self, field: &str, from: &Self) {
        match (self, from) {
            (Self::Folder(_, one), Self::Folder(_, from)) => one.copy_field(field, from),
            (Self::Group(_, one), Self::Group(_, from)) => one.copy_field(field, from),
            (Self::ListEntry(_, one), Self::ListEntry(_, from)) => one.copy_field(field, from),
            _ => {}
        }
    }
}
