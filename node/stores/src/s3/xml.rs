//! Parses and builds the XML bodies of the S3 API.

use flotilla_vfs::VfsResult;
use quick_xml::escape::partial_escape;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::call::{StoreResponse, listed_time, unconfirmed};
use crate::store::{Object, Page};
use crate::xml::parsed;
pub use crate::xml::{ResponseFields, response_fields, tags, unexpected};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListResponse {
    #[serde(default)]
    contents: Vec<Entry>,
    #[serde(default)]
    common_prefixes: Vec<Entry>,
    is_truncated: bool,
    next_continuation_token: Option<String>,
    encoding_type: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Entry {
    #[serde(alias = "Prefix")]
    key: String,
    size: u64,
    last_modified: String,
}

/// The response to ListMultipartUploads or ListParts.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Multipart {
    is_truncated: bool,
    #[serde(default)]
    upload: Vec<Upload>,
    #[serde(default)]
    part: Vec<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Upload {
    pub key: String,
    pub upload_id: String,
    pub initiated: String,
}

/// Returns the ETag from the response to UploadPartCopy or CompleteMultipartUpload. A missing ETag is an error, because
/// these requests can fail after S3 has sent status 200.
pub fn e_tag(response: StoreResponse) -> VfsResult<String> {
    response_fields(&response).e_tag.ok_or_else(unconfirmed)
}

pub fn uploads(response: &StoreResponse) -> VfsResult<Vec<Upload>> {
    Ok(parsed::<Multipart>(response)?.upload)
}

pub fn has_parts(response: &StoreResponse) -> VfsResult<bool> {
    parsed(response).map(|listed: Multipart| listed.is_truncated || !listed.part.is_empty())
}

pub fn page(response: &StoreResponse) -> VfsResult<Page> {
    let listed: ListResponse = parsed(response)?;
    let object = |Entry { mut key, size, last_modified }| {
        if listed.encoding_type.as_deref() == Some("url") {
            key = percent_encoding::percent_decode_str(&key.replace('+', " ")).decode_utf8_lossy().into_owned();
        }
        let modified = listed_time(&last_modified).as_second();
        if key.ends_with('/') { Object::folder(&key) } else { Object { key, size, modified, ..Object::default() } }
    };
    let next = listed.is_truncated.then(|| listed.next_continuation_token.ok_or_else(unexpected)).transpose()?;
    Ok(Page { objects: listed.contents.into_iter().chain(listed.common_prefixes).map(object).collect(), next })
}

pub fn parts(tags: &[String]) -> String {
    let part =
        |(number, tag)| format!("<Part><PartNumber>{number}</PartNumber><ETag>{}</ETag></Part>", partial_escape(tag));
    format!("<CompleteMultipartUpload>{}</CompleteMultipartUpload>", (1..).zip(tags).map(part).collect::<String>())
}
