//! Writes a file's stamp and attributes as headers for S3, Azure and Swift, and reads them back.

use flotilla_vfs::VfsResult;

use crate::call::{StoreRequest, StoreResponse, header_time};
use crate::store::{Attributes, Draft, Object, digest_of};

pub const STORAGE_CLASS: &str = "x-amz-storage-class";

const STAMP: &str = "flotilla";

/// How a kind of store names the metadata.
pub struct MetadataNames {
    pub prefix: &'static str,
    /// The stamp and a digest of its key. It repeats the stamp, because releases up to 0.3.0 carry it over to a new
    /// file.
    binding: &'static str,
    /// Whether the digest covers the file's size too. A multipart upload on S3 gets its metadata before it has a size.
    binds_size: bool,
    pub time: &'static str,
    time_units_per_second: i64,
}

pub const S3_METADATA: MetadataNames = MetadataNames {
    prefix: "x-amz-meta-",
    binding: "flotilla-key",
    binds_size: false,
    time: "mtime",
    time_units_per_second: 1,
};
pub const SWIFT_METADATA: MetadataNames = MetadataNames { prefix: "x-object-meta-", ..S3_METADATA };
/// Azure takes no hyphen in a name. The time is SFTPGo's, so that mirrors do not copy all of its files again.
pub const AZURE_METADATA: MetadataNames = MetadataNames {
    prefix: "x-ms-meta-",
    binding: "flotilla_key",
    binds_size: true,
    time: "sftpgo_last_modified",
    time_units_per_second: 1_000,
};

impl MetadataNames {
    /// Returns a stored time in seconds since 1970.
    pub fn read_time(&self, text: &str) -> Option<i64> {
        text.parse::<f64>().ok().map(|time| time as i64 / self.time_units_per_second)
    }

    fn digest(&self, key: &str, size: u64) -> String {
        if self.binds_size { digest_of(&format!("{key}/{size}")) } else { digest_of(key) }
    }

    fn header(&self, name: &str) -> String {
        [self.prefix, name].concat()
    }
}

/// The headers that a rename keeps, besides other programs' metadata.
///
/// S3's additional checksums, such as `x-amz-checksum-sha256`, are not among them.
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
    /// Adds the upload's stamp and attributes.
    pub fn with_metadata(mut self, draft: &Draft, names: &MetadataNames) -> Self {
        for (name, value) in &draft.attributes.foreign {
            self = self.header(name, value);
        }

        let time = draft.attributes.time.map(|time| time.saturating_mul(names.time_units_per_second).to_string());
        self.header(&names.header(STAMP), &draft.stamp)
            .header(&names.header(names.binding), &format!("{}/{}", draft.stamp, names.digest(&draft.key, draft.size)))
            .header(&names.header(names.time), &time.unwrap_or_default())
            .header("content-type", content_type(draft).unwrap_or_default())
    }
}

impl StoreResponse {
    pub fn object(&self, key: &str, names: &MetadataNames) -> VfsResult<Object> {
        Ok(self.object_of_size(key, self.size()?, names))
    }

    /// Takes the size from the caller, because the response to a ranged GET has only that of its range.
    pub fn object_of_size(&self, key: &str, size: u64, names: &MetadataNames) -> Object {
        let tag = self.header("etag");
        let time = self.header("last-modified");
        let own = |name: &str| self.header(&names.header(name));

        // Another program's copy or new content has the stamp of its original, but was never charged.
        let binding = own(names.binding).split_once('/');
        let is_copy = binding.is_some_and(|(stamp, digest)| stamp == own(STAMP) && digest != names.digest(key, size));
        let is_foreign = is_copy || own(STAMP).is_empty();

        let is_kept = |name: &&str| match name.strip_prefix(names.prefix) {
            // Ceph shows its mark of a large object as metadata.
            Some(name) => ![STAMP, names.binding, names.time, "static-large-object"].contains(&name),
            None => KEPT_HEADERS.contains(name),
        };
        let foreign = self.headers.keys().map(|name| name.as_str()).filter(is_kept);

        Object {
            key: key.to_owned(),
            is_folder: size == 0 && is_folder_type(self.header("content-type")),
            size,
            modified: header_time(time),
            tag: tag.to_owned(),
            is_foreign,
            has_tags: !matches!(self.header("x-amz-tagging-count"), "" | "0"),
            stamp: if is_foreign { format!("{key} {tag} {time}") } else { own(STAMP).to_owned() },
            attributes: Attributes {
                time: names.read_time(own(names.time)),
                no_write: false,
                foreign: foreign.map(|name| (name.to_owned(), self.header(name).to_owned())).collect(),
            },
            ..Object::default()
        }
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
