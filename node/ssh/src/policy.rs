//! The offered login methods and russh's configuration.

use std::borrow::Cow;
use std::time::Duration;

use flotilla_session::login::{NextStep, Prompt};
use russh::client::GexParams;
use russh::kex::dh::groups::{DH_GROUP14, DH_GROUP15, DH_GROUP16, DhGroup};
use russh::{MethodKind, MethodSet, SshId, server};

use crate::config::{Config, Limits};
use crate::host_keys::{self, HostKeys};

/// The channel window. Below 16 MiB, uploads over high-latency links are slower than OpenSSH's.
const WINDOW: u32 = 16 << 20;
/// The largest packet that a client may send. OpenSSH sends 32 KiB.
const MAX_PACKET: u32 = 261_000;
/// The length of russh's queue, in packets of at most 32 KiB. A reply of 255 KiB takes eight. Further replies wait in
/// the engine.
const EVENT_BUFFER_SIZE: usize = 32;
/// The login attempts that russh allows beyond our own limits, so that our limits are reached first. One of them covers
/// the client's initial `none` request, which russh counts as an attempt.
const SPARE_ATTEMPTS: usize = 2;
const REKEY_TIME: Duration = Duration::from_secs(3600);

/// Returns the authentication methods that can begin a login, or continue it with `next`.
pub(crate) fn methods(limits: &Limits, next: Option<NextStep>) -> MethodSet {
    let offered = [
        next.is_none().then_some(MethodKind::PublicKey),
        next.is_none_or(|next| next.password).then_some(MethodKind::Password),
        prompt(limits, next).map(|_| MethodKind::KeyboardInteractive),
    ];
    MethodSet::from(&Vec::from_iter(offered.into_iter().flatten())[..])
}

/// Returns what keyboard-interactive asks for now, if it is offered.
pub(crate) fn prompt(limits: &Limits, next: Option<NextStep>) -> Option<Prompt> {
    next.map_or(limits.keyboard_interactive.then_some(Prompt::Password), |next| next.prompt)
}

/// Chooses the group for a Diffie-Hellman group exchange. It is the smallest group of at least the client's preferred
/// size, or else the largest that the client accepts.
///
/// Groups over 4096 bits are not offered, because they cost too much processor time before a login.
pub(crate) fn exchange_group(wanted: &GexParams) -> Option<DhGroup> {
    let sizes = wanted.min_group_size()..=wanted.max_group_size();
    let mut groups = [DH_GROUP14, DH_GROUP15, DH_GROUP16].into_iter().filter(|group| sizes.contains(&group.bit_size()));
    groups.clone().find(|group| group.bit_size() >= wanted.preferred_group_size()).or_else(|| groups.next_back())
}

fn rekey(limits: &Limits) -> russh::Limits {
    let bytes = limits.rekey_bytes.clamp(1 << 16, 1 << 30);
    russh::Limits::new(bytes, bytes, REKEY_TIME)
}

pub(crate) fn russh_config(config: &Config, host_keys: &HostKeys) -> server::Config {
    let limits = &config.limits;
    let mut russh = server::Config::default();
    russh.server_id = SshId::Standard(Cow::Owned(format!("SSH-2.0-{}", config.identification)));
    russh.methods = methods(limits, None);
    // A delay would also apply to each unknown offered key. The verifier equalizes the time of password checks.
    russh.auth_rejection_time = Duration::ZERO;
    russh.auth_rejection_time_initial = Some(Duration::ZERO);
    // russh presents the first key of each type.
    russh.keys = host_keys.keys().to_vec();
    russh.certificates = Vec::new();
    russh.limits = rekey(limits);
    russh.window_size = WINDOW;
    russh.maximum_packet_size = MAX_PACKET;
    russh.channel_buffer_size = 1;
    russh.event_buffer_size = EVENT_BUFFER_SIZE;
    russh.preferred = config.algorithms.preferred();
    if !russh.preferred.key.iter().any(|algorithm| host_keys::presented(&russh.keys, algorithm).is_some()) {
        tracing::error!(sender = "ssh", "no client can connect, because sftp.signature_algorithms fits no host key");
    }
    russh.max_auth_attempts = limits.password_attempts + limits.key_offers + SPARE_ATTEMPTS;
    // Our liveness check finds dead and idle clients. russh would treat a client that is not reading as dead.
    russh.inactivity_timeout = None;
    russh.keepalive_interval = None;
    russh.keepalive_max = 0;
    russh.nodelay = true;
    russh
}
