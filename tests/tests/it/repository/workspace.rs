//! Checks the workspace rules that keep the test build fast.

use cargo_metadata::{Dependency, MetadataCommand, Package};

/// The crate that gives all test builds the same features.
const FEATURES: &str = "posthouse-features";

fn packages() -> Vec<Package> {
    MetadataCommand::new().no_deps().exec().unwrap().packages
}

/// Returns whether `listed` enables everything that `wanted` enables.
fn covers(listed: &Dependency, wanted: &Dependency) -> bool {
    (&listed.name, &listed.req) == (&wanted.name, &wanted.req)
        && (listed.uses_default_features || !wanted.uses_default_features)
        && wanted.features.iter().all(|feature| listed.features.contains(feature))
}

#[test]
fn all_crates_are_tested_with_one_feature_set() {
    let (features, others): (Vec<_>, Vec<_>) =
        packages().into_iter().partition(|package| package.name.as_str() == FEATURES);
    for Package { name, dependencies, targets, .. } in others {
        // The dependencies of a macro are built for the host, which would compile them all twice.
        let is_macro = targets.iter().any(|target| target.is_proc_macro());
        assert!(
            is_macro || dependencies.iter().any(|dependency| dependency.name == FEATURES),
            "{name} needs {FEATURES} in its [dev-dependencies]"
        );
        for wanted in dependencies.iter().filter(|d| d.path.is_none() || !d.features.is_empty()) {
            assert!(
                features[0].dependencies.iter().any(|listed| covers(listed, wanted)),
                "{name} uses {} with the features {:?}: add that to tests/features/Cargo.toml",
                wanted.name,
                wanted.features
            );
        }
    }
}

#[test]
fn no_crate_has_more_than_one_integration_test_binary() {
    for Package { name, targets, .. } in packages() {
        let binaries = targets.iter().filter(|target| target.is_test()).count();
        assert!(binaries <= 1, "{name} has {binaries} test binaries: make them modules of one");
    }
}
