//! Checks that no crate depends on a crate in a higher layer. A crate's folder determines its layer.

use cargo_metadata::{DependencyKind, MetadataCommand};

const PROTOCOLS: &str = "node/protocols/";

/// The folders of each layer, from top to bottom, as in the README. A trailing slash stands for all
/// crates in that folder.
const LAYERS: &[&[&str]] = &[
    &["tests", "tests/"],
    &["node"],
    &["node/admin/", "provisioning"],
    &[PROTOCOLS],
    &["node/services/"],
    &["auth", "auth/", "directory", "directory/", "node/store"],
    &["node/lib/"],
    &["cluster"],
];

/// The admin crates that define what a node shares with its clients and its host. They depend on no
/// service.
const INTERFACES: &[&str] = &["node/admin/api-types", "node/admin/datadir", "node/admin/releases"];

/// The services that implement administration. Only these may use [`INTERFACES`], and only the
/// admin layer and the binary may use them, so that an edit to an API type rebuilds no protocol.
const ADMIN_SERVICES: &[&str] = &[
    "node/services/accounts",
    "node/services/antivirus",
    "node/services/certificates",
    "node/services/control",
    "node/services/logging",
];

fn layer(folder: &str) -> Option<usize> {
    let covers =
        |entry: &&str| *entry == folder || (entry.ends_with('/') && folder.starts_with(entry));
    LAYERS.iter().position(|entries| entries.iter().any(covers))
}

fn is_allowed(dependent: &str, dependency: &str) -> bool {
    if ADMIN_SERVICES.contains(&dependent) {
        if INTERFACES.contains(&dependency) {
            return true;
        }
    } else if ADMIN_SERVICES.contains(&dependency) && layer(dependent) >= layer(PROTOCOLS) {
        return false;
    }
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
fn workspace() -> Vec<(String, Vec<String>)> {
    let metadata = MetadataCommand::new().no_deps().exec().unwrap();
    let root = &metadata.workspace_root;
    let mut crates = Vec::new();
    for package in &metadata.packages {
        let folder = package.manifest_path.parent().unwrap().strip_prefix(root).unwrap();
        let dependencies = package
            .dependencies
            .iter()
            .filter(|dependency| dependency.kind == DependencyKind::Normal)
            .filter_map(|dependency| dependency.path.as_ref())
            .map(|path| path.strip_prefix(root).unwrap().to_string());
        crates.push((folder.to_string(), dependencies.collect()));
    }
    crates
}

#[test]
fn crates_depend_downward_only() {
    let crates = workspace();
    assert!(crates.iter().any(|(_, dependencies)| !dependencies.is_empty()));
    for (folder, dependencies) in crates {
        for dependency in dependencies {
            assert!(is_allowed(&folder, &dependency), "{folder} must not depend on {dependency}");
        }
    }
}

#[test]
fn every_crate_has_a_layer() {
    for (folder, _) in workspace() {
        assert!(layer(&folder).is_some(), "{folder} belongs to no layer");
    }
}

#[test]
fn upward_dependency_is_detected() {
    assert!(is_allowed("node/protocols/smtp", "node/services/mta"));
    assert!(!is_allowed("node/services/mta", "node/protocols/smtp"));
    assert!(!is_allowed("node/protocols/pop3", "node/protocols/imap"));
    assert!(!is_allowed("node/lib/mime", "node/store"));
    assert!(!is_allowed("cluster", "node/store"));
    assert!(!is_allowed("node/store", "directory"));
}

#[test]
fn only_admin_services_use_the_interface_crates() {
    assert!(is_allowed("node/services/accounts", "node/admin/api-types"));
    assert!(is_allowed("node/admin/api", "node/services/accounts"));
    assert!(!is_allowed("node/services/accounts", "node/admin/api"));
    assert!(!is_allowed("node/services/mta", "node/admin/api-types"));
    assert!(!is_allowed("node/services/mta", "node/services/accounts"));
    assert!(!is_allowed("node/protocols/imap", "node/services/accounts"));
}

/// Each of these dependencies would make a small edit rebuild much of the workspace.
#[test]
fn widely_used_crates_avoid_the_layers_that_change_most() {
    let crates = workspace();
    for (folder, avoided) in [
        ("node/admin/api-types", "node/services/"),
        ("node/admin/datadir", "node/services/"),
        ("node/admin/releases", "node/services/"),
        ("tests/kit", PROTOCOLS),
        ("tests/kit", "node/admin/"),
    ] {
        let (_, dependencies) = crates.iter().find(|(name, _)| name == folder).unwrap();
        let found = dependencies.iter().find(|dependency| dependency.starts_with(avoided));
        assert_eq!(found, None, "{folder} must not depend on {avoided}");
    }
}
