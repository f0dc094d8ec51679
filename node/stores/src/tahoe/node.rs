//! Parses and builds the JSON in which a Tahoe-LAFS gateway describes files and folders.

use std::collections::BTreeMap;

use flotilla_vfs::VfsResult;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::call::{StoreResponse, unconfirmed};
use crate::store::{Attributes, Draft, Layout, Object, split};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Node {
    rw_uri: Option<String>,
    ro_uri: Option<String>,
    size: Value,
    mutable: bool,
    metadata: Map<String, Value>,
    children: BTreeMap<String, (String, Node)>,
}

pub fn children(key: &str, response: &StoreResponse) -> VfsResult<Vec<Object>> {
    let (_, folder): (String, Node) = response.json()?;
    let layout = folder.rw_uri.map_or(Layout::Plain, Layout::LinkIn);
    let holder = folder.ro_uri.unwrap_or_default();
    let child = |(name, (kind, mut node)): (String, (String, Node))| {
        let [stamp, no_write, own] =
            ["flotilla", "no-write", "tahoe"].map(|key| node.metadata.remove(key).unwrap_or_default());
        let (is_folder, linked) = (kind == "dirnode", own["linkmotime"].as_f64().unwrap_or_default());
        // An immutable file is written by replacing its link, so its folder decides.
        let is_writable =
            if node.mutable || is_folder { node.rw_uri.is_some() } else { matches!(layout, Layout::LinkIn(_)) };
        let no_write = no_write == true || !is_writable;
        let foreign = node.metadata.into_iter().map(|(name, value)| (name, value.to_string())).collect();
        Some(Object {
            stamp: stamp.as_str().map_or_else(|| format!("{holder} {name} {linked}"), str::to_owned),
            key: if key.is_empty() { name } else { format!("{key}/{name}") },
            is_folder,
            size: node.size.as_u64().unwrap_or(0),
            modified: linked as i64,
            tag: node.rw_uri.or(node.ro_uri)?,
            is_shared: node.mutable && !is_folder,
            attributes: Attributes { time: None, no_write, foreign },
            layout: layout.clone(),
            is_foreign: stamp.is_null(),
            has_tags: false,
            is_unreadable: false,
        })
    };
    Ok(folder.children.into_iter().filter_map(child).collect())
}

/// Builds the `set_children` request body that links uploaded content, identified by `capability`, under the upload's
/// temporary name.
pub fn link(draft: &Draft, capability: &str) -> String {
    let metadata =
        with_foreign(json!({"flotilla": draft.stamp, "no-write": draft.attributes.no_write}), &draft.attributes);
    json!({split(&draft.staged()).1: ["filenode", {"rw_uri": capability, "metadata": metadata}]}).to_string()
}

/// Builds the `set_children` request body that adds `no-write` to a folder's link.
pub fn protected_link(folder: &Object) -> String {
    let metadata = with_foreign(json!({"no-write": true}), &folder.attributes);
    json!({split(&folder.key).1: ["dirnode", {"rw_uri": folder.tag, "metadata": metadata}]}).to_string()
}

fn with_foreign(mut metadata: Value, attributes: &Attributes) -> Value {
    for (name, value) in &attributes.foreign {
        metadata[name] = serde_json::from_str(value).unwrap_or_default();
    }
    metadata
}

pub fn capability(uploaded: StoreResponse) -> VfsResult<String> {
    Some(String::from_utf8_lossy(&uploaded.ok()?.body).trim().to_owned())
        .filter(|text| text.starts_with("URI:"))
        .ok_or_else(unconfirmed)
}
