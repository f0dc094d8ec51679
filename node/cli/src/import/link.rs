//! An import client that retries across node failures and elections. All import calls are idempotent.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::advance_run_request::Step;
use flotilla_proto::admin::v1::imports_client::ImportsClient;
use flotilla_sql_import::summary::Directory;
use tonic::{Response, Status};

use crate::Globals;
use crate::connect::{AuthenticatedChannel, Client};
use crate::failure::{CliError, is_retryable};

/// How long a call is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The maximum number of rows sent in one import request. [`BATCH_BYTES`] also limits a batch, because a node accepts
/// requests of only up to 1 MiB.
const BATCH_ROWS: usize = 500;
const BATCH_BYTES: usize = 512 << 10;

pub(super) struct RetryingClient {
    client: Client,
    globals: Globals,
    /// The ids of nodes that did not confirm closing the sessions that this import has revoked so far.
    pub unconfirmed: BTreeSet<u64>,
    /// The Raft log index of the latest import step, or 0 if no step has run yet.
    pub log_index: u64,
}

impl RetryingClient {
    pub async fn connect(globals: &Globals) -> Result<RetryingClient, CliError> {
        Ok(RetryingClient {
            client: Client::connect(globals).await?,
            globals: globals.clone(),
            unconfirmed: BTreeSet::new(),
            log_index: 0,
        })
    }

    pub async fn call<T>(
        &mut self,
        call: impl AsyncFn(ImportsClient<AuthenticatedChannel>) -> Result<Response<T>, Status>,
    ) -> Result<T, CliError> {
        let begun = Instant::now();
        loop {
            match call(self.client.imports()).await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if !is_retryable(&status) => return Err(status.into()),
                Err(status) if begun.elapsed() > RETRY_TIMEOUT => {
                    return Err(CliError::from(status).with_advice("run the same command again to resume"));
                }
                Err(_) => self.turn_to_next_node().await,
            }
        }
    }

    async fn turn_to_next_node(&mut self) {
        tokio::time::sleep(RETRY_DELAY).await;
        if let Some((first, others)) = self.globals.endpoint.as_deref().and_then(|all| all.split_once(',')) {
            self.globals.endpoint = Some(format!("{others},{first}"));
        }
        if let Ok(client) = Client::connect(&self.globals).await {
            self.client = client;
        }
    }

    /// Visits the users that `request` asks for.
    pub async fn each_user(
        &mut self,
        mut request: v1::ListImportedRequest,
        mut visit: impl FnMut(v1::list_imported_response::Imported) -> anyhow::Result<()>,
    ) -> Result<(), CliError> {
        loop {
            let page = self.call(async |mut node| node.list_imported(request.clone()).await).await?;
            page.users.into_iter().try_for_each(&mut visit)?;
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                return Ok(());
            }
        }
    }

    /// Returns the held fields of the users of the source that `request` names.
    pub async fn edits(
        &mut self,
        mut request: v1::ListImportedRequest,
    ) -> Result<Vec<v1::list_imported_response::Edits>, CliError> {
        request.edits = true;
        let mut edits = Vec::new();
        loop {
            let page = self.call(async |mut node| node.list_imported(request.clone()).await).await?;
            edits.extend(page.edits);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                return Ok(edits);
            }
        }
    }

    /// Returns the roles, folders, groups and address list entries that `source` has brought.
    pub async fn records(&mut self, source: &str) -> Result<Vec<v1::list_imported_response::Record>, CliError> {
        let mut request = v1::ListImportedRequest { source: source.into(), records: true, ..Default::default() };
        let mut records = Vec::new();
        loop {
            let page = self.call(async |mut node| node.list_imported(request.clone()).await).await?;
            records.extend(page.records);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                return Ok(records);
            }
        }
    }

    pub async fn sources(&mut self) -> Result<Vec<v1::ImportSource>, CliError> {
        Ok(self.call(async |mut node| node.list_sources(v1::ListSourcesRequest {}).await).await?.sources)
    }

    /// Asks what a plan of `source` builds on.
    pub async fn prepare_plan(&mut self, source: &str) -> Result<v1::PreparePlanResponse, CliError> {
        let request = v1::PreparePlanRequest { source: source.into() };
        let prepared = self.call(async |mut node| node.prepare_plan(request.clone()).await).await?;

        // A node of an earlier release answers below the floor too. Its cluster would not revoke all that a plan says.
        if !prepared.allows_owners {
            return Err(CliError::conflict(
                "this cluster is too old for this program's imports: upgrade all its nodes",
            ));
        }
        Ok(prepared)
    }

    /// Tells the cluster how a source's round has ended. Errors are ignored, because the round has its own.
    pub async fn report_round(&mut self, source: &str, failure: Option<&CliError>) {
        let _ = self.record_round(source, failure).await;
    }

    /// Like [`Self::report_round`], but returns the error.
    pub async fn record_round(&mut self, source: &str, failure: Option<&CliError>) -> Result<(), CliError> {
        let mut failure = failure.map(CliError::to_string).unwrap_or_default();
        failure.truncate(failure.floor_char_boundary(flotilla_model::ImportFailure::MAX_REASON_BYTES));
        let (source, step) = (source.to_owned(), Step::Report.into());
        let request = v1::AdvanceRunRequest { source, step, failure, ..Default::default() };
        self.call(async |mut node| node.advance_run(request.clone()).await).await.map(drop)
    }

    /// Tells the cluster which directory checks the source's users, and whether it must wait for rows.
    pub async fn note_directory(&mut self, source: &str, directory: Option<&Directory>) -> Result<(), CliError> {
        let Some(Directory { name, has_waiting_rows }) = directory.cloned() else { return Ok(()) };

        let request = v1::AdvanceRunRequest {
            source: source.to_owned(),
            step: Step::NoteDirectory.into(),
            directory: name,
            has_waiting_rows,
            ..Default::default()
        };
        self.call(async |mut node| node.advance_run(request.clone()).await).await.map(drop)
    }

    /// Tells the cluster how often a source's rounds come, or that none will.
    pub async fn expect_rounds(&mut self, source: &str, period: Option<Duration>) -> Result<(), CliError> {
        let period_ms = period.map_or(0, |period| u64::try_from(period.as_millis()).unwrap_or(u64::MAX).max(1));
        let step = Step::Follow.into();
        let request = v1::AdvanceRunRequest { source: source.to_owned(), step, period_ms, ..Default::default() };
        self.call(async |mut node| node.advance_run(request.clone()).await).await.map(drop)
    }

    /// Has the cluster execute one import step, and stores the import's new state in `run`. Returns a `name: reason`
    /// text for each user that has changed since planning.
    pub async fn advance(
        &mut self,
        run: &mut v1::ImportSource,
        step: Step,
        rows: Vec<v1::PlannedRow>,
    ) -> Result<Vec<String>, CliError> {
        self.send(run, v1::AdvanceRunRequest { step: step.into(), rows, ..Default::default() }).await
    }

    /// Like [`Self::advance`], for a step with any content.
    pub async fn send(
        &mut self,
        run: &mut v1::ImportSource,
        step: v1::AdvanceRunRequest,
    ) -> Result<Vec<String>, CliError> {
        let request = v1::AdvanceRunRequest { source: run.name.clone(), run: run.run, ..step };
        let answer = self.call(async |mut node| node.advance_run(request.clone()).await).await?;
        self.log_index = answer.log_index;
        self.unconfirmed.extend(answer.unconfirmed_nodes);
        if let Some(now) = answer.source.filter(|now| now.run == run.run) {
            *run = now;
        }
        Ok(answer.misfits.into_iter().map(|(username, why)| format!("{username}: {why}")).collect())
    }
}

/// Takes items for one request, until the batch reaches [`BATCH_ROWS`] or [`BATCH_BYTES`]. `size` returns an item's
/// size in bytes. Returns `None` if no items are left.
pub(super) fn batch<T>(
    items: &mut impl Iterator<Item = anyhow::Result<T>>,
    mut size: impl FnMut(&T) -> usize,
) -> anyhow::Result<Option<Vec<T>>> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while batch.len() < BATCH_ROWS
        && bytes < BATCH_BYTES
        && let Some(item) = items.next().transpose()?
    {
        bytes += size(&item);
        batch.push(item);
    }
    Ok(Some(batch).filter(|batch| !batch.is_empty()))
}
