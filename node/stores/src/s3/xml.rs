//! The XML of S3.

use flotilla_vfs::{VfsError, VfsResult};
use quick_xml::escape::partial_escape;
use serde::Deserialize;

use crate::call::{Answer, listed_time};
use crate::http::unsure;
use crate::store::{Object, Page};

/// The answers that hold one fact.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Said {
    pub code: Option<String>,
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

pub fn unexpected() -> VfsError {
    unsure("the store's answer is not the expected XML")
}

pub fn said(answer: &Answer) -> Said {
    quick_xml::de::from_reader(answer.body.trim_ascii()).unwrap_or_default()
}

pub fn page(answer: &Answer) -> VfsResult<Page> {
    let listed: Listed = quick_xml::de::from_reader(&answer.body[..]).map_err(|_| unexpected())?;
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
