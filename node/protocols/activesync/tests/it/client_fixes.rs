//! Situations for which grommunio-sync needed a fix. Each names that commit.

use posthouse_activesync::wbxml::tags::{
    air_sync, base, email, folders, item_operations, meeting_response, search as search_tag,
};

use crate::{
    commands::search,
    support::{CALENDAR, INBOX, Server, find, meeting, texts},
};

#[tokio::test]
async fn unusual_messages_are_sent_whole() {
    let server = Server::start().await;
    let mut phone = server.phone("anna", "16.1").await;
    let signed = b"To: Anna <anna@example.test>\r\nContent-Type: multipart/signed; boundary=b; \
        protocol=\"application/pkcs7-signature\"\r\n\r\n--b\r\n\r\nHi\r\n--b\r\n\
        Content-Type: application/pkcs7-signature\r\n\r\nx\r\n--b--\r\n";
    let invalid = b"Content-Type: text/plain; charset=utf-8\r\n\r\nK\xf6ln\xc3";
    let text = [base::Type.text(1), base::TruncationSize.text(500)];
    let rtf = [base::Type.text(3), base::TruncationSize.text(500)];
    for (commit, message, preference, tag, start) in [
        ("d6675a7", &b"Subject: No date\r\n\r\nHi\r\n"[..], &text, email::DateReceived, "20"),
        ("141b920", signed, &text, email::To, "\"Anna\" <anna@example.test>"),
        ("22cf00a", invalid, &text, base::Data, "K"),
        ("d27d54e", b"Subject: Empty\r\n\r\n", &text, base::EstimatedDataSize, "0"),
        ("1e58375", b"Subject: Plain\r\n\r\nNo RTF\r\n", &rtf, base::Data, "No RTF"),
    ] {
        server.node.deliver(server.node.mailbox("anna"), message).await;
        let fetch = item_operations::Fetch.of([
            item_operations::Store.text("Mailbox"),
            air_sync::ServerId.text(phone.first_item(INBOX).await),
            item_operations::Options.of([base::BodyPreference.of(preference.clone())]),
        ]);
        let response = phone.call(item_operations::ItemOperations.of([fetch])).await;
        assert!(find(&response, tag).as_text().starts_with(start), "{commit}: {response:?}");
    }
}

/// Commits fdd6c33 and fbfc1dd.
#[tokio::test]
async fn page_of_a_search_has_the_newest_mail_its_folder_and_the_total() {
    let server = Server::start().await;
    for subject in ["first", "second", "third"] {
        server.node.advance_clock(std::time::Duration::from_secs(2));
        let message = format!("Subject: {subject}\r\n\r\nInvoice\r\n");
        server.node.deliver(server.node.mailbox("anna"), message.as_bytes()).await;
    }
    let phone = server.phone("anna", "14.1").await;
    let found = search(&phone, "Email", "invoice", "0-1").await;
    assert_eq!(texts(&found, email::Subject), ["third", "second"]);
    assert_eq!(texts(&found, search_tag::Total), ["3"]);
    assert_eq!(texts(&found, air_sync::CollectionId), [phone.folder(INBOX); 2]);
}

/// Commit 5e1c2e3.
#[tokio::test]
async fn created_folder_has_the_requested_type() {
    let server = Server::start().await;
    let phone = server.phone("anna", "16.1").await;
    let list = async || phone.call(folders::FolderSync.of([folders::SyncKey.text(0)])).await;
    for kind in [12, 13, 14, 15, 17] {
        let key = find(&list().await, folders::SyncKey).clone();
        let name = folders::DisplayName.text(format!("New {kind}"));
        phone
            .call(folders::FolderCreate.of([
                key,
                folders::ParentId.text(0),
                name.clone(),
                folders::Type.text(kind),
            ]))
            .await;
        let listed = list().await;
        let created = find(&listed, folders::Changes)
            .children()
            .iter()
            .find(|one| one.children().contains(&name));
        assert_eq!(created.and_then(|one| one.parse(folders::Type)), Some(kind));
    }
}

#[tokio::test]
async fn response_is_sent_and_keeps_the_event() {
    for (commit, folder, answer, partstat) in
        [("c006e44", CALENDAR, 2, "TENTATIVE"), ("3dfdb43", INBOX, 3, "DECLINED")]
    {
        let server = Server::start().await;
        server.put_event("anna", &meeting(9, "SUMMARY:Budget")).await;
        let mut phone = server.phone("ben", "16.1").await;
        let request = meeting_response::Request.of([
            meeting_response::UserResponse.text(answer),
            meeting_response::RequestId.text(phone.first_item(folder).await),
            meeting_response::SendResponse.empty(),
        ]);
        phone.call(meeting_response::MeetingResponse.of([request])).await;
        for user in ["anna", "ben"] {
            assert!(server.event(user).await.contains(partstat), "{commit}: {user}");
        }
    }
}
