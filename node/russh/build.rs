//! Copies the published source of russh to `OUT_DIR`, and applies our changes to the copy.
//!
//! Each change names the client that needs it, what russh must do before the change can go, and the test that then
//! shows it. After an update of russh, remove such a change and run that test as root, with
//! `make test-clients ARGS='-k TEST'`. Remove this crate with the last change.
//!
//! No change may touch key exchange, ciphers or packet framing.

mod changes {
    pub mod compression;
    pub mod declined_keys;
    pub mod global_requests;
    pub mod negotiated_names;
    pub mod offered_certificates;
    pub mod repeated_service_request;
    pub mod short_rsa_signature;
    pub mod text_encodings;
    pub mod unknown_messages;
}

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use serde_json::Value;

const CHANGES: [&[Edit]; 9] = [
    changes::compression::EDITS,
    changes::declined_keys::EDITS,
    changes::global_requests::EDITS,
    changes::negotiated_names::EDITS,
    changes::offered_certificates::EDITS,
    changes::repeated_service_request::EDITS,
    changes::short_rsa_signature::EDITS,
    changes::text_encodings::EDITS,
    changes::unknown_messages::EDITS,
];

/// The features of russh that are built.
const FEATURES: &str = "aws-lc-rs cipher-3des cipher-aes-cbc cipher-aes-ctr cipher-aes-gcm flate2 hash-sha1 kex-dh \
                        kex-ecdh kex-mlkem key-ecdsa key-encryption key-rsa";

/// Replaces a text that must occur exactly once in a file below `src`. In `with`, `$0` stands for that text.
struct Edit {
    file: &'static str,
    find: &'static str,
    with: &'static str,
}

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    println!("cargo::rerun-if-changed=Cargo.toml");
    FEATURES.split(' ').for_each(|feature| println!("cargo::rustc-cfg=feature=\"{feature}\""));
    let source = PathBuf::from(env::var("OUT_DIR")?).join("src");
    copy(&published_source()?, &source)?;
    CHANGES.into_iter().flatten().try_for_each(|edit| edit.apply(&source))
}

/// Returns the `src` folder of the published crate. Cargo downloads the crate if need be, and verifies its checksum.
fn published_source() -> Result<PathBuf> {
    let arguments = "metadata --format-version 1 --locked --features flotilla-russh/published --filter-platform";
    let output = Command::new(env::var("CARGO")?).args(arguments.split(' ')).arg(env::var("TARGET")?).output()?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(
            format!("cargo cannot get the source of russh; run `cargo fetch` before an offline build: {said}").into()
        );
    }
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let russh = metadata["packages"].as_array().into_iter().flatten().find(|package| package["name"] == "russh");
    let manifest = russh.and_then(|package| package["manifest_path"].as_str()).ok_or("cargo does not list russh")?;
    Ok(Path::new(manifest).with_file_name("src"))
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    if !from.is_dir() {
        // `fs::copy` would keep the mode of a read-only source.
        return Ok(fs::write(to, fs::read(from)?)?);
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}

impl Edit {
    fn apply(&self, source: &Path) -> Result<()> {
        let Edit { file, find, with } = self;
        let text = fs::read_to_string(source.join(file))?;
        match text.matches(find).count() {
            1 => Ok(fs::write(source.join(file), text.replace(find, &with.replace("$0", find)))?),
            count => Err(format!("a change does not fit this russh: {file} has {find:?} {count} times").into()),
        }
    }
}
