//! `flotilla backup restore`: creates a one-node cluster from a backup.

mod storages;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, ensure};
use flotilla_api::backup::file::{self, FileReader};
use flotilla_archive::Store;
use flotilla_cli::backup::{gap_notes, load_key, read_history, read_state};
use flotilla_cli::{RestoreArgs, confirm};
use flotilla_model::command::PutNode;
use flotilla_model::{AutomationSpec, FolderSpec, GroupSpec, NodeId, SealedSecret, Spec, State, WallTime};
use flotilla_raft::pki;

use crate::bootstrap::{CA_KEY, HOST_KEYS};
use crate::config::ConfigArgs;
use crate::identity::{Identity, Member, NewIdentity, ca_file, cluster_key_file};
use crate::owner;
use crate::secrets::{Keyring, new_cluster_key};
use crate::upkeep;

/// The new cluster's first node.
const FIRST_NODE: NodeId = NodeId(1);

/// Creates the data folder and the identity of the new cluster's first node. Returns notes for the operator.
pub fn run(arguments: &RestoreArgs) -> Result<Vec<String>> {
    let config = ConfigArgs { config: arguments.config.clone(), set: arguments.set.clone() }.load()?.config;
    let key = arguments.key_file.as_deref().map(load_key).transpose()?;
    let mut reader = file::open(&arguments.file, key.as_ref())?;
    let state = read_state(&mut reader).with_context(|| arguments.file.display().to_string())?;
    let cluster_id = config.peers.cluster_id.clone().unwrap_or_else(|| uuid::Uuid::new_v4().to_string());
    ensure!(
        cluster_id != reader.manifest.cluster_id,
        "peers.cluster_id is the saved cluster's: omit it or choose a new id, so that the old cluster's nodes are \
         refused"
    );
    let data = &config.node.data;
    owner::run(data, || Identity::refuse_used(data))?;
    let authority = pki::make_ca(&cluster_id)?;
    let own = pki::make_node(&authority, &cluster_id, FIRST_NODE.0)?;
    // The new cluster keeps the old keys, so that the operator's copy opens its backups too.
    let ring = match &arguments.old_cluster_key_file {
        Some(file) => Keyring::load(file)?,
        None => Keyring::of(&new_cluster_key())?,
    };
    let expected = owner::run(data, || storages::check(&config, &state, arguments.force))?;
    let (mut secrets, notes) = reseal(arguments, &state, &reader.manifest.cluster_id, &cluster_id, &ring)?;
    secrets.insert(CA_KEY.to_owned(), ring.seal(&cluster_id, CA_KEY, authority.key_pem.as_bytes())?);
    let wall = wall_time()?;
    let first = PutNode { node: FIRST_NODE, public_key: pki::public_key(&own.key_pem)?, ..upkeep::addresses(&config) };
    let mut raft = flotilla_raft::Config::new(FIRST_NODE, &cluster_id, config.node.data.clone(), config.peers.listen);
    let (name, peer) = (first.name.clone(), first.peer_address.clone());
    let (admin, sftp, public_key) = (String::new(), String::new(), first.public_key.clone());
    raft.peers.insert(FIRST_NODE, flotilla_raft::PeerAddress { name, peer, admin, sftp, public_key });
    let mut restored = state.restored(&cluster_id, &secrets, first, wall)?;
    restored.expect_files_in(&expected);
    let member =
        Member { cluster_id: cluster_id.clone(), node: FIRST_NODE.0, founder: true, roster: None, voucher: None };
    let new = NewIdentity {
        member,
        ca_pem: authority.certificate_pem,
        certificate_pem: own.certificate_pem,
        key_pem: own.key_pem,
        cluster_keys: ring.text(),
        bootstrap: None,
    };
    let history = owner::run(data, || {
        // This refuses a folder that is not empty, so no earlier history can mix with the saved one.
        flotilla_raft::restore_folder(&raft, &restored).context("making the data folder")?;
        let history = restore_history(&mut reader, &state, data).inspect_err(|_| empty_again(data));
        let history = history.with_context(|| format!("restoring the history of {}", arguments.file.display()))?;
        Identity::write(data, &new).map(|()| history)
    })?;
    let first = format!(
        "restored {} users as of log index {} into cluster {cluster_id}; start it with: {}",
        restored.user_count(),
        state.applied_index(),
        crate::init::how_to_start(&arguments.config)
    );
    let storages =
        "limited accounts accept no uploads until their automatic scan has finished; a storage that carries the old \
         cluster's marker (.flotilla/marker) is refused until you remove that file"
            .to_owned();
    let lost = "the events since the backup are gone, and searches of the history name that period".to_owned();
    Ok([
        vec![first],
        history,
        vec![lost],
        stopped_notes(&state),
        notes,
        identity_notes(arguments, data),
        vec![storages],
    ]
    .concat())
}

/// Does the part of a restore that needs no configuration, and stores nothing. Returns the number of opened secrets.
pub fn try_in_memory(saved: &State, cluster_key_file: &Path) -> Result<usize> {
    let ring = Keyring::load(cluster_key_file)?;
    let old_cluster = &saved.settings().context("the saved cluster was never set up")?.cluster_id;
    let new_cluster = uuid::Uuid::new_v4().to_string();
    check_host_keys(saved)?;
    let secrets = reseal_saved(saved, old_cluster, &new_cluster, &ring, cluster_key_file)?;

    let first = PutNode {
        node: FIRST_NODE,
        name: "trial".to_owned(),
        public_key: Vec::new(),
        peer_address: String::new(),
        admin_address: String::new(),
        sftp_address: String::new(),
    };
    saved.restored(&new_cluster, &secrets, first, wall_time()?)?;
    Ok(secrets.len())
}

fn wall_time() -> Result<WallTime> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).context("the clock is set before 1970")?;
    Ok(WallTime(now.as_millis() as u64))
}

/// Tells the operator what of the saved cluster does not go on by itself.
fn stopped_notes(saved: &State) -> Vec<String> {
    let mut notes = vec![
        "revocations since the backup are undone: removed or disabled users and admins, and their old passwords, keys, \
         tokens and bindings, work again. Repeat those changes before clients can reach the node"
            .to_owned(),
        "logins to the portal and links for guests have ended".to_owned(),
        format!(
            "retention, moves of homes and the clean-up of the old cluster's uploads wait, and an alert stands. {} \
             users have the retention rules of the backup. Check those, and then run \
             `flotilla cluster allow-removals`, but never in a drill",
            saved.users_after(None).filter(|user| user.has_retention()).count()
        ),
    ];

    let moving = Vec::from_iter(saved.moves().filter(|row| row.is_open()).map(|row| row.username.as_str()));
    if !moving.is_empty() {
        notes.push(format!("the moves of these users have ended, so check both of their homes: {}", moving.join(", ")));
    }

    let running = saved.records_after::<AutomationSpec>(None).filter(|row| row.spec.queues_jobs());
    let names = Vec::from_iter(running.map(|row| row.name.as_str()));
    if !names.is_empty() {
        notes.push(format!(
            "these automations are stopped, and their waiting jobs are given up: {}. New files get jobs, which wait. For \
             each, `flotilla automation run NAME` queues the files that came after the backup, and then \
             `flotilla automation update NAME --enable` starts it. An alert stands until you enable or disable it",
            names.join(", ")
        ));
    }
    notes
}

/// Tells the operator which files of the new identity to copy.
fn identity_notes(arguments: &RestoreArgs, data: &Path) -> Vec<String> {
    let key = match &arguments.old_cluster_key_file {
        Some(file) => format!("the cluster key is unchanged: keep {}, which also opens later backups", file.display()),
        None => format!(
            "the cluster key is new: copy {} to a safe place. It opens later backups, but no earlier one",
            cluster_key_file(data).display()
        ),
    };
    let ca = format!("the CA is new: admins and Prometheus need {} in place of the old one", ca_file(data).display());
    vec![key, ca]
}

/// Writes the backup's history, if it has one, into the archive in `data`. Returns notes for the operator.
fn restore_history(reader: &mut FileReader, state: &State, data: &Path) -> Result<Vec<String>> {
    let store = Store::open(&data.join(flotilla_archive::FOLDER));
    let Some(coverage) = read_history(reader, state, |events| Ok(store.append(events)?))? else {
        return Ok(Vec::new());
    };
    let restored = format!("restored {} events, up to event {}", coverage.events, state.last_event_number());
    Ok([restored].into_iter().chain(gap_notes(&coverage)).collect())
}

/// Removes what a failed restore has written into a data folder that was empty, so that it can be tried again.
fn empty_again(data: &Path) {
    for entry in std::fs::read_dir(data).into_iter().flatten().flatten() {
        if entry.file_name() != flotilla_raft::LOST_AND_FOUND {
            let _ = std::fs::remove_file(entry.path()).or_else(|_| std::fs::remove_dir_all(entry.path()));
        }
    }
}

/// Names the groups, folders and users that have a store of their own.
fn store_owners(state: &State) -> Vec<String> {
    fn records<S: Spec>(state: &State) -> Vec<String> {
        let names = state.records_after::<S>(None).map(|row| &row.name);
        let owners = names.filter(|name| state.secret(&SealedSecret::name_for_record(S::KIND, name)).is_some());
        owners.map(|name| format!("{} {name}", S::KIND.word())).collect()
    }
    let users = state.users_after(None).filter(|user| state.filesystem(&user.username).is_some());
    [records::<GroupSpec>(state), records::<FolderSpec>(state), users.map(|user| user.username.to_string()).collect()]
        .concat()
}

/// The cluster's secrets by name, each encrypted with the cluster key.
type SealedSecrets = BTreeMap<String, Vec<u8>>;

/// Re-encrypts the backup's secrets for the new cluster's id. Without the old key, generates new host keys instead.
/// Also returns messages for the operator.
fn reseal(
    arguments: &RestoreArgs,
    state: &State,
    old_cluster: &str,
    new_cluster: &str,
    ring: &Keyring,
) -> Result<(SealedSecrets, Vec<String>)> {
    let mut secrets = BTreeMap::new();
    let mut notes = Vec::new();
    match &arguments.old_cluster_key_file {
        Some(file) => {
            secrets = reseal_saved(state, old_cluster, new_cluster, ring, file)
                .map_err(|error| anyhow!("{error:#}. Without --old-cluster-key-file new SSH host keys are made"))?;
        }
        None => {
            let enrolled = state.totps().filter(|row| state.secret(&row.owner.secret_name()).is_some()).count();
            if enrolled > 0 {
                notes.push(format!(
                    "{enrolled} users and admins have lost their secret for one-time codes, and cannot log in until \
                     `flotilla user totp` or `flotilla admin totp` sets or removes it"
                ));
            }
            let owners = store_owners(state);
            if let lost @ 1.. = owners.len() {
                let names = owners[..lost.min(10)].join(", ");
                confirm(&format!(
                    "without --old-cluster-key-file, {lost} users, groups or folders lose the address, keys and \
                     passphrase of their own store, among them {names}. Their encrypted files cannot be read \
                     without that passphrase"
                ))?;
                notes.push(format!(
                    "{lost} stores need their `filesystem` again: it is sealed with the old cluster key"
                ));
            }
            let pems = crate::bootstrap::new_host_keys()?;
            secrets.insert(HOST_KEYS.to_owned(), ring.seal(new_cluster, HOST_KEYS, &pems)?);
            notes.push(
                "new SSH host keys were made: clients will warn of a changed host key. With --old-cluster-key-file the saved ones are kept"
                    .to_owned(),
            );
        }
    }
    check_host_keys(state)?;
    Ok((secrets, notes))
}

/// Opens every saved secret with the keys from `file`, and encrypts it for the new cluster's id.
fn reseal_saved(
    saved: &State,
    old_cluster: &str,
    new_cluster: &str,
    ring: &Keyring,
    file: &Path,
) -> Result<SealedSecrets> {
    let mut secrets = BTreeMap::new();
    for secret in saved.secrets().chain(saved.filesystems()) {
        let plain = ring.open(old_cluster, secret.sealed_as(), &secret.sealed).with_context(|| {
            format!(
                "{} does not open this backup: each `cluster remove` makes a new cluster key, so a copy from after the \
                 last one is needed",
                file.display()
            )
        })?;
        secrets.insert(secret.name.clone(), ring.seal(new_cluster, secret.sealed_as(), &plain)?);
    }
    Ok(secrets)
}

fn check_host_keys(saved: &State) -> Result<()> {
    ensure!(saved.secret(HOST_KEYS).is_some(), "the backup is of a cluster that was never set up: it has no host keys");
    Ok(())
}
