//! Changes the block and safe lists, and the automatic bans.

use super::scope::Scope;
use super::validate::{self, invalid};
use crate::command::{BanCommand, BannedSource, WriteCondition};
use crate::event::EventKind;
use crate::{
    AutomaticBan, Ban, BanKey, BanMode, BanSpec, Cidr, CommandOutput, LogTime, NodeId, RecordKind, Refusal, Reply,
};

const MAX_LISTED: usize = 100_000;
const MAX_DESCRIPTION: usize = 512;
const KIND: RecordKind = RecordKind::IpListEntry;

pub(super) fn apply(scope: &mut Scope<'_>, command: &BanCommand) -> Reply {
    bounds(command)?;
    match command {
        BanCommand::Put { range, expected, spec } => put(scope, range.network(), *expected, spec),
        BanCommand::Add { range, spec } => {
            let spec = spec.added_to(scope.state, range.network())?;
            put(scope, range.network(), None, &spec)
        }
        BanCommand::Delete { range, expected_revision } => {
            delete(scope, range.network(), WriteCondition::of(*expected_revision))
        }
        BanCommand::Share { node, sources } => {
            sources.iter().for_each(|source| share(scope, *node, source));
            evict(scope);
            Ok(CommandOutput::Nothing)
        }
        BanCommand::Lift(range) => Ok(lift(scope, range.network())),
    }
}

pub(super) fn bounds(command: &BanCommand) -> Result<(), Refusal> {
    match command {
        BanCommand::Put { spec, .. } | BanCommand::Add { spec, .. } => {
            let known = BanSpec::PROTOCOLS.iter().filter(|name| spec.protocols.iter().any(|one| one == *name));
            if known.count() != spec.protocols.len() {
                return Err(invalid("protocols", "only SSH, FTP and HTTP are served, and each may stand once"));
            }
            validate::text("description", &spec.description, 0, MAX_DESCRIPTION)
        }
        BanCommand::Share { sources, .. } if sources.len() > BanCommand::MAX_SHARED => {
            Err(invalid("sources", "too many"))
        }
        _ => Ok(()),
    }
}

fn check(range: Cidr, stored: Option<&Ban>, expected: WriteCondition) -> Result<(), Refusal> {
    let name = format!("the list entry for {range}");
    match (expected, stored) {
        (WriteCondition::Absent, Some(_)) => Err(Refusal::NameExists { name }),
        (WriteCondition::Present | WriteCondition::Revision(_), None) => Err(Refusal::NameNotFound { name }),
        (WriteCondition::Revision(expected), Some(row)) if expected != row.revision => {
            Err(Refusal::RevisionMismatch { expected, actual: row.revision })
        }
        _ => Ok(()),
    }
}

fn new_row(scope: &Scope<'_>, range: Cidr, spec: BanSpec) -> Ban {
    let (author, now) = (scope.actor.clone(), scope.wall.0);
    Ban { range, spec, automatic: None, author, revision: scope.index, created_at: now, updated_at: now }
}

fn put(scope: &mut Scope<'_>, range: Cidr, expected: Option<WriteCondition>, spec: &BanSpec) -> Reply {
    let before = scope.get::<Ban>(&BanKey::Listed(range));
    expected.map_or(Ok(()), |expected| check(range, before.as_deref(), expected))?;
    let changes = scope.changes(before.as_ref().map(|row| row.spec.fields()).as_ref(), Some(&spec.fields()));
    let (row, name) = (new_row(scope, range, spec.clone()), range.to_string());
    match before {
        Some(before) if before.spec == *spec => return Ok(CommandOutput::Revision(before.revision)),
        Some(before) => {
            super::import::before_record_change(scope, &crate::RecordKey::ListEntry(range), false);
            scope.put(Ban { created_at: before.created_at, ..row });
            scope.event(EventKind::RecordUpdated { kind: KIND, name, changes });
        }
        None if scope.state.list_entry_count() >= MAX_LISTED => {
            return Err(invalid("address", format_args!("the lists have {MAX_LISTED} entries already")));
        }
        None => {
            scope.put(row);
            scope.event(EventKind::RecordCreated { kind: KIND, name, changes });
        }
    }
    Ok(CommandOutput::Revision(scope.index))
}

fn delete(scope: &mut Scope<'_>, range: Cidr, expected: WriteCondition) -> Reply {
    let key = BanKey::Listed(range);
    check(range, scope.get::<Ban>(&key).as_deref(), expected)?;
    super::import::before_record_change(scope, &crate::RecordKey::ListEntry(range), true);
    let fields = scope.remove::<Ban>(&key).map(|row| row.spec.fields());
    let changes = scope.changes(fields.as_ref(), None);
    scope.event(EventKind::RecordDeleted { kind: KIND, name: range.to_string(), changes });
    Ok(CommandOutput::Revision(scope.index))
}

/// Bans a source, unless it has a ban that lasts longer.
/// An automatic ban writes no event to the history.
fn share(scope: &mut Scope<'_>, node: NodeId, source: &BannedSource) {
    let range = Cidr::of_client(source.address);
    let until = LogTime(scope.time.0.saturating_add(source.length_ms));
    let known = scope.get::<Ban>(&BanKey::Automatic(range.address())).and_then(|ban| ban.automatic);
    if known.is_some_and(|known| known.until >= until) {
        return;
    }
    let description = validate::shortened(&source.reason, MAX_DESCRIPTION);
    let row = new_row(scope, range, BanSpec { mode: BanMode::Block, protocols: Vec::new(), description });
    let ends_at = scope.wall.0.saturating_add(source.length_ms);
    scope.put(Ban { automatic: Some(AutomaticBan { node, until, ends_at }), ..row });
}

/// Removes bans that have ended, and those that end first if there are too many.
fn evict(scope: &mut Scope<'_>) {
    for _ in 0..BanCommand::MAX_SHARED {
        let by_end = &scope.state.indices.bans_by_end;
        let is_full = by_end.len() > BanCommand::MAX_AUTOMATIC;
        let Some(&(_, key)) = by_end.get_min().filter(|(until, _)| is_full || *until <= scope.time) else { return };
        scope.remove::<Ban>(&key);
    }
}

fn lift(scope: &mut Scope<'_>, range: Cidr) -> CommandOutput {
    let rows = scope.state.bans.range(BanKey::Automatic(range.address())..);
    let within = rows.take_while(|ban| range.contains(ban.range.address()));
    let keys = Vec::from_iter(within.take(BanCommand::MAX_LIFTED).map(|ban| ban.table_key()));
    for key in &keys {
        scope.remove::<Ban>(key);
    }
    if keys.len() < BanCommand::MAX_LIFTED { CommandOutput::Nothing } else { CommandOutput::Revision(scope.index) }
}
