//! Identifies this program's gRPC interface, so that the command line can tell whether a node has the same.

use std::sync::LazyLock;

use flotilla_model::level::FEATURE_LEVEL;
use flotilla_proto::FILE_DESCRIPTOR_SET;
use sha2::{Digest, Sha256};

/// The header in which `/livez` sends [`ID`].
pub const HEADER: &str = "flotilla-interface";

/// The feature level and a digest of the gRPC definitions. The level alone is not enough, because a request can gain a
/// field without a change to apply.
pub static ID: LazyLock<String> =
    LazyLock::new(|| format!("{FEATURE_LEVEL}-{}", hex::encode(&Sha256::digest(FILE_DESCRIPTOR_SET)[..8])));
