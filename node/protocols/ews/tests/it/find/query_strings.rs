//! Tests the keywords of query strings.

use posthouse_cluster::Timestamp;
use posthouse_items::Class;
use posthouse_store::{Flags, Message, NewItem};

use super::{INBOX, RECEIVED, append, request, subjects};
use crate::support::{Descendants, TestServer, envelope};

const CONTACTS: &str = "<t:DistinguishedFolderId Id='contacts'/>";

fn query(text: &str) -> String {
    format!("<QueryString>{}</QueryString>", text.replace('<', "&lt;"))
}

#[tokio::test]
async fn keyword_finds_its_messages() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let offer = format!(
        "From: cleo@remote.test\r\nCc: bob@remote.test\r\nSubject: Offer\r\nImportance: high\r\n\
         Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\n{}\r\n--b\r\n\
         Content-Type: application/pdf\r\nContent-Disposition: attachment; filename=prices.pdf\r\n\
         \r\nA\r\n--b--\r\n",
        "progress ".repeat(200)
    );
    let lunch = "From: dora@remote.test\r\nSubject: Lunch\r\nX-Priority: 5\r\n\r\nNoon\r\n";
    let marked =
        Flags { system: Flags::SEEN | Flags::FLAGGED, keywords: vec!["Key_account".into()] };
    let item = |text: String, flags, received| NewItem {
        message: Message(text.into()),
        flags,
        received: Timestamp(received),
    };
    let items = vec![
        item(offer, marked, RECEIVED),
        item(lunch.into(), Flags::default(), RECEIVED - 86_400_000),
    ];
    append(anna, items).await;
    for (text, expected) in [
        ("participants:bob", "Offer"),
        ("participants:dora", "Lunch"),
        ("recipients:dora", ""),
        ("content:progress", "Offer"),
        ("attachmentnames:prices", "Offer"),
        ("subject:(lunch OR offer)", "Offer Lunch"),
        ("kind:email offer", "Offer"),
        ("kind:tasks offer", ""),
        ("isread:true", "Offer"),
        ("IsRead:false", "Lunch"),
        ("isflagged:true", "Offer"),
        ("hasattachment:true", "Offer"),
        ("hasattachments:no", "Lunch"),
        ("category:\"Key account\"", "Offer"),
        ("importance:high", "Offer"),
        ("importance:low", "Lunch"),
        ("size>1kb", "Offer"),
        ("size:1..1000", "Lunch"),
        ("offer AND received>=01/01/2020", "Offer"),
        ("received:2027-01-14", "Lunch"),
        ("received<1/15/2027", "Lunch"),
        ("-offer", "Lunch"),
    ] {
        assert_eq!(subjects(anna, INBOX, &query(text)).await.join(" "), expected, "{text}");
    }
    // The offer arrived at 22:00 on the day before in Hawaii.
    let zone = "<t:TimeZoneContext><t:TimeZoneDefinition Id='Hawaiian Standard Time'/></t:TimeZoneContext>";
    let search = request(INBOX, &query("received:2027-01-14"));
    assert_eq!(anna.post(envelope(zone, &search)).await.1.texts("Subject"), ["Offer"]);
}

#[tokio::test]
async fn keywords_apply_to_other_classes_or_are_refused_by_name() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:a\r\nFN:Cleo\r\nCATEGORIES:Red\r\nEND:VCARD\r\n";
    anna.put_object(Class::Contacts, "a.vcf", card).await;
    for (text, count) in [
        ("kind:contacts cleo", 1),
        ("kind:email cleo", 0),
        ("category:red", 1),
        ("category:blue", 0),
        ("size>10 received>2001-01-01 hasattachment:false", 1),
        ("size<10 OR received<2001-01-01", 0),
    ] {
        let response = anna.ok(&request(CONTACTS, &query(text))).await;
        assert_eq!(response.all("Contact").len(), count, "{text}");
    }
    for (folder, text, keyword, code) in [
        (INBOX, "a sent:today", "sent", "ErrorUnsupportedPathForQuery"),
        (CONTACTS, "isread:true", "isread", "ErrorUnsupportedPathForQuery"),
        (INBOX, "received:friday", "received", "ErrorInvalidValueForProperty"),
        (INBOX, "received:31/12/2026", "received", "ErrorInvalidValueForProperty"),
        (INBOX, "importance:normal", "importance", "ErrorInvalidValueForProperty"),
        (INBOX, "subject>a", "subject", "ErrorInvalidValueForProperty"),
        (INBOX, "kind:faxes", "kind", "ErrorInvalidValueForProperty"),
    ] {
        let response = anna.call(&request(folder, &query(text))).await;
        assert_eq!(response.codes(), [code], "{text}");
        assert!(response.get("MessageText").contains(&format!("`{keyword}`")), "{text}");
    }
}
