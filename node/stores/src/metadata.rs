//! Writes a file's stamp and attributes as headers for S3 and Swift, and reads them back.

use flotilla_vfs::VfsResult;

use crate::call::{StoreRequest, StoreResponse};
use crate::store::{Attributes, Draft, Object, digest_of};

pub const STORAGE_CLASS: &str = "x-amz-storage-class";

const STAMP: &str = "flotilla";
/// The stamp and a digest of its key. It repeats the stamp, because releases up to 0.3.0 carry it over to a new file.
const BINDING: &str = "flotilla-key";
const TIME: &str = "mtime";

/// The headers that a rename keeps, besides other programs' metadata.
const KEPT_HEADERS: [&str; 9] = [
    "content-type",
    "content-encoding",
    "content-disposition",
    "cache-control",
    "content-language",
    "expires",
    "x-delete-at",
    "x-amz-website-redirect-location",
    STORAGE_CLASS,
];

impl StoreRequest {
    /// Adds the upload's stamp and attributes. `meta` is the prefix of the store's metadata headers.
    pub fn with_metadata(mut self, draft: &Draft, meta: &str) -> Self {
        for (name, value) in &draft.attributes.foreign {
            self = self.header(name, value);
        }

        let time = draft.attributes.time.map(|time| time.to_string()).unwrap_or_default();
        self.header(&[meta, STAMP].concat(), &draft.stamp)
            .header(&[meta, BINDING].concat(), &format!("{}/{}", draft.stamp, digest_of(&draft.key)))
            .header(&[meta, TIME].concat(), &time)
            .header("content-type", content_type(draft).unwrap_or_default())
    }
}

impl StoreResponse {
    /// Builds an [`Object`] from the response headers. `meta` is the prefix of the store's metadata headers.
    pub fn object(&self, key: &str, meta: &str) -> VfsResult<Object> {
        let size = self.size()?;
        let tag = self.header("etag");
        let time = self.header("last-modified");
        let own = |name: &str| self.header(&[meta, name].concat());

        // Another program's copy has the stamp of its original, but was never charged.
        let binding = own(BINDING).split_once('/');
        let is_copy = binding.is_some_and(|(stamp, digest)| stamp == own(STAMP) && digest != digest_of(key));
        let is_foreign = is_copy || own(STAMP).is_empty();

        let is_kept = |name: &&str| match name.strip_prefix(meta) {
            // Ceph shows its mark of a large object as metadata.
            Some(name) => ![STAMP, BINDING, TIME, "static-large-object"].contains(&name),
            None => KEPT_HEADERS.contains(name),
        };
        let foreign = self.headers.keys().map(|name| name.as_str()).filter(is_kept);

        Ok(Object {
            key: key.to_owned(),
            is_folder: size == 0 && is_folder_type(self.header("content-type")),
            size,
            modified: chrono::DateTime::parse_from_rfc2822(time).map_or(0, |time| time.timestamp()),
            tag: tag.to_owned(),
            is_foreign,
            has_tags: !matches!(self.header("x-amz-tagging-count"), "" | "0"),
            stamp: if is_foreign { format!("{key} {tag} {time}") } else { own(STAMP).to_owned() },
            attributes: Attributes {
                time: own(TIME).parse::<f64>().ok().map(|time| time as i64),
                no_write: false,
                foreign: foreign.map(|name| (name.to_owned(), self.header(name).to_owned())).collect(),
            },
            ..Object::default()
        })
    }
}

/// Guesses the content type from the file extension. Returns `None` if the file is encrypted or another program has set
/// a type.
fn content_type(draft: &Draft) -> Option<&'static str> {
    let guess = |key: &str| mime_guess::from_path(key).first_raw();
    let of_source = draft.source.as_ref().and_then(|(key, _)| guess(key));
    let is_chosen = |(name, value): &(String, String)| {
        name == "content-type" && !value.ends_with("/octet-stream") && Some(&**value) != of_source
    };
    guess(&draft.key).filter(|_| !draft.is_encrypted && !draft.attributes.foreign.iter().any(is_chosen))
}

pub fn is_folder_type(content_type: &str) -> bool {
    ["application/directory", "application/x-directory", "httpd/unix-directory"]
        .iter()
        .any(|one| content_type.starts_with(one))
}
