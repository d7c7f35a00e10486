//! Builds the appliance image from Debian packages and the server binary, and boots it in a virtual
//! machine. `make image-test` runs the long scenarios.

use std::{fs, path::Path};

use posthouse_tests::{node::server_binary, process::in_own_session};

/// Runs a command, and shows its output if it fails.
pub(super) fn run(command: &str, arguments: &[&str], environment: &[(&str, &Path)]) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut process = in_own_session(command);
    process.args(arguments).current_dir(root);
    let output = process.envs(environment.iter().copied()).output().unwrap();
    let (stdout, stderr) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    println!("{stdout}");
    assert!(output.status.success(), "{command} {arguments:?}:\n{stdout}\n{stderr}");
}

#[test]
fn new_image_boots_accepts_mail_and_updates_itself() {
    let folder = tempfile::tempdir().unwrap();
    let (image, work) = (folder.path().join("1.0.0"), folder.path().join("work"));
    fs::create_dir(&work).unwrap();
    let (binary, key) = (server_binary(), folder.path().join("signing.key"));
    let environment = [
        ("IMAGE_VERSION", Path::new("1.0.0")),
        ("IMAGE_DEBUG", Path::new("1")),
        ("IMAGE_OUT", &image),
        ("IMAGE_BUILDER", &binary),
        ("IMAGE_SIGNING_KEY", &key),
        ("POSTHOUSE", &binary),
        ("PYTHONDONTWRITEBYTECODE", Path::new("1")),
    ];
    run(concat!(env!("CARGO_MANIFEST_DIR"), "/../image/build"), &["raw"], &environment);
    let (image, work) = (image.display().to_string(), work.display().to_string());
    run("python3", &["tests/image/scenarios.py", &image, &work, "short"], &environment);
}
