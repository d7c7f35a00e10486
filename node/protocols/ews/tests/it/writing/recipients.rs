//! Tests the recipients that the server derives from header fields.

use posthouse_directory::{AccountKind, AccountState, AliasInfo, Delegate};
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

#[tokio::test]
async fn earlier_redirection_does_not_choose_the_recipients() {
    let server = TestServer::new().await;
    let message = |fields: &str, to: &str| {
        format!(
            "{fields}Resent-To: old@x.test\r\nFrom: anna@example.test\r\nTo: {to}\r\n\r\nHello\r\n"
        )
    };
    let received = message("Received: by x.test\r\nResent-From: ben@example.test\r\n", "a@x.test");
    let own = message("Resent-From: anna@example.test\r\n", "first@x.test");
    let draft = add(&server.anna, "Drafts", &own).await;
    for request in [
        create(SEND, "", "Message", &mime(&received)),
        create(SEND, "", "Message", &mime(&message("", "b@x.test"))),
        create(SEND, "", "Message", &(mime(&own) + &recipient("To", "c@x.test"))),
        update(SEND, &draft, &set("ToRecipients", &mailbox("d@x.test"))),
    ] {
        server.anna.ok(&request).await;
    }
    let recipients: Vec<_> = server.spool().await.into_iter().flat_map(|(to, _)| to).collect();
    assert_eq!(recipients, ["a@x.test", "b@x.test", "c@x.test", "d@x.test"]);
}

#[tokio::test]
async fn reply_goes_to_the_other_party() {
    let server = TestServer::new().await;
    for (name, target) in [("sales", "anna"), ("returns", "ben")] {
        let alias = AccountKind::Alias(AliasInfo { targets: vec![target.into()] });
        server.add_account(name, alias, AccountState::Enabled).await;
    }
    server.change(Delegate { owner: server.ben.id, delegate: server.anna.id }.set(true)).await;
    let as_ben = format!("<t:From>{}</t:From>", mailbox("ben@example.test"));
    let contact_form = "From: anna@example.test\r\nTo: anna@example.test\r\nReply-To: c@x.test";
    for (folder, header, from) in [
        ("INBOX", contact_form, ""),
        ("Sent", contact_form, ""),
        ("Sent", "From: anna@former.test\r\nTo: c@x.test", ""),
        ("Sent", "From: anna@former.test\r\nCc: c@x.test", ""),
        ("Sent", "From: anna@example.test\r\nTo: c@x.test\r\nReply-To: team@x.test", ""),
        ("INBOX", "From: sales@example.test\r\nTo: c@x.test", ""),
        ("INBOX", "From: c@x.test\r\nTo: Sales@example.test", ""),
        ("INBOX", "From: c@x.test\r\nTo: returns@example.test", &as_ben),
    ] {
        let id = add(&server.anna, folder, &format!("{header}\r\n\r\nHello\r\n")).await;
        let fields = format!("{from}{}", id.replace("ItemId", "ReferenceItemId"));
        for kind in ["ReplyToItem", "ReplyAllToItem"] {
            server.anna.ok(&create(SAVE, "", kind, &fields)).await;
            let (_, draft) = stored(&server.anna, "Drafts").await.pop().unwrap();
            let recipients = Message::parse(draft.as_bytes()).recipients();
            assert_eq!(recipients, ["c@x.test"], "{kind} in {folder}: {header}");
        }
    }
}
