//! Messages with recipients that the server refuses.

use posthouse_activesync::wbxml::tags::{air_sync, email, email2};

use crate::support::{DRAFTS, Server, add, texts};

#[tokio::test]
async fn mistyped_recipient_is_reported_once_and_the_others_get_the_message() {
    for (to, refused, copies) in [
        ("ben@example.test, bne@example.test", &["bne@example.test"][..], 1),
        ("bne@example.test", &["bne@example.test"], 0),
        ("a@example.test, ben@example.test, b@no..domain", &["a@example.test", "b@no..domain"], 1),
    ] {
        let server = Server::start().await;
        let phone = server.phone("anna", "14.1").await;
        let message =
            format!("To: {to}\r\nSubject: Offer\r\nMessage-ID: <1@phone>\r\n\r\nThe price.\r\n");
        for client_id in ["1", "1", "2"] {
            phone.send_mail(client_id, &message).await;
        }
        assert_eq!(server.inbox("ben").await.len(), copies, "{to}");
        assert_eq!(server.node.folder("anna", "Sent").await.len(), 1, "{to}");
        let [report] = &server.inbox("anna").await[..] else { panic!("{to}: not one report") };
        let named =
            report.lines().filter_map(|line| line.strip_prefix("Final-Recipient: rfc822; "));
        assert_eq!(named.collect::<Vec<_>>(), refused);
        assert!(report.contains("Action: failed") && report.contains("The price."), "{report}");
    }
}

#[tokio::test]
async fn draft_with_a_mistyped_recipient_is_sent_too() {
    let server = Server::start().await;
    let mut phone = server.phone("anna", "16.1").await;
    let draft =
        add([email::To.text("ben@example.test; bne@example.test")]).with(email2::Send.empty());
    assert_eq!(texts(&phone.sync(DRAFTS, [draft]).await, air_sync::Status), ["1", "1"]);
    assert_eq!([server.inbox("ben").await.len(), server.inbox("anna").await.len()], [1, 1]);
    assert!(server.node.folder("anna", "Drafts").await.is_empty());
}
