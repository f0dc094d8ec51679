//! Serves a renewed certificate without a reload. A kubelet replaces the files of a Secret, but sends no signal.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use flotilla_api::Tls;
use sha2::{Digest, Sha256};

use crate::admin_tls;
use crate::config::Config;
use crate::listener_tls::{Certificates, Section};
use crate::reload::RunningConfig;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A listener that may have a certificate of the operator's.
#[derive(Clone)]
enum Listener {
    Admin(Arc<Tls>),
    ForPartners(Section, Certificates),
}

/// The digests of a listener's files, as far as they were tried.
#[derive(Clone, Copy, Default)]
struct Tried {
    loaded: Option<[u8; 32]>,
    refused: Option<[u8; 32]>,
}

/// Watches the files of all listeners, and never returns.
pub async fn watch(running: Arc<RunningConfig>, admin: Option<Arc<Tls>>, certificates: Certificates) {
    let mut listeners = Vec::from_iter(admin.map(Listener::Admin));
    for section in Section::ALL {
        listeners.push(Listener::ForPartners(section, certificates.clone()));
    }

    let mut tried = vec![Tried::default(); listeners.len()];
    loop {
        for (listener, tried) in listeners.iter().zip(&mut tried) {
            let listener = listener.clone();
            let current = Arc::clone(&running);
            let before = *tried;
            if let Ok(after) = running.apply(move || Ok(listener.follow(&current.current(), before))).await {
                *tried = after;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

impl Listener {
    /// Loads the files if they have changed. Refused files are tried again, because a certificate may not be valid yet.
    fn follow(&self, config: &Config, before: Tried) -> Tried {
        let Some((certificate_file, key_file)) = self.files(config) else { return before };
        let now = Some(digest(certificate_file, key_file));
        if now == before.loaded {
            return before;
        }

        // The node's start has logged the first files, so only a change is news.
        let is_news = (before.loaded.is_some() || before.refused.is_some()) && now != before.refused;
        match self.load(config) {
            Ok(()) => {
                if is_news {
                    tracing::info!(sender = "node", file = %certificate_file.display(), "a renewed certificate is in use");
                }
                Tried { loaded: now, refused: None }
            }
            Err(error) => {
                if is_news {
                    tracing::warn!(
                        sender = "node",
                        error = format!("{error:#}"),
                        "a renewed certificate is not usable"
                    );
                }
                Tried { refused: now, ..before }
            }
        }
    }

    fn files<'a>(&self, config: &'a Config) -> Option<(&'a Path, &'a Path)> {
        match self {
            Listener::Admin(_) => {
                let tls = config.admin.tls.as_ref()?;
                tls.certificate_file.as_deref().zip(tls.key_file.as_deref())
            }
            Listener::ForPartners(section, _) => section.files(config),
        }
    }

    fn load(&self, config: &Config) -> Result<()> {
        match self {
            Listener::Admin(tls) => match admin_tls::load_valid(config)? {
                Some(material) => Ok(tls.replace(&material)?),
                None => Ok(()),
            },
            Listener::ForPartners(section, certificates) => certificates.reload(*section, config),
        }
    }
}

/// An unreadable file counts as empty, and the attempt to load it names the cause.
fn digest(certificate_file: &Path, key_file: &Path) -> [u8; 32] {
    let mut digest = Sha256::new();
    for file in [certificate_file, key_file] {
        digest.update(std::fs::read(file).unwrap_or_default());
    }
    digest.finalize().into()
}
