//! Tests that a MAPI property and its field are one value.

use posthouse_exchange::mapi::{ItemClass, ItemField, PropertyName, PropertyType};
use posthouse_items::Class;
use posthouse_net::xml::Element;

use crate::support::{Descendants, TestServer, TestUser};

const EVENT: &str = "<t:CalendarItem><t:Start>2097-03-25T08:00:00Z</t:Start>\
    <t:End>2097-03-25T09:00:00Z</t:End></t:CalendarItem>";
const SERIES: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:e\r\n\
    DTSTART:20970325T080000Z\r\nRRULE:FREQ=DAILY\r\nORGANIZER:mailto:olga@example.org\r\n\
    ATTENDEE:mailto:anna@example.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
const TASK: &str = "<t:Task/>";
const CONTACT: &str = "<t:Contact/>";
const DRAFT: &str = "<t:Message/>";
const NOTE: &str = "<t:Message><t:ItemClass>IPM.StickyNote</t:ItemClass></t:Message>";
const TIME: &str = "2097-03-25T07:30:00Z";
const DAY: &str = "2097-03-25T11:59:00Z";

/// `name` is a tag or a set and an id, followed by the type.
fn uri(name: &str) -> String {
    let (name, kind) = name.rsplit_once(' ').unwrap();
    let attributes = match name.split_once(' ') {
        Some((set, id)) => format!("DistinguishedPropertySetId='{set}' PropertyId='{id}'"),
        None => format!("PropertyTag='{name}'"),
    };
    format!("<t:ExtendedFieldURI {attributes} PropertyType='{kind}'/>")
}

fn property(name: &str, value: &str) -> String {
    let mut value = format!("<t:Value>{value}</t:Value>");
    if name.ends_with("Array") {
        value = format!("<t:Values>{value}</t:Values>");
    }
    format!("<t:ExtendedProperty>{}{value}</t:ExtendedProperty>", uri(name))
}

fn set(name: &str, value: &str) -> String {
    let (uri, property) = (uri(name), property(name, value));
    format!("<t:SetItemField>{uri}<t:Item>{property}</t:Item></t:SetItemField>")
}

fn set_field(name: &str, content: &str) -> String {
    format!(
        "<t:SetItemField><t:FieldURI FieldURI='item:{name}'/><t:Item><t:{name}>{content}</t:{name}>\
         </t:Item></t:SetItemField>"
    )
}

fn delete(name: &str) -> String {
    format!("<t:DeleteItemField>{}</t:DeleteItemField>", uri(name))
}

fn update(id: &str, updates: &str) -> String {
    format!(
        "<UpdateItem><ItemChanges><t:ItemChange>{id}<t:Updates>{updates}</t:Updates></t:ItemChange>\
         </ItemChanges></UpdateItem>"
    )
}

async fn create(user: &TestUser, item: &str) -> String {
    let response = user.ok(&format!("<CreateItem><Items>{item}</Items></CreateItem>")).await;
    format!("<t:ItemId Id='{}'/>", response.find("ItemId").attribute("Id").unwrap())
}

async fn values(user: &TestUser, id: &str, names: &[&str]) -> Vec<String> {
    let uris: String = names.iter().map(|name| uri(name)).collect();
    user.get_item(id, &uris).await.texts("Value")
}

fn text(item: &Element, name: &str) -> String {
    let field = item.child_named(name).unwrap_or_else(|| panic!("no {name} in {}", item.to_xml()));
    field.children().next().unwrap_or(field).text().into_owned()
}

#[tokio::test]
async fn property_and_field_have_the_same_value_whichever_is_written() {
    let TestServer { anna, .. } = &TestServer::new().await;
    #[rustfmt::skip]
    let cases = [
        (EVENT, "0x0037 String", "Lunch", "Subject", "Lunch"),
        (EVENT, "0x0017 Integer", "2", "Importance", "High"),
        (EVENT, "0x0036 Integer", "1", "Sensitivity", "Personal"),
        (EVENT, "0x0036 Integer", "2", "Sensitivity", "Private"),
        (EVENT, "Common 0x8506 Boolean", "true", "Sensitivity", "Private"),
        (EVENT, "Common 0x8503 Boolean", "true", "ReminderIsSet", "true"),
        (EVENT, "Common 0x8501 Integer", "40", "ReminderMinutesBeforeStart", "40"),
        (EVENT, "Appointment 0x8205 Integer", "4", "LegacyFreeBusyStatus", "WorkingElsewhere"),
        (EVENT, "Appointment 0x8208 String", "Hall", "Location", "Hall"),
        (EVENT, "Appointment 0x820D SystemTime", TIME, "Start", TIME),
        (TASK, "0x0037 String", "Call", "Subject", "Call"),
        (TASK, "Common 0x8502 SystemTime", TIME, "ReminderDueBy", TIME),
        (TASK, "Common 0x8501 Integer", "40", "ReminderMinutesBeforeStart", "40"),
        (TASK, "Task 0x8101 Integer", "3", "Status", "WaitingOnOthers"),
        (TASK, "Task 0x8102 Double", "0.29", "PercentComplete", "29"),
        (TASK, "Task 0x8105 SystemTime", DAY, "DueDate", DAY),
        (TASK, "Task 0x8110 Integer", "90", "ActualWork", "90"),
        (TASK, "Task 0x8111 Integer", "120", "TotalWork", "120"),
        (TASK, "Common 0x8535 String", "R&amp;D", "BillingInformation", "R&amp;D"),
        (TASK, "Common 0x8539 StringArray", "Acme", "Companies", "<t:String>Acme</t:String>"),
        (CONTACT, "Common 0x8501 Integer", "40", "ReminderMinutesBeforeStart", "40"),
        (CONTACT, "Common 0x8534 String", "12 km", "Mileage", "12 km"),
        (CONTACT, "Address 0x8005 String", "Berg, Ida", "FileAs", "Berg, Ida"),
        (CONTACT, "0x3A42 SystemTime", DAY, "Birthday", DAY),
        (NOTE, "0x0017 Integer", "0", "Importance", "Low"),
        (DRAFT, "0x0017 Integer", "2", "Importance", "High"),
        (DRAFT, "0x0036 Integer", "3", "Sensitivity", "Confidential"),
        (DRAFT, "0x0029 Boolean", "true", "IsReadReceiptRequested", "true"),
        (DRAFT, "0x1090 Integer", "1", "Flag", "<t:FlagStatus>Complete</t:FlagStatus>"),
        (DRAFT, "Common 0x8503 Boolean", "true", "ReminderIsSet", "true"),
    ];
    for (item, name, value, field, content) in cases {
        let plain = content.split(['<', '>']).nth(2).unwrap_or(content).replace("&amp;", "&");
        for change in [set(name, value), set_field(field, content)] {
            let id = create(anna, item).await;
            anna.ok(&update(&id, &change)).await;
            let read = anna.get_item(&id, &uri(name)).await;
            assert_eq!(read.texts("Value"), [value.replace("&amp;", "&")], "{change}");
            assert_eq!(text(&read, field), plain, "{change}");
        }
    }
}

#[tokio::test]
async fn every_text_property_of_a_contact_is_stored_in_its_card() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = create(anna, "<t:Contact><t:Surname>Berg</t:Surname></t:Contact>").await;
    for (index, (name, kind, field)) in ItemClass::Contact.properties().enumerate() {
        let name = match (name, kind, field) {
            (PropertyName::Tag(tag), PropertyType::String, ItemField::Contact(_)) => {
                format!("{tag:#x} String")
            }
            (PropertyName::Id(set, id), PropertyType::String, ItemField::Contact(_)) => {
                format!("{set:?} {id} String")
            }
            _ => continue,
        };
        let value = format!("v{index}@x.test");
        anna.ok(&update(&id, &set(&name, &value))).await;
        assert!(anna.objects(Class::Contacts).await.concat().contains(&value), "{name}");
        assert_eq!(values(anna, &id, &[&name]).await, [value], "{name}");
    }
    let erased = ["0x3A45 String", "0x3A1C String", "0x3A59 String", "Address 0x8083 String"];
    anna.ok(&update(&id, &erased.map(delete).concat())).await;
    assert!(values(anna, &id, &erased).await.is_empty());
    assert_eq!(values(anna, &id, &["0x3A09 String", "0x3A5D String"]).await.len(), 2);
}

#[tokio::test]
async fn address_properties_follow_a_change_by_carddav() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let card = |address: &str| {
        format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:c\r\nFN:Ida\r\nEMAIL:{address}\r\nEND:VCARD\r\n")
    };
    anna.put_object(Class::Contacts, "c", &card("first@x.test")).await;
    let id = anna.object_id(Class::Contacts, "c").await;
    let names = ["Address 32899 String", "Address 32900 String"];
    let field = set_field("EmailAddresses", "<t:Entry Key='EmailAddress1'>old@x.test</t:Entry>");
    anna.ok(&update(&id, &(field + &names.map(|name| set(name, "other@x.test")).concat()))).await;
    assert_eq!(values(anna, &id, &names).await, ["old@x.test"; 2]);
    anna.put_object(Class::Contacts, "c", &card("new@x.test")).await;
    assert_eq!(values(anna, &id, &names).await, ["new@x.test"; 2]);
}

#[tokio::test]
async fn reminder_is_written_as_outlook_for_mac_does() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let names = [
        "Common 34051 Boolean",
        "Common 34049 Integer",
        "Common 34050 SystemTime",
        "Common 34144 SystemTime",
    ];
    let sent = ["true", "30", "2097-03-25T08:00:00Z", TIME];
    let properties: String =
        names.iter().zip(sent).map(|(name, one)| property(name, one)).collect();
    let id = create(anna, &EVENT.replace("<t:Start>", &format!("{properties}<t:Start>"))).await;
    assert_eq!(values(anna, &id, &names).await, sent);
    assert!(anna.objects(Class::Calendar).await.concat().contains("TRIGGER:-PT30M"));

    // A snoozed reminder lapses when the event is moved.
    anna.ok(&update(&id, &set(names[3], "2097-03-25T07:55:00Z"))).await;
    assert_eq!(values(anna, &id, &names[3..]).await, ["2097-03-25T07:55:00Z"]);
    anna.ok(&update(&id, &set_field("Start", "2097-03-25T06:00:00Z"))).await;
    assert_eq!(values(anna, &id, &names[3..]).await, ["2097-03-25T05:30:00Z"]);
    anna.ok(&update(&id, &set(names[0], "false"))).await;
    assert!(!anna.objects(Class::Calendar).await.concat().contains("VALARM"));
}

#[tokio::test]
async fn time_of_a_reminder_is_kept_until_the_reminder_is_set() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let off = set_field("ReminderIsSet", "false");
    for (item, class, change, trigger) in [
        (EVENT, Class::Calendar, set_field("ReminderMinutesBeforeStart", "45"), "-PT45M"),
        (TASK, Class::Tasks, off + &set_field("ReminderDueBy", TIME), "20970325T073000Z"),
    ] {
        let id = create(anna, item).await;
        anna.ok(&update(&id, &change)).await;
        assert!(!anna.objects(class).await.concat().contains("VALARM"));
        anna.ok(&update(&id, &set_field("ReminderIsSet", "true"))).await;
        assert!(anna.objects(class).await.concat().contains(trigger), "{change}");
    }
}

#[tokio::test]
async fn privacy_is_never_lowered_by_a_second_property() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let private = |value| set("Common 0x8506 Boolean", value);
    for (changes, class) in [
        (set_field("Sensitivity", "Normal") + &private("true"), "CLASS:PRIVATE"),
        (set("0x0036 Integer", "3") + &private("false"), "CLASS:CONFIDENTIAL"),
        (set("0x0036 Integer", "1"), "CLASS:PRIVATE"),
    ] {
        anna.put_object(Class::Calendar, "e", SERIES).await;
        anna.ok(&update(&anna.object_id(Class::Calendar, "e").await, &changes)).await;
        assert!(anna.objects(Class::Calendar).await.concat().contains(class), "{changes}");
    }
}

#[tokio::test]
async fn invalid_values_are_refused_before_anything_changes() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = create(anna, TASK).await;
    for (change, code) in [
        (set("0x0036 Integer", "4"), "ErrorInvalidExtendedPropertyValue"),
        (set("Task 0x8102 Double", "50"), "ErrorInvalidRequest"),
        (set_field("ActualWork", "much"), "ErrorInvalidRequest"),
        (set_field("Mileage", &"1".repeat(40_000)), "ErrorDataSizeLimitExceeded"),
    ] {
        let request = update(&id, &(set_field("Subject", "New") + &change));
        assert_eq!(anna.call(&request).await.codes(), [code]);
        assert_eq!(anna.get_item(&id, "").await.get("Subject"), "");
    }
}

#[tokio::test]
async fn change_of_a_stored_property_is_synchronised_once() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    anna.put_object(Class::Calendar, "e", SERIES).await;
    for (folder, id) in [
        ("calendar", anna.object_id(Class::Calendar, "e").await),
        ("contacts", create(anna, CONTACT).await),
        ("tasks", create(anna, TASK).await),
        ("inbox", anna.message_id("INBOX", anna.append("INBOX", "Subject: a\r\n\r\n").await).await),
    ] {
        let sync = |state: &str| {
            format!(
                "<SyncFolderItems><ItemShape><t:BaseShape>IdOnly</t:BaseShape></ItemShape>\
                 <SyncFolderId><t:DistinguishedFolderId Id='{folder}'/></SyncFolderId>{state}\
                 <MaxChangesReturned>9</MaxChangesReturned></SyncFolderItems>"
            )
        };
        let mut state = anna.ok(&sync("")).await.id("SyncState");
        for (value, count) in [("30", 1), ("45", 1), ("45", 0)] {
            anna.ok(&update(&id, &set("0x6001 String", value))).await;
            let changes = anna.ok(&sync(&state)).await;
            assert_eq!(changes.all("Update").len(), count, "{folder} {value}");
            state = changes.id("SyncState");
        }
    }
    assert_eq!(server.spool().await, []);
}

#[tokio::test]
async fn properties_that_clients_list_by_have_values() {
    let TestServer { anna, .. } = &TestServer::new().await;
    for item in [EVENT, CONTACT, TASK, DRAFT] {
        let mut numbers = Vec::new();
        for _ in 0..2 {
            let number = values(anna, &create(anna, item).await, &["0x0E23 Integer"]).await;
            numbers.push(number[0].parse::<u32>().unwrap());
        }
        assert!(0 < numbers[0] && numbers[0] < numbers[1], "{item}");
    }
    anna.put_object(Class::Calendar, "e", SERIES).await;
    let series = anna.object_id(Class::Calendar, "e").await;
    for (id, is_recurring) in [(series, "true"), (create(anna, EVENT).await, "false")] {
        assert_eq!(values(anna, &id, &["Appointment 0x8223 Boolean"]).await, [is_recurring]);
    }
    for (folder, item) in [("drafts", DRAFT), ("tasks", TASK)] {
        let get = format!(
            "<GetFolder><FolderShape><t:AdditionalProperties>{}{}</t:AdditionalProperties>\
             </FolderShape><FolderIds><t:DistinguishedFolderId Id='{folder}'/></FolderIds></GetFolder>",
            uri("0x670A SystemTime"),
            uri("0x670B Integer")
        );
        let id = create(anna, item).await;
        let before = anna.ok(&get).await.texts("Value");
        let ids = format!("<ItemIds>{id}</ItemIds>");
        anna.ok(&format!("<DeleteItem DeleteType='HardDelete'>{ids}</DeleteItem>")).await;
        let after = anna.ok(&get).await.texts("Value");
        assert!(before[0] < after[0] && before[1] != after[1], "{before:?} {after:?}");
    }
}

#[tokio::test]
async fn item_is_found_by_its_stored_file_name_and_by_that_of_its_id() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let file_name = "0x10F3 String";
    for (folder, item) in [("calendar", EVENT), ("contacts", CONTACT), ("tasks", TASK)] {
        create(anna, item).await;
        let element = create(anna, item).await;
        anna.ok(&update(&element, &set(file_name, "stored.EML"))).await;
        let id = element.split('\'').nth(1).unwrap();
        let by_id = format!("{}.EML", id.replace('+', "-").replace('/', "_"));
        for (name, expected) in [(&*by_id, vec![id]), ("stored.EML", vec![id]), ("x.EML", vec![])] {
            let request = format!(
                "<FindItem Traversal='Shallow'><ItemShape><t:BaseShape>IdOnly</t:BaseShape>\
                 </ItemShape><Restriction><t:IsEqualTo>{}<t:FieldURIOrConstant>\
                 <t:Constant Value='{name}'/></t:FieldURIOrConstant></t:IsEqualTo></Restriction>\
                 <ParentFolderIds><t:DistinguishedFolderId Id='{folder}'/></ParentFolderIds>\
                 </FindItem>",
                uri(file_name)
            );
            let response = anna.ok(&request).await;
            let items = response.find("Items").children();
            let found: Vec<_> =
                items.map(|one| one.find("ItemId").attribute("Id").unwrap()).collect();
            assert_eq!(found, expected, "{folder} {name}");
        }
    }
}

#[tokio::test]
async fn header_fields_of_a_received_message_are_read_back_and_leave_it_unchanged() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let text = "Subject: a\r\nMessage-ID: <1@x>\r\nDisposition-Notification-To: b@x\r\n\r\n";
    let id = anna.message_id("INBOX", anna.append("INBOX", text).await).await;
    let mime = "<t:FieldURI FieldURI='item:MimeContent'/>";
    let before = anna.get_item(&id, mime).await.get("MimeContent");
    for (name, value) in [
        ("IsReadReceiptRequested", "false"),
        ("IsDeliveryReceiptRequested", "true"),
        ("InternetMessageId", "&lt;2@x>"),
        ("InReplyTo", "&lt;3@x>"),
        ("References", "&lt;4@x>"),
        ("ConversationTopic", "Other"),
        ("ConversationIndex", "AQID"),
    ] {
        anna.ok(&update(&id, &set_field(name, value))).await;
        let item = anna.get_item(&id, mime).await;
        assert_eq!(item.get(name), value.replace("&lt;", "<"));
        assert_eq!(item.get("MimeContent"), before);
    }
}

#[tokio::test]
async fn subclass_of_an_item_is_read_back() {
    let TestServer { anna, .. } = &TestServer::new().await;
    for item in [EVENT, TASK, CONTACT, DRAFT, NOTE] {
        let id = create(anna, item).await;
        let base = anna.get_item(&id, "").await.get("ItemClass");
        for class in [format!("{base}.Order"), base] {
            anna.ok(&update(&id, &set_field("ItemClass", &class))).await;
            assert_eq!(anna.get_item(&id, "").await.get("ItemClass"), class);
            assert_eq!(values(anna, &id, &["0x001A String"]).await, [class]);
        }
    }
}

#[tokio::test]
async fn fields_without_a_place_in_the_item_are_read_back() {
    let TestServer { anna, .. } = &TestServer::new().await;
    for (item, name, value, invalid) in [
        (TASK, "Culture", "de-CH", "de CH"),
        (DRAFT, "IsResponseRequested", "true", "maybe"),
        (CONTACT, "FileAsMapping", "LastCommaFirst", "Last"),
        (CONTACT, "PostalAddressIndex", "Home", "Work"),
        (CONTACT, "ReminderIsSet", "true", "maybe"),
        (CONTACT, "ReminderDueBy", TIME, "soon"),
    ] {
        let id = create(anna, item).await;
        anna.ok(&update(&id, &set_field(name, value))).await;
        let refused = anna.call(&update(&id, &set_field(name, invalid))).await;
        assert_eq!(refused.codes(), ["ErrorInvalidRequest"], "{name}");
        assert_eq!(anna.get_item(&id, "").await.get(name), value);
    }
}

#[tokio::test]
async fn long_values_that_are_only_displayed_are_shortened() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let category = |name: String| format!("<t:String>{name}</t:String>");
    for (item, name, value, element, expected) in [
        (EVENT, "When", "After lunch".to_owned(), "When", "After lunch".to_owned()),
        (EVENT, "When", "ä".repeat(200), "When", "ä".repeat(127)),
        (DRAFT, "Categories", category("a".repeat(129)), "String", "a".repeat(128)),
        (DRAFT, "Categories", category("ä".repeat(30)), "String", "ä".repeat(21)),
    ] {
        let id = create(anna, item).await;
        anna.ok(&update(&id, &set_field(name, &value))).await;
        assert_eq!(anna.get_item(&id, "").await.get(element), expected);
    }
}
