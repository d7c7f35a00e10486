//! Tests the conversion of winmail.dat and uuencoded files at local delivery.

use posthouse_directory::key;
use posthouse_filter::rules::StoredScript;
use posthouse_mime::{
    compose::{MimeWriter, TransferEncoding},
    tnef::testing::{file, message, stream, text},
};

use crate::{
    filtering::Clamd,
    support::{NextHop, TestServer, next_hop::WELL_BEHAVED},
};

fn winmail(attributes: &[Vec<u8>]) -> String {
    let writer = MimeWriter::new()
        .field("From", "ben@example.test")
        .field("Content-Type", "application/octet-stream; name=winmail.dat");
    String::from_utf8(writer.body(TransferEncoding::Base64, &stream(attributes))).unwrap()
}

async fn submit(server: &TestServer, to: &str, message: &str) -> String {
    server.authenticated("ben").await.transaction("ben@example.test", &[to], message).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_mailbox_copy_is_unpacked_and_only_if_enabled() {
    let server = TestServer::new().await;
    server.dns.domain("partner.test", "127.0.0.2");
    let hop = NextHop::start("127.0.0.2", server.remote_port, WELL_BEHAVED).await;
    let packed = |name| winmail(&[file(name, b"figures", &[])]);
    submit(&server, "anna@example.test", &packed("first.txt")).await;
    assert!(server.wait_for_inbox("anna", 1).await[0].contains("winmail.dat"));

    server.set(key::ATTACHMENTS_UNPACK_TNEF, "true").await;
    let is_unpacked = |copy: &str| copy.contains("report.txt") && !copy.contains("winmail.dat");
    submit(&server, "anna@example.test", &packed("report.txt")).await;
    assert!(is_unpacked(&server.wait_for_inbox("anna", 2).await[1]));
    server.wait_for_event("anna@example.test", |event| event.text.contains("was unpacked")).await;

    let text = "redirect \"pal@partner.test\"; keep;".into();
    let script = StoredScript { name: "x".into(), text, active: true };
    server.change(script.put(server.mailbox("anna").0)).await;
    let original = packed("next report.txt");
    submit(&server, "anna@example.test", &original).await;
    assert!(is_unpacked(&server.wait_for_inbox("anna", 3).await[2]));
    assert!(hop.wait(1).await[0].ends_with(original.split_once("\r\n\r\n").unwrap().1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uuencoded_files_in_a_single_text_part_are_checked_and_converted() {
    let server = TestServer::new().await;
    server.set(key::ATTACHMENTS_UNPACK_UUENCODE, "true").await;
    let mail =
        |name| format!("From: ben@example.test\r\n\r\nbegin 644 {name}\r\n#86)C\r\n`\r\nend\r\n");
    let reply = submit(&server, "anna@example.test", &mail("a.exe")).await;
    assert!(reply.starts_with("55") && reply.contains("a.exe"), "{reply}");
    submit(&server, "anna@example.test", &mail("a.txt")).await;
    let copy = &server.wait_for_inbox("anna", 1).await[0];
    assert!(copy.contains("\r\n\r\nYWJj\r\n") && !copy.contains("begin 644"), "{copy}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn virus_scanner_sees_the_unpacked_message() {
    let server = TestServer::new().await;
    let socket = server.data_dir().join("clamd/socket");
    let _clamd = Clamd::start(&socket).await;
    server.set(key::FILTER_SCANNERS, &format!("\"clamd:{}\"", socket.display())).await;
    // The body is in UTF-16, so the signature matches only after the conversion.
    let infected = winmail(&[message(&[text(0x1000, Clamd::TEST_VIRUS)])]);
    assert!(submit(&server, "anna@example.test", &infected).await.starts_with("250"));
    server.set(key::ATTACHMENTS_UNPACK_TNEF, "true").await;
    let reply = submit(&server, "anna@example.test", &infected).await;
    assert!(reply.starts_with("55") && reply.contains("Own.Test"), "{reply}");
}
