//! Opens storages on S3, Azure, Swift and Tahoe-LAFS, and can wrap any storage in encryption. Error messages start
//! with the faulty setting, as in `endpoint: reason`.
//!
//! A user can have their own object store. Its settings (`filesystem`) are encrypted and stored outside the user
//! record. The record holds only a hash of the store's address. Only this module decrypts the settings. The admin API
//! and the sessions use this module through `Filesystems` and `UserStorageFactory`.

mod address_filter;
mod filesystem;
mod location;
mod pass_through;
mod user_stores;

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flotilla_auth::secret_file;
use flotilla_stores::*;
use flotilla_vfs::{LocalOptions, LocalStorage, Storage};

use crate::config::{Config, StorageSection, StoresSection};
pub use location::Location;
pub use user_stores::UserStores;

const MIN_PART_MIB: u64 = 5;

/// A factory for storages. All storages that it opens share one memory budget and the same HTTP clients.
pub struct Stores {
    section: StoresSection,
    memory: Arc<MemoryBudget>,
    buckets: ProbedBuckets,
    /// The HTTP clients. They are created on first use, so that a node without stores needs no CA certificates.
    clients: OnceLock<std::io::Result<Clients>>,
}

struct Clients {
    /// The HTTP client for object stores defined in the node's configuration. It may connect to any address.
    unrestricted: Http,
    restricted: Http,
}

impl Stores {
    pub fn new(section: &StoresSection) -> Self {
        Stores {
            section: section.clone(),
            memory: MemoryBudget::new((section.memory_mib as usize) << 20),
            buckets: ProbedBuckets::default(),
            clients: OnceLock::new(),
        }
    }

    fn clients(&self) -> Result<&Clients, String> {
        let make = || {
            Ok(Clients {
                unrestricted: Http::new(|_| true)?,
                restricted: Http::new(address_filter::rule(&self.section.allowed_addresses))?,
            })
        };
        self.clients.get_or_init(make).as_ref().map_err(|error| {
            format!("endpoint: it needs the system's CA certificates (package ca-certificates): {error}")
        })
    }

    /// Opens all configured storages.
    pub fn all(&self, config: &Config) -> Result<Vec<Arc<dyn Storage>>, String> {
        let mut storages = self.folders(&config.storage, config.sftp.umask())?;
        storages.extend(self.configured(&config.storage)?);
        Ok(storages)
    }

    /// Opens the storages that are folders on a file system. A folder that is unavailable is not served, but is retried
    /// later, since a network share may be mounted after the node starts.
    pub fn folders(&self, sections: &[StorageSection], umask: Option<u32>) -> Result<Vec<Arc<dyn Storage>>, String> {
        let folder = |section: &StorageSection| {
            let accepted = flotilla_vfs::local::AcceptedOptions::parse(&section.accept_missing_options)?;
            let open = |counted| {
                let options = LocalOptions { umask, counted, accepted, ..Default::default() };
                LocalStorage::begin(&section.name, &section.path, options) as _
            };
            Ok(EncryptedStorage::open(passphrase_of(section)?, &self.memory, open))
        };
        each(sections, StorageSection::is_folder, folder)
    }

    /// Opens the configured object stores, without sending any request.
    pub fn configured(&self, sections: &[StorageSection]) -> Result<Vec<Arc<dyn Storage>>, String> {
        if let Some(through) = &self.section.pass_through {
            let swift =
                Swift::new(through.swift.clone(), "", self.clients()?.unrestricted.clone()).map_err(within("swift"));
            swift.and(part_size(through.upload_part_size)).map_err(within("stores.pass_through"))?;
        }
        each(sections, |_| true, passphrase_of)?;
        each(sections, |section| !section.is_folder(), |section| self.of_section(section))
    }

    fn of_section(&self, section: &StorageSection) -> Result<Arc<dyn Storage>, String> {
        let secret = section.secret_file.as_deref().map(secret_in).transpose();
        let secret = secret.map_err(|why| format!("secret_file: {why}"))?.unwrap_or_default();
        let (secret, for_keys) = (secret.as_str(), &self.clients()?.unrestricted);
        let http = for_keys.trusting(section.ca_file.as_deref())?;
        let store: Box<dyn Store> = match (&section.s3, &section.azure, &section.swift, &section.tahoe) {
            (Some(s3), None, None, None) => {
                let secrets = S3Secrets { access_secret: secret.to_owned(), ..S3Secrets::default() };
                Box::new(S3::new(s3.clone(), &secrets, http, for_keys, self.buckets.clone()).map_err(within("s3"))?)
            }
            (None, Some(azure), None, None) => {
                let secrets = azure.secrets_from(secret);
                Box::new(Azure::new(azure.clone(), &secrets, http, for_keys).map_err(within("azure"))?)
            }
            (None, None, Some(swift), None) => {
                Box::new(Swift::new(swift.clone(), secret, http).map_err(within("swift"))?)
            }
            (None, None, None, Some(tahoe)) => Box::new(Tahoe::new(tahoe, secret, http).map_err(within("tahoe"))?),
            _ => return Err("name: give it only one of s3, azure, swift and tahoe".into()),
        };
        let prefix = section.key_prefix.as_deref().unwrap_or_default();
        self.storage(&section.name, store, prefix, section.upload_part_size, passphrase_of(section)?)
    }

    fn storage(
        &self,
        name: &str,
        store: Box<dyn Store>,
        prefix: &str,
        part_mib: Option<u64>,
        passphrase: Option<Passphrase>,
    ) -> Result<Arc<dyn Storage>, String> {
        let options = Options {
            prefix: key_prefix(prefix)?.to_owned(),
            part_size: part_size(part_mib)?,
            max_lag: self.section.late_seconds.map(|seconds| Duration::from_secs(seconds.into())),
            retry_time: Duration::from_secs(self.section.retry_seconds.into()),
            rename_folders: self.section.rename_folders,
            counted: Default::default(),
            is_encrypted: passphrase.is_some(),
            serves_ciphertext: self.section.serve_ciphertext,
        };
        let open =
            |counted| ObjectStorage::new(name, store, Options { counted, ..options }, Arc::clone(&self.memory)) as _;
        Ok(EncryptedStorage::open(passphrase, &self.memory, open))
    }
}

fn each<T>(
    sections: &[StorageSection],
    is_meant: impl Fn(&StorageSection) -> bool,
    make: impl Fn(&StorageSection) -> Result<T, String>,
) -> Result<Vec<T>, String> {
    let meant = sections.iter().enumerate().filter(|(_, section)| is_meant(section));
    meant.map(|(number, section)| make(section).map_err(within(&format!("storage[{number}]")))).collect()
}

/// Reads a secret file, without the white space around its text.
fn secret_in(file: &Path) -> Result<String, String> {
    Ok(secret_file::read("it", file).map_err(|error| format!("{error:#}"))?.trim().to_owned())
}

pub fn passphrase_in(file: &Path) -> Result<Passphrase, String> {
    Passphrase::new(secret_file::read_passphrase("it", file).map_err(|error| format!("{error:#}"))?.trim())
}

fn passphrase_of(section: &StorageSection) -> Result<Option<Passphrase>, String> {
    section.passphrase_file.as_deref().map(passphrase_in).transpose().map_err(|why| format!("passphrase_file: {why}"))
}

fn within(table: &str) -> impl Fn(String) -> String {
    move |why| format!("{table}.{why}")
}

fn part_size(mib: Option<u64>) -> Result<u64, String> {
    match mib {
        None | Some(0) => Ok(8 << 20),
        Some(mib @ MIN_PART_MIB..=2000) => Ok(mib << 20),
        Some(_) => Err("upload_part_size: give 5 to 2000 MiB".into()),
    }
}

fn key_prefix(text: &str) -> Result<&str, String> {
    let text = text.trim_matches('/');
    let is_plain = text.is_empty() || text.split('/').all(|name| !matches!(name, "" | "." | ".." | ".flotilla"));
    is_plain
        .then_some(text)
        .ok_or("key_prefix: give names between single slashes, none of them . or .. or .flotilla".into())
}
