//! Reports refused opens, removals, renames and truncations to the node's log and the history.
//!
//! The hook is not called for them. A user whose requests are refused at a high rate waits for the answers.

use flotilla_archive::text;
use flotilla_model::event::Detail;
use flotilla_model::{FileEvent, FileVerb, Permission};
use flotilla_vfs::VfsError;

use crate::files::FileError;
use crate::files::path::VPath;
use crate::rules::Operation;
use crate::session::mount::Mount;
use crate::session::{RequestSource, Session};

/// The length to which a path is cut in the log. A path that leads to no mount is also cut in the history.
const MAX_SHOWN_BYTES: usize = 256;

/// The path of a refused request. `Err` holds the client's bytes if they lead to no mount.
type RefusedPath = Result<VPath, Vec<u8>>;

impl Session {
    /// Takes the outcome of a command that removes, renames or truncates `path`, and returns it once a failure is
    /// reported.
    pub(crate) async fn report_if_failed(
        &self,
        verb: FileVerb,
        path: &[u8],
        target: Option<&[u8]>,
        outcome: Result<(), FileError>,
    ) -> Result<(), FileError> {
        if let Err(error) = &outcome {
            Box::pin(self.report_failure(verb, path, target, error)).await;
        }
        outcome
    }

    /// Reports an upload that was refused before its file was opened, and that the client will not try.
    pub async fn report_refused_upload(&self, path: &[u8], error: &FileError) {
        let (mount, path) = self.locate_refused(path).await;
        mount.report_refusal(FileVerb::Upload, path, error).await;
    }

    async fn report_failure(&self, verb: FileVerb, path: &[u8], target: Option<&[u8]>, error: &FileError) {
        if self.check().is_err() {
            return;
        }
        // Many clients remove a name before they use it. A name that the file patterns hide is a refusal, however.
        let is_absent = matches!(error, FileError::NotFound | FileError::Storage(VfsError::NotFound));
        if is_absent && matches!(verb, FileVerb::Delete | FileVerb::Rmdir) && self.resolve_source(path).await.is_ok() {
            return;
        }
        let (mount, path) = self.locate_refused(path).await;
        let mut event = mount.failed_event(verb, &path, error);
        let mut rule = mount.refusing_rule(verb, &event.path, error);
        if let Some(target) = target {
            let (other, target) = self.locate_refused(target).await;
            event.target = other.event_path(&target);
            rule = rule.or_else(|| other.refusing_rule(verb, &event.target, error));
            event.mounts.extend(other.folder.clone().filter(|_| other.at != mount.at));
        }
        tracing::info!(
            sender = "command_refused",
            operation = verb.name(),
            remote_addr = %self.connection.remote(),
            username = %self.username,
            file_path = path.as_ref().ok().map(|path| mount.file_path(path)),
            virtual_path = text::path(shortened(&event.path)),
            virtual_target_path = target.map(|_| text::path(shortened(&event.target))),
            connection_id = %self.id,
            protocol = self.protocol(RequestSource::current()),
            %error,
            rule,
            "command refused"
        );
        let refused = (!may_have_had_effect(error)).then_some(Detail::Refused);
        self.record_refusal(event, refused.into_iter().chain([Detail::reason(error)]).collect()).await;
    }

    async fn locate_refused(&self, sent: &[u8]) -> (Mount, RefusedPath) {
        match self.resolve(sent).await {
            Ok((mount, path)) => (mount, Ok(path)),
            Err(_) => (self.home(), Err(self.parse(sent).map_or_else(|_| sent.to_vec(), |path| path.absolute()))),
        }
    }

    /// Adds a refusal to the history, and then waits if the user has had too many.
    async fn record_refusal(&self, event: FileEvent, details: Vec<Detail>) {
        // The job keeps the session open until the event is queued.
        let job = self.connection.job();
        if self.check().is_err() {
            return;
        }
        // The client gets the refusal even if the session ends meanwhile.
        let _ = self.record(event, details).await;
        drop(job);
        let delay = self.services.refusals.delay(&self.username);
        if !delay.is_zero() {
            let _ = tokio::time::timeout(delay, self.connection.gate().closed()).await;
        }
    }
}

impl Mount {
    /// Reports a refused OPEN.
    pub(crate) async fn report_refusal(&self, verb: FileVerb, path: RefusedPath, error: &FileError) {
        let (session, via) = (&self.session, RequestSource::current());
        if via == RequestSource::Command || session.check().is_err() {
            return;
        }
        let event = self.failed_event(verb, &path, error);
        tracing::info!(
            sender = "open_refused",
            operation = verb.name(),
            remote_addr = %session.connection.remote(),
            username = %session.username,
            file_path = path.as_ref().ok().map(|path| self.file_path(path)),
            virtual_path = text::path(shortened(&event.path)),
            connection_id = %session.id,
            protocol = session.protocol(via),
            %error,
            rule = self.refusing_rule(verb, &event.path, error),
            "open refused"
        );
        metrics::counter!("flotilla_opens_refused_total", "operation" => verb.name()).increment(1);
        session.record_refusal(event, vec![Detail::Refused, Detail::reason(error)]).await;
    }

    /// Returns the rule behind an error at a client's path, if a rule is the cause.
    fn refusing_rule(&self, verb: FileVerb, path: &[u8], error: &FileError) -> Option<String> {
        let named = match error {
            FileError::NotAllowed(right) => Permission::parse(right),
            // A name that the patterns hide seems to be missing.
            FileError::NotFound => None,
            _ => return None,
        };
        let wanted = named.unwrap_or(match verb {
            FileVerb::Upload => Permission::Upload,
            _ => Permission::Download,
        });
        let (state, user) = (self.session.services.cluster.state(), self.session.user_record().ok()?);
        let path = VPath::parse(path).ok()?;
        let (folder, name, case_folding) = (&path.parent(), path.name(), self.folds_case());
        let operation = Operation { state: &state, user: &user, wanted, folder, name, case_folding };
        let ruling = if named.is_some() { operation.refusal() } else { operation.pattern() };
        ruling.filter(|ruling| !ruling.allows).map(|ruling| ruling.to_string())
    }

    fn failed_event(&self, verb: FileVerb, path: &RefusedPath, error: &FileError) -> FileEvent {
        let event = self.event(verb, RequestSource::current(), None);
        FileEvent { status: error.status(), path: self.event_path(path), ..event }
    }

    fn event_path(&self, path: &RefusedPath) -> Vec<u8> {
        path.as_ref().map_or_else(|sent| shortened(sent).to_vec(), |path| self.client_path(path).absolute())
    }
}

/// Returns whether the command may have changed the storage before this error. It then counts as failed, not as
/// refused.
fn may_have_had_effect(error: &FileError) -> bool {
    matches!(
        error,
        FileError::Unavailable(_) | FileError::Storage(VfsError::Io(_) | VfsError::Made(_) | VfsError::Taken { .. })
    )
}

fn shortened(path: &[u8]) -> &[u8] {
    &path[..path.len().min(MAX_SHOWN_BYTES)]
}
