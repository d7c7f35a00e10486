//! Tests the recipients that the server derives from header fields.

use posthouse_testkit::TestNode;

use super::*;

#[tokio::test]
async fn redirected_message_goes_to_its_newest_resent_recipients() {
    let server = TestServer::new().await;
    let redirect = |fields: &str| {
        create(
            SEND,
            "",
            "Message",
            &mime(&format!("Resent-From: anna@example.test\r\n{fields}\r\n{MESSAGE}")),
        )
    };
    for (fields, expected) in [
        ("Resent-To: a@x.test", "a@x.test"),
        ("resent-cc: b@x.test\r\nResent-Bcc: c@x.test", "b@x.test c@x.test"),
        ("Resent-To: d@x.test\r\nReceived: by x.test\r\nResent-Cc: old@x.test", "d@x.test"),
        (
            "Resent-To: e@x.test\r\nResent-From: anna@example.test\r\nResent-Cc: old@x.test",
            "e@x.test",
        ),
    ] {
        server.anna.ok(&redirect(fields)).await;
        let (recipients, text) = server.spool().await.pop().unwrap();
        assert_eq!(recipients.join(" "), expected);
        assert!(text.contains("From: Cleo <cleo@remote.test>"), "{text}");
        let entry = TestNode::spool(&server).await.pop().unwrap();
        assert_eq!(entry.envelope.sender, "anna@example.test");
    }
    let response = server.anna.call(&redirect("Resent-To: undisclosed:;")).await;
    assert_eq!(response.codes(), ["ErrorInvalidRecipients"]);
}
