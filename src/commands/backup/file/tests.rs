use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use ringhold_model::cluster::ClusterState;

use super::*;

const LINES: &[u8] = b"{\"key\":\"a\",\"value\":\"confidential\"}\n";

fn space() -> Space {
    Space { backend: Backend::Memory, namespace: "shop".into() }
}

fn begin(path: &Path, key: Option<u8>) -> anyhow::Result<Writer> {
    let header = Header { created_at: "2026-01-02T03:04:05Z".into(), release: "0.2.0".into(), encryption: None };
    let state = ClusterState::default().to_saved().unwrap();
    Writer::create(path, &header, key.map(|byte| DataKey::new(&[byte; 32])), &state)
}

fn write(path: &Path, key: Option<u8>) -> Vec<u8> {
    let mut writer = begin(path, key).unwrap();
    let mark = writer.mark();
    writer.items(&space(), &b"an attempt that failed\n".repeat(100)).unwrap();
    writer.truncate(mark).unwrap();
    writer.items(&space(), LINES).unwrap();
    writer.finish(&[SpaceSize { space: space(), items: 1, memory: 100 }], &[]).unwrap();
    fs::read(path).unwrap()
}

/// Reads a whole backup and returns its item lines.
fn read(path: &Path, key: Option<u8>) -> Result<Vec<u8>, String> {
    let read = || {
        let (mut reader, _) = Reader::open(path)?;
        reader.key = key.map(|byte| DataKey::new(&[byte; 32]));
        reader.state()?;
        let mut all = Vec::new();
        while let Part::Items(_, lines) = reader.next()? {
            all.extend(lines);
        }
        anyhow::Ok(all)
    };
    read().map_err(|error| error.to_string())
}

#[test]
fn every_cut_and_every_changed_byte_is_noticed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("backup");
    for key in [None, Some(1)] {
        let whole = write(&path, key);
        assert_eq!(read(&path, key).unwrap(), LINES);
        for at in 0..whole.len() {
            fs::write(&path, &whole[..at]).unwrap();
            let error = read(&path, key).unwrap_err();
            assert!(error.contains(if at == 0 { "is empty" } else { "cut short" }), "cut at {at}: {error}");
            let mut changed = whole.clone();
            changed[at] ^= 1;
            fs::write(&path, changed).unwrap();
            let error = read(&path, key).unwrap_err();
            assert!(error.contains("damaged"), "changed at {at}: {error}");
        }
        fs::write(&path, [&whole[..], b"\n"].concat()).unwrap();
        assert!(read(&path, key).unwrap_err().contains("follow its end"));
    }
}

#[test]
fn an_encrypted_file_shows_nothing_and_needs_its_key() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("backup");
    let shows_value = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains("confidential");
    assert!(shows_value(write(&path, None)) && !shows_value(write(&path, Some(1))));
    assert!(read(&path, Some(2)).unwrap_err().contains("cannot be decrypted"));
}

#[test]
fn a_file_is_private_and_replaces_an_older_one_only_when_it_is_complete() {
    let folder = tempfile::tempdir().unwrap();
    let (path, partial) = (folder.path().join("backup"), folder.path().join("backup.partial"));
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    fs::write(&path, "older").unwrap();
    fs::write(&partial, "left by a backup that was killed").unwrap();
    let running = begin(&path, None).unwrap();
    assert_eq!(mode(&partial), 0o600);
    assert!(format!("{:#}", begin(&path, None).err().unwrap()).contains("another command"));
    drop(running);
    assert!(!partial.exists() && fs::read(&path).unwrap() == b"older");
    write(&path, None);
    assert_eq!(mode(&path), 0o600);
    assert!(begin(folder.path(), None).err().unwrap().to_string().contains("not a regular file"));
}

#[test]
fn other_files_are_named_for_what_they_are() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (bytes, expected) in [
        (&b"ringhold backup 3\nH"[..], "a newer one"),
        (LINES, "`ringhold import`"),
        (b"\x1f\x8b\x08\0", "compressed"),
        (b"REDIS0011", "`ringhold migrate`"),
    ] {
        fs::write(file.path(), bytes).unwrap();
        assert!(read(file.path(), None).unwrap_err().contains(expected), "{expected}");
    }
}
