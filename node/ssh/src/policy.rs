//! The offered SSH algorithms and russh's configuration.

use std::borrow::Cow;
use std::time::Duration;

use flotilla_session::login::{NextStep, Prompt};
use russh::client::GexParams;
use russh::kex::dh::groups::{DH_GROUP14, DH_GROUP15, DH_GROUP16, DhGroup};
use russh::keys::{Algorithm, EcdsaCurve, HashAlg};
use russh::{MethodKind, MethodSet, Preferred, SshId, cipher, compression, kex, mac, server};

use crate::config::{Algorithms, Config, Limits};
use crate::host_keys::HostKeys;

/// The identification string. It reveals neither the SSH library nor a version.
const IDENTIFICATION: &str = "SSH-2.0-Flotilla";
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

/// The key exchanges that are always offered, and the only ones under `Algorithms::Strict`. The list omits everything
/// that ssh-audit warns of and that current clients do not need.
const KEX: &[kex::Name] = &[kex::MLKEM768X25519_SHA256, kex::CURVE25519, kex::CURVE25519_PRE_RFC_8731];
/// The key exchanges for clients without curve25519, such as JSch 0.1 and clients in FIPS mode.
const OLDER_KEX: &[kex::Name] = &[
    kex::ECDH_SHA2_NISTP256,
    kex::ECDH_SHA2_NISTP384,
    kex::ECDH_SHA2_NISTP521,
    kex::DH_G16_SHA512,
    kex::DH_G14_SHA256,
    kex::DH_GEX_SHA256,
];
/// The extensions that are announced in the key exchange list. Strict key exchange prevents the Terrapin attack.
const KEX_EXTENSIONS: &[kex::Name] = &[kex::EXTENSION_SUPPORT_AS_SERVER, kex::EXTENSION_OPENSSH_STRICT_KEX_AS_SERVER];
const CIPHERS: &[cipher::Name] = &[
    cipher::AES_128_GCM,
    cipher::AES_256_GCM,
    cipher::CHACHA20_POLY1305,
    cipher::AES_128_CTR,
    cipher::AES_256_CTR,
    cipher::AES_192_CTR,
];
const MACS: &[mac::Name] = &[mac::HMAC_SHA512_ETM, mac::HMAC_SHA256_ETM];
/// The MACs for clients without encrypt-then-MAC, such as libssh2 before 1.11. They are safe with counter mode, and no
/// CBC cipher is offered.
const OLDER_MACS: &[mac::Name] = &[mac::HMAC_SHA256, mac::HMAC_SHA512];
/// The offered compression methods: only `none`. Plain `zlib` would decompress data from unauthenticated clients.
const COMPRESSION: &[compression::Name] = &[compression::NONE];
/// The signature algorithms for host keys and user keys, which share one list in russh. An RSA host key exists only if
/// an operator imported one (see `RSA_RISK`). `ssh-rsa`, which uses SHA-1, is never offered.
const KEYS: &[Algorithm] = &[
    Algorithm::Ed25519,
    Algorithm::Ecdsa { curve: EcdsaCurve::NistP256 },
    Algorithm::Ecdsa { curve: EcdsaCurve::NistP384 },
    Algorithm::Ecdsa { curve: EcdsaCurve::NistP521 },
    Algorithm::SkEd25519,
    Algorithm::SkEcdsaSha2NistP256,
    Algorithm::Rsa { hash: Some(HashAlg::Sha512) },
    Algorithm::Rsa { hash: Some(HashAlg::Sha256) },
];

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

/// Returns the algorithms in order of preference. Those that only older clients need come last.
fn preferred(algorithms: Algorithms) -> Preferred {
    let (older_kex, older_macs) = match algorithms {
        Algorithms::Default => (OLDER_KEX, OLDER_MACS),
        Algorithms::Strict => (&[][..], &[][..]),
    };
    Preferred {
        kex: Cow::Owned([KEX, older_kex, KEX_EXTENSIONS].concat()),
        key: Cow::Borrowed(KEYS),
        cipher: Cow::Borrowed(CIPHERS),
        mac: Cow::Owned([MACS, older_macs].concat()),
        compression: Cow::Borrowed(COMPRESSION),
        ..Preferred::DEFAULT
    }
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
    russh.server_id = SshId::Standard(Cow::Borrowed(IDENTIFICATION));
    russh.methods = methods(limits, None);
    // A delay would also apply to each unknown offered key. The verifier equalizes the time of password checks.
    russh.auth_rejection_time = Duration::ZERO;
    russh.auth_rejection_time_initial = Some(Duration::ZERO);
    russh.keys = host_keys.keys().to_vec();
    russh.certificates = Vec::new();
    russh.limits = rekey(limits);
    russh.window_size = WINDOW;
    russh.maximum_packet_size = MAX_PACKET;
    russh.channel_buffer_size = 1;
    russh.event_buffer_size = EVENT_BUFFER_SIZE;
    russh.preferred = preferred(config.algorithms);
    russh.max_auth_attempts = limits.password_attempts + limits.key_offers + SPARE_ATTEMPTS;
    // Our liveness check finds dead and idle clients. russh would treat a client that is not reading as dead.
    russh.inactivity_timeout = None;
    russh.keepalive_interval = None;
    russh.keepalive_max = 0;
    russh.nodelay = true;
    russh
}
