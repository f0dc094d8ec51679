//! Checks content against the digests that a client has sent (RFC 1864, 3230 and 9530).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use sha2::digest::DynDigest;

use crate::conditions::list;
use crate::failure::{Failure, Outcome, require};

/// The headers with digests, and whether each covers the whole file rather than the body.
const HEADERS: [(&str, bool); 4] =
    [("content-md5", false), ("content-digest", false), ("repr-digest", true), ("digest", true)];
const SHA_256: &str = "sha-256";
/// The most digests of one request. Each costs a pass over the content.
const MAX_DIGESTS: usize = 8;

pub(crate) const MISMATCH: &str = "the content does not match its digest";
pub(crate) const IN_TRAILER: &str = "a digest must be in the head of the request, not in its trailer";

#[derive(Default)]
pub(crate) struct Digests {
    of_body: Vec<(Box<dyn DynDigest + Send + Sync>, Vec<u8>)>,
    /// The values for the SHA-256 of the whole file, which the session computes anyway.
    of_file: Vec<Vec<u8>>,
}

pub(crate) fn has_any(headers: &HeaderMap) -> bool {
    HEADERS.iter().any(|(name, _)| headers.contains_key(*name))
}

impl Digests {
    /// Reads the digests of a body. Fails for a header of which no digest can be checked.
    pub fn of(headers: &HeaderMap, is_whole_file: bool) -> Outcome<Digests> {
        // A proxy may drop the trailer, and pass only its announcement on.
        let announced = list(headers, "trailer").unwrap_or_default().to_ascii_lowercase();
        require(HEADERS.iter().all(|(name, _)| !announced.contains(name)), IN_TRAILER)?;

        let mut digests = Digests::default();
        for (name, covers_file) in HEADERS {
            let Some(mut items) = list(headers, name) else { continue };
            if name == "content-md5" {
                items = format!("md5={}", items.replace(", ", ",md5="));
            }

            let before = digests.count();
            for item in items.split(',') {
                digests.add(item, covers_file, is_whole_file)?;
                require(digests.count() <= MAX_DIGESTS, "the request has too many digests")?;
            }

            let known = if covers_file && !is_whole_file { SHA_256 } else { "sha-256, sha-512, sha or md5" };
            require(digests.count() > before, &format!("{name}: the digest must be {known}, as in sha-256=:BASE64:"))?;
        }
        Ok(digests)
    }

    fn count(&self) -> usize {
        self.of_body.len() + self.of_file.len()
    }

    /// Adds a digest such as `sha-256=:BASE64:`. It skips one that it cannot compute, as the standards allow.
    fn add(&mut self, item: &str, covers_file: bool, is_whole_file: bool) -> Outcome<()> {
        let Some((algorithm, value)) = item.trim().split_once('=') else { return Ok(()) };
        let algorithm = algorithm.to_ascii_lowercase();
        let Some(hasher) = hasher(&algorithm) else { return Ok(()) };

        let wanted = decode(value, hasher.output_size());
        let wanted = wanted.ok_or_else(|| Failure::invalid(format_args!("the {algorithm} digest is not in base64")))?;

        if algorithm == SHA_256 && (covers_file || is_whole_file) {
            self.of_file.push(wanted);
        } else if is_whole_file || !covers_file {
            self.of_body.push((hasher, wanted));
        }
        Ok(())
    }

    /// Returns the SHA-256 that the whole file must have, with its part from an earlier request.
    pub fn of_file(&self) -> Option<&[u8]> {
        self.of_file.first().map(Vec::as_slice)
    }

    pub fn update(&mut self, chunk: &[u8]) {
        for (hasher, _) in &mut self.of_body {
            hasher.update(chunk);
        }
    }

    /// Returns whether all digests hold. `sha256` is that of the whole file.
    pub fn hold(self, sha256: &[u8]) -> bool {
        let holds_for_file = self.of_file.iter().all(|wanted| wanted == sha256);
        holds_for_file && self.of_body.into_iter().all(|(hasher, wanted)| *hasher.finalize() == *wanted)
    }

    /// Checks a body that is in memory.
    pub fn check(headers: &HeaderMap, body: &[u8]) -> Outcome<()> {
        let mut digests = Digests::of(headers, true)?;
        digests.update(body);
        require(digests.hold(&<sha2::Sha256 as sha2::Digest>::digest(body)), MISMATCH)
    }
}

fn hasher(algorithm: &str) -> Option<Box<dyn DynDigest + Send + Sync>> {
    match algorithm {
        SHA_256 => Some(Box::new(sha2::Sha256::default())),
        "sha-512" => Some(Box::new(sha2::Sha512::default())),
        "sha" | "sha-1" => Some(Box::new(sha1::Sha1::default())),
        "md5" => Some(Box::new(md5::Md5::default())),
        _ => None,
    }
}

/// Decodes base64, or the hexadecimal digits that `md5sum` and its like print.
fn decode(value: &str, length: usize) -> Option<Vec<u8>> {
    let value = value.split(';').next()?.trim().trim_matches(':');
    let decoded = if value.len() == 2 * length { hex::decode(value).ok() } else { STANDARD.decode(value).ok() };
    decoded.filter(|bytes| bytes.len() == length)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    fn check(name: &'static str, value: &str, body: &[u8]) -> Outcome<()> {
        let name = http::HeaderName::from_static(name);
        Digests::check(&HeaderMap::from_iter([(name, value.parse().unwrap())]), body)
    }

    proptest! {
        #[test]
        fn a_digest_admits_only_its_own_content(
            name in select(&["content-digest", "repr-digest", "digest"][..]),
            algorithm in select(&["sha-256", "SHA-512", "sha", "MD5"][..]),
            colon in select(&["", ":"][..]),
            body in ".{0,20}",
        ) {
            let mut hasher = hasher(&algorithm.to_lowercase()).unwrap();
            hasher.update(body.as_bytes());
            let value = format!("crc32c=:AAAAAA==:, {algorithm}={colon}{}{colon}", STANDARD.encode(hasher.finalize()));

            prop_assert!(check(name, &value, body.as_bytes()).is_ok());
            prop_assert!(check(name, &value, &[body.as_bytes(), b"x"].concat()).is_err());
        }

        #[test]
        fn no_other_text_passes_for_a_digest(header in select(&HEADERS[..]), value in "(md5|sha-256|crc|[=:,; ]|[A-Z]{4}){0,9}") {
            prop_assert!(check(header.0, &value, b"content").is_err());
        }
    }
}
