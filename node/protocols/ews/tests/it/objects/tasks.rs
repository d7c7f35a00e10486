//! Tasks, and the dates that they have in common with contacts.

use posthouse_directory::{Account, Actor, Change, Preferences};
use posthouse_documents::MailboxDocuments;

use super::*;

#[tokio::test]
async fn dates_keep_their_day_in_every_time_zone() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let (task, contact) = (create(anna, "<t:Task/>").await, create(anna, "<t:Contact/>").await);
    let neutral = "07T11:59:00Z";
    for (zone, sent, due, birthday) in [
        // Evolution sends a birthday as midnight in UTC, and a due date as local midnight.
        ("", "07T00:00:00Z", neutral, neutral),
        ("", "06T22:00:00Z", neutral, neutral),
        ("", "06T18:30:00Z", neutral, neutral),
        ("", "07T10:00:00Z", neutral, neutral),
        ("", "07T19:12:31Z", neutral, neutral),
        ("", "07T00:00:00+13:00", neutral, neutral),
        ("", "08T00:59:00+13:00", neutral, neutral),
        ("", "07T23:00:00", neutral, neutral),
        ("Tonga Standard Time", "06T11:00:00Z", "07T00:00:00+13:00", "07T10:59:00Z"),
        ("Pacific Standard Time", "08T03:00:00Z", "07T00:00:00-07:00", neutral),
    ] {
        for (id, class, name, line, expected) in [
            (&task, Class::Tasks, "DueDate", "DUE;VALUE=DATE:20270607", due),
            (&contact, Class::Contacts, "Birthday", "BDAY:2027-06-07", birthday),
        ] {
            anna.ok(&update(id, &delete(name))).await;
            in_zone(anna, zone, &update(id, &set(name, &format!("2027-06-{sent}")))).await;
            let content = stored(anna, class).await;
            assert!(content.contains(line), "{sent}: {content}");
            let read = in_zone(anna, zone, &retrieval(id, "")).await;
            assert_eq!(read.get(name), format!("2027-06-{expected}"));
        }
    }
}

#[tokio::test]
async fn dates_are_in_the_zone_that_the_user_has_chosen() {
    let server = TestServer::new().await;
    // Each time that is sent or stored is on 7 June only in the user's zone.
    for (user, zone, sent, timed, returned) in [
        (&server.anna, "Pacific/Tongatapu", "06T11:00:00Z", "06T200000Z", "07T10:59:00Z"),
        (&server.ben, "America/Los_Angeles", "08T00:30:00Z", "08T030000Z", "07T11:59:00Z"),
    ] {
        let chosen = Preferences([("timeZone".into(), zone.into())].into_iter().collect());
        let documents = MailboxDocuments::new(&server.directory, &server.stores, user.id);
        documents.change(Actor::Account(user.id), Change::put(user.id, &chosen)).await.unwrap();

        let task = format!("<t:Task><t:DueDate>2027-06-{sent}</t:DueDate></t:Task>");
        let created = create(user, &task).await;
        let content = stored(user, Class::Tasks).await;
        assert!(content.contains("DUE;VALUE=DATE:20270607"), "{zone}: {content}");
        let timed = put(user, Class::Tasks, "timed", &format!("DUE:202706{timed}")).await;
        for id in [created, timed] {
            let read = user.get_item(&id, "").await;
            assert_eq!(read.get("DueDate"), format!("2027-06-{returned}"), "{zone}");
        }
    }
}

#[tokio::test]
async fn task_that_is_due_in_the_afternoon_keeps_its_day() {
    let TestServer { anna, .. } = &TestServer::new().await;
    create(anna, "<t:Task><t:DueDate>2027-06-07T14:00:00Z</t:DueDate></t:Task>").await;
    assert!(stored(anna, Class::Tasks).await.contains("DUE;VALUE=DATE:20270607"));
}

#[tokio::test]
async fn status_and_percentage_follow_each_other() {
    let server = TestServer::new().await;
    let (anna, id) = (&server.anna, create(&server.anna, "<t:Task/>").await);
    let (status, percent) = (|to| set("Status", to), |to| set("PercentComplete", to));
    for (changes, expected) in [
        (percent("40.0"), ["InProgress", "40"]),
        (status("WaitingOnOthers"), ["WaitingOnOthers", "40"]),
        (status("Deferred"), ["Deferred", "40"]),
        // Evolution sends both properties, whichever the user has changed.
        (percent("40") + &status("Completed"), ["Completed", "100"]),
        (percent("100") + &status("NotStarted"), ["NotStarted", "0"]),
        (percent("100") + &status("NotStarted"), ["Completed", "100"]),
        (delete("CompleteDate"), ["NotStarted", "0"]),
        (set("CompleteDate", "2027-06-07T10:00:00Z"), ["Completed", "100"]),
    ] {
        anna.ok(&update(&id, &changes)).await;
        let read = anna.get_item(&id, "").await;
        assert_eq!(["Status", "PercentComplete"].map(|name| read.get(name)), expected, "{changes}");
    }
    let content = stored(anna, Class::Tasks).await;
    assert!(content.contains("COMPLETED:20270607T100000Z") && !content.contains("X-"), "{content}");
}

#[tokio::test]
async fn completion_moves_a_recurring_task_until_its_series_ends() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    for (pattern, next) in [
        ("DailyRecurrence", "2027-02-02"),
        ("DailyRegeneration", "2027-02-12"),
        ("WeeklyRegeneration", "2027-02-24"),
        ("MonthlyRegeneration", "2027-04-10"),
        ("YearlyRegeneration", "2029-02-10"),
    ] {
        let task = format!(
            "<t:Task><t:Importance>High</t:Importance><t:ReminderIsSet>true</t:ReminderIsSet>\
             <t:ReminderDueBy>2027-01-31T08:00:00Z</t:ReminderDueBy>\
             <t:DueDate>2027-01-31T00:00:00Z</t:DueDate><t:Recurrence><t:{pattern}>\
             <t:Interval>2</t:Interval></t:{pattern}><t:NumberedRecurrence>\
             <t:StartDate>2027-01-31Z</t:StartDate><t:NumberOfOccurrences>2</t:NumberOfOccurrences>\
             </t:NumberedRecurrence></t:Recurrence></t:Task>"
        );
        let id = create(anna, &task).await;
        let (before, read) = (stored(anna, Class::Tasks).await, anna.get_item(&id, "").await);
        anna.ok(&returned(&id, &read)).await;
        assert_eq!(stored(anna, Class::Tasks).await, before);
        for status in ["NotStarted", "Completed"] {
            anna.ok(&update(&id, &set("CompleteDate", "2027-02-10T10:00:00Z"))).await;
            let read = anna.get_item(&id, "").await;
            assert_eq!(["Status", "Importance"].map(|name| read.get(name)), [status, "High"]);
            assert_eq!(read.find(pattern).get("Interval"), "2");
            assert_eq!(read.get("DueDate"), format!("{next}T11:59:00Z"));
            assert_eq!(read.get("ReminderDueBy"), format!("{next}T08:00:00Z"));
        }
        anna.ok(&update(&id, &(delete("Recurrence") + &set("ReminderIsSet", "false")))).await;
        let content = stored(anna, Class::Tasks).await;
        assert!(["RRULE", "X-", "VALARM"].iter().all(|name| !content.contains(name)), "{content}");
    }
}

#[tokio::test]
async fn editor_neither_sees_nor_removes_the_reminder() {
    let server = TestServer::new().await;
    let lines = "DUE;VALUE=DATE:20270607\nBEGIN:VALARM\nACTION:DISPLAY\nTRIGGER:PT1H\nEND:VALARM";
    let id = put(&server.anna, Class::Tasks, "t", lines).await;
    share(&server, Class::Tasks, ShareAccess::Write).await;
    let (before, read) =
        (stored(&server.anna, Class::Tasks).await, server.ben.get_item(&id, "").await);
    assert_eq!(read.get("ReminderIsSet"), "false");
    server.ben.ok(&returned(&id, &read)).await;
    assert_eq!(stored(&server.anna, Class::Tasks).await, before);
}

#[tokio::test]
async fn editors_copy_has_his_personal_reminder() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let lines = "DUE;VALUE=DATE:20270607\nBEGIN:VALARM\nACTION:DISPLAY\nTRIGGER:PT1H\nEND:VALARM";
    let id = put(anna, Class::Tasks, "t", lines).await;
    share(&server, Class::Tasks, ShareAccess::Write).await;
    let (service, viewer) = (&ben.session.service.calendar, ben.session.account());
    let owner: &Account = anna.session.account();
    let access = server.directory.mailbox_access(ben.id, anna.id).unwrap();
    let folder = anna.object_folder(Class::Tasks).await.view.folder.clone();
    let all = service.shared_folders(owner, viewer).await.unwrap();
    let view = service.mount_view(viewer, (owner, &access), &folder, &all).unwrap();
    let edited = stored(anna, Class::Tasks).await.replace("PT1H", "PT2H");
    service.set_personal_alarms(&view, edited.into()).await.unwrap();

    let to = "<ToFolderId><t:DistinguishedFolderId Id='tasks'/></ToFolderId>";
    ben.ok(&format!("<CopyItem>{to}<ItemIds>{id}</ItemIds></CopyItem>")).await;
    let copy = stored(ben, Class::Tasks).await;
    assert!(copy.contains("PT2H") && !copy.contains("PT1H"), "{copy}");
}
