//! Checks that files and standard input become text only through `posthouse-text`, and in the
//! browser through `readText`. The check reads the source text.

use std::{fs, path::Path, process::Command};

use super::raw_writes::{production_code, source_files};

/// The calls that fail at a byte order mark, at UTF-16 or at a code page, and the detector.
const BARE_READS: &[&str] =
    &["read_to_string", "stdin().read", "stdin().lock()", "stdin().lines", "pem_file", "chardetng"];

/// The files and folders that may use them, because no person edits what they read.
const EXEMPT: &[&str] = &[
    "node/lib/text/",
    // Tests outside a test module
    "auth/src/layering.rs",
    "cluster/src/order.rs",
    // Files of the kernel and of the system
    "node/admin/appliance/src/console/setup.rs",
    "node/admin/appliance/src/data_disk/transfer.rs",
    "node/admin/appliance/src/installer.rs",
    "node/admin/appliance/src/system.rs",
    "node/interfaces/datadir/src/web_client.rs",
    "node/lib/net/src/bind_diagnosis.rs",
    "node/services/antivirus/src/host.rs",
    "node/services/control/src/nodes/performance/host.rs",
    // Files and pipes that Posthouse writes itself
    "node/admin/appliance/src/data_disk.rs",
    "node/admin/appliance/src/encryption.rs",
    "node/admin/appliance/src/machine.rs",
    "node/admin/appliance/src/update.rs",
    "node/admin/appliance/src/update/boot.rs",
    "node/interfaces/api-types/src/token.rs",
    "node/services/alerts/src/panics.rs",
    "node/services/certificates/src/files/ca.rs",
    "node/services/certificates/src/sync.rs",
    // Standard input as bytes
    "node/admin/cli/src/input_file.rs",
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

#[test]
fn files_become_text_only_through_the_text_crate() {
    let folders = ["auth", "cluster", "directory", "provisioning", "node"];
    let top = folders.iter().flat_map(|folder| fs::read_dir(root().join(folder)).unwrap());
    let top = top.map(|entry| entry.unwrap().path()).filter(|path| !path.ends_with("web"));
    let (mut violations, mut exempt) = (Vec::new(), 0);
    for file in top.flat_map(|path| source_files(&path)) {
        let name = file.strip_prefix(root()).unwrap().to_str().unwrap().to_owned();
        let code = production_code(&fs::read_to_string(&file).unwrap());
        // A command could otherwise convert the bytes itself.
        let in_cli = name.starts_with("node/admin/cli/").then_some(&"fs::read(");
        for call in BARE_READS.iter().chain(in_cli).filter(|call| code.contains(**call)) {
            match EXEMPT.iter().any(|prefix| name.starts_with(prefix)) {
                true => exempt += 1,
                false => violations.push(format!("{name}: {call}")),
            }
        }
    }
    assert!(exempt > 0, "no source file was read");
    assert!(violations.is_empty(), "use posthouse_text: {violations:#?}");
}

#[test]
fn the_browser_reads_chosen_files_only_with_read_text() {
    // Webmail calls `text` on the server's responses, and chooses files through `shared`.
    let pattern = r"\.text\(\)|TextDecoder|readAsText";
    let mut grep = Command::new("grep");
    grep.args(["-rlE", pattern, "admin", "shared"]).current_dir(root().join("node/web/src"));
    let found = String::from_utf8(grep.output().unwrap().stdout).unwrap();
    assert_eq!(found, "shared/file-text.ts\n");
}
