//! An export that is applied to a new node is exported again with the same bytes.

mod generator;

use posthouse_config::{api::ConfigInput, secret_references};

use super::{apply_all, export, file, plan};
use crate::support::TestNode;

/// The sections that need another server or a network interface.
const UNSUPPORTED: &[&str] = &["directories", "directory_", "floating_addresses", "oidc"];

/// Returns the file with a valid value for each of its secrets.
fn with_secrets(text: &str) -> ConfigInput {
    let with_value = |reference: String| {
        let value = match reference.to_uppercase() {
            name if name.contains("SIGNING") => format!("whsec_{}", "c2lnbmVk".repeat(4)),
            name if name.contains("SPAMHAUS") => "k".repeat(26),
            name if name.contains("BLOCK_LISTS") || name.contains("DNSBL") => {
                format!("canary{}.dnsbl.example.test", "7".repeat(20))
            }
            _ => "https://hooks.remote.test/7Qx-canary".to_owned(),
        };
        (reference, value)
    };
    let references = secret_references(text).into_iter().map(|reference| reference.to_string());
    ConfigInput { secrets: references.map(with_value).collect(), ..file(text) }
}

/// Applies the file to a new node, and returns the export.
async fn apply_and_export(text: &str) -> String {
    let node = TestNode::start().await;
    let (mut admin, input) = (node.command_line(), with_secrets(text));
    assert!(apply_all(&mut admin, &input).await);
    assert_eq!(plan(&mut admin, &input).await.steps, [], "{text}");
    let exported = export(&mut admin).await;
    assert!(!exported.contains("canary"), "{exported}");
    let pruning = ConfigInput { prune: true, ..with_secrets(&exported) };
    assert_eq!(plan(&mut admin, &pruning).await.steps, [], "{exported}");
    exported
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_configurations_survive_a_round_trip() {
    for seed in 0..5 {
        let (text, marks) = generator::configuration(seed);
        let first = apply_and_export(&text).await;
        for mark in marks {
            assert!(first.contains(&mark), "seed {seed} has lost {mark}:\n{first}");
        }
        assert_eq!(apply_and_export(&first).await, first, "seed {seed}");
    }
}

fn section_of(line: &str) -> Option<&str> {
    line.strip_prefix('[')?.trim_start_matches('[').split(['.', ']']).next()
}

fn supported_part(text: &str) -> String {
    let mut is_kept = true;
    let lines = text.split_inclusive('\n').filter(|line| {
        if let Some(section) = section_of(line) {
            is_kept = !UNSUPPORTED.iter().any(|start| section.starts_with(start));
        }
        is_kept
    });
    lines.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_survives_a_round_trip() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../config/tests/every-kind.toml");
    let backups = tempfile::tempdir().unwrap();
    let text = supported_part(&std::fs::read_to_string(path).unwrap())
        .replace("/srv/backup", backups.path().to_str().unwrap());
    let first = apply_and_export(&text).await;
    for section in text.lines().filter_map(section_of) {
        assert!(first.lines().any(|line| section_of(line) == Some(section)), "{section}:\n{first}");
    }
    for part in ["activesync = false", "leaver_exempt = true", "successor@", "trash = 0", "= 400"] {
        assert!(first.contains(part), "{part}:\n{first}");
    }
    assert_eq!(apply_and_export(&first).await, first);
}
