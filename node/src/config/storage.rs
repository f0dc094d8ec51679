//! `[[storage]]` and `[stores]`: where files are kept.

use std::path::PathBuf;

use flotilla_stores::{AzureSettings, S3Settings, SwiftSettings, TahoeSettings};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A storage. It is a folder, or an object store if one of `s3`, `azure`, `swift` and `tahoe` is set.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StorageSection {
    /// The storage's name, which is the same on all nodes.
    pub name: String,
    /// The folder that holds the homes. For an object store, it is only the prefix of each `home_dir`, and need not
    /// exist.
    pub path: PathBuf,
    /// An S3 bucket.
    pub s3: Option<S3Settings>,
    /// A container of Azure Blob Storage.
    pub azure: Option<AzureSettings>,
    /// A Swift account.
    pub swift: Option<SwiftSettings>,
    /// A Tahoe-LAFS grid.
    pub tahoe: Option<TahoeSettings>,
    /// File with the S3 secret key, Azure's account key, SAS or client secret, the Swift password or the Tahoe root
    /// capability.
    pub secret_file: Option<PathBuf>,
    /// PEM file with the store's certificate or its CA. It replaces the system's CAs, or those in `SSL_CERT_FILE`.
    pub ca_file: Option<PathBuf>,
    /// The object key prefix of all homes. On Swift, it starts with the container.
    pub key_prefix: Option<String>,
    /// The size of upload parts in MiB, from 5 to 2000. Default: 8. With 8, a file can have 292 GiB on S3 and 29 GiB on
    /// Swift.
    pub upload_part_size: Option<u64>,
    /// File with the passphrase that [encrypts](encryption.md) the stored files. Set it before the storage's first use,
    /// and never change it.
    pub passphrase_file: Option<PathBuf>,
    /// The [mount options](file-systems.md#mount-a-share) that the share may lack, such as `["hard"]`. Without them,
    /// files can be damaged and quotas can count wrongly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept_missing_options: Vec<String>,
}

impl StorageSection {
    pub fn folder(name: &str, path: impl Into<PathBuf>) -> Self {
        StorageSection { name: name.to_owned(), path: path.into(), ..StorageSection::default() }
    }

    pub fn is_folder(&self) -> bool {
        self.s3.is_none() && self.azure.is_none() && self.swift.is_none() && self.tahoe.is_none()
    }
}

/// Settings for all object stores of a node.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct StoresSection {
    /// The memory for transfers, in MiB. A download takes 20 MiB, and an upload with parts of 8 MiB takes 24 to 48 MiB.
    /// When it is used up, transfers slow down. The process needs more memory than this.
    pub memory_mib: u32,
    /// The private networks in which users' own stores may be, such as `["10.0.0.0/8"]`.
    pub allowed_addresses: Vec<String>,
    /// Lets clients rename a folder with files. The node renames file by file, so a failure leaves the folder half
    /// moved.
    pub rename_folders: bool,
    /// How long a scan or a move waits for late requests, and for listings that lag. Default: 60, or 600 on Swift.
    pub late_seconds: Option<u32>,
    /// How long a failing request of an open upload is repeated.
    pub retry_seconds: u16,
    /// Transfers that start at most this far apart form a series, for which the node prefetches from the store. 0
    /// disables series. A series can serve a file that another program or user has just replaced.
    pub series_gap_ms: u16,
    /// Serves encrypted files as they are if their store has no passphrase, instead of refusing them.
    pub serve_ciphertext: bool,
    /// Lets [Swift check the passwords](sftp-cloudfs.md) of users that the cluster does not know.
    pub pass_through: Option<PassThrough>,
}

impl Default for StoresSection {
    fn default() -> Self {
        StoresSection {
            memory_mib: 1024,
            allowed_addresses: Vec::new(),
            rename_folders: false,
            late_seconds: None,
            retry_seconds: 60,
            series_gap_ms: 0,
            serve_ciphertext: false,
            pass_through: None,
        }
    }
}

/// Pass-through authentication with Swift. The limits apply to each user that it creates. 0: unlimited.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PassThrough {
    /// The Swift service that checks the passwords and holds the files.
    pub swift: SwiftSettings,
    /// The size of upload parts in MiB. Default: 8.
    pub upload_part_size: Option<u64>,
    /// The session limit of each new user. 0: unlimited.
    pub max_sessions: u32,
    /// The quota of each new user, in bytes. 0: unlimited.
    pub quota_size: u64,
    /// The quota of each new user, in files. 0: unlimited.
    pub quota_files: u64,
}
