//! Selects the events of links: their creation, refusals and revocation, and their guests' file operations.

use std::collections::BTreeSet;

use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{Event, LinkId, Username};
use serde::{Deserialize, Serialize};

use crate::NamePart;

/// Some links. Without ids and a label, it sets no condition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkSelection {
    pub ids: BTreeSet<LinkId>,
    /// Also selects the creation of each link whose label has these words.
    pub label: NamePart,
    /// The links' owners, if all are known. The index has no term for a link, so a search uses theirs.
    pub owners: BTreeSet<Username>,
}

impl LinkSelection {
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty() && self.label.is_empty()
    }

    pub fn selects(&self, id: LinkId, label: &str) -> bool {
        self.ids.contains(&id) || !self.label.is_empty() && !label.is_empty() && self.label.is_in(label)
    }

    pub(crate) fn matches(&self, event: &Event) -> bool {
        match &event.fact {
            _ if self.is_empty() => true,
            EventKind::Link { id, .. } => self.selects(*id, label_of(event)),
            EventKind::File(file) => file.protocol().link.is_some_and(|id| self.ids.contains(&id)),
            _ => false,
        }
    }
}

fn label_of(event: &Event) -> &str {
    for detail in &event.details {
        if let Detail::Label(label) = detail {
            return label;
        }
    }
    ""
}
