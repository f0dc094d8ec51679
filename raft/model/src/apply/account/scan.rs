//! Requests and begins scans, which recount an account's files, and stores the result for idle accounts (protocol rule
//! 7.2).
//!
//! A scan begins only after the staging folders of all ended node leases are removed. The result for an idle account is
//! accepted only if the account has had no activity since the scan began.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::update::AccountUpdate;
use super::{Scope, edit};
use crate::command::{RecountCause, ScanBegin, ScanCommit};
use crate::event::EventKind;
use crate::reply::{AccountOutput, AccountRefusal};
use crate::{AccountId, CommandOutput, Epoch, LiveScan, NodeId, Refusal, Reply, Scan};

pub(super) fn begin(scope: &mut Scope<'_>, command: &ScanBegin) -> Reply {
    if !scope.state.epoch_alive(command.node, command.epoch) {
        return Err(Refusal::StaleEpoch { node: command.node, epoch: command.epoch });
    }
    edit(scope, command.account, |update| {
        let obstacle = update.state().scan_obstacle(&update.row, command.force);
        if let Some(obstacle) = obstacle.filter(|obstacle| !command.live || *obstacle != AccountRefusal::InUse) {
            return Err(obstacle);
        }
        all_fenced(update)?;
        if let Some(scan) = &update.row.scan
            && scan.node != command.node
            && update.alive(scan.node, scan.epoch)
        {
            return Err(AccountRefusal::ScanUnderWay { node: scan.node });
        }
        let (node, epoch) = (command.node, command.epoch);
        let live = command.live.then(|| live(update));
        update.row.scan = Some(Box::new(Scan { begun: update.index, node, epoch, begun_wall: update.wall, live }));
        Ok(AccountOutput::ScanBegun { begun: update.index })
    })
}

fn live(update: &AccountUpdate<'_>) -> LiveScan {
    let (awaited, ended): (BTreeSet<_>, BTreeSet<(NodeId, Epoch)>) =
        update.row.holders.keys().partition(|(node, epoch)| update.alive(*node, *epoch));
    LiveScan { ended, awaited, ..LiveScan::default() }
}

fn all_fenced(update: &AccountUpdate<'_>) -> Result<(), AccountRefusal> {
    match update.state().dead_holders(&update.row).find(|(_, _, holder)| !holder.fenced) {
        Some((node, epoch, _)) => Err(AccountRefusal::Unfenced { node, epoch }),
        None => Ok(()),
    }
}

pub(super) fn commit(scope: &mut Scope<'_>, command: &ScanCommit) -> Reply {
    if command.found.is_negative() {
        return Err(Refusal::Account(AccountRefusal::Negative));
    }
    edit(scope, command.account, |update| {
        let begun = update.row.scan.as_ref().filter(|scan| scan.live.is_none()).map(|scan| scan.begun);
        // An entry holds many commands, so activity at the begin's own index may have come after the begin.
        if begun != Some(command.begun) || update.row.activity >= command.begun {
            return Err(AccountRefusal::ScanOvertaken);
        }
        if update.live_holders().next().is_some() {
            return Err(AccountRefusal::InUse);
        }
        all_fenced(update)?;
        let row = &mut update.row;
        row.used = command.found;
        row.holders = BTreeMap::new();
        row.waiters = BTreeMap::new();
        row.credited = Arc::new(BTreeMap::new());
        row.inspected = true;
        row.marked = false;
        row.uncertain = false;
        row.scan = None;
        row.finish_scan(update.index);
        row.excused = update.index;
        let (bytes, files) = (command.found.bytes as u64, command.found.files as u64);
        update.events.push(EventKind::AccountScanned { account: command.account, bytes, files });
        Ok(AccountOutput::Scanned { used: command.found })
    })
}

pub(super) fn want(scope: &mut Scope<'_>, account: AccountId, force: bool) -> Reply {
    edit(scope, account, |update| {
        update.row.forced |= force;
        update.row.asked = true;
        update.events.push(EventKind::ScanAsked { account, root: update.row.root.to_string(), force });
        update.mark("asked for by an administrator");
        Ok(AccountOutput::Nothing)
    })?;
    Ok(CommandOutput::Revision(scope.index))
}

pub(super) fn recount(scope: &mut Scope<'_>, account: AccountId, cause: RecountCause) -> Reply {
    edit(scope, account, |update| {
        update.row.asked = true;
        update.mark(match cause {
            RecountCause::Refusal => "an upload did not fit its quota",
            RecountCause::BelowZero => "its count fell below zero",
            RecountCause::UncreditedRemoval => "a removed file earned no credit",
            RecountCause::Schedule => "its regular scan is due",
        });
        Ok(AccountOutput::Nothing)
    })
}
