//! Tests of snoozing, read receipts and one-click unsubscription.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Appearance, ShareAccess, UserPermissions};
use posthouse_jmap::codec::format_utc_date;
use posthouse_mailbox::snooze::SnoozeSchedule;
use posthouse_store::{Event, FolderId, MailboxId, Request, Response, SpoolId, UidSet};
use serde_json::{Value, json};

use crate::{
    fixtures::text,
    support::{TestServer, TestUser},
};

/// Updates an email and returns the type of the error, or null.
async fn update(user: &TestUser, id: &str, patch: Value) -> Value {
    let response = user.call("Email/set", json!({ "update": { id: patch } })).await;
    assert!(response["newState"].is_string(), "{response}");
    response["notUpdated"][id]["type"].clone()
}

#[tokio::test]
async fn snoozed_email_returns_once_unless_it_is_moved() {
    let server = TestServer::new().await;
    let (anna, mailbox) = (&server.anna, MailboxId(server.anna.id.0));
    let moved = server.deliver_to_anna("Subject: Moved\r\n\r\nx").await;
    let id = server.deliver_to_anna("Subject: Later\r\n\r\nx").await;
    let inbox = anna.folder_with_role("inbox").await;
    let created =
        anna.call("Mailbox/set", json!({ "create": { "a": { "name": "Snoozed" } } })).await;
    let snoozed = text(&created["created"]["a"]["id"]);
    let folder = FolderId(snoozed[1..].parse().unwrap());
    let until = |seconds: i64| json!({ "until": format_utc_date(seconds) });
    let snooze = |to: &str, value: Value| {
        json!({
            "mailboxIds": { to: true }, "keywords/$seen": true, "snoozed": value,
        })
    };
    for invalid in [snooze(&inbox, until(100)), snooze(&snoozed, json!({ "until": "soon" }))] {
        assert_eq!(update(anna, &id, invalid).await, "invalidProperties");
    }
    let (directory, stores) = (&server.directory, &server.stores);
    let mut schedule = SnoozeSchedule::default();
    assert_eq!(schedule.run(directory, stores, Timestamp(0)).await, 2, "each user is read once");

    for (email, seconds) in [(&moved, 100), (&id, 100), (&id, 200)] {
        assert_eq!(update(anna, email, snooze(&snoozed, until(seconds))).await, Value::Null);
    }
    assert_eq!(anna.get_email(&id, &["snoozed"]).await["snoozed"], until(200));
    let rename = json!({ "update": { &snoozed: { "name": "Later" } } });
    assert!(anna.call("Mailbox/set", rename).await["notUpdated"][&snoozed].is_object());
    let imap_move =
        Request::Move { mailbox, folder, uids: UidSet(vec![(1, 1)]), to: "Archive".into() };
    assert!(matches!(stores.request(imap_move).await.unwrap(), Response::Copied { .. }));
    assert_eq!(anna.get_email(&moved, &["snoozed"]).await["snoozed"], Value::Null);
    schedule.observe(&Event::Folder { mailbox, folder, modseq: 0 });
    assert_eq!(schedule.run(directory, stores, Timestamp(150_000)).await, 1);
    schedule.observe(&Event::Folder { mailbox, folder: FolderId(folder.0 + 1), modseq: 0 });
    assert_eq!(schedule.run(directory, stores, Timestamp(199_999)).await, 0, "nothing is due");
    assert_eq!(anna.get_email(&id, &["snoozed"]).await["snoozed"], until(200));

    // A new schedule stands for a node that takes over, and needs nothing but the mailbox.
    SnoozeSchedule::default().run(directory, stores, Timestamp(200_000)).await;
    let returned = anna.get_email(&id, &["mailboxIds", "keywords", "snoozed"]).await;
    assert_eq!(returned["mailboxIds"], json!({ inbox: true }));
    assert_eq!(returned["keywords"], json!({ "$new": true }));
    assert_eq!(returned["snoozed"], Value::Null);
    update(anna, &id, json!({ "keywords/$seen": true })).await;
    assert_eq!(schedule.run(directory, stores, Timestamp(200_000)).await, 1);
    assert_eq!(anna.get_email(&id, &["keywords"]).await["keywords"]["$seen"], true);
    let archive = anna.folder_with_role("archive").await;
    assert_eq!(
        anna.get_email(&moved, &["mailboxIds"]).await["mailboxIds"],
        json!({ archive: true })
    );
}

/// Calls `MDN/send` for an email in Anna's account.
async fn send_receipt(server: &TestServer, user: &TestUser, id: &str, patch: Value) -> Value {
    let identity = server.anna.call("Identity/get", json!({})).await["list"][0]["id"].take();
    let disposition = json!({
        "actionMode": "manual-action", "sendingMode": "mdn-sent-manually", "type": "displayed",
    });
    let arguments = json!({
        "accountId": server.anna.account_id(), "identityId": identity,
        "send": { "a": { "forEmailId": id, "disposition": disposition } },
        "onSuccessUpdateEmail": { "#a": patch },
    });
    user.call("MDN/send", arguments).await
}

#[tokio::test]
async fn read_receipt_is_sent_once_with_the_null_reverse_path() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let fields = "Subject: Offer\r\nMessage-ID: <1@far.example>\r\nDisposition-Notification-To";
    let request = |to: &str| format!("{fields}: {to}\r\n\r\nx");
    let mark = || json!({ "keywords/$mdnsent": true });
    for (message, error) in [
        ("Subject: No request\r\n\r\nx".to_owned(), "notFound"),
        (request("nobody@example.test"), "invalidRecipients"),
    ] {
        let id = server.deliver_to_anna(&message).await;
        assert_eq!(send_receipt(&server, anna, &id, mark()).await["notSent"]["a"]["type"], error);
        assert_eq!(anna.get_email(&id, &["keywords"]).await["keywords"], json!({}));
    }
    let id = server.deliver_to_anna(&request("Carla <carla@far.example>")).await;
    assert_eq!(send_receipt(&server, anna, &id, json!({})).await["type"], "invalidArguments");
    // Write access to the folder does not permit Ben to send as Anna.
    server.share_folder(&anna.folder_with_role("inbox").await, Some(ShareAccess::Write)).await;
    assert_eq!(send_receipt(&server, &server.ben, &id, mark()).await["type"], "invalidArguments");
    let sent = send_receipt(&server, anna, &id, mark()).await;
    assert_eq!(sent["sent"]["a"]["finalRecipient"], "rfc822; anna@example.test", "{sent}");
    let again = send_receipt(&server, anna, &id, mark()).await;
    assert_eq!(again["notSent"]["a"]["type"], "mdnAlreadySent");

    let spool = Request::Spool { after: SpoolId(0), limit: 10, due: None };
    let Ok(Response::Spool(entries)) = server.stores.request(spool).await else { panic!() };
    let [entry] = entries.as_slice() else { panic!("{entries:?}") };
    assert_eq!(entry.envelope.sender, "");
    assert_eq!(entry.recipients[0].recipient.address, "carla@far.example");
    let body = server.stores.request(Request::SpoolBody { id: entry.id }).await;
    let Ok(Response::Body(receipt)) = body else { panic!() };
    let (receipt, other) =
        (anna.upload_blob(receipt).await, anna.upload_blob("A: b\r\n\r\n").await);
    let response = anna.call("MDN/parse", json!({ "blobIds": [receipt, other] })).await;
    assert_eq!(response["notParsable"], json!([other]));
    let mdn = &response["parsed"][&receipt];
    assert_eq!(mdn["subject"], "Read: Offer");
    assert_eq!(mdn["originalMessageId"], "<1@far.example>");
    assert_eq!(mdn["disposition"]["sendingMode"], "mdn-sent-manually");
}

const NEWSLETTER: &str = "Authentication-Results: mail.example.test;\r
\tdkim=pass header.d=far.example header.s=s1;\r
\tdmarc=pass header.from=far.example\r
X-Posthouse-Proven: far.example\r
DKIM-Signature: v=1; d=far.example; s=s1; h=From : List-Unsubscribe :\r
 List-Unsubscribe-Post; b=x\r
List-Unsubscribe: <mailto:leave@far.example>, <https://pictures.example/leave>\r
List-Unsubscribe-Post: List-Unsubscribe=One-Click\r
\r
x";

#[tokio::test]
async fn one_click_request_needs_signed_fields_and_a_public_host() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let forged = "DKIM-Signature: d=far.example; s=s1; h=From\r\nDKIM-Signature:";
    let second = "List-Unsubscribe: <https://both.example/>\r\nList-Unsubscribe:";
    for (from, to, error) in [
        ("dkim=pass", "dkim=fail", "invalidArguments"),
        ("X-Posthouse-Proven", "X-Other", "invalidArguments"),
        (" List-Unsubscribe-Post;", " Subject;", "invalidArguments"),
        ("DKIM-Signature:", forged, "invalidArguments"),
        ("List-Unsubscribe:", second, "invalidArguments"),
        ("=One-Click", "=Other", "invalidArguments"),
        ("https:", "http:", "invalidArguments"),
        ("pictures.example", "inside.example", "cannotUnsubscribe"),
        ("pictures.example", "us.example", "cannotUnsubscribe"),
        ("/leave", "/to?https://pictures.example/leave", "cannotUnsubscribe"),
    ] {
        let id = server.deliver_to_anna(&NEWSLETTER.replace(from, to)).await;
        let response = anna.call("Email/unsubscribe", json!({ "emailId": id })).await;
        assert_eq!(response["type"], error, "{to}");
    }
    let id = server.deliver_to_anna(NEWSLETTER).await;
    let (property, arguments) = ("oneClickUnsubscribe", json!({ "emailId": id }));
    assert_eq!(anna.get_email(&id, &[property]).await[property], "https://pictures.example/leave");
    assert_eq!(anna.call("Email/unsubscribe", arguments.clone()).await["emailId"], id);

    let allow = UserPermissions { remote_pictures: Some(false), ..UserPermissions::default() };
    let appearance = Appearance { allow, ..Appearance::default() };
    server.change(appearance.set(Some(server.domain))).await;
    assert_eq!(anna.get_email(&id, &[property]).await[property], Value::Null);
    assert_eq!(anna.call("Email/unsubscribe", arguments).await["type"], "forbidden");
}
