//! Tests exports and the detection of altered exports.

use std::{
    collections::BTreeMap,
    io::{Cursor, Read, Write},
};

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use zip::{ZipArchive, ZipWriter, write::SimpleFileOptions};

use super::*;
use crate::{EXPORT_AUDIT_PREFIX, verify_export};

type Files = BTreeMap<String, Vec<u8>>;

async fn export(fixture: &ArchiveFixture, query: SearchQuery) -> Vec<u8> {
    let mut chunks = fixture.bob().export(&query).await.unwrap().stream();
    assert!(fixture.audit().await.iter().any(|line| line.starts_with("started an archive export")));
    let mut all = Vec::new();
    while let Some(chunk) = chunks.recv().await {
        all.extend(chunk.unwrap());
    }
    all
}

fn unpack(zip: &[u8]) -> Files {
    let mut zip = ZipArchive::new(Cursor::new(zip)).unwrap();
    let read = |at| {
        let (mut file, mut bytes) = (zip.by_index(at).unwrap(), Vec::new());
        file.read_to_end(&mut bytes).unwrap();
        (String::from_utf8(file.name_raw().to_vec()).unwrap(), bytes)
    };
    (0..6).map(read).collect()
}

fn pack(files: &Files) -> Cursor<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        zip.start_file(name, SimpleFileOptions::default()).unwrap();
        zip.write_all(bytes).unwrap();
    }
    zip.finish().unwrap()
}

/// Regenerates the checksum file, as an attacker would to hide a change.
fn with_regenerated_checksums(mut files: Files) -> Files {
    files.remove("SHA256SUMS");
    let line = |(name, bytes): (&String, &Vec<u8>)| {
        format!("{}  {name}\n", HEXLOWER.encode(digest(&SHA256, bytes).as_ref()))
    };
    let sums: String = files.iter().map(line).collect();
    files.insert("SHA256SUMS".into(), sums.into());
    files
}

#[tokio::test]
async fn export_contains_search_results_and_detects_tampering() {
    let fixture = ArchiveFixture::enabled().await;
    fixture.receive(0, ANNA, "case first").await;
    fixture.receive(1, ANNA, "other").await;
    fixture.receive(40, CHEN, "case second").await;
    let zip =
        export(&fixture, SearchQuery { subject: "case".into(), ..SearchQuery::default() }).await;
    let intact = verify_export(Cursor::new(&zip)).unwrap();
    assert_eq!((intact.messages, &intact.problems), (2, &Vec::new()));
    assert_eq!(
        fixture.audit().await[0],
        format!("{EXPORT_AUDIT_PREFIX}{}: 2 messages", intact.fingerprint)
    );
    let files = unpack(&zip);
    let [eml, json] = [0, 1].map(|at| files.keys().nth(at).unwrap().clone());
    assert_eq!((&eml[..8], &files[&eml][..]), ("2026-01/", text("case first").as_bytes()));

    let changed = |name: &str, from: &str, to: &str| {
        let text = String::from_utf8(files.get(name).cloned().unwrap_or_default()).unwrap();
        let mut files = files.clone();
        files.insert(name.to_owned(), text.replace(from, to).into());
        files
    };
    let without = |names: &[&String]| {
        files.clone().into_iter().filter(|(name, _)| !names.contains(&name)).collect()
    };
    for (files, problem) in [
        (changed(&eml, "first", "third"), "was modified"),
        (changed("more.eml", "", "text"), "was added"),
        (without(&[&eml]), "is missing"),
        (
            with_regenerated_checksums(changed(&eml, "first", "third")),
            "not the message that was archived",
        ),
        (with_regenerated_checksums(changed(&json, "anna@", "bob@")), "does not match its record"),
        (with_regenerated_checksums(without(&[&eml, &json])), "originally contained 2 messages"),
    ] {
        let found = verify_export(pack(&files)).unwrap().problems;
        assert!(found.len() == 1 && found[0].contains(problem), "{problem}: {found:?}");
    }
    assert!(verify_export(Cursor::new(&zip[..zip.len() - 30])).is_err());
    // Any changed byte must either be reported or leave the verification result unchanged.
    for at in (0..zip.len()).step_by(7) {
        let mut corrupted = zip.clone();
        corrupted[at] ^= 1 << (at % 8);
        if let Ok(found) = verify_export(Cursor::new(corrupted)) {
            assert!(!found.problems.is_empty() || found == intact, "byte {at}");
        }
    }
    fixture.shutdown().await;
}

#[tokio::test]
async fn export_reports_damaged_message_and_includes_the_rest() {
    let fixture = ArchiveFixture::enabled().await;
    fixture.receive(0, ANNA, "damaged").await;
    fixture.receive(1, ANNA, "whole").await;
    fixture
        .database(1)
        .execute("UPDATE small_bodies SET bytes = x'00' WHERE body = 1", [])
        .unwrap();
    let found = verify_export(Cursor::new(export(&fixture, SearchQuery::default()).await)).unwrap();
    assert!(
        found.messages == 1 && found.problems[0].ends_with("-1 is missing or was modified"),
        "{found:?}"
    );
    fixture.shutdown().await;
}
