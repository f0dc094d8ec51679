//! Lists and removes the interrupted uploads that are kept for a resume (protocol section 11).

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use flotilla_archive::text;
use flotilla_auth::name;
use flotilla_model::command::RemoveUpload;
use flotilla_model::{AccountId, Command, NotedUpload, RequestId, State};
use flotilla_proto::admin::v1;

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::request::rows::PageRequest;
use crate::service::{AppliedChange, Caller, Service};

/// The maximum length of an upload's id, which is a file name.
const MAX_ID: usize = 255;

impl Service {
    /// Lists the uploads that have data to resume from, by user and id. `page.after` has the form `USERNAME/ID`.
    pub async fn uploads(
        &self,
        caller: &Caller,
        username: Option<&str>,
        page: PageRequest,
    ) -> Result<(Arc<State>, Vec<v1::Upload>), ApiError> {
        caller.authorize(Verb::ListUploads)?;
        let after = page.after.split_once('/');
        if after.is_none() && !page.after.is_empty() {
            return Err(ApiError::field("after", "must have the form USERNAME/ID"));
        }
        let (state, only) = match username {
            Some(name) => self.find(caller, name, false).await.map(|(state, user)| (state, Some(user)))?,
            None => (self.state(false).await?, None),
        };
        let is_wanted = |noted: &&NotedUpload| match &only {
            Some(user) => user.username == noted.username,
            None => state.user(&noted.username).is_some_and(|user| caller.sees(user)),
        };
        let mut all = BTreeMap::new();
        for account in state.all_uploads().map(|row| row.account) {
            for noted in state.resumable_uploads(account).filter(is_wanted) {
                all.insert((noted.username.as_str(), noted.file.as_str()), (account, noted));
            }
        }
        let rows = page.take(
            after.as_ref(),
            |row: &(&(&str, &str), _)| row.0,
            |after| all.range((after.copied().map_or(Unbounded, Excluded), Unbounded)),
        );
        let uploads = rows.into_iter().map(|(_, (account, noted))| describe(&state, *account, noted)).collect();
        Ok((Arc::clone(&state), uploads))
    }

    /// Discards an interrupted upload. The scan that follows deletes its data and frees its quota.
    pub async fn remove_upload(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        file: String,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::RemoveUpload)?;
        if !(1..=MAX_ID).contains(&file.len()) {
            return Err(ApiError::field("id", format_args!("must have 1 to {MAX_ID} bytes")));
        }
        let remove = RemoveUpload { username: name::username(username)?, file, role: caller.role.clone() };
        self.change(caller, id, Command::RemoveUpload(remove)).await
    }
}

fn describe(state: &State, account: AccountId, noted: &NotedUpload) -> v1::Upload {
    v1::Upload {
        username: noted.username.to_string(),
        id: noted.file.clone(),
        name: text::path(&noted.target.name),
        kept_size: noted.length,
        in_use: !state.is_at_rest(account, noted),
        modified_at: noted.modified.0,
    }
}
