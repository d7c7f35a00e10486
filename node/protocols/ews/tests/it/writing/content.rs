//! Tests the values of a message that are not part of its MIME content.

use super::*;
use crate::find::{compare, restriction, subjects};

#[tokio::test]
async fn uploaded_message_is_dated_by_its_header() {
    let server = TestServer::new().await;
    let hops = "Received: by b; Mon, 5 Jan 2026 10:02:00 +0000\r\n\
        Received: by a; Mon, 5 Jan 2026 10:01:00 +0000\r\n";
    for (header, received) in [(hops, 1_767_607_320), ("", 1_767_607_200)] {
        let fields = mime(&format!("{header}{MESSAGE}")) + &tagged("0x0E07", "Integer", "1");
        server.anna.ok(&create(SAVE, &folder("inbox"), "Message", &fields)).await;
        let (item, _) = stored(&server.anna, "INBOX").await.pop().unwrap();
        assert_eq!(item.received.seconds(), received);
    }
}

#[tokio::test]
async fn received_message_keeps_its_follow_up_and_importance() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = add(anna, "INBOX", MESSAGE).await;
    let time = "2027-06-07T10:00:00Z";
    let flag = format!("<t:FlagStatus>Flagged</t:FlagStatus><t:DueDate>{time}</t:DueDate>");
    let changes = [
        set("Flag", &flag),
        set("Importance", "High"),
        set("Sensitivity", "Normal"),
        set("ReminderIsSet", "true"),
        set("ReminderDueBy", time),
    ];
    anna.ok(&update(SAVE, &id, &changes.concat())).await;
    let item = anna.get_item(&id, "").await;
    let names = ["FlagStatus", "DueDate", "Importance", "ReminderIsSet", "ReminderDueBy"];
    assert_eq!(names.map(|name| item.get(name)), ["Flagged", time, "High", "true", time]);

    anna.ok(&update(SAVE, &id, &set_tag("0x1090", "Integer", "1"))).await;
    assert_eq!(anna.get_item(&id, "").await.get("FlagStatus"), "Complete");
    for (name, value, count) in
        [("item:Flag", "Complete", 1), ("item:Flag", "NotFlagged", 0), ("0x1090 Integer", "1", 1)]
    {
        let criteria = restriction(&compare("IsEqualTo", name, value));
        assert_eq!(subjects(anna, &folder("inbox"), &criteria).await.len(), count, "{name}");
    }
    let response = anna.call(&update(SAVE, &id, &set("Sensitivity", "Private"))).await;
    assert_eq!(response.codes(), ["ErrorInvalidPropertySet"]);
}

#[tokio::test]
async fn sent_copy_keeps_the_categories_and_properties_of_its_draft() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let fields = |subject: &str| {
        let (property, to) = (tagged("0x6001", "String", subject), recipient("To", "e@x.test"));
        format!(
            "<t:Subject>{subject}</t:Subject><t:Categories><t:String>Red</t:String></t:Categories>\
             {property}{to}"
        )
    };
    anna.ok(&create(SEND, "", "Message", &fields("1"))).await;
    let id = anna.ok(&create(SAVE, "", "Message", &fields("2"))).await.id("ItemId");
    anna.ok(&send_item(&id)).await;
    let id = anna.ok(&create(SAVE, "", "Message", &fields("3"))).await.id("ItemId");
    anna.ok(&update(SEND, &id, &set("Importance", "High"))).await;
    let copies = stored(anna, "Sent").await;
    assert_eq!(copies.len(), 3);
    for (item, _) in copies {
        assert_eq!(item.flags, Flags { system: Flags::SEEN, keywords: vec!["Red".into()] });
        let id = anna.message_id("Sent", item.uid).await;
        let copy = anna.get_item(&id, &tag_uri("0x6001", "String")).await;
        assert_eq!(copy.get("Value"), copy.get("Subject"));
    }
}
