//! Probes which conditional requests a server supports. Each is tested separately, because servers ignore or refuse
//! different ones.

use bytes::Bytes;
use flotilla_vfs::{GuardRef, NoGuard, VfsError, VfsResult};
use futures::future::join_all;
use http::Method;

use super::client::S3;
use crate::call::StoreRequest;
use crate::store::{Conditions, Draft, Store};

const WRONG_TAG: &str = "\"00000000000000000000000000000000\"";
/// The number of trials that test whether only one of two concurrent conditional PUTs to a key succeeds. A trial sends
/// only two PUTs, because SeaweedFS takes over 10 s for eight.
const RACES: usize = 4;

impl S3 {
    pub(super) async fn probe(&self, scratch: &str, guard: &GuardRef) -> VfsResult<Conditions> {
        let key = format!("{scratch}probe-{:016x}", rand::random::<u64>());
        let found = self.try_conditions(&key, guard).await;
        let _ = self.erase(&key, &NoGuard::shared()).await;
        let (bucket, conditions) = (&self.settings.bucket, found?);
        tracing::info!(sender = "storage", bucket, ?conditions, "conditions of the store probed");
        Ok(conditions)
    }

    async fn try_conditions(&self, key: &str, guard: &GuardRef) -> VfsResult<Conditions> {
        let races = join_all((0..RACES).map(|number| self.has_one_winner(format!("{key}-{number}"), guard))).await;
        let create = races.into_iter().try_fold(true, |all, race| race.map(|has_one| all && has_one))?;
        // Swift refuses the right tag at a DELETE only if the object was uploaded in parts.
        self.complete(key, "", "", guard).await?;
        let free = self.complete(key, "if-none-match", "*", guard).await? == 412;
        let same = self.complete(key, "if-match", WRONG_TAG, guard).await? == 412
            && self.complete(key, "if-match", &self.tag(key, guard).await?, guard).await? == 200;
        let remove = |tag: &str| self.status(StoreRequest::new(Method::DELETE, key).header("if-match", tag), guard);
        let delete = remove(WRONG_TAG).await? == 412 && remove(&self.tag(key, guard).await?).await? < 300;
        // A store that allows several winners may pass by luck. The only known one also fails `If-Match`, so require
        // both.
        Ok(Conditions { create: create && same, free, same, delete })
    }

    async fn has_one_winner(&self, key: String, guard: &GuardRef) -> VfsResult<bool> {
        let put = || self.status(self.write_request(Method::PUT, &key).header("if-none-match", "*").body("x"), guard);
        let (one, other) = tokio::join!(put(), put());
        let late = put().await;
        let _ = self.erase(&key, &NoGuard::shared()).await;
        Ok((one? == 200) != (other? == 200) && late? == 412)
    }

    async fn tag(&self, key: &str, guard: &GuardRef) -> VfsResult<String> {
        Ok(self.head(key, guard).await?.ok_or(VfsError::NotFound)?.tag)
    }

    async fn complete(&self, key: &str, header: &str, value: &str, guard: &GuardRef) -> VfsResult<u16> {
        let mut draft = Draft { key: key.to_owned(), ..Draft::default() };
        draft.id = self.begin(&draft, guard).await?;
        let status = match self.send_part(&draft, 0, Bytes::from_static(b"x"), guard).await {
            Ok(tag) => self.status(self.complete_request(&draft, &[tag]).header(header, value), guard).await,
            Err(error) => Err(error),
        };
        if !matches!(status, Ok(200)) {
            self.abort(&draft, &NoGuard::shared()).await?;
        }
        status
    }

    /// Sends a conditional test request and returns its HTTP status. A failure unrelated to the condition is returned
    /// as an error, because it does not show whether the server supports the condition.
    async fn status(&self, call: StoreRequest, guard: &GuardRef) -> VfsResult<u16> {
        let response = call.send(self, guard).await?;
        let status = response.status;
        response.unless(&[400, 409, 412, 501]).map(|_| status)
    }
}
