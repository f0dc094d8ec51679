//! The keys of the archive's index. Each is a hash of one field's value, called a term.
//!
//! Two values may share a term, so the index only finds candidates, and the filter decides. Terms are part of the
//! stored format.

use flotilla_model::Event;

use crate::filter::{self, EventFilter, Outcome};
use crate::{place, text};

pub(crate) type Term = i32;

/// The number of leading names of a path that are indexed. The last name always is.
const INDEXED_DEPTH: usize = 3;

#[derive(Clone, Copy)]
enum Field {
    User = 1,
    Role = 2,
    Kind = 3,
    Address = 4,
    /// One name in a path.
    Name = 5,
    Place = 6,
    Failed = 7,
    Change = 8,
}

impl Field {
    fn term(self, value: impl AsRef<[u8]>) -> Term {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&[self as u8]);
        hasher.update(value.as_ref());
        hasher.finalize().cast_signed()
    }
}

/// Returns the event's terms, each once.
pub(crate) fn of_event(event: &Event) -> Vec<Term> {
    let mut terms = Vec::from_iter(filter::kinds(event).map(|kind| Field::Kind.term(kind)));
    terms.extend(event.fact.username().map(|name| Field::User.term(name.as_str())));
    terms.extend(event.role().map(|role| Field::Role.term(role.as_str())));
    terms.extend(filter::address(event).map(|address| Field::Address.term(address.to_string())));
    terms.extend(Outcome::Failed.matches(event).then(|| Field::Failed.term("")));
    terms.extend(event.fact.is_change().then(|| Field::Change.term("")));
    if let Some(file) = event.file() {
        for path in place::paths(file) {
            terms.extend(of_names(path));
            terms.push(Field::Place.term(place::in_event(file, path)));
        }
    }
    terms.extend(place::of_job(event).into_iter().flat_map(of_names));
    terms.extend(place::further_paths(event).iter().flat_map(|path| of_names(path)));
    terms.extend(place::of_delivery(event).map(|place| Field::Place.term(place)));
    terms.sort_unstable();
    terms.dedup();
    terms
}

fn of_names(path: &[u8]) -> impl Iterator<Item = Term> {
    let names = place::names(path).take(INDEXED_DEPTH).chain(place::names(path).last());
    names.map(|name| Field::Name.term(name))
}

/// Returns groups of terms, such that each matching event has a term of every group. The group that is usually rarest
/// comes first.
pub(crate) fn of_filter(filter: &EventFilter) -> Vec<Vec<Term>> {
    let of_text = |field: Field, text: &str| Vec::from_iter((!text.is_empty()).then(|| field.term(text)));
    let of_flag = |field: Field, is_set: bool| Vec::from_iter(is_set.then(|| field.term("")));
    let of_name = |typed: &[u8]| vec![Field::Name.term(typed), Field::Name.term(text::path_bytes(typed))];
    let kinds = filter.kinds.iter().map(String::as_str).chain(filter.arrival_verbs().iter().map(|verb| verb.name()));
    let groups = [
        filter.places.iter().map(|place| Field::Place.term(place)).collect(),
        if filter.name.is_empty() || filter.has_pattern() { Vec::new() } else { of_name(filter.name.as_bytes()) },
        of_flag(Field::Change, filter.changes_only),
        of_flag(Field::Failed, filter.outcome.is_some_and(|outcome| outcome != Outcome::Ok)),
        [of_text(Field::User, &filter.username), of_flag(Field::Change, !filter.newer.groups.is_empty())].concat(),
        filter.newer.links.owners.iter().map(|owner| Field::User.term(owner.as_str())).collect(),
        filter.address.iter().map(|address| Field::Address.term(address.to_canonical().to_string())).collect(),
        place::names(filter.path.as_bytes()).take(INDEXED_DEPTH).last().map(of_name).unwrap_or_default(),
        of_text(Field::Role, &filter.role),
        kinds.map(|kind| Field::Kind.term(kind)).collect(),
    ];
    groups.into_iter().filter(|group| !group.is_empty()).collect()
}
