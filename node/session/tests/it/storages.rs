//! Tests how a cluster claims a new storage by writing a marker file into it.

use std::sync::Arc;

use flotilla_cluster::{Cluster, LocalCluster};
use flotilla_model::command::{AdoptStorage, MarkerWritten};
use flotilla_model::{Command, StorageName};
use flotilla_session::Storages;
use flotilla_vfs::{LocalOptions, LocalStorage, Storage};

use crate::support::eventually;
use crate::troubled::{Troubled, Troubles};

#[tokio::test]
async fn a_marker_that_is_written_during_a_look_is_not_called_missing() {
    let (folder, cluster) = (tempfile::tempdir().unwrap(), LocalCluster::start());
    let storage: Arc<dyn Storage> = LocalStorage::open("files", folder.path(), LocalOptions::default()).await.unwrap();
    let (troubles, ours, rival) =
        (Arc::new(Troubles::default()), folder.path().join(".flotilla"), Arc::clone(&cluster));
    *troubles.behind_marker.lock().unwrap() = Some(Box::new(move || {
        let (name, storage_id) = (StorageName::parse("files").unwrap(), "one".to_owned());
        let adopt = AdoptStorage { name: name.clone(), storage_id: storage_id.clone(), node: rival.node() };
        rival.apply(Command::AdoptStorage(adopt)).reply.unwrap();
        let cluster_id = rival.state().settings().unwrap().cluster_id.clone();
        std::fs::create_dir_all(&ours).unwrap();
        std::fs::write(ours.join("marker"), format!("storage_id = \"one\"\ncluster_id = \"{cluster_id}\"\n")).unwrap();
        rival.apply(Command::MarkerWritten(MarkerWritten { name, storage_id })).reply.unwrap();
    }));
    let storages = Storages::new(cluster, vec![Troubled::new(storage, &troubles)], None);
    let unseen = storages.status();
    tokio::spawn(Arc::clone(&storages).watch());
    eventually("it is looked at", || storages.status() != unseen).await;
    assert_eq!(storages.status()[0].refused, None);
}
