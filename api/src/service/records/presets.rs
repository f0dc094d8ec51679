//! The presets: named sets of permissions for the usual kinds of partner.

use std::collections::BTreeMap;

use flotilla_model::Permission::{self, Any, List};

use crate::error::ApiError;
use crate::human::permissions::{DROP, PICK_UP};

/// Permissions that a new user starts with. The user's record does not remember the preset.
#[derive(Clone, Copy, Debug)]
pub struct Preset {
    /// The name in requests and on the command line.
    pub name: &'static str,
    pub title: &'static str,
    pub summary: &'static str,
    entries: &'static [(&'static str, &'static [Permission])],
}

pub const PRESETS: [Preset; 3] = [
    Preset { name: "full", title: "Full access", summary: "May do everything in its home.", entries: &[("/", &[Any])] },
    Preset {
        name: "drop-box",
        title: "Drop box",
        summary: "Adds files to /in. Cannot read, replace or delete them.",
        entries: &[("/", &[List]), ("/in", DROP.permissions)],
    },
    Preset {
        name: "pick-up",
        title: "Pick-up",
        summary: "Fetches and deletes files in /out. Cannot upload.",
        entries: &[("/", &[List]), ("/out", PICK_UP.permissions)],
    },
];

impl Preset {
    pub fn parse(name: &str) -> Result<Preset, ApiError> {
        PRESETS.into_iter().find(|preset| preset.name == name).ok_or_else(|| {
            let known = PRESETS.map(|preset| preset.name).join(", ");
            ApiError::field("preset", format_args!("{name:?} is none of {known}"))
        })
    }

    /// Adds the preset's entries to `permissions`, except for folders that have an entry already.
    pub fn add_to(self, permissions: &mut BTreeMap<String, Vec<String>>) {
        for (path, held) in self.entries {
            if !permissions
                .keys()
                .any(|given| crate::service::request::checks::folder(given).is_ok_and(|given| given == *path))
            {
                permissions.insert((*path).to_owned(), held.iter().map(|one| one.name().to_owned()).collect());
            }
        }
    }
}
