//! Contacts, groups, tasks and notes.

use posthouse_exchange::{
    appointment::Sensitivity,
    contact::{AddressKind, AddressPart, Contact, Field, GroupMember, PhoneKind, group_members},
    note::Note,
    recurrence::date_of,
    task::{Task, TaskStatus},
};
use posthouse_groupware::{Card, TimeZones};

use crate::mock::{Exchange, mailbox};

fn local_date(set: &str, id: u32, date: &str) -> String {
    format!(
        "<t:ExtendedProperty><t:ExtendedFieldURI DistinguishedPropertySetId='{set}' PropertyId='{id}' \
         PropertyType='SystemTime'/><t:Value>{date}T00:00:00Z</t:Value></t:ExtendedProperty>"
    )
}

fn emails(first: &str, second: &str) -> String {
    format!(
        "<t:EmailAddresses><t:Entry Key='EmailAddress1'>{first}</t:Entry><t:Entry Key='EmailAddress2'>{second}\
         </t:Entry></t:EmailAddresses>"
    )
}

#[tokio::test]
async fn a_contact_keeps_its_fields_and_its_photo() {
    let server = Exchange::start().await;
    let photo = "<t:FileAttachment><t:AttachmentId Id='photo'/><t:Name>ContactPicture.jpg</t:Name><t:IsContactPhoto>true</t:IsContactPhoto>";
    let properties = format!(
        "<t:Subject>Ida Holm</t:Subject><t:Sensitivity>Private</t:Sensitivity><t:Body BodyType='Text'>Likes tea; no milk</t:Body>\
         <t:Attachments>{photo}</t:FileAttachment><t:FileAttachment><t:AttachmentId Id='cv'/><t:Name>cv.pdf</t:Name>\
         <t:IsContactPhoto>false</t:IsContactPhoto></t:FileAttachment></t:Attachments><t:Categories><t:String>Key</t:String>\
         </t:Categories><t:FileAs>Holm, Ida</t:FileAs><t:DisplayName>Dr Ida Holm</t:DisplayName><t:GivenName>Ida</t:GivenName>\
         <t:CompleteName><t:Title>Dr</t:Title></t:CompleteName>{}<t:PhysicalAddresses><t:Entry Key='Home'><t:City>Lund</t:City>\
         </t:Entry></t:PhysicalAddresses><t:PhoneNumbers><t:Entry Key='MobilePhone'>+46 1</t:Entry><t:Entry Key='HomeFax'/>\
         <t:Entry Key='IPPhone'>77</t:Entry></t:PhoneNumbers><t:Companies><t:String/></t:Companies><t:Mileage>12</t:Mileage><t:Surname>Holm</t:Surname>",
        emails("/o=Example/cn=ida", "/o=Example/cn=gone")
    );
    server.state().add("contacts", "ida", "Contact", &properties);
    server.state().by_id.extend([
        ("photo", format!("{photo}<t:Content>/9j/4AAQ</t:Content></t:FileAttachment>")),
        ("/o=Example/cn=ida", "ida@example.test".into()),
    ]);
    let fetched = &server.fetch("contacts").await["ida"];
    let contact = Contact::read(fetched.bytes()).unwrap();
    for (field, value) in [
        (Field::FileAs, "Dr Ida Holm"),
        (Field::Title, "Dr"),
        (Field::LastName, "Holm"),
        (Field::Email(0), "ida@example.test"),
        (Field::Email(1), ""),
        (Field::Phone(PhoneKind::Mobile), "+46 1"),
        (Field::Address(AddressKind::Home, AddressPart::City), "Lund"),
        (Field::Notes, "Likes tea; no milk"),
    ] {
        assert_eq!(contact.get(field), value);
    }
    assert_eq!((contact.file_as(), &*contact.categories[0]), ("Holm, Ida", "Key"));
    assert_eq!(contact.picture.unwrap(), b"\xff\xd8\xff\xe0\0\x10");
    assert_eq!(contact.sensitivity, Sensitivity::Private);
    fetched.assert_notes(&["EmailAddress2 was left out", "IPPhone", "Mileage", "cv.pdf"]);
}

#[tokio::test]
async fn birthdays_and_due_dates_keep_their_day_in_every_zone() {
    for (sent, has_local) in [
        ("1989-12-31T15:00", false),
        ("1989-12-31T23:00", false),
        ("1990-01-01T00:00", false),
        ("1990-01-01T08:00", false),
        ("1990-01-01T11:59", false),
        ("1989-12-31T11:00", true),
    ] {
        let server = Exchange::start().await;
        let local =
            |set, id| if has_local { local_date(set, id, "1990-01-01") } else { String::new() };
        server.state().add(
            "contacts",
            "c",
            "Contact",
            &format!("{}<t:Birthday>{sent}:00Z</t:Birthday>", local("Address", 0x80de)),
        );
        server.state().add(
            "tasks",
            "t",
            "Task",
            &format!("{}<t:DueDate>{sent}:00Z</t:DueDate>", local("Task", 0x8105)),
        );
        let contact = Contact::read(server.fetch("contacts").await["c"].bytes()).unwrap();
        let task =
            Task::read(server.fetch("tasks").await["t"].bytes(), &TimeZones::default()).unwrap();
        let dates =
            [contact.birthday.unwrap().to_date().unwrap(), date_of(task.due.unwrap().local)];
        assert_eq!(dates.map(|date| date.to_string()), ["1990-01-01"; 2], "{sent}");
    }
}

#[tokio::test]
async fn a_member_refers_to_its_card_only_if_that_yields_its_address() {
    let server = Exchange::start().await;
    let member = |name, address, id: &str| {
        let id = if id.is_empty() { String::new() } else { format!("<t:ItemId Id='{id}'/>") };
        format!(
            "<t:Member>{}</t:Member>",
            mailbox(name, address).replace("</t:Mailbox>", &(id + "</t:Mailbox>"))
        )
    };
    let members = [
        member("Ida", "ida@example.org", "ida"),
        member("Ida at home", "home@example.org", "ida"),
        member("Deleted", "Old@example.org", "deleted"),
        member("Inner", "", "inner"),
        member("Ben", "/o=Example/cn=ben", ""),
        member("Left", "/o=Example/cn=gone", ""),
    ];
    let group =
        format!("<t:DisplayName>Choir</t:DisplayName><t:Members>{}</t:Members>", members.concat());
    server.state().add(
        "contacts",
        "ida",
        "Contact",
        &emails("ida@example.org", "home@example.org"),
    );
    server.state().add(
        "contacts",
        "inner",
        "DistributionList",
        "<t:DisplayName>Inner</t:DisplayName>",
    );
    server.state().add("contacts", "choir", "DistributionList", &group);
    server.state().by_id.insert("/o=Example/cn=ben", "ben@example.test".into());
    let all = server.fetch("contacts").await;
    let card = |id: &str| {
        GroupMember::Card(Card::parse(all[id].bytes()).unwrap().root().text("UID").unwrap().into())
    };
    let one_off = |name: &str, address: &str| GroupMember::OneOff {
        name: name.into(),
        address: address.into(),
    };
    let expected = [
        card("ida"),
        card("inner"),
        one_off("Ida at home", "home@example.org"),
        one_off("Deleted", "old@example.org"),
        one_off("Ben", "ben@example.test"),
    ];
    let found = group_members(all["choir"].bytes()).unwrap();
    assert!(
        found.len() == expected.len() && expected.iter().all(|one| found.contains(one)),
        "{found:?}"
    );
    all["choir"].assert_has(&["FN:Choir"]);
    all["choir"].assert_notes(&["the member Left"]);
}

#[tokio::test]
async fn tasks_and_notes_keep_their_state() {
    let server = Exchange::start().await;
    let open = "<t:Subject>Water</t:Subject><t:Sensitivity>Private</t:Sensitivity><t:Body BodyType='HTML'>&lt;b&gt;All&lt;/b&gt;</t:Body>\
        <t:ReminderDueBy>2026-03-02T07:00:00Z</t:ReminderDueBy><t:ReminderIsSet>true</t:ReminderIsSet><t:ActualWork>0</t:ActualWork>\
        <t:IsComplete>false</t:IsComplete><t:PercentComplete>25</t:PercentComplete><t:Recurrence><t:WeeklyRegeneration><t:Interval>2\
        </t:Interval></t:WeeklyRegeneration><t:NoEndRecurrence><t:StartDate>2026-03-02Z</t:StartDate></t:NoEndRecurrence>\
        </t:Recurrence><t:Status>WaitingOnOthers</t:Status><t:TotalWork>90</t:TotalWork>";
    let done = "<t:CompleteDate>2026-01-05T10:00:00Z</t:CompleteDate><t:IsComplete>true</t:IsComplete>\
        <t:PercentComplete>100</t:PercentComplete><t:Status>Completed</t:Status>";
    let note = "<t:ItemClass>IPM.StickyNote</t:ItemClass><t:Subject>Gate</t:Subject><t:Body BodyType='Text'>Gate\nleft, then up</t:Body>";
    server.state().add("tasks", "open", "Task", open);
    server.state().add("tasks", "done", "Task", done);
    server.state().add("notes", "note", "Message", note);
    let zones = TimeZones::default();
    let all = server.fetch("tasks").await;
    let task = Task::read(all["open"].bytes(), &zones).unwrap();
    assert_eq!(
        (task.status, task.percent_complete, task.sensitivity),
        (TaskStatus::WaitingOnOthers, 25, Sensitivity::Private)
    );
    assert_eq!(
        (task.regeneration.unwrap().interval, task.reminder, task.notes.trim()),
        (2, Some(1_772_434_800), "All")
    );
    all["open"].assert_has(&["<b>All</b>"]);
    all["open"].assert_notes(&["TotalWork"]);
    all["done"].assert_has(&["STATUS:COMPLETED", "COMPLETED:20260105T100000Z"]);
    let note = Note::read(server.fetch("notes").await["note"].bytes(), &zones).unwrap();
    assert_eq!((&*note.subject, &*note.text), ("Gate", "Gate\nleft, then up"));
}
