//! Tests calendar items. In 2097, 25 March is a Monday, and the clocks in Europe change on 31 March.

mod attachments;
mod conflicts;
mod content;
mod meetings;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Share, ShareAccess};
use posthouse_items::Class;
use posthouse_net::xml::Element;

use crate::support::{Descendants, TestServer, TestUser, envelope};

const MIME: &str = "<t:FieldURI FieldURI='item:MimeContent'/>";
const HOUR: &str = "<t:Start>2097-03-25T08:00:00Z</t:Start><t:End>2097-03-25T09:00:00Z</t:End>";
const BERLIN: &str = "<t:StartTimeZone Id='W. Europe Standard Time'/>";
const SERIES: &str = "DTSTART;TZID=Europe/Berlin:20970325T090000\nDURATION:PT1H\nSUMMARY:Team\n\
    RRULE:FREQ=WEEKLY;COUNT=4\nX-OWN;x-p=\"a:b\":kept\n";

fn object(lines: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:e1\n{lines}END:VEVENT\nEND:VCALENDAR\n"
    )
    .replace('\n', "\r\n")
}

/// Stores an event as a CalDAV client does, and returns its id.
async fn put(user: &TestUser, lines: &str) -> String {
    user.put_object(Class::Calendar, "e1.ics", &object(lines)).await;
    user.object_id(Class::Calendar, "e1.ics").await
}

async fn stored(user: &TestUser) -> String {
    user.objects(Class::Calendar).await.concat()
}

fn create(attributes: &str, fields: &str) -> String {
    format!(
        "<CreateItem {attributes}><Items><t:CalendarItem>{fields}</t:CalendarItem></Items></CreateItem>"
    )
}

/// `fields` are elements. One that is only a name is deleted.
fn update(attributes: &str, id: &str, fields: &[&str]) -> String {
    let change = |field: &&str| match field
        .strip_prefix("<t:")
        .and_then(|rest| rest.split([' ', '>']).next())
    {
        Some(name) => format!(
            "<t:SetItemField><t:FieldURI FieldURI='calendar:{name}'/>\
             <t:CalendarItem>{field}</t:CalendarItem></t:SetItemField>"
        ),
        None => format!(
            "<t:DeleteItemField><t:FieldURI FieldURI='calendar:{field}'/></t:DeleteItemField>"
        ),
    };
    let updates: String = fields.iter().map(change).collect();
    format!(
        "<UpdateItem {attributes}><ItemChanges><t:ItemChange>{id}<t:Updates>{updates}</t:Updates>\
         </t:ItemChange></ItemChanges></UpdateItem>"
    )
}

fn get(id: &str) -> String {
    format!("<GetItem><ItemIds>{id}</ItemIds></GetItem>")
}

fn act(disposition: &str, action: &str, id: &str, more: &str) -> String {
    let id = id.replace("AssociatedCalendarItemId", "ItemId").replace("ItemId", "ReferenceItemId");
    format!(
        "<CreateItem MessageDisposition='{disposition}'><Items><t:{action}>{more}{id}</t:{action}>\
         </Items></CreateItem>"
    )
}

fn nth(id: &str, index: usize) -> String {
    let id = id.replace("ItemId Id", "OccurrenceItemId RecurringMasterId");
    id.replace("/>", &format!(" InstanceIndex='{index}'/>"))
}

fn in_zone(name: &str, operation: &str) -> String {
    let context =
        format!("<t:TimeZoneContext><t:TimeZoneDefinition Id='{name}'/></t:TimeZoneContext>");
    envelope(if name.is_empty() { "" } else { &context }, operation)
}

fn mime(item: &Element) -> String {
    String::from_utf8(STANDARD.decode(item.get("MimeContent")).unwrap()).unwrap()
}

#[track_caller]
fn assert_fields(item: &Element, expected: &[(&str, &str)]) {
    for (name, value) in expected {
        assert_eq!(item.get(name), *value, "{name} in {}", item.to_xml());
    }
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "no {part} in {text}"));
}

#[tokio::test]
async fn created_item_is_read_back_as_the_users_own() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let fields = format!(
        "<t:Subject>a; b&#10;END:VEVENT</t:Subject><t:Sensitivity>Personal</t:Sensitivity>\
         <t:Body BodyType='HTML'>&lt;p>1 &amp;lt; 2&lt;/p></t:Body><t:Categories><t:String>Red\
         </t:String></t:Categories><t:ReminderMinutesBeforeStart>10</t:ReminderMinutesBeforeStart>\
         {HOUR}<t:LegacyFreeBusyStatus>OOF</t:LegacyFreeBusyStatus><t:Location>Hall</t:Location>{BERLIN}"
    );
    let id = anna.ok(&create("", &fields)).await.id("ItemId");
    let item = anna.get_item(&id, "<t:FieldURI FieldURI='item:TextBody'/>").await;
    #[rustfmt::skip]
    assert_fields(&item, &[
        ("Subject", "a; b\nEND:VEVENT"), ("Sensitivity", "Personal"), ("TextBody", "1 < 2"),
        ("Body", "<p>1 &lt; 2</p>"),
        ("String", "Red"), ("ReminderIsSet", "true"), ("ReminderMinutesBeforeStart", "10"),
        ("Start", "2097-03-25T08:00:00Z"), ("Duration", "PT1H"), ("LegacyFreeBusyStatus", "OOF"),
        ("Location", "Hall"), ("CalendarItemType", "Single"), ("TimeZone", "W. Europe Standard Time"),
        // Without these, Outlook for Mac takes the event for another person's.
        ("AppointmentState", "0"), ("IsMeeting", "false"), ("IsCancelled", "false"),
        ("MyResponseType", "Organizer"),
    ]);
    let shape = "<GetItem><ItemShape><t:BodyType>HTML</t:BodyType><t:MaximumBodySize>6\
                 </t:MaximumBodySize></ItemShape>";
    assert_eq!(anna.ok(&get(&id).replace("<GetItem>", shape)).await.get("Body"), "<p>1 &");
}

#[tokio::test]
async fn link_in_an_html_body_is_stored_with_its_target() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let body = "<t:Body BodyType='HTML'>&lt;a href='https://x.test/j/42'>Join&lt;/a></t:Body>";
    anna.ok(&create("", &format!("{body}{HOUR}"))).await;
    assert_contains(&stored(anna).await, &["DESCRIPTION:Join <https://x.test/j/42>"]);
}

#[tokio::test]
async fn update_changes_only_the_named_properties() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let more = "LOCATION:Hall\nCONFERENCE:https://example.org/m\nBEGIN:VALARM\nACTION:AUDIO\n\
                TRIGGER:-PT5M\nDURATION:PT1M\nREPEAT:2\nEND:VALARM\n";
    let id = put(anna, &format!("{SERIES}{more}")).await;
    let (before, item) = (stored(anna).await, anna.get_item(&id, MIME).await);
    assert_contains(&mime(&item), &["DURATION:PT1M", "X-OWN;x-p=\"a:b\":kept"]);
    let same = ["Start", "End", "Body", "ReminderIsSet", "Recurrence", "StartTimeZone"];
    let same = same.map(|name| {
        let path = format!("<t:FieldURI FieldURI='calendar:{name}'/>");
        format!(
            "<t:SetItemField>{path}<t:CalendarItem>{}</t:CalendarItem></t:SetItemField>",
            item.id(name)
        )
    });
    anna.ok(&update("", &id, &[]).replace("<t:Updates>", &format!("<t:Updates>{}", same.concat())))
        .await;
    assert_eq!(stored(anna).await, before);

    // Outlook for Mac takes every property in the response for a change.
    let response = anna.ok(&update("", &id, &["<t:Subject>New</t:Subject>", "Location"])).await;
    assert_eq!(response.find("CalendarItem").children().count(), 1);
    let after = stored(anna).await;
    let lost: Vec<_> = before.lines().filter(|line| !after.contains(line)).collect();
    assert_eq!(lost, ["SUMMARY:Team", "LOCATION:Hall"]);
    // Evolution names only the start if the end stays.
    anna.ok(&update("", &id, &["<t:Start>2097-03-25T07:30:00Z</t:Start>"])).await;
    assert_eq!(anna.get_item(&id, "").await.get("End"), "2097-03-25T09:00:00Z");
}

#[tokio::test]
async fn time_without_an_offset_is_in_the_stated_zone() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, SERIES).await;
    let berlin = anna.get_item(&id, "<t:FieldURI FieldURI='calendar:MeetingTimeZone'/>").await;
    let custom = |name| berlin.id(name).replace("W. Europe Standard Time", "Custom");
    let evolution = |name| {
        format!(
            "<t:ExtendedProperty><t:ExtendedFieldURI DistinguishedPropertySetId='PublicStrings' \
             PropertyName='EvolutionEWSStartTimeZone' PropertyType='String'/>\
             <t:Value>{name}</t:Value></t:ExtendedProperty>{BERLIN}"
        )
    };
    for (header, zone, line) in [
        ("Tokyo Standard Time", BERLIN.to_owned(), ";TZID=Europe/Berlin:20970701T090000"),
        ("Tokyo Standard Time", String::new(), ";TZID=Asia/Tokyo:20970701T090000"),
        ("", String::new(), ":20970701T090000Z"),
        ("", custom("StartTimeZone"), ";TZID=Europe/Berlin:20970701T090000"),
        ("", custom("MeetingTimeZone"), ";TZID=Europe/Berlin:20970701T090000"),
        ("", evolution("Europe/Zurich"), ";TZID=Europe/Zurich:20970701T090000"),
        ("", evolution("Asia/Tokyo"), ";TZID=Europe/Berlin:20970701T090000"),
    ] {
        let request = create("", &format!("<t:Start>2097-07-01T09:00:00</t:Start>{zone}"));
        let id = anna.post(in_zone(header, &request)).await.1.id("ItemId");
        assert_contains(&mime(&anna.get_item(&id, MIME).await), &[&format!("DTSTART{line}")]);
    }
}

#[tokio::test]
async fn all_day_item_keeps_its_date_in_every_zone() {
    let TestServer { anna, .. } = &TestServer::new().await;
    for (header, start, end) in [
        ("", "25T00:00:00", "26T00:00:00"),
        ("", "25T00:00:00+14:00", "26T00:00:00+14:00"),
        ("", "24T11:00:00Z", "25T11:00:00Z"),
        ("", "25T07:00:00Z", "26T07:00:00Z"),
        ("UTC-11", "25T11:00:00Z", "26T11:00:00Z"),
        ("Tokyo Standard Time", "25T00:00:00Z", "25T23:59:59Z"),
        ("Tokyo Standard Time", "25T14:00:00", "25T15:00:00"),
    ] {
        let fields = format!(
            "<t:Start>2097-03-{start}</t:Start><t:End>2097-03-{end}</t:End>\
             <t:IsAllDayEvent>true</t:IsAllDayEvent>"
        );
        let id = anna.post(in_zone(header, &create("", &fields))).await.1.id("ItemId");
        let dates = ["DTSTART;VALUE=DATE:20970325\r", "DTEND;VALUE=DATE:20970326\r"];
        assert_contains(&mime(&anna.get_item(&id, MIME).await), &dates);
    }
    let id = put(anna, "DTSTART;VALUE=DATE:20970325\nRRULE:FREQ=DAILY\n").await;
    for (zone, start) in [("Tokyo Standard Time", "25T15"), ("Pacific Standard Time", "26T07")] {
        let (item, start) = (
            anna.post(in_zone(zone, &get(&nth(&id, 2)))).await.1,
            format!("2097-03-{start}:00:00Z"),
        );
        assert_fields(&item, &[("Start", &start), ("OriginalStart", &start), ("TimeZone", zone)]);
    }
}

#[tokio::test]
async fn every_pattern_is_stored_and_returned() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let xml = |name: &str, text: &str| format!("<t:{name}>{text}</t:{name}>");
    let days = |days, index| xml("DaysOfWeek", days) + &xml("DayOfWeekIndex", index);
    let (every, may) = (xml("Interval", "2"), xml("Month", "May"));
    let weekly =
        every.clone() + &xml("DaysOfWeek", "Monday Friday") + &xml("FirstDayOfWeek", "Sunday");
    let count = ("Numbered", xml("NumberOfOccurrences", "3"));
    for (kind, pattern, (range, end), last) in [
        ("Daily", every.clone(), ("EndDate", xml("EndDate", "2097-04-02Z")), "2097-04-01T07"),
        ("Weekly", weekly, count.clone(), "2097-04-12T07"),
        (
            "AbsoluteMonthly",
            every.clone() + &xml("DayOfMonth", "31"),
            count.clone(),
            "2097-07-31T07",
        ),
        (
            "RelativeMonthly",
            every.clone() + &days("Weekday", "Last"),
            count.clone(),
            "2097-07-31T07",
        ),
        ("AbsoluteYearly", xml("DayOfMonth", "1") + &may, count.clone(), "2099-05-01T07"),
        ("RelativeYearly", days("Friday", "First") + &may, count.clone(), "2099-05-01T07"),
    ] {
        let range =
            xml(&format!("{range}Recurrence"), &(xml("StartDate", "2097-03-26+01:00") + &end));
        let kind = format!("{kind}Recurrence");
        let fields =
            format!("{HOUR}{}{BERLIN}", xml("Recurrence", &(xml(&kind, &pattern) + &range)));
        let item = anna.get_item(&anna.ok(&create("", &fields)).await.id("ItemId"), "").await;
        let returned = item.find(&kind).children().map(|one| xml(one.name.parts().1, &one.text()));
        assert_eq!(returned.collect::<String>(), pattern);
        assert_eq!(item.find("LastOccurrence").get("Start"), format!("{last}:00:00Z"), "{kind}");
    }
    let id = put(anna, "DTSTART:20970325T080000Z\nRRULE:FREQ=YEARLY;INTERVAL=2\n").await;
    assert_eq!(
        anna.get_item(&id, "").await.find("AbsoluteMonthlyRecurrence").get("Interval"),
        "24"
    );
}

#[tokio::test]
async fn occurrences_are_changed_and_deleted_by_index() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, SERIES).await;
    let second = anna.get_item(&nth(&id, 2), "").await;
    assert_fields(
        &second,
        &[("Start", "2097-04-01T07:00:00Z"), ("CalendarItemType", "Occurrence")],
    );
    let later = ["<t:Start>2097-04-02T10:00:00Z</t:Start>", "<t:End>2097-04-02T11:00:00Z</t:End>"];
    anna.ok(&update("", &nth(&id, 2), &later)).await;
    let first = anna.get_item(&nth(&id, 1), "").await.id("ItemId");
    anna.ok(&act("SendOnly", "CancelCalendarItem", &first, "")).await;

    let master = anna.get_item(&id, MIME).await;
    assert_eq!(master.get("CalendarItemType"), "RecurringMaster");
    assert_eq!(master.find("DeletedOccurrences").texts("Start"), ["2097-03-25T08:00:00Z"]);
    assert_eq!(master.find("FirstOccurrence").get("Start"), "2097-04-02T10:00:00Z");
    // Evolution reads the first component of each item, and shows it as free without the status.
    #[rustfmt::skip]
    assert_contains(mime(&master).split("END:VEVENT").next().unwrap(), &[
        "TZID:Europe/Berlin", "RRULE:FREQ=WEEKLY", "EXDATE;TZID=Europe/Berlin:20970325T090000",
        "X-MICROSOFT-CDO-BUSYSTATUS:BUSY",
    ]);
    let exception = anna.get_item(&master.find("ModifiedOccurrences").id("ItemId"), MIME).await;
    assert_fields(
        &exception,
        &[("CalendarItemType", "Exception"), ("OriginalStart", "2097-04-01T07:00:00Z")],
    );
    let lines = ["RECURRENCE-ID;TZID=Europe/Berlin:20970401T090000", "20970402T120000", "X-OWN"];
    assert_contains(&mime(&exception), &lines);
    assert_eq!(mime(&exception).matches("BEGIN:VEVENT").count(), 1);
    let codes = anna.call(&get(&[1, 0, 5].map(|index| nth(&id, index)).concat())).await.codes();
    let outside = "ErrorCalendarOccurrenceIndexIsOutOfRecurrenceRange";
    assert_eq!(codes, ["ErrorItemNotFound", outside, outside]);
}

#[tokio::test]
async fn approximated_series_has_the_same_dates_in_fields_and_mime_content() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, "DTSTART:20970325T080000Z\nRDATE:20970408T080000Z\nSUMMARY:Team\n").await;
    let item = anna.get_item(&id, MIME).await;
    assert_eq!(item.find("DeletedOccurrences").texts("Start"), ["2097-04-01T08:00:00Z"]);
    assert_contains(&mime(&item), &["RRULE:FREQ=WEEKLY", "EXDATE:20970401T080000Z"]);
    let codes = anna.call(&update("", &id, &["Recurrence"])).await.codes();
    assert_eq!(codes, ["ErrorCalendarInvalidRecurrence"]);
    anna.ok(&update("", &nth(&id, 3), &["<t:Subject>Last</t:Subject>"])).await;
    assert_contains(&stored(anna).await, &["RECURRENCE-ID:20970408T080000Z", "RDATE:"]);
}

#[tokio::test]
async fn mime_content_is_stored_and_invalid_items_are_refused() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let content = |text: &str| format!("<t:MimeContent>{}</t:MimeContent>", STANDARD.encode(text));
    for (fields, code) in [
        (content("tea"), "ErrorMimeContentInvalid"),
        (String::new(), "ErrorInvalidRequest"),
        (HOUR.replace("T09", "T07"), "ErrorCalendarEndDateIsEarlierThanStartDate"),
        (format!("{HOUR}<t:StartTimeZone Id='Mars'/>"), "ErrorTimeZone"),
        (format!("{HOUR}<t:Recurrence/>"), "ErrorCalendarInvalidRecurrence"),
        (format!("{HOUR}<t:Resources><t:Attendee/></t:Resources>"), "ErrorInvalidRecipients"),
        (
            format!("<t:Attachments><t:FileAttachment/></t:Attachments>{HOUR}"),
            "ErrorInvalidRequest",
        ),
        (content(&object(SERIES)), "NoError"),
    ] {
        assert_eq!(anna.call(&create("", &fields)).await.codes(), [code]);
    }
    assert_eq!(stored(anna).await, object(SERIES));
}

#[tokio::test]
async fn shared_calendar_hides_private_events_and_needs_the_right_to_write() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let id = put(anna, &format!("{SERIES}CLASS:PRIVATE\nDESCRIPTION:Team\n")).await;
    let before = stored(anna).await;
    let folder = "<SavedItemFolderId><t:DistinguishedFolderId Id='calendar'><t:Mailbox><t:EmailAddress>\
        anna@example.test</t:EmailAddress></t:Mailbox></t:DistinguishedFolderId></SavedItemFolderId><Items>";
    for (access, created) in
        [(ShareAccess::Read, "ErrorAccessDenied"), (ShareAccess::Write, "NoError")]
    {
        let calendar = anna.object_folder(Class::Calendar).await.view.folder.id.0;
        server.change(Share::set(anna.id, calendar, ben.id, Some(access))).await;
        let item = ben.get_item(&nth(&id, 2), MIME).await;
        assert!(item.get("Subject") == "Busy" && !(item.to_xml() + &mime(&item)).contains("Team"));
        for request in [
            update("", &id, &["Subject"]),
            act("SendOnly", "CancelCalendarItem", &id, ""),
            act("SendOnly", "CancelCalendarItem", &item.id("ItemId"), ""),
            act("SendOnly", "AcceptItem", &id, ""),
        ] {
            assert_eq!(ben.call(&request).await.codes(), ["ErrorAccessDenied"]);
        }
        assert_eq!(stored(anna).await, before);
        assert_eq!(ben.call(&create("", HOUR).replace("<Items>", folder)).await.codes(), [created]);
    }
}

#[tokio::test]
async fn server_time_zones_are_listed_and_defined() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let all = anna.ok("<GetServerTimeZones ReturnFullTimeZoneData='false'/>").await;
    assert!(all.all("TimeZoneDefinition").len() > 100 && all.all("Periods").is_empty());
    let request = |ids: &[&str]| {
        let ids: String = ids.iter().map(|id| format!("<t:Id>{id}</t:Id>")).collect();
        format!("<GetServerTimeZones><Ids>{ids}</Ids></GetServerTimeZones>")
    };
    // Evolution names the zones of the start and the end, even if they are the same.
    let zones = anna.ok(&request(&["Tokyo Standard Time", "Tokyo Standard Time", "UTC"])).await;
    let biases: Vec<_> =
        zones.all("Period").iter().map(|one| one.attribute("Bias").unwrap()).collect();
    assert_eq!(biases, ["-PT9H", "PT0S"]);
    assert_eq!(anna.call(&request(&["Mars"])).await.codes(), ["ErrorTimeZone"]);
}

#[tokio::test]
async fn calendar_view_lists_occurrences_in_the_days_of_the_client() {
    let TestServer { anna, .. } = &TestServer::new().await;
    put(anna, &format!("{SERIES}EXDATE:20970408T070000Z\n")).await;
    let day = object("DTSTART;VALUE=DATE:20970402\n").replace("e1", "e2");
    anna.put_object(Class::Calendar, "e2.ics", &day).await;
    let request = "<FindItem Traversal='Shallow'><CalendarView StartDate='2097-03-26T00:00:00Z' \
        EndDate='2097-04-15T07:00:00Z'/><ParentFolderIds><t:DistinguishedFolderId Id='calendar'/>\
        </ParentFolderIds></FindItem>";
    let found = anna.post(in_zone("Tokyo Standard Time", request)).await.1;
    assert_eq!(found.texts("Start"), ["2097-04-01T07:00:00Z", "2097-04-01T15:00:00Z"]);
}

#[tokio::test]
async fn delete_item_removes_an_occurrence_or_the_series() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, SERIES).await;
    let delete = |id: &str| {
        format!("<DeleteItem DeleteType='HardDelete'><ItemIds>{id}</ItemIds></DeleteItem>")
    };
    anna.ok(&delete(&nth(&id, 2))).await;
    assert_contains(&stored(anna).await, &["EXDATE;TZID=Europe/Berlin:20970401T090000"]);
    anna.ok(&delete(&id)).await;
    assert_eq!(stored(anna).await, "");
}

#[tokio::test]
async fn concurrent_updates_both_take_effect() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, SERIES).await;
    let overwrite = "ConflictResolution='AlwaysOverwrite'";
    let location = update(overwrite, &id, &["<t:Location>Hall</t:Location>"]);
    let subject = update(overwrite, &id, &["<t:Subject>Tea</t:Subject>"]);
    tokio::join!(anna.ok(&location), anna.ok(&subject));
    assert_contains(&stored(anna).await, &["LOCATION:Hall", "SUMMARY:Tea"]);
}
