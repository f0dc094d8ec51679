//! The settings and HTTP client for a Tahoe-LAFS gateway.

use std::collections::HashMap;

use async_trait::async_trait;
use bytes::Bytes;
use flotilla_vfs::{GuardRef, VfsError, VfsResult};
use http::{Method, Request};
use parking_lot::{Mutex, MutexGuard};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::node;
use super::stream::Stream;
use crate::call::{Server, StoreRequest, StoreResponse};
use crate::http::{Http, base_url};
use crate::store::Object;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct TahoeSettings {
    /// The URL of a gateway's web API. All nodes must use the same gateway, because it serializes changes to a folder.
    pub endpoint: String,
}

/// A client for one root capability on a Tahoe-LAFS gateway.
pub struct Tahoe {
    pub(super) url: String,
    pub(super) http: Http,
    root: String,
    /// The streaming PUTs in flight, keyed by each upload's unique id (`Draft::stamp`).
    streams: Mutex<HashMap<String, Stream>>,
}

impl Tahoe {
    pub fn new(settings: &TahoeSettings, root: &str, http: Http) -> Result<Self, String> {
        let url = base_url("endpoint", &settings.endpoint)? + "/uri";
        if !root.starts_with("URI:DIR2")
            || !root.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":-".contains(&byte))
        {
            return Err("root_cap: give the capability of a folder, URI:DIR2:...".into());
        }
        Ok(Tahoe { url, http, root: root.to_owned(), streams: Mutex::default() })
    }

    pub(super) fn streams(&self) -> MutexGuard<'_, HashMap<String, Stream>> {
        self.streams.lock()
    }

    pub(super) fn path(&self, key: &str) -> String {
        if key.is_empty() { self.root.clone() } else { format!("{}/{key}", self.root) }
    }

    pub(super) fn call(&self, method: Method, key: &str) -> StoreRequest {
        StoreRequest::new(method, &self.path(key))
    }

    /// Lists the folder at `key`, and returns each entry whose own key passes `is_wanted`. The result is empty if `key`
    /// is not a folder.
    pub(super) async fn children(
        &self,
        key: &str,
        is_wanted: impl Fn(&str) -> bool,
        guard: &GuardRef,
    ) -> VfsResult<Vec<Object>> {
        let missing: &[u16] = if key.is_empty() { &[] } else { &[400, 404] };
        let response = self.call(Method::GET, key).query("t", "json").send(self, guard).await?.unless(missing)?;
        let mut children = response.map_or(Ok(Vec::new()), |response| node::children(key, &response))?;
        children.retain(|child| is_wanted(&child.key));
        // A folder's listing omits the sizes of mutable files.
        for mutable in children.iter_mut().filter(|child| child.is_shared) {
            match StoreRequest::new(Method::HEAD, &mutable.tag).send(self, guard).await?.unless(&[410])? {
                Some(response) => mutable.size = response.size()?,
                None => mutable.is_unreadable = true,
            }
        }
        Ok(children)
    }
}

#[async_trait]
impl Server for Tahoe {
    fn http(&self) -> &Http {
        &self.http
    }

    async fn build_request(&self, call: &StoreRequest) -> VfsResult<Request<Bytes>> {
        call.at(&self.url)
    }

    async fn inspect_response(&self, _method: &Method, response: &mut StoreResponse) -> VfsResult<bool> {
        match response.status {
            410 => response.code = "(the grid has too few shares of it)".into(),
            500 if String::from_utf8_lossy(&response.body).contains("NotWriteableError") => {
                return Err(VfsError::Denied);
            }
            _ => {}
        }
        Ok(false)
    }
}
