//! Plans the roles, folders, groups and address list entries, and refuses whatever refers to one that cannot come.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::row_verdict::Kind as NodeVerdict;
use flotilla_sql_import::catalog::{Catalog, Key, Kind, Record};
use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::row::Row;
use serde_json::value::RawValue;

use super::link::{RetryingClient, batch};
use super::options::PlanOptions;
use super::secrets::MasterKey;
use super::verdicts::{change_lines, user_of, with_advice};
use crate::failure::CliError;

/// What a record counts for in a batch beyond its JSON. It keeps a request below a node's limit on records.
const RECORD_BYTES: usize = 1_300;
/// The bytes of changed groups that go with every batch of users.
const CHANGED_GROUP_BYTES: usize = 96 << 10;

#[derive(Default)]
pub(super) struct PlannedRecords {
    /// The positions of the first changed groups. A user may be a member here although its row does not say so.
    changed_groups: BTreeSet<usize>,
    /// Whether further groups change.
    pub has_unseen_groups: bool,
    /// The records that the plan writes, and the refused folders and groups, in order.
    pending: Vec<v1::ImportRecord>,
    /// For each pending record, its position and those of the pending records that it refers to.
    positions: BTreeMap<Key, Vec<usize>>,
    /// The records in which the source has changed a held field.
    disputed: BTreeSet<Key>,
    /// The reason for each record that is refused or in conflict.
    unusable: BTreeMap<Key, String>,
    pub entries: Vec<Entry>,
}

struct Candidate {
    key: Key,
    needs: Vec<Key>,
    note: Option<String>,
    message: v1::ImportRecord,
}

impl PlannedRecords {
    pub async fn plan(
        link: &mut RetryingClient,
        base: &v1::PlanBase,
        catalog: Catalog,
        master_key: &MasterKey,
        options: &PlanOptions,
    ) -> Result<PlannedRecords, CliError> {
        let mut planned = PlannedRecords::default();
        let mut records = Vec::from_iter(catalog.records);
        // A folder follows the folders around it, whose root it joins.
        records.sort_by_cached_key(|(key, record)| (key.kind, record.place.clone()));
        for of_kind in records.chunk_by_mut(|one, next| one.0.kind == next.0.kind) {
            let mut candidates = Vec::new();
            for (key, record) in of_kind.iter_mut() {
                match planned.candidate(key, record, master_key, options) {
                    Ok(candidate) => candidates.push(candidate),
                    Err(why) => planned.reject(key.clone(), Verdict::Refused, why),
                }
            }
            planned.judge(link, base, candidates).await?;

            let refused =
                Vec::from_iter(of_kind.iter().filter_map(|(key, record)| planned.revoking(key, record, master_key)));
            planned.judge(link, base, refused).await?;
        }
        Ok(planned)
    }

    fn candidate(
        &self,
        key: &Key,
        record: &mut Record,
        master_key: &MasterKey,
        options: &PlanOptions,
    ) -> Result<Candidate, String> {
        let needs = Key::all_in(&record.json);
        record.refusal.take().or_else(|| self.obstacle(&needs)).map_or(Ok(()), Err)?;
        master_key.open(&mut record.json).map_err(|why| format!("{why:#}"))?;
        let message = v1::ImportRecord {
            kind: key.kind.word().into(),
            json: record.json.to_string(),
            depth_in_home: record.depth_in_home,
            overwrite: options.overwrites(&key.to_string()),
            merges: true,
            ..Default::default()
        };
        Ok(Candidate { key: key.clone(), needs, note: record.note.take(), message })
    }

    /// Returns a candidate for the revocations of a record that is not imported.
    fn revoking(&self, key: &Key, record: &Record, master_key: &MasterKey) -> Option<Candidate> {
        let gives_rights = match key.kind {
            Kind::Folder | Kind::Group => true,
            Kind::Role | Kind::IpListEntry => false,
        };
        if !gives_rights || key.name.is_empty() || !self.unusable.contains_key(key) {
            return None;
        }

        let message = v1::ImportRecord {
            kind: key.kind.word().into(),
            json: master_key.opened(record.json.clone()),
            depth_in_home: record.depth_in_home,
            refused_name: key.name.clone(),
            ..Default::default()
        };
        Some(Candidate { key: key.clone(), needs: Key::all_in(&record.json), note: None, message })
    }

    async fn judge(
        &mut self,
        link: &mut RetryingClient,
        base: &v1::PlanBase,
        all: Vec<Candidate>,
    ) -> Result<(), CliError> {
        let (mut all, mut needed) = (all.into_iter().map(Ok), BTreeSet::new());
        while let Some(some) = batch(&mut all, |one| size(&one.message) + self.need(&one.needs, &mut needed))? {
            let (known, mut records) = (needed.len(), self.take(&mut needed));
            records.extend(some.iter().map(|one| one.message.clone()));
            let request = v1::JudgeRowsRequest { base: Some(base.clone()), records, ..Default::default() };
            let answer = link.call(async |mut node| node.judge_rows(request.clone()).await).await?;
            let mut verdicts = answer.record_verdicts.into_iter().skip(known);
            some.into_iter().try_for_each(|one| self.note(one, verdicts.next().unwrap_or_default()))?;
        }
        Ok(())
    }

    fn note(&mut self, candidate: Candidate, judged: v1::RowVerdict) -> anyhow::Result<()> {
        if !candidate.message.refused_name.is_empty() {
            self.note_revoking(candidate, judged);
            return Ok(());
        }
        if judged.is_disputed {
            self.disputed.insert(candidate.key.clone());
        }

        match judged.kind() {
            NodeVerdict::Refused | NodeVerdict::Unspecified => {
                self.reject(candidate.key, Verdict::Refused, with_advice(judged.reason))
            }
            NodeVerdict::Conflict => self.reject(candidate.key, Verdict::Conflict, judged.reason),
            NodeVerdict::Unchanged => {
                let Candidate { key, needs, note, message } = candidate;
                self.entries.push(entry(&key, Verdict::Unchanged, reason(&judged, note)));

                // A node suspends the users of a disputed record only if it gets that record with their rows.
                // A row names only the group through which it has a folder.
                if judged.is_disputed || needs.iter().any(|needed| self.disputed.contains(needed)) {
                    self.add_pending(key, &needs, message, true);
                }
            }
            NodeVerdict::Create => self.accept(candidate, Verdict::Create, judged)?,
            NodeVerdict::Change => self.accept(candidate, Verdict::Change, judged)?,
        }
        Ok(())
    }

    fn note_revoking(&mut self, candidate: Candidate, judged: v1::RowVerdict) {
        let Candidate { key, needs, mut message, note: _ } = candidate;
        let verdict = judged.kind();
        if verdict == NodeVerdict::Change {
            let note = "revoked at the source; nothing else of the record is taken".to_owned();
            let entry = entry(&key, Verdict::Change, reason(&judged, Some(note)));
            self.entries.push(Entry { revision: judged.revision, narrowing: judged.narrowing, ..entry });
        } else if verdict != NodeVerdict::Unchanged {
            // The revocations do not fit. The group then counts as unreadable, which suspends its members.
            message.json.clear();
        }
        self.add_pending(key, &needs, message, verdict == NodeVerdict::Change);
    }

    fn accept(
        &mut self,
        Candidate { key, needs, note, message }: Candidate,
        verdict: Verdict,
        judged: v1::RowVerdict,
    ) -> anyhow::Result<()> {
        let has_notes = note.is_some() || !judged.reason.is_empty();
        let reason = reason(&judged, note);
        let json = if judged.sealed_json.is_empty() { message.json.clone() } else { judged.sealed_json };
        self.entries.push(Entry {
            revision: judged.revision,
            merges: judged.merges,
            changes: change_lines(&judged.changes),
            has_notes,
            depth_in_home: Some(message.depth_in_home),
            user: Some(RawValue::from_string(json)?),
            ..entry(&key, verdict, reason)
        });
        self.add_pending(key, &needs, message, verdict == Verdict::Change);
        Ok(())
    }

    fn add_pending(&mut self, key: Key, needs: &[Key], message: v1::ImportRecord, is_change: bool) {
        let mut positions = BTreeSet::from([self.pending.len()]);
        self.need(needs, &mut positions);
        self.pending.push(message);

        if is_change && key.kind == Kind::Group {
            let bytes: usize = self.changed_groups.union(&positions).map(|at| size(&self.pending[*at])).sum();
            if bytes <= CHANGED_GROUP_BYTES {
                self.changed_groups.extend(&positions);
            } else {
                self.has_unseen_groups = true;
            }
        }
        self.positions.insert(key, Vec::from_iter(positions));
    }

    fn reject(&mut self, key: Key, verdict: Verdict, why: String) {
        self.entries.push(entry(&key, verdict, why.clone()));
        self.unusable.insert(key, why);
    }

    /// Returns why something that refers to these records would not get the rights that it has at the source.
    fn obstacle(&self, needs: &[Key]) -> Option<String> {
        needs.iter().find_map(|key| {
            let why = self.unusable.get(key)?;
            Some(format!("{}: {key} is not imported ({why})", key.kind.field()))
        })
    }

    /// Returns why the cluster may admit addresses that the source keeps out.
    pub fn lost_lists(&self) -> Option<String> {
        let is_lost = |entry: &&Entry| entry.kind == Some(Kind::IpListEntry) && entry.verdict == Verdict::Refused;
        let lost = self.entries.iter().filter(is_lost).count();
        (lost > 0).then(|| format!("{lost} address list entries are refused: `--without ip_lists` accepts their loss"))
    }

    pub fn check(&self, mut row: Row) -> Row {
        if let Some(why) = user_of(&row).and_then(|user| self.obstacle(&user.needs)) {
            row.refuse(why);
        }
        row
    }

    /// Adds the pending records that a node must know to judge something with these `needs`. Returns the added bytes.
    pub fn need(&self, needs: &[Key], needed: &mut BTreeSet<usize>) -> usize {
        let positions = needs.iter().filter_map(|key| self.positions.get(key)).flatten();
        positions.filter(|at| needed.insert(**at)).map(|at| size(&self.pending[*at])).sum()
    }

    /// Returns the records that go with a batch of users.
    pub fn take_needed(&self, needed: &mut BTreeSet<usize>) -> Vec<v1::ImportRecord> {
        needed.extend(&self.changed_groups);
        self.take(needed)
    }

    fn take(&self, needed: &mut BTreeSet<usize>) -> Vec<v1::ImportRecord> {
        std::mem::take(needed).into_iter().map(|at| self.pending[at].clone()).collect()
    }
}

pub(super) fn size(record: &v1::ImportRecord) -> usize {
    record.json.len() + record.narrowing.len() + RECORD_BYTES
}

fn reason(judged: &v1::RowVerdict, note: Option<String>) -> String {
    let parts = [judged.fields.join(", "), judged.reason.clone(), note.unwrap_or_default()];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("; ")
}

fn entry(key: &Key, verdict: Verdict, reason: String) -> Entry {
    Entry { kind: Some(key.kind), ..Entry::new(None, key.to_string(), verdict, reason) }
}
