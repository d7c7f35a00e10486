//! Checks that no crate depends on a crate in a higher layer. A crate's folder determines its layer.

use std::collections::{BTreeMap, BTreeSet};

use cargo_metadata::{DependencyKind, MetadataCommand};

const PROTOCOLS: &str = "node/protocols/";
const INTERFACES: &str = "node/interfaces/";

/// The folders of each layer, from top to bottom, as in the README. A trailing slash stands for all
/// crates in that folder.
const LAYERS: &[&[&str]] = &[
    &["tests", "tests/"],
    &["node"],
    &["node/admin/", "provisioning"],
    &[PROTOCOLS],
    &["node/services/"],
    &[INTERFACES],
    &["auth", "auth/", "directory", "directory/", "node/store"],
    &["node/lib/"],
    &["cluster"],
];

fn layer(folder: &str) -> Option<usize> {
    let covers =
        |entry: &&str| *entry == folder || (entry.ends_with('/') && folder.starts_with(entry));
    LAYERS.iter().position(|entries| entries.iter().any(covers))
}

fn is_allowed(dependent: &str, dependency: &str) -> bool {
    // Logic that two protocols share belongs in a service.
    let between_protocols = dependent.starts_with(PROTOCOLS) && dependency.starts_with(PROTOCOLS);
    // The store and the directory are separate Raft groups, and neither may read the other's state.
    let between_groups = [("node/store", "directory"), ("directory", "node/store")]
        .contains(&(dependent, dependency));
    let not_upward =
        matches!((layer(dependent), layer(dependency)), (Some(from), Some(to)) if from <= to);
    not_upward && !between_protocols && !between_groups
}

/// Returns the folder of each crate with the folders of the workspace crates that it depends on.
fn workspace() -> BTreeMap<String, Vec<String>> {
    let metadata = MetadataCommand::new().no_deps().exec().unwrap();
    let root = &metadata.workspace_root;
    let mut crates = BTreeMap::new();
    for package in &metadata.packages {
        let folder = package.manifest_path.parent().unwrap().strip_prefix(root).unwrap();
        let dependencies = package
            .dependencies
            .iter()
            .filter(|dependency| dependency.kind == DependencyKind::Normal)
            .filter_map(|dependency| dependency.path.as_ref())
            .map(|path| path.strip_prefix(root).unwrap().to_string());
        crates.insert(folder.to_string(), dependencies.collect());
    }
    crates
}

#[test]
fn crates_depend_downward_only() {
    let crates = workspace();
    assert!(crates.values().any(|dependencies| !dependencies.is_empty()));
    for (folder, dependencies) in crates {
        for dependency in dependencies {
            assert!(is_allowed(&folder, &dependency), "{folder} must not depend on {dependency}");
        }
    }
}

#[test]
fn every_crate_has_a_layer() {
    for folder in workspace().into_keys() {
        assert!(layer(&folder).is_some(), "{folder} belongs to no layer");
    }
}

#[test]
fn upward_dependency_is_detected() {
    assert!(is_allowed("node/protocols/smtp", "node/services/mta"));
    assert!(!is_allowed("node/services/mta", "node/protocols/smtp"));
    assert!(!is_allowed("node/protocols/pop3", "node/protocols/imap"));
    assert!(!is_allowed("node/services/accounts", "node/admin/api"));
    assert!(!is_allowed("node/interfaces/api-types", "node/services/mta"));
    assert!(!is_allowed("node/lib/mime", "node/store"));
    assert!(!is_allowed("cluster", "node/store"));
    assert!(!is_allowed("node/store", "directory"));
}

/// Each of these dependencies, direct or not, would make a small edit rebuild much of the workspace.
#[test]
fn widely_used_crates_avoid_the_layers_that_change_most() {
    let crates = workspace();
    for (users, avoided) in
        [(PROTOCOLS, INTERFACES), ("tests/kit", INTERFACES), ("tests/kit", PROTOCOLS)]
    {
        let folders = crates.keys().map(String::as_str);
        let mut pending: Vec<_> = folders.filter(|folder| folder.starts_with(users)).collect();
        assert!(!pending.is_empty());
        let mut visited = BTreeSet::new();
        while let Some(folder) = pending.pop() {
            for dependency in &crates[folder] {
                assert!(
                    !dependency.starts_with(avoided),
                    "{users} must not depend on {dependency}, but does through {folder}"
                );
                if visited.insert(dependency) {
                    pending.push(dependency);
                }
            }
        }
    }
}
