//! Tests of the backup file format: round trips, and detection of corruption.

use std::io::Cursor;
use std::sync::Arc;

use flotilla_archive::{ChainedEvent, History, Search};
use flotilla_cluster::{Cluster, LocalCluster};
use flotilla_model::Command;
use flotilla_model::command::Note;

use super::file::{Manifest, Reader, Writer};
use super::history::{Coverage, HistoryReader, encode};
use super::seal::BackupKey;

fn manifest() -> Manifest {
    Manifest {
        cluster_id: "c".into(),
        log_index: 7,
        state_hash: "00".into(),
        saved_at: 1,
        version: "0".into(),
        users: 2,
        secrets: vec!["ssh-host-keys".into()],
        salt: None,
        with_history: false,
    }
}

const CHUNKS: [&[u8]; 3] = [b"first chunk", b"second", b""];

fn written(key: Option<&BackupKey>) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new(), manifest(), key).unwrap();
    for chunk in CHUNKS {
        writer.chunk(chunk).unwrap();
    }
    let (bytes, chunks, length) = writer.finish().unwrap();
    assert_eq!((chunks, length), (3, 17));
    bytes
}

fn read(bytes: &[u8], key: Option<&BackupKey>) -> anyhow::Result<Vec<Vec<u8>>> {
    let mut reader = Reader::new(Cursor::new(bytes), key)?;
    let mut chunks = Vec::new();
    while let Some(chunk) = reader.chunk()? {
        chunks.push(chunk);
    }
    Ok(chunks)
}

#[test]
fn what_is_written_reads_back_with_and_without_a_key() {
    assert_eq!(read(&written(None), None).unwrap(), CHUNKS);
    let key = BackupKey::new([7; 32]);
    let sealed = written(Some(&key));
    assert_eq!(read(&sealed, Some(&key)).unwrap(), CHUNKS);
    assert!(!sealed.windows(6).any(|window| window == b"second"), "the content is not readable in the file");
    let reader = Reader::new(Cursor::new(&sealed), None).unwrap();
    assert_eq!(reader.manifest.cluster_id, "c", "the manifest is");
    assert!(!reader.is_readable());
    assert_ne!(sealed, written(Some(&key)), "each file has a key of its own");
}

#[test]
fn another_key_is_refused() {
    let sealed = written(Some(&BackupKey::new([7; 32])));
    let error = read(&sealed, Some(&BackupKey::new([8; 32]))).unwrap_err();
    assert!(error.to_string().contains("another key"), "{error:#}");
}

#[test]
fn a_key_is_not_taken_for_a_backup_without_one() {
    let error = read(&written(None), Some(&BackupKey::new([7; 32]))).unwrap_err();
    assert!(error.to_string().contains("not encrypted"), "{error:#}");
}

#[test]
fn every_flipped_bit_and_every_cut_is_noticed() {
    let key = BackupKey::new([7; 32]);
    for (bytes, key) in [(written(None), None), (written(Some(&key)), Some(&key))] {
        let good = (manifest().log_index, CHUNKS.map(<[u8]>::to_vec).to_vec());
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            let found = Reader::new(Cursor::new(&damaged), key).map(|reader| reader.manifest);
            let chunks = read(&damaged, key);
            // Without a key, only `read_state` verifies the manifest.
            let unguarded = key.is_none() && found.is_ok_and(|found| found != manifest());
            assert!(chunks.is_err() || unguarded, "byte {at} of {}: {good:?}", bytes.len());
        }
        for length in 0..bytes.len() {
            assert!(read(&bytes[..length], key).is_err(), "cut to {length} bytes");
        }
        let longer = [bytes.as_slice(), b"x"].concat();
        assert!(read(&longer, key).is_err(), "something follows");
    }
}

#[test]
fn sealed_frames_cannot_change_places_or_files() {
    let key = BackupKey::new([7; 32]);
    let (one, other) = (written(Some(&key)), written(Some(&key)));
    let head = one.len() - 3 * (5 + 16) - 17 - end_length(&one);
    let mixed = [&one[..head], &other[head..]].concat();
    assert!(read(&mixed, Some(&key)).is_err());
}

#[test]
fn only_a_backup_with_history_has_the_new_format_and_its_history_cannot_be_cut_off() {
    let plain = String::from_utf8_lossy(&written(None)).into_owned();
    assert!(plain.starts_with("flotilla-backup 1\n") && !plain.contains("history"), "{plain}");
    for key in [None, Some(&BackupKey::new([7; 32]))] {
        let mut writer = Writer::new(Vec::new(), Manifest { with_history: true, ..manifest() }, key).unwrap();
        writer.chunk(b"state").unwrap();
        writer.history_chunk(b"events").unwrap();
        let (mut bytes, ..) = writer.finish().unwrap();
        let parts = |bytes: &[u8]| {
            let mut reader = Reader::new(bytes, key)?;
            anyhow::Ok([reader.chunk()?, reader.chunk()?, reader.chunk()?, reader.chunk()?])
        };
        assert_eq!(parts(&bytes).unwrap(), [Some(b"state".to_vec()), None, Some(b"events".to_vec()), None]);
        assert_eq!(bytes.windows(6).any(|window| window == b"events"), key.is_none());
        assert!((0..bytes.len()).all(|length| parts(&bytes[..length]).is_err()));
        bytes["flotilla-backup ".len()] = b'1';
        assert!(parts(&bytes).is_err());
    }
}

#[tokio::test]
async fn a_history_must_lead_to_the_saved_state_and_its_gaps_are_named() {
    let cluster = LocalCluster::start();
    for records in 0..5 {
        cluster.apply(Command::Note(Note::DumpLoaded { records })).reply.unwrap();
    }
    let state = cluster.state();
    let last = state.last_event_number();
    let mut events =
        History { cluster, archive: None, deadline: None }.collect(&state, Search::of(1..=last)).await.events;
    let check = |events: &[ChainedEvent]| {
        let mut reader = HistoryReader::new(&state);
        assert_eq!(reader.chunk(&encode(events).concat())?, events);
        reader.finish()
    };
    assert_eq!(check(&events).unwrap(), Coverage { events: last, missing: vec![] });
    let with_gaps = [&events[1..2], &events[4..]].concat();
    assert_eq!(check(&with_gaps).unwrap(), Coverage { events: last - 3, missing: vec![1..=1, 3..=4] });
    assert!(check(&events[..4]).unwrap_err().to_string().contains("ends at event 4"));
    Arc::make_mut(&mut events.last_mut().unwrap().event).actor = "another".into();
    assert!(check(&events).unwrap_err().to_string().contains("does not belong"));
}

/// Returns the length of the last frame, including its header.
fn end_length(bytes: &[u8]) -> usize {
    let mut rest = &bytes[b"flotilla-backup 1\n".len()..];
    loop {
        let length = 5 + u32::from_le_bytes(rest[1..5].try_into().unwrap()) as usize;
        if length == rest.len() {
            return length;
        }
        rest = &rest[length..];
    }
}
