//! A mount's use of its quota account. The login enters the home's account. A virtual folder's is entered at the first
//! OPEN or change, so a client that only lists holds up no scan (protocol rule 17.4).

use std::sync::Arc;

use flotilla_cluster::SubmitOutcome;
use flotilla_model::command::{AccountCommand, NoteStep, UploadCommand, VisitStep};
use parking_lot::Mutex;

use super::Mount;
use crate::files::FileError;
use crate::ledger::{AccountHandle, EnterRequest, counted};
use crate::session::Work;

impl Mount {
    /// Returns the quota account, and enters it if needed. `_work` keeps the session from ending meanwhile.
    pub(crate) async fn enter_account(&self, _work: &Work) -> Result<Arc<AccountHandle>, FileError> {
        self.account.get_or_try_init(|| Box::pin(self.visit())).await?;
        self.account()
    }

    async fn visit(&self) -> Result<Mutex<Option<Arc<AccountHandle>>>, FileError> {
        let session = &self.session;
        let request = EnterRequest {
            session: session.id,
            account: self.account_id,
            username: session.username.clone(),
            incarnation: session.incarnation,
            progress: Arc::clone(&session.progress),
        };
        let entered = tokio::select! {
            biased;
            _ = session.connection.gate().closed() => return Err(session.session_over_error()),
            entered = session.services.ledger.enter_folder(request, Arc::clone(&session.lease)) => entered,
        };
        Ok(Mutex::new(Some(Arc::new(entered.map_err(|error| FileError::Unavailable(error.to_string()))?))))
    }

    /// Returns the quota account, which must have been entered.
    pub(crate) fn account(&self) -> Result<Arc<AccountHandle>, FileError> {
        let account = self.account.get().and_then(|handle| handle.lock().clone());
        account.ok_or_else(|| self.session.session_over_error())
    }

    /// Releases the quota account, and waits until the session's usage is reported. Call it after the session's last
    /// operation has ended.
    pub(crate) async fn leave_account(&self) {
        let account = self.account.get().and_then(|handle| handle.lock().take());
        // The jobs have returned, so this should be the last reference. Otherwise the handle leaves when it is dropped.
        if let Some(account) = account.and_then(Arc::into_inner) {
            account.leave().await;
        }
    }

    pub(crate) async fn submit_upload(&self, command: UploadCommand) -> Result<SubmitOutcome, FileError> {
        let session = self.session.id.number;
        let command = if self.is_home() {
            AccountCommand::Upload { session, command }
        } else {
            AccountCommand::Visit { session, account: self.account_id, step: VisitStep::Upload(command) }
        };
        self.session.submit(counted(command)).await
    }

    /// Submits a change to the Raft log's record of an unfinished upload, and returns whether it was accepted.
    pub(crate) async fn note(&self, file: &str, step: NoteStep) -> Result<bool, FileError> {
        Ok(self.submit_upload(UploadCommand::Note { file: file.to_owned(), step }).await?.reply.is_ok())
    }
}
