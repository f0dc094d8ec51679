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
use super::verdicts::{user_of, with_advice};
use crate::failure::CliError;

/// What a record counts for in a batch beyond its JSON. It keeps a request below a node's limit on records.
const RECORD_BYTES: usize = 1_300;

#[derive(Default)]
pub(super) struct PlannedRecords {
    /// Whether the cluster is too old to import records.
    is_unserved: bool,
    /// The records that the plan writes, in order.
    pending: Vec<v1::ImportRecord>,
    /// For each pending record, its position and those of the pending records that it refers to.
    positions: BTreeMap<Key, Vec<usize>>,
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
    pub fn unserved() -> PlannedRecords {
        PlannedRecords { is_unserved: true, ..PlannedRecords::default() }
    }

    pub async fn plan(
        link: &mut RetryingClient,
        base: &v1::PlanBase,
        catalog: Catalog,
        master_key: &MasterKey,
        options: &PlanOptions,
    ) -> Result<PlannedRecords, CliError> {
        let (mut planned, mut records) = (PlannedRecords::default(), Vec::from_iter(catalog.records));
        // A folder follows the folders around it, whose root it joins.
        records.sort_by_cached_key(|(key, record)| (key.kind, record.place.clone()));
        for of_kind in records.chunk_by_mut(|one, next| one.0.kind == next.0.kind) {
            let mut candidates = Vec::new();
            for (key, record) in of_kind {
                match planned.candidate(key, record, master_key, options) {
                    Ok(candidate) => candidates.push(candidate),
                    Err(why) => planned.reject(key.clone(), Verdict::Refused, why),
                }
            }
            planned.judge(link, base, candidates).await?;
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
            revision: 0,
        };
        Ok(Candidate { key: key.clone(), needs, note: record.note.take(), message })
    }

    async fn judge(
        &mut self,
        link: &mut RetryingClient,
        base: &v1::PlanBase,
        all: Vec<Candidate>,
    ) -> Result<(), CliError> {
        let (mut all, mut needed) = (all.into_iter().map(Ok), BTreeSet::new());
        while let Some(some) = batch(&mut all, |one| size(&one.message) + self.need(&one.needs, &mut needed))? {
            let (known, mut records) = (needed.len(), self.take_needed(&mut needed));
            records.extend(some.iter().map(|one| one.message.clone()));
            let request = v1::JudgeRowsRequest { base: Some(base.clone()), records, ..Default::default() };
            let answer = link.call(async |mut node| node.judge_rows(request.clone()).await).await?;
            let mut verdicts = answer.record_verdicts.into_iter().skip(known);
            some.into_iter().try_for_each(|one| self.note(one, verdicts.next().unwrap_or_default()))?;
        }
        Ok(())
    }

    fn note(&mut self, candidate: Candidate, judged: v1::RowVerdict) -> anyhow::Result<()> {
        match judged.kind() {
            NodeVerdict::Refused | NodeVerdict::Unspecified => {
                self.reject(candidate.key, Verdict::Refused, with_advice(judged.reason))
            }
            NodeVerdict::Conflict => self.reject(candidate.key, Verdict::Conflict, judged.reason),
            NodeVerdict::Unchanged => {
                self.entries.push(entry(&candidate.key, Verdict::Unchanged, reason(&judged, candidate.note)))
            }
            NodeVerdict::Create => self.accept(candidate, Verdict::Create, judged)?,
            NodeVerdict::Change => self.accept(candidate, Verdict::Change, judged)?,
        }
        Ok(())
    }

    fn accept(
        &mut self,
        Candidate { key, needs, note, message }: Candidate,
        verdict: Verdict,
        judged: v1::RowVerdict,
    ) -> anyhow::Result<()> {
        let reason = reason(&judged, note);
        let json = if judged.sealed_json.is_empty() { message.json.clone() } else { judged.sealed_json };
        self.entries.push(Entry {
            revision: judged.revision,
            depth_in_home: Some(message.depth_in_home),
            user: Some(RawValue::from_string(json)?),
            ..entry(&key, verdict, reason)
        });
        let mut positions = BTreeSet::from([self.pending.len()]);
        self.need(&needs, &mut positions);
        self.positions.insert(key, Vec::from_iter(positions));
        self.pending.push(message);
        Ok(())
    }

    fn reject(&mut self, key: Key, verdict: Verdict, why: String) {
        self.entries.push(entry(&key, verdict, why.clone()));
        self.unusable.insert(key, why);
    }

    /// Returns why something that refers to these records would not get the rights that it has at the source.
    fn obstacle(&self, needs: &[Key]) -> Option<String> {
        needs.iter().find_map(|key| match self.unusable.get(key) {
            Some(why) => Some(format!("{}: {key} is not imported ({why})", key.kind.field())),
            None if self.is_unserved && key.kind != Kind::Role => {
                Some(format!("{}: not served until all nodes are upgraded", key.kind.field()))
            }
            None => None,
        })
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

    pub fn take_needed(&self, needed: &mut BTreeSet<usize>) -> Vec<v1::ImportRecord> {
        std::mem::take(needed).into_iter().map(|at| self.pending[at].clone()).collect()
    }
}

pub(super) fn size(record: &v1::ImportRecord) -> usize {
    record.json.len() + RECORD_BYTES
}

fn reason(judged: &v1::RowVerdict, note: Option<String>) -> String {
    let parts = [judged.fields.join(", "), judged.reason.clone(), note.unwrap_or_default()];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("; ")
}

fn entry(key: &Key, verdict: Verdict, reason: String) -> Entry {
    Entry { kind: Some(key.kind), ..Entry::new(None, key.to_string(), verdict, reason) }
}
