//! Tests the child process that extracts the text of attachments.

use std::{
    io::Write,
    process::{Command, Stdio},
};

use posthouse_document_text::testing;
use posthouse_tests::node::server_binary;

#[test]
fn extract_text_sets_its_limits_before_it_reads_the_file() {
    let mut command = Command::new(server_binary());
    command.arg("extract-text").env_clear().stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    // The file is larger than the pipe's buffer, so the write returns only once the child reads.
    let content = format!("BT /F1 10 Tf [(W)80(alnut)] TJ ET{}", " ".repeat(1 << 20));
    child.stdin.as_mut().unwrap().write_all(&testing::pdf(content.as_bytes()).unwrap()).unwrap();
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", child.id())).unwrap();
    let output = child.wait_with_output().unwrap();

    let limits = limits.split_whitespace().collect::<Vec<_>>().join(" ");
    for limit in ["cpu time 10 10", "core file size 0 0", "address space 1073741824 1073741824"] {
        assert!(limits.contains(limit), "{limit} is missing in: {limits}");
    }
    assert!(output.status.success(), "{output:?}");
    assert_eq!(output.stdout, b"Walnut\n");
}
