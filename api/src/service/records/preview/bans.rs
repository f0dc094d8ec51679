//! Compares the block and safe lists in two states.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use flotilla_model::{BanMode, Cidr, State};
use flotilla_proto::admin::v1::ValueChange;

use super::Preview;
use crate::service::records::bans::is_wide;

pub(super) fn compare(before: &State, after: &State, range: Cidr, preview: &mut Preview) -> Vec<ValueChange> {
    let [was, is] = [before, after].map(|state| state.list_entry(range).map(|entry| &entry.spec));
    let [old, new] = [was, is].map(|spec| {
        let only = |names: &[String]| if let [name] = names { format!(", only {name}") } else { String::new() };
        spec.map(|spec| format!("{range} on the {} list{}", spec.mode.word(), only(&spec.protocols)))
            .unwrap_or_default()
    });
    if old == new {
        return Vec::new();
    }
    let size = if range.prefix() == 0 { "all" } else { "millions of" };
    preview.warnings.extend(is.filter(|_| is_wide(range)).map(|spec| match spec.mode {
        BanMode::Block => format!("address: {range} blocks {size} addresses, except those on the safe list"),
        BanMode::Safe => {
            format!("address: access gets wider: {range} lets {size} addresses guess passwords without a ban")
        }
    }));
    let mut users = BTreeSet::new();
    for session in before.live_sessions() {
        let Ok(remote) = session.remote.parse::<SocketAddr>() else { continue };
        let protocol = flotilla_session::Protocol::of_name(session.protocol().name).filter_name();
        let [was_blocked, is_blocked] =
            [before, after].map(|state| state.blocking_range(remote.ip(), protocol).is_some());
        if is_blocked && !was_blocked {
            preview.open_sessions += 1;
            preview.ending_sessions.push(session.id);
            users.insert(&session.username);
        }
    }
    preview.members = users.len();
    preview.warnings.extend(users.first().map(|first| {
        let others = if users.len() > 1 { format!(" and {} more", users.len() - 1) } else { String::new() };
        format!("address: sessions of {first}{others} come from there. The block ends them")
    }));
    vec![ValueChange { field: "list_entry".into(), before: old, after: new, ..Default::default() }]
}
