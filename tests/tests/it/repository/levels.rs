//! Checks that only replay, start-up and the table of features know the cluster level, and that
//! nothing builds a request that only old logs contain (decision 11). The check reads the source
//! text.

use std::{fs, path::Path};

use super::raw_writes::{mentions, production_code, source_files};

pub(super) const CHECKED: &[&str] = &[
    "auth",
    "cluster",
    "directory",
    "node/admin",
    "node/interfaces",
    "node/lib",
    "node/protocols",
    "node/services",
    "node/src",
    "node/store",
    "provisioning",
];

/// The files and folders that may use a level.
const LEVEL_USERS: &[&str] = &[
    // The table of features, the questions to it, and replay.
    "directory/src/feature.rs",
    "directory/src/directory/level.rs",
    "directory/src/machine/context.rs",
    "directory/src/machine/replay.rs",
    "directory/src/machine/replay/",
    // A condition that only saves a write, and must not raise the level of a single node.
    "directory/src/directory/writes.rs",
    // The former defaults of settings.
    "directory/src/machine/config.rs",
    "directory/src/settings/stored.rs",
    // Storing and raising the level.
    "directory/src/lib.rs",
    "directory/src/machine.rs",
    "directory/src/machine/backup.rs",
    "directory/src/machine/dry_run.rs",
    "directory/src/machine/invites.rs",
    "directory/src/machine/load.rs",
    "directory/src/machine/nodes.rs",
    // Starting, joining, updating and reporting a node.
    "cluster/src/lib.rs",
    "cluster/src/link.rs",
    "cluster/src/node.rs",
    "node/admin/appliance/src/update",
    "node/interfaces/datadir/src/config.rs",
    "node/services/control/src/cluster/join_handler.rs",
    "node/services/control/src/cluster/registration.rs",
    "node/services/control/src/cluster/status.rs",
    "node/services/control/src/cluster/view.rs",
    "node/services/control/src/start.rs",
    "node/src/join.rs",
    // The levels of log messages and of B-trees.
    "node/services/logging/",
    "node/lib/pst/",
];

const LEVEL_NAMES: &[&str] = &["LEVEL", "MIN_LEVEL", "is_enabled_at", "read_cluster_level"];
const LEVEL_READS: &[&str] =
    &[".level()", "metadata::level", "configuration.level", ".level <", ".level >"];

const OLD_REQUESTS: &[&str] = &[
    "Request::Copy",
    "Request::CreateFolder",
    "Request::CreateMailbox",
    "Request::Deliver",
    "Request::DiscardFolder",
    "Request::RemoveFolder",
    "Request::RemoveMailbox",
    "Request::RenameFolder",
];

/// Replay, and the code that turns any request into a command, as the tests of replay need.
const OLD_REQUEST_USERS: &[&str] = &[
    "node/store/src/machine/replay.rs",
    "node/store/src/archive/journaling.rs",
    "node/store/src/prepare.rs",
    "node/store/src/store.rs",
];

fn violations(path: &str, source: &str) -> Vec<&'static str> {
    // Tables have a column with this heading.
    let code = production_code(source).replace("\"LEVEL\"", "");
    let is_one_of = |allowed: &[&str]| allowed.iter().any(|prefix| path.starts_with(prefix));
    let mut found = Vec::new();
    if !is_one_of(LEVEL_USERS) {
        found.extend(LEVEL_NAMES.iter().copied().filter(|name| mentions(&code, name)));
        found.extend(LEVEL_READS.iter().copied().filter(|read| code.contains(read)));
    }
    if !is_one_of(OLD_REQUEST_USERS) {
        found.extend(OLD_REQUESTS.iter().copied().filter(|name| mentions(&code, name)));
    }
    found
}

#[test]
fn only_replay_and_start_up_know_levels() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    for allowed in LEVEL_USERS.iter().chain(OLD_REQUEST_USERS) {
        assert!(root.join(allowed).exists(), "{allowed} no longer exists");
    }
    let mut found = Vec::new();
    for folder in CHECKED {
        let files = source_files(&root.join(folder));
        assert!(!files.is_empty(), "{folder} has no source files");
        for file in files.iter().filter(|file| !file.ends_with("testing.rs")) {
            let path = file.strip_prefix(root).unwrap().to_str().unwrap();
            let source = fs::read_to_string(file).unwrap();
            found.extend(violations(path, &source).iter().map(|name| format!("{path}: {name}")));
        }
    }
    assert!(found.is_empty(), "use Directory::supports and the store's client: {found:#?}");
}

#[test]
fn violations_are_told_from_similar_code() {
    let service = "node/services/mta/src/queue.rs";
    for (path, source, is_violation) in [
        (service, "if directory.level() >= 68 {", true),
        (service, "let agreed = self\n    .directory\n    .level();", true),
        (service, "use posthouse_cluster::{LEVEL, Node};", true),
        (service, "nodes.iter().all(|node| node.level >= 68)", true),
        ("directory/src/machine/sync.rs", "metadata::level(self.db)? < 5", true),
        ("directory/src/index.rs", "self.configuration.level == 68", true),
        ("node/store/src/client/mail.rs", "Request::CreateFolder { mailbox }", true),
        ("directory/src/machine/replay.rs", "metadata::level(self.db)? < 5", false),
        ("node/store/src/machine/replay.rs", "Request::CreateFolder { mailbox }", false),
        (service, "directory.supports(Feature::AccountStates)", false),
        (service, "Request::CopyWithin { mailbox }; ZSTD_LEVEL; [\"LEVEL\"]", false),
        (service, "mod tests {\n    Change::SetLevel(LEVEL)", false),
    ] {
        assert_eq!(violations(path, source).len(), usize::from(is_violation), "{path}: {source}");
    }
}
