//! Tests of clients that support only some algorithms, simulated with OpenSSH's client.

use flotilla_ssh::Algorithms;

use crate::openssh;
use crate::world::{PASSWORD, World};

/// The algorithms that older clients need. Each is tested alone.
const OLDER: [&str; 8] = [
    "KexAlgorithms=diffie-hellman-group-exchange-sha256",
    "KexAlgorithms=ecdh-sha2-nistp256",
    "KexAlgorithms=ecdh-sha2-nistp384",
    "KexAlgorithms=ecdh-sha2-nistp521",
    "KexAlgorithms=diffie-hellman-group14-sha256",
    "KexAlgorithms=diffie-hellman-group16-sha512",
    "MACs=hmac-sha2-256",
    "MACs=hmac-sha2-512",
];
const TODAYS: [&str; 4] = [
    "KexAlgorithms=curve25519-sha256",
    "MACs=hmac-sha2-256-etm@openssh.com",
    "MACs=hmac-sha2-512-etm@openssh.com",
    "Ciphers=chacha20-poly1305@openssh.com",
];

/// Returns whether OpenSSH's client can upload and download with this `-o` option. Unless the option selects a cipher,
/// AES-CTR is used, because an AEAD cipher would ignore the MAC under test.
async fn gets_in(world: &World, option: &str) -> bool {
    let cipher = if option.starts_with("Ciphers") { option } else { "Ciphers=aes256-ctr" };
    let source = world.scratch("source");
    std::fs::write(&source, [7; 100_000]).unwrap();
    let commands = format!("put {0} copy\nget copy {0}\n", source.display());
    let said = openssh::run(openssh::sftp(world, PASSWORD, &["-o", option, "-o", cipher]), &commands).await;
    assert!(said.ok || said.err.contains("no matching"), "{option}: {}", said.err);
    said.ok
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_knows_only_one_older_algorithm_is_served() {
    let world = World::build().await;
    for option in OLDER.iter().chain(&TODAYS) {
        assert!(gets_in(&world, option).await, "{option}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_strict_list_is_without_the_older_algorithms() {
    let world = World::with(|config| config.algorithms = Algorithms::Strict.into()).await;
    for (options, served) in [(&OLDER[..], false), (&TODAYS[..], true)] {
        for option in options {
            assert_eq!(gets_in(&world, option).await, served, "{option}");
        }
    }
}

/// OpenSSH's client with its default settings negotiates a curve25519 key exchange and an AEAD cipher, although the
/// server also offers older algorithms.
#[tokio::test]
async fn a_client_that_prefers_the_older_algorithms_alone_gets_them() {
    let world = World::build().await;
    let said = openssh::run(openssh::sftp(&world, PASSWORD, &["-v"]), "pwd\n").await.success();
    let chosen = |what: &str| said.err.lines().find(|line| line.contains(what)).map(str::to_owned).unwrap_or_default();
    assert!(chosen("kex: algorithm:").contains("25519"), "{}", said.err);
    assert!(chosen("server->client").contains("MAC: <implicit>"), "{}", said.err);
}
