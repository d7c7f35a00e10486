//! Tests the release folder with apt and OpenSSL, and the container image with runc.

use posthouse_tests::node::server_binary;

use super::image::run;

fn run_script(script: &str) {
    // Only Debian's own interpreter finds the modules of Debian's packages.
    run("/usr/bin/python3", &["-B", script], &[("POSTHOUSE", server_binary().as_path())]);
}

#[test]
fn folder_stays_trusted_through_rebuilds_renewals_and_key_rotations() {
    run_script("tests/image/release_folder.py");
}

#[test]
fn container_is_set_up_unprivileged_and_keeps_mail_in_one_volume() {
    run_script("tests/image/oci_image.py");
}
