//! Parses and builds the XML bodies of the S3 API.

use flotilla_vfs::{VfsError, VfsResult};
use quick_xml::escape::partial_escape;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::call::{Answer, escaped, listed_time, unconfirmed};
use crate::http::unsure;
use crate::store::{Object, Page};

/// The fields of an error response, or of a response with a single value.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Said {
    pub code: Option<String>,
    pub message: Option<String>,
    pub request_id: Option<String>,
    pub upload_id: Option<String>,
    pub e_tag: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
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

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tagging {
    tag_set: TagSet,
}

#[derive(Deserialize)]
struct TagSet {
    #[serde(default, rename = "Tag")]
    tag: Vec<Tag>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    value: String,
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

pub fn unexpected() -> VfsError {
    unsure("the store's answer is not the expected XML: is the endpoint that of the S3 API?")
}

pub fn said(answer: &Answer) -> Said {
    quick_xml::de::from_reader(answer.body.trim_ascii()).unwrap_or_default()
}

fn parsed<T: DeserializeOwned>(answer: &Answer) -> VfsResult<T> {
    quick_xml::de::from_reader(&answer.body[..]).map_err(|_| unexpected())
}

/// Returns the ETag of a copy or a completed upload. S3 sends their status 200 first, and may fail after it.
pub fn e_tag(answer: Answer) -> VfsResult<String> {
    said(&answer).e_tag.ok_or_else(unconfirmed)
}

/// Converts a GetObjectTagging response to a value for the `x-amz-tagging` header.
pub fn tags(answer: &Answer) -> VfsResult<String> {
    let tags = parsed::<Tagging>(answer)?.tag_set.tag;
    Ok(Vec::from_iter(tags.iter().map(|tag| format!("{}={}", escaped(&tag.key), escaped(&tag.value)))).join("&"))
}

pub fn uploads(answer: &Answer) -> VfsResult<Vec<Upload>> {
    Ok(parsed::<Multipart>(answer)?.upload)
}

pub fn has_parts(answer: &Answer) -> VfsResult<bool> {
    parsed(answer).map(|listed: Multipart| listed.is_truncated || !listed.part.is_empty())
}

pub fn page(answer: &Answer) -> VfsResult<Page> {
    let listed: Listed = parsed(answer)?;
    let object = |Entry { mut key, size, last_modified }| {
        if listed.encoding_type.as_deref() == Some("url") {
            key = percent_encoding::percent_decode_str(&key.replace('+', " ")).decode_utf8_lossy().into_owned();
        }
        let modified = listed_time(&last_modified).timestamp();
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
