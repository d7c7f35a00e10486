//! Tests the protocol trace, ConvertId and the small operations that clients call when they start.

use std::time::Duration;

use posthouse_directory::{Actor, Change, SettingChange, Share, ShareAccess, key};
use posthouse_filter::rules::{OutOfOffice, set_out_of_office};

use crate::{
    notifications::{id_of, mail_folder},
    support::{Descendants, TestServer, envelope},
};

const MAIL: &str = "Subject: Hello\r\n\r\nHello\r\n";

fn convert(id: &str, from: &str, to: &str) -> String {
    format!(
        "<ConvertId DestinationFormat='{to}'><SourceIds><t:AlternateId Format='{from}' Id='{id}' \
         Mailbox='x@example.test'/></SourceIds></ConvertId>"
    )
}

fn mail_tips(names: &[&str]) -> String {
    let mailbox = |name| format!("<t:Mailbox><t:EmailAddress>{name}</t:EmailAddress></t:Mailbox>");
    format!(
        "<GetMailTips><Recipients>{}</Recipients><MailTipsRequested>All</MailTipsRequested>\
         </GetMailTips>",
        names.iter().map(mailbox).collect::<String>()
    )
}

async fn set_away(server: &TestServer, from: &str, until: &str) {
    let (from, until, text) = (from.into(), until.into(), "Surgery <soon>".into());
    let reply = OutOfOffice { enabled: true, from, until, text, ..OutOfOffice::default() };
    let change = set_out_of_office(&server.directory, server.ben.id, &[], reply).unwrap();
    server.change_documents(server.ben.id, change).await;
}

#[tokio::test]
async fn trace_shows_protocol_values_but_no_text_address_or_credential() {
    let server = TestServer::new().await;
    let (anna, hour) = (&server.anna, Duration::from_secs(3600));
    set_away(&server, "", "").await;
    server.devices.set_trace(Actor::System("test".into()), anna.id, hour).await.unwrap();
    let header = "<t:RequestServerVersion Version='Exchange2013'/><Security>hunter2</Security>";
    let request = "<Unknown MessageDisposition='SaveOnly'><t:DistinguishedFolderId Id='inbox'/>\
        <t:ItemId Id='Salary'/><t:FieldURI FieldURI='item:Subject'/><t:Constant Value='Salary'/>\
        <t:Subject>Salary</t:Subject><t:ItemClass>ben@example.test</t:ItemClass>\
        <Password>hunter2</Password></Unknown>";
    anna.post(envelope(header, request)).await;
    anna.ok(&mail_tips(&["ben@example.test"])).await;
    anna.call(&format!("<Unknown>{}</Unknown>", "<t:ItemId Id='a'/>".repeat(5000))).await;
    anna.call("<GetStreamingEvents/>").await;

    let entries = server.devices.trace(anna.id).await.entries;
    let all: String = entries.iter().map(|entry| entry.text.as_str()).collect();
    for shown in [
        "> RequestServerVersion Version=\"Exchange2013\"\n> Unknown MessageDisposition=\"SaveOnly\"",
        ">   DistinguishedFolderId Id=\"inbox\"\n>   ItemId Id=#",
        ">   FieldURI FieldURI=\"item:Subject\"\n>   Constant Value=(6 bytes)\n>   Subject (6 bytes)",
        ">   Password (omitted)",
        "<   ResponseCode \"ErrorInvalidOperation\"",
        " ReplyBody\n",
        "> (truncated)\n< UnknownResponse",
        "ConnectionStatus \"Closed\"",
    ] {
        assert!(all.contains(shown), "{shown}");
    }
    for hidden in ["Salary", "Surgery", "hunter2", "Security", "@"] {
        assert!(!all.contains(hidden), "{hidden}");
    }
    assert!(entries.iter().all(|entry| entry.text.len() < 34_000));
}

#[tokio::test]
async fn ids_convert_in_both_directions_if_the_user_may_read_them() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let element = anna.message_id("INBOX", anna.append("INBOX", MAIL).await).await;
    let id = element.split('\'').nth(1).unwrap();
    for format in ["EwsLegacyId", "EntryId", "HexEntryId", "OwaId", "StoreId"] {
        let other = id_of(&anna.ok(&convert(id, "EwsId", format)).await, "AlternateId");
        assert_eq!(format == "HexEntryId", other.bytes().all(|byte| byte.is_ascii_hexdigit()));
        assert_eq!(id_of(&anna.ok(&convert(&other, format, "EwsId")).await, "AlternateId"), id);
        let refused = ben.call(&convert(&other, format, "EwsId")).await;
        assert_eq!(refused.codes(), ["ErrorItemNotFound"]);
        let malformed = anna.call(&convert("0é1", format, "EwsId")).await;
        assert_eq!(malformed.codes(), ["ErrorInvalidIdMalformed"]);
    }
    let inbox = mail_folder(anna, "INBOX").await.folder.id;
    server.change(Share::set(anna.id, inbox.0, ben.id, Some(ShareAccess::Read))).await;
    let shared = ben.ok(&convert(id, "EwsId", "EntryId")).await;
    assert_eq!(shared.find("AlternateId").attribute("Mailbox"), Some("anna@example.test"));

    let bytes = postcard::to_vec(&(1_u8, anna.id, 0_u8, inbox)).unwrap();
    let folder: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let item = id_of(&ben.ok(&convert(id, "EwsId", "HexEntryId")).await, "AlternateId");
    let request = format!(
        "<ConvertId DestinationFormat='EwsId'><SourceIds><t:AlternatePublicFolderItemId \
         Format='HexEntryId' FolderId='{folder}' ItemId='{item}'/><t:AlternatePublicFolderId \
         Format='HexEntryId' FolderId='{folder}'/></SourceIds></ConvertId>"
    );
    assert_eq!(ben.ok(&request).await.find("AlternateId").attribute("ItemId"), Some(id));
}

#[tokio::test]
async fn mail_tips_follow_the_exact_period() {
    let server = TestServer::new().await;
    let now = i64::try_from(server.directory.environment().clock.now().seconds()).unwrap();
    for (start, end, count) in [(-7200, -3600, 0), (-3600, 3600, 1), (3600, 7200, 0)] {
        let mut reply = OutOfOffice { enabled: true, ..OutOfOffice::default() };
        reply.set_period(Some(now + start), Some(now + end));
        let change = set_out_of_office(&server.directory, server.ben.id, &[], reply).unwrap();
        server.change_documents(server.ben.id, change).await;
        let tips = server.anna.ok(&mail_tips(&["ben@example.test"])).await;
        assert_eq!(tips.all("OutOfOffice").len(), count, "{start} to {end}");
    }
}

#[tokio::test]
async fn mail_tips_show_a_current_reply_and_unknown_local_addresses() {
    let server = TestServer::new().await;
    let names = ["ben@example.test", "x@example.test", "postmaster@example.test", "x@other.test"];
    let tips = async || server.anna.ok(&mail_tips(&names)).await;
    assert_eq!(tips().await.texts("InvalidRecipient"), ["false", "true", "false", "false"]);
    set_away(&server, "2001-01-01", "2001-01-02").await;
    assert!(tips().await.all("OutOfOffice").is_empty());
    set_away(&server, "2001-01-01", "").await;
    let response = tips().await;
    assert!(response.get("Message").contains("Surgery &lt;soon&gt;"));
    assert_eq!(response.get("StartTime"), "2001-01-01T00:00:00Z");

    let mut ben = (*server.directory.account(server.ben.id).unwrap()).clone();
    ben.published = false;
    server.change(Change::PutAccount(Box::new(ben))).await;
    assert!(tips().await.all("OutOfOffice").is_empty());
    let refused = server.anna.call(&mail_tips(&["ben@example.test"; 51])).await;
    assert_eq!(refused.codes(), ["ErrorInvalidRequest"]);
}

#[tokio::test]
async fn responses_of_small_operations_are_response_messages() {
    let server = TestServer::new().await;
    let names = "<RequestedConfiguration><ConfigurationName>MailTips</ConfigurationName>\
        <ConfigurationName>ProtectionRules</ConfigurationName></RequestedConfiguration>";
    let mailbox = |name| format!("<MailboxSmtpAddress>{name}@example.test</MailboxSmtpAddress>");
    for (operation, content, code, element) in [
        ("GetAppManifests", "", "NoError", "Apps"),
        ("GetAppMarketplaceUrl", "", "NoError", "AppMarketplaceUrl"),
        ("GetServiceConfiguration", names, "NoError", "Domain"),
        ("GetServiceConfiguration", "", "ErrorInvalidRequest", "MessageText"),
        ("GetInboxRules", &mailbox("anna"), "NoError", "OutlookRuleBlobExists"),
        ("GetInboxRules", &mailbox("ben"), "ErrorAccessDenied", "MessageText"),
        ("GetPasswordExpirationDate", &mailbox("ben"), "ErrorAccessDenied", "MessageText"),
    ] {
        let response = server.anna.call(&format!("<{operation}>{content}</{operation}>")).await;
        assert_eq!(response.child_named("ResponseCode").unwrap().text(), code, "{operation}");
        assert_eq!(response.all(element).len(), 1, "{operation}");
    }
}

#[tokio::test]
async fn password_expiration_follows_the_policy() {
    let server = TestServer::new().await;
    let date =
        async || server.anna.ok("<GetPasswordExpirationDate/>").await.get("PasswordExpirationDate");
    assert!(date().await.starts_with("9999-"));
    let (name, value) = (key::PASSWORD_MAX_AGE.into(), Some("30".into()));
    server.change(Change::Set(SettingChange { name, value })).await;
    let (actor, anna) = (Actor::System("test".into()), server.anna.session.account());
    server.auth.set_password(actor, anna, "another long phrase").await.unwrap();
    let anna = server.directory.account(server.anna.id).unwrap();
    let set_at = server.auth.password_state(&anna).set_at.unwrap().seconds();
    let expires: jiff::Timestamp = date().await.parse().unwrap();
    assert_eq!(expires.as_second().unsigned_abs(), set_at + 30 * 86_400);
}
