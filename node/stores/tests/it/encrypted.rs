//! Tests that encrypted files read back exactly as written, or fail to read.

use std::path::PathBuf;
use std::sync::Arc;

use flotilla_stores::{EncryptedStorage, MemoryBudget, Passphrase};
use flotilla_vfs::*;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

const BLOCK: usize = 64 << 10;

struct Home {
    folder: tempfile::TempDir,
    storage: Arc<dyn Storage>,
    root: Arc<dyn Root>,
    guard: GuardRef,
}

fn passphrase() -> Passphrase {
    Passphrase::new("sixteen or more characters").unwrap()
}

fn noise(dice: &mut StdRng, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    dice.fill(&mut bytes[..]);
    bytes
}

impl Home {
    async fn new() -> Home {
        let folder = tempfile::tempdir().unwrap();
        let open =
            |counted| LocalStorage::begin("files", folder.path(), LocalOptions { counted, ..Default::default() }) as _;
        let storage = EncryptedStorage::open(Some(passphrase()), &MemoryBudget::new(1 << 30), open);
        storage.write_marker(&Marker { storage_id: "s".into(), cluster_id: "c".into() }).await.unwrap();
        let root = storage.open_root("home", 1).await.unwrap();
        Home { folder, storage, root, guard: NoGuard::shared() }
    }

    fn stored(&self) -> PathBuf {
        self.folder.path().join("home/f")
    }

    async fn upload(&self) -> Arc<dyn StagedUpload> {
        self.root.stage(b"f", 0o644, 1, &self.guard).await.unwrap()
    }

    async fn version(&self) -> Arc<dyn StagedUpload> {
        let base = self.root.stat(b"f", true, &self.guard).await.unwrap();
        self.root.stage_as(b"f", UploadStart::Version(&base), 1, &self.guard).await.unwrap()
    }

    async fn write(&self, upload: &Arc<dyn StagedUpload>, offset: usize, data: &[u8]) -> VfsResult<()> {
        upload.write(offset as u64, data.to_vec().into(), &self.guard).await
    }

    /// Publishes the upload. Returns the bytes of quota freed by the file that it replaced, if any.
    async fn publish(&self, upload: &Arc<dyn StagedUpload>) -> VfsResult<Option<u64>> {
        let Some(caught) = upload.publish(Durability::None, &self.guard).await? else { return Ok(None) };
        Ok(caught.measure_and_unlink(&self.guard).await?.map(|claim| claim.bytes))
    }

    async fn put(&self, content: &[u8]) {
        let upload = self.upload().await;
        self.write(&upload, 0, content).await.unwrap();
        self.publish(&upload).await.unwrap();
    }

    async fn get(&self) -> VfsResult<Vec<u8>> {
        let file = self.root.open(b"f", OpenHow { read: true, ..OpenHow::default() }, &self.guard).await?;
        let mut content = Vec::new();
        loop {
            let (before, length) = (content.len(), 100_000);
            let read = file.read(before as u64, length, &self.guard).await?;
            if file.read_now(before as u64, length, &mut content).transpose()?.is_none() {
                content.extend_from_slice(&read);
            }
            assert!(content[before..] == read);
            if read.is_empty() {
                return Ok(content);
            }
        }
    }

    fn decrypted(&self) -> VfsResult<Vec<u8>> {
        let mut content = Vec::new();
        passphrase().decrypt(std::fs::File::open(self.stored())?, &mut content).map(|()| content)
    }
}

#[tokio::test]
async fn pieces_in_any_order_make_the_file_and_all_sizes_are_the_contents() {
    let (home, dice, mut before) = (Home::new().await, &mut StdRng::seed_from_u64(1), None);
    for size in [0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 3 * BLOCK, 40 * BLOCK + 7] {
        let (content, upload) = (noise(dice, size), home.upload().await);
        let length = dice.random_range(1_000..200_000);
        let mut pieces: Vec<_> = content.chunks(length).enumerate().collect();
        pieces.shuffle(dice);
        for (number, piece) in pieces {
            home.write(&upload, number * length, piece).await.unwrap();
        }
        assert!(upload.read(0, size + 1, &home.guard).await.unwrap() == content, "{size} before CLOSE");
        assert_eq!(home.publish(&upload).await.unwrap(), before.replace(size as u64));
        assert!(home.get().await.unwrap() == content && home.decrypted().unwrap() == content, "{size}");
        let counted = home.storage.scan("home", 1, &home.guard).await.unwrap();
        let listed = home.root.open_dir(b"", &home.guard).await.unwrap().next(9, &home.guard).await.unwrap();
        assert_eq!((counted, listed[0].stat.size), (Usage { bytes: size as u64, files: 1 }, size as u64));
    }
}

#[tokio::test]
async fn a_version_has_its_bases_content_with_the_changes_under_a_new_key() {
    let (home, dice) = (Home::new().await, &mut StdRng::seed_from_u64(2));
    let mut content = noise(dice, 150 * BLOCK + 5);
    home.put(&content).await;
    for round in 0..20 {
        let (version, was, header) = (home.version().await, content.len(), std::fs::read(home.stored()).unwrap());
        let mut at = if round % 2 == 0 { was } else { dice.random_range(0..was) };
        if round % 3 == 2 {
            content.truncate(at);
            version.set_stat(SetStat { size: Some(at as u64), ..SetStat::default() }, &home.guard).await.unwrap();
        }
        for piece in noise(dice, 3 * BLOCK).chunks(30_000) {
            home.write(&version, at, piece).await.unwrap();
            content.splice(at..content.len().min(at + piece.len()), piece.iter().copied());
            at += piece.len();
        }
        assert_eq!(home.publish(&version).await.unwrap(), Some(was as u64));
        assert!(home.decrypted().unwrap() == content, "round {round}");
        assert_ne!(std::fs::read(home.stored()).unwrap()[..40], header[..40]);
    }
}

#[tokio::test]
async fn a_version_replaces_only_its_base_and_an_unchanged_one_nothing() {
    let home = Home::new().await;
    home.put(b"old").await;
    let (unchanged, late) = (home.version().await, home.version().await);
    home.write(&late, 3, b"er").await.unwrap();
    home.put(b"another").await;
    assert_eq!(home.publish(&unchanged).await.unwrap(), Some(3), "its own charge comes back");
    assert!(home.publish(&late).await.unwrap_err().to_string().contains("changed by another"));
    assert_eq!(home.get().await.unwrap(), b"another");
}

#[tokio::test]
async fn no_block_is_sealed_twice_and_open_blocks_are_bounded() {
    let home = Home::new().await;
    let (back, scattered) = (home.upload().await, home.upload().await);
    home.write(&back, 0, &[1; BLOCK + 1]).await.unwrap();
    assert!(home.write(&back, 0, &[2]).await.unwrap_err().to_string().contains("going back"));
    for number in 0..256 {
        home.write(&scattered, number * BLOCK, &[1]).await.unwrap();
    }
    home.write(&scattered, 256 * BLOCK, &[1]).await.unwrap_err();
    for upload in [back, scattered] {
        home.publish(&upload).await.unwrap_err();
    }
    assert!(!home.stored().exists());
}

#[tokio::test]
async fn a_stored_file_that_was_altered_is_refused() {
    let home = Home::new().await;
    home.put(&[7; 3 * BLOCK]).await;
    let stored = std::fs::read(home.stored()).unwrap();
    let (header, blocks) = (&stored[..40], stored[40..].chunks(BLOCK + 16).collect::<Vec<_>>());
    let flipped = |at: usize| [&stored[..at], &[!stored[at]], &stored[at + 1..]].concat();
    let altered = [
        ("salt", flipped(20)),
        ("content", flipped(BLOCK + 100)),
        ("order", [header, blocks[1], blocks[0], blocks[2]].concat()),
        ("cut at a block", [header, blocks[0], blocks[1]].concat()),
        ("cut in a block", stored[..stored.len() - 1].to_vec()),
        ("header alone", header.to_vec()),
        ("added", [&stored, blocks[2]].concat()),
        ("plain", vec![7; 100]),
    ];
    for (how, bytes) in altered {
        std::fs::write(home.stored(), bytes).unwrap();
        let why = if how == "plain" { "is not encrypted" } else { "is damaged" };
        for read in [home.get().await, home.decrypted()] {
            assert!(read.is_err_and(|error| error.to_string().contains(why)), "{how}");
        }
    }
}
