//! Checks the sandboxing of the appliance's units with systemd's exposure score, which ranges from
//! 0 (fully sandboxed) to 10 (unrestricted).

use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// The maximum exposure score of each unit, in tenths. The node and ClamAV are unprivileged, and
/// the address service has two capabilities. The other units run as root and drop only the
/// privileges that they never need.
const MAX_EXPOSURE: &[(&str, u32)] = &[
    ("posthouse.service", 16),
    ("posthouse-address.service", 18),
    ("posthouse-clamd@1.service", 12),
    ("posthouse-freshclam@1.service", 16),
    ("posthouse-resolver.service", 16),
    ("posthouse-host.service", 60),
    ("posthouse-trial.service", 60),
    ("posthouse-firewall.service", 60),
    ("posthouse-console@tty1.service", 60),
    ("posthouse-disk@sdb.service", 60),
    ("posthouse-update@1.service", 35),
];

/// Copies all units into one directory, as they are laid out in the image.
fn copy_units(folder: &Path) {
    let image = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../image");
    let overlay = image.join("overlay/usr/lib/systemd/system/.");
    let copied = Command::new("cp").arg("-r").args([&overlay, &folder.to_owned()]).status();
    assert!(copied.unwrap().success());
    for unit in ["posthouse.service", "posthouse-address.service", "posthouse-address.socket"] {
        std::fs::copy(image.join(unit), folder.join(unit)).unwrap();
    }
    let resolver = "posthouse-resolver.service";
    std::fs::copy(image.join("resolver").join(resolver), folder.join(resolver)).unwrap();
    let clamav = Command::new(image.join("clamav/install")).args([folder, folder]).status();
    assert!(clamav.unwrap().success());
    for (template, instance) in [
        ("console@", "tty1"),
        ("disk@", "sdb"),
        ("update@", "1"),
        ("clamd@", "1"),
        ("freshclam@", "1"),
    ] {
        let path = |instance: &str| folder.join(format!("posthouse-{template}{instance}.service"));
        std::fs::copy(path(""), path(instance)).unwrap();
    }
}

#[test]
fn appliance_units_stay_within_their_exposure_limits() {
    let folder = tempfile::tempdir().unwrap();
    copy_units(folder.path());
    for (unit, limit) in MAX_EXPOSURE {
        let output = Command::new("systemd-analyze")
            .args(["security", "--no-pager", "--offline=true", &format!("--threshold={limit}")])
            .arg(folder.path().join(unit))
            .output()
            .unwrap();
        let output_text = String::from_utf8_lossy(&output.stdout);
        let score = output_text.lines().last().unwrap_or_default();
        assert!(score.contains("exposure level"), "{unit}: {output:?}");
        assert!(output.status.success(), "{unit} may do more than {limit} tenths: {output_text}");
        let warnings = String::from_utf8_lossy(&output.stderr);
        assert!(!warnings.contains("Unknown key"), "systemd ignores a line: {warnings}");
        println!("{score}");
    }
}
