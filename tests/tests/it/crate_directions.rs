//! Checks that crates depend only on crates in lower layers.

use std::collections::BTreeMap;

use cargo_metadata::{DependencyKind, MetadataCommand};

/// The layers, from top to bottom. A crate may only depend on crates in a lower layer.
const LAYERS: &[&[&str]] = &[
    &["posthouse-tests", "posthouse-features"],
    &["posthouse"],
    &["posthouse-appliance"],
    &["posthouse-provisioning", "posthouse-datadir"],
    &[
        "posthouse-smtp",
        "posthouse-imap",
        "posthouse-pop3",
        "posthouse-managesieve",
        "posthouse-http",
        "posthouse-ldap",
        "posthouse-dav",
        "posthouse-jmap",
    ],
    &["posthouse-calendar", "posthouse-migration", "posthouse-backup"],
    &["posthouse-retention"],
    &["posthouse-archive"],
    &["posthouse-auth", "posthouse-filter", "posthouse-groupware"],
    &["posthouse-store", "posthouse-sources", "posthouse-netlogon", "posthouse-import"],
    &["posthouse-directory"],
    &["posthouse-cluster", "posthouse-mime", "posthouse-remote-storage"],
];

/// Dependencies that the layers would allow but that are deliberately forbidden: the store must not
/// depend on the directory.
const FORBIDDEN: &[(&str, &str)] = &[("posthouse-store", "posthouse-directory")];

fn layer(name: &str) -> Option<usize> {
    LAYERS.iter().position(|rung| rung.contains(&name))
}

/// Returns the (dependent, dependency) pairs that violate the rules.
fn violations<'a>(uses: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
    uses.filter(|(user, used)| {
        let downward = matches!((layer(user), layer(used)), (Some(from), Some(to)) if from < to);
        !downward || FORBIDDEN.contains(&(user, used))
    })
    .map(|(user, used)| format!("{user} → {used}"))
    .collect()
}

fn workspace() -> BTreeMap<String, Vec<String>> {
    let metadata = MetadataCommand::new().no_deps().exec().unwrap();
    let mut all = BTreeMap::new();
    for package in metadata.packages {
        let ours = package.dependencies.iter().filter(|d| d.kind == DependencyKind::Normal);
        let ours = ours.map(|d| d.name.clone()).filter(|name| name.starts_with("posthouse"));
        all.insert(package.name.to_string(), ours.collect());
    }
    all
}

#[test]
fn crates_depend_downward_only() {
    let all = workspace();
    let uses =
        all.iter().flat_map(|(user, used)| used.iter().map(|used| (user.as_str(), used.as_str())));
    assert_eq!(violations(uses), Vec::<String>::new());
}

#[test]
fn every_crate_has_a_layer() {
    for name in workspace().keys() {
        assert!(layer(name).is_some(), "{name} is on no rung");
    }
}

#[test]
fn upward_dependency_is_detected() {
    let uses =
        [("posthouse-cluster", "posthouse-store"), ("posthouse-store", "posthouse-directory")];
    assert_eq!(violations(uses.into_iter()).len(), 2);
}
