//! The backup file format: a magic line, a JSON manifest, the state's chunks, and a trailer with counts and a checksum.
//!
//! Frames are `kind, length (u32 LE), bytes`. The manifest is never encrypted. With a key, each other frame is sealed
//! with ChaCha20-Poly1305. The nonce is the frame's number, and the manifest and the kind are authenticated. So no
//! frame can be dropped, reordered or taken from another file.
//!
//! A backup with history has format 2. The history's chunks follow the state's trailer, and end with a second trailer.

use std::io::{BufReader, BufWriter, Read, Write};
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use flotilla_proto::admin::v1;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::seal::{BackupKey, Sealer};

const MAGIC: &[u8] = b"flotilla-backup 1\n";
const MAGIC_WITH_HISTORY: &[u8] = b"flotilla-backup 2\n";
const MANIFEST: u8 = 1;
const CHUNK: u8 = 2;
const END: u8 = 3;
/// The maximum length of a frame in a backup file. A valid chunk of data has at most 1 MiB. A frame over this limit is
/// rejected as corrupt before memory is allocated for it.
const MAX_FRAME_BYTES: u32 = 4 << 20;

/// A backup's metadata, readable without a key. An unknown field means corruption, because a new format version would
/// have a new magic line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    pub cluster_id: String,
    /// The index of the last log entry applied to the saved state.
    pub log_index: u64,
    /// The hash of the saved state, in hexadecimal.
    pub state_hash: String,
    /// The time of the backup, in milliseconds since 1970.
    pub saved_at: u64,
    /// The program version of the node that took the snapshot.
    pub version: String,
    pub users: u64,
    /// The names of the secrets in the backup. Their values are encrypted with the cluster key, which is not in the
    /// backup.
    pub secrets: Vec<String>,
    /// The hexadecimal salt for deriving the file's key from the backup key. `None` if the file is not encrypted.
    pub salt: Option<String>,
    /// Whether the history follows the state. Format 1 does not have this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub with_history: bool,
}

impl Manifest {
    fn magic(&self) -> &'static [u8] {
        if self.with_history { MAGIC_WITH_HISTORY } else { MAGIC }
    }
}

impl From<&v1::BackupManifest> for Manifest {
    fn from(from: &v1::BackupManifest) -> Manifest {
        Manifest {
            cluster_id: from.cluster_id.clone(),
            log_index: from.log_index,
            state_hash: hex::encode(&from.state_hash),
            saved_at: from.saved_at,
            version: from.version.clone(),
            users: from.users,
            secrets: from.secrets.clone(),
            salt: None,
            with_history: from.with_history,
        }
    }
}

#[derive(Serialize, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
struct Trailer {
    chunks: u64,
    bytes: u64,
    /// The hexadecimal SHA-256 of all chunks before this trailer, concatenated and unencrypted.
    sha256: String,
}

/// Writes a backup, chunk by chunk.
pub struct Writer<W: Write> {
    out: W,
    /// Whether the backup has a history that has not begun yet.
    is_history_ahead: bool,
    sealer: Option<Sealer>,
    sum: Sha256,
    chunks: u64,
    bytes: u64,
}

impl<W: Write> Writer<W> {
    /// Starts a backup by writing the format's magic line and `manifest` to `out`. If `key` is given, the rest of the
    /// backup is encrypted, and a new salt is stored in the manifest.
    pub fn new(out: W, mut manifest: Manifest, key: Option<&BackupKey>) -> Result<Self> {
        let mut out = out;
        manifest.salt = key.map(|_| super::seal::new_salt());
        let json = serde_json::to_vec(&manifest)?;
        out.write_all(manifest.magic())?;
        write_frame(&mut out, MANIFEST, &json)?;
        let sealer =
            key.map(|key| Sealer::new(key, manifest.salt.as_deref().unwrap_or_default(), &json)).transpose()?;
        Ok(Writer { out, is_history_ahead: manifest.with_history, sealer, sum: Sha256::new(), chunks: 0, bytes: 0 })
    }

    pub fn chunk(&mut self, chunk: &[u8]) -> Result<()> {
        self.sum.update(chunk);
        (self.chunks, self.bytes) = (self.chunks + 1, self.bytes + chunk.len() as u64);
        self.frame(CHUNK, chunk.to_vec())
    }

    /// Writes a chunk of the history. The first one ends the state.
    pub fn history_chunk(&mut self, chunk: &[u8]) -> Result<()> {
        self.begin_history()?;
        self.chunk(chunk)
    }

    /// Writes the trailer, without which the file counts as truncated. Returns the output and the chunk and byte
    /// counts.
    pub fn finish(mut self) -> Result<(W, u64, u64)> {
        self.begin_history()?;
        self.trailer()?;
        self.out.flush()?;
        Ok((self.out, self.chunks, self.bytes))
    }

    fn begin_history(&mut self) -> Result<()> {
        if std::mem::take(&mut self.is_history_ahead) { self.trailer() } else { Ok(()) }
    }

    fn trailer(&mut self) -> Result<()> {
        let end = Trailer { chunks: self.chunks, bytes: self.bytes, sha256: hex::encode(self.sum.clone().finalize()) };
        self.frame(END, serde_json::to_vec(&end)?)
    }

    fn frame(&mut self, kind: u8, mut bytes: Vec<u8>) -> Result<()> {
        if let Some(sealer) = &mut self.sealer {
            sealer.seal(kind, &mut bytes)?;
        }
        write_frame(&mut self.out, kind, &bytes)
    }
}

/// Creates a file with mode 0600. Fails if it exists.
pub fn create(file: &Path) -> Result<BufWriter<std::fs::File>> {
    use std::os::unix::fs::OpenOptionsExt;
    let opened = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    Ok(BufWriter::with_capacity(1 << 20, opened.with_context(|| format!("making {}", file.display()))?))
}

/// Reads a backup and checks all of it as it goes.
pub struct Reader<R: Read> {
    input: R,
    pub manifest: Manifest,
    is_history_ahead: bool,
    sealer: Option<Sealer>,
    sum: Sha256,
    chunks: u64,
    bytes: u64,
}

pub type FileReader = Reader<BufReader<std::fs::File>>;

pub fn open(file: &Path, key: Option<&BackupKey>) -> Result<FileReader> {
    let opened = std::fs::File::open(file).with_context(|| format!("opening {}", file.display()))?;
    Reader::new(BufReader::with_capacity(1 << 20, opened), key).with_context(|| file.display().to_string())
}

impl FileReader {
    /// Returns the file's size in bytes, or 0 if it is unknown.
    pub fn size(&self) -> u64 {
        self.input.get_ref().metadata().map_or(0, |about| about.len())
    }
}

impl<R: Read> Reader<R> {
    /// Returns the number of content bytes read so far.
    pub fn bytes_read(&self) -> u64 {
        self.bytes
    }

    /// Reads the manifest. Without a key, nothing more can be read from an encrypted backup.
    pub fn new(mut input: R, key: Option<&BackupKey>) -> Result<Self> {
        let mut magic = [0; MAGIC.len()];
        let read = input.read_exact(&mut magic);
        let is_known = magic == MAGIC || magic == MAGIC_WITH_HISTORY;
        ensure!(read.is_ok() && is_known, "not a Flotilla backup, or written by a newer version");
        let (kind, json) = read_frame(&mut input)?;
        ensure!(kind == MANIFEST, "damaged: the manifest does not come first");
        let manifest: Manifest = serde_json::from_slice(&json).context("damaged: the manifest cannot be read")?;
        ensure!(magic == manifest.magic(), "damaged: the manifest is of another format");
        let sealer = match (&manifest.salt, key) {
            (Some(salt), Some(key)) => Some(Sealer::new(key, salt, &json)?),
            (None, Some(_)) => bail!(
                "it is not encrypted, so it cannot be authenticated with --key-file and may have been replaced. If \
                 it is the right file, omit --key-file"
            ),
            (_, None) => None,
        };
        Ok(Reader {
            input,
            is_history_ahead: manifest.with_history,
            manifest,
            sealer,
            sum: Sha256::new(),
            chunks: 0,
            bytes: 0,
        })
    }

    /// Returns false if the backup is encrypted and no key was given.
    pub fn is_readable(&self) -> bool {
        self.manifest.salt.is_none() || self.sealer.is_some()
    }

    /// Returns the next chunk of the saved state. After the last chunk, verifies the checksum and returns `None`. If
    /// the backup has a history, further calls return its chunks in the same way. The file must end after that.
    pub fn chunk(&mut self) -> Result<Option<Vec<u8>>> {
        ensure!(self.is_readable(), "it is encrypted: give its key with --key-file");
        let (kind, mut bytes) = read_frame(&mut self.input)?;
        if let Some(sealer) = &mut self.sealer {
            sealer.open(kind, &mut bytes)?;
        }
        match kind {
            CHUNK => {
                self.sum.update(&bytes);
                (self.chunks, self.bytes) = (self.chunks + 1, self.bytes + bytes.len() as u64);
                Ok(Some(bytes))
            }
            END => {
                let end: Trailer = serde_json::from_slice(&bytes).context("damaged: the end cannot be read")?;
                let found = Trailer {
                    chunks: self.chunks,
                    bytes: self.bytes,
                    sha256: hex::encode(self.sum.clone().finalize()),
                };
                ensure!(end == found, "damaged: the checksum over its content is wrong");
                let goes_on = std::mem::take(&mut self.is_history_ahead);
                ensure!(goes_on || self.input.read(&mut [0])? == 0, "damaged: unexpected data after its end");
                Ok(None)
            }
            _ => bail!("damaged: a frame of kind {kind}"),
        }
    }
}

fn write_frame(out: &mut impl Write, kind: u8, bytes: &[u8]) -> Result<()> {
    let length = u32::try_from(bytes.len()).ok().filter(|length| *length <= MAX_FRAME_BYTES);
    out.write_all(&[kind])?;
    out.write_all(&length.context("a chunk is too large")?.to_le_bytes())?;
    Ok(out.write_all(bytes)?)
}

fn read_frame(input: &mut impl Read) -> Result<(u8, Vec<u8>)> {
    let mut head = [0; 5];
    input.read_exact(&mut head).context("damaged: it is cut off")?;
    let [kind, length @ ..] = head;
    let length = u32::from_le_bytes(length);
    ensure!(length <= MAX_FRAME_BYTES, "damaged: a frame of {length} bytes");
    let mut bytes = vec![0; length as usize];
    input.read_exact(&mut bytes).context("damaged: it is cut off")?;
    Ok((kind, bytes))
}
