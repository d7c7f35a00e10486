//! Events on their way through EWS, CalDAV and ActiveSync. In 2097, 18 March is a Monday, and the
//! clocks in Europe change on 31 March.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use posthouse_net::xml::Element;
use posthouse_tests::{
    activesync::{
        CALENDAR, Connection, Phone, change, options,
        tags::{air_sync, base, calendar, item_operations},
        wbxml::Tag,
    },
    dav::DavClient,
    node::TestNode,
};

use super::{call, create_item, delete_item, find, id_in, item_id, update_item};

const SERIES: &str = "<t:CalendarItem><t:Subject>Team</t:Subject>\
    <t:Body BodyType='Text'>Grüße; a, b &amp; c\nSecond line</t:Body>\
    <t:Categories><t:String>Red</t:String><t:String>Sales, north</t:String></t:Categories>\
    <t:ReminderIsSet>true</t:ReminderIsSet>\
    <t:ReminderMinutesBeforeStart>10</t:ReminderMinutesBeforeStart><t:UID>series</t:UID>\
    <t:Start>2097-03-18T08:00:00Z</t:Start><t:End>2097-03-18T09:00:00Z</t:End>\
    <t:LegacyFreeBusyStatus>OOF</t:LegacyFreeBusyStatus><t:Location>Hall</t:Location>\
    <t:RequiredAttendees><t:Attendee><t:Mailbox><t:Name>Bob</t:Name>\
    <t:EmailAddress>bob@example.test</t:EmailAddress></t:Mailbox></t:Attendee></t:RequiredAttendees>\
    <t:Recurrence><t:WeeklyRecurrence><t:Interval>1</t:Interval><t:DaysOfWeek>Monday</t:DaysOfWeek>\
    </t:WeeklyRecurrence><t:NumberedRecurrence><t:StartDate>2097-03-18</t:StartDate>\
    <t:NumberOfOccurrences>5</t:NumberOfOccurrences></t:NumberedRecurrence></t:Recurrence>\
    <t:StartTimeZone Id='W. Europe Standard Time'/></t:CalendarItem>";
const ALL_DAY: &str = "<t:CalendarItem><t:Subject>Team</t:Subject>\
    <t:ReminderIsSet>true</t:ReminderIsSet>\
    <t:ReminderMinutesBeforeStart>10</t:ReminderMinutesBeforeStart><t:UID>day</t:UID>\
    <t:Start>2097-03-30T23:00:00Z</t:Start><t:End>2097-03-31T22:00:00Z</t:End>\
    <t:IsAllDayEvent>true</t:IsAllDayEvent><t:Location>Hall</t:Location>\
    <t:StartTimeZone Id='W. Europe Standard Time'/></t:CalendarItem>";
/// Lines with a property and a parameter that the server does not know.
const UNKNOWN_LINE: &str = "X-KEPT;x-a=\"b:c\":by CalDAV\r\n";
const UNKNOWN_PARAMETER: &str = "LOCATION;X-FLOOR=2:Hall\r\n";
/// The properties that any write may change.
const VOLATILE: [&str; 5] =
    ["ChangeKey", "Size", "LastModifiedTime", "DateTimeStamp", "AppointmentSequenceNumber"];

/// The texts and attributes of an item, by path.
type Fields = BTreeMap<String, String>;

fn flatten(element: &Element, prefix: &str, fields: &mut Fields) {
    let mut add = |name: &str, value: &str| {
        if !VOLATILE.contains(&name) {
            let join = |all: &mut String| *all += &format!("|{value}");
            fields.entry(format!("{prefix}{name}")).and_modify(join).or_insert(value.to_owned());
        }
    };
    element.attributes.iter().for_each(|(name, value)| add(name.parts().1, value));
    for leaf in element.children().filter(|child| child.children().next().is_none()) {
        add(leaf.name.parts().1, &leaf.text());
    }
    for child in element.children() {
        flatten(child, &format!("{prefix}{}/", child.name.parts().1), fields);
    }
}

fn get_item(client: &DavClient, id: &str) -> Result<Element> {
    let shape = "<ItemShape><t:BaseShape>AllProperties</t:BaseShape></ItemShape>";
    call(client, &format!("<GetItem>{shape}<ItemIds>{id}</ItemIds></GetItem>"))
}

fn fields_of(client: &DavClient, id: &str) -> Result<Fields> {
    let mut fields = Fields::new();
    flatten(find(&get_item(client, id)?, "CalendarItem")?, "", &mut fields);
    Ok(fields)
}

/// Returns `fields` with some values replaced.
fn with(fields: &Fields, values: &[(&str, &str)]) -> Fields {
    let values = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    fields.clone().into_iter().chain(values).collect()
}

/// Returns `fields` with another reminder. `hour` is the one that precedes the event.
fn with_reminder(fields: &Fields, minutes: u32, hour: &str) -> Fields {
    let time = format!("{hour}:{}:00Z", 60 - minutes);
    with(
        fields,
        &[("ReminderMinutesBeforeStart", &minutes.to_string()), ("ReminderNextTime", &time)],
    )
}

#[track_caller]
fn assert_fields(actual: &Fields, expected: &Fields) {
    let names = actual.keys().chain(expected.keys());
    let all = names.map(|name| (name, (actual.get(name), expected.get(name))));
    let different: BTreeMap<_, _> = all.filter(|(_, (one, other))| one != other).collect();
    assert!(different.is_empty(), "actual and expected values: {different:#?}");
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "no {part} in {text}"));
}

/// Returns the path and the unfolded text of the only event.
fn read_by_caldav(dav: &DavClient) -> Result<(String, String)> {
    let request = "<propfind xmlns='DAV:'><prop><getetag/></prop></propfind>";
    let collection = format!("/dav/cal/{}/calendar/", dav.id);
    let listing = dav.send("PROPFIND", &collection, &["Depth: 1"], request)?.text;
    let path = listing.split(['<', '>']).find(|text| text.ends_with(".ics")).context("no event")?;
    Ok((path.to_owned(), dav.send("GET", path, &[], "")?.text.replace("\r\n ", "")))
}

/// Changes the subject of the master, and adds what the server does not know.
fn change_by_caldav(dav: &DavClient, expected: &[&str]) -> Result<()> {
    let (path, text) = read_by_caldav(dav)?;
    assert_contains(&text, expected);
    let edited = text
        .replacen("SUMMARY:Team\r\n", &format!("SUMMARY:Crew\r\n{UNKNOWN_LINE}"), 1)
        .replacen("LOCATION:Hall\r\n", UNKNOWN_PARAMETER, 1);
    let response = dav.send("PUT", &path, &["Content-Type: text/calendar"], &edited)?;
    assert_eq!(response.status, 204, "{response:?}");
    Ok(())
}

/// Reads the only event with a new phone, and sends all of it back with another reminder.
fn change_by_phone(
    node: &TestNode,
    version: &'static str,
    expected: &[(&[Tag], &str)],
    reminder: u32,
) -> Result<()> {
    let connection = Connection::new(node, "anna", &format!("phone{reminder}"))?;
    let mut phone = Phone::new(Connection { version, ..connection }).provisioned()?;
    let folder = phone.id(CALENDAR);
    phone.folder_mut(&folder).parameters = vec![options(0)];
    let (id, item) = phone.sync(&folder)?.items.clone().pop_first().context("no event")?;
    for (path, value) in expected {
        assert_eq!(item.at(path).map(|one| one.as_text()), Some(*value), "{path:?} in {item:?}");
    }
    let kept = item.children().iter().filter(|field| field.tag != calendar::Reminder).cloned();
    let command = change(&id, kept.chain([calendar::Reminder.text(reminder)]));
    let response = phone.sync_once(&folder, &[command])?;
    assert!(!response.has(air_sync::Responses), "{response:?}");
    Ok(())
}

/// Changes the subject by EWS, which must leave all other lines as they are.
fn change_by_ews(client: &DavClient, id: &str) -> Result<()> {
    let (_, before) = read_by_caldav(client)?;
    update_item(client, id, "CalendarItem", &[("item:Subject", "Staff")])?;
    let (_, after) = read_by_caldav(client)?;
    assert_contains(&after, &["SUMMARY:Staff\r\n", UNKNOWN_LINE, UNKNOWN_PARAMETER]);
    let stable_lines = |text: &str| -> Vec<String> {
        let volatile = ["DTSTAMP:", "LAST-MODIFIED:", "SEQUENCE:", "X-POSTHOUSE-LAST-SENT:"];
        let lines = text.lines().filter(|line| !volatile.iter().any(|one| line.starts_with(one)));
        lines.map(str::to_owned).collect()
    };
    assert_eq!(stable_lines(&after), stable_lines(&before.replace(":Crew\r", ":Staff\r")));
    Ok(())
}

/// Creates the series, moves its second occurrence past the change of the clocks, and deletes the
/// fourth. Returns the id elements of the master and the exception.
fn create_series(client: &DavClient) -> Result<(String, String)> {
    let id = create_item(client, "calendar", SERIES)?;
    let nth =
        |index| format!("<t:OccurrenceItemId RecurringMasterId='{id}' InstanceIndex='{index}'/>");
    let times =
        [("calendar:Start", "2097-03-31T12:00:00Z"), ("calendar:End", "2097-03-31T13:30:00Z")];
    update_item(client, &nth(2), "CalendarItem", &times)?;
    delete_item(client, &nth(4))?;
    let master = get_item(client, &item_id(&id))?;
    Ok((item_id(&id), item_id(&id_in(find(&master, "ModifiedOccurrences")?, "ItemId")?)))
}

#[test]
fn a_recurring_meeting_passes_through_caldav_and_activesync_without_loss() -> Result<()> {
    let node = TestNode::start()?;
    let client = DavClient::new(&node, Vec::new(), "anna")?;
    let (master, exception) = create_series(&client)?;
    let (created, moved) = (fields_of(&client, &master)?, fields_of(&client, &exception)?);
    #[rustfmt::skip]
    assert_fields(&created, &with(&created, &[
        ("Subject", "Team"), ("Body", "Grüße; a, b & c\nSecond line"), ("Location", "Hall"),
        ("Categories/String", "Red|Sales, north"), ("ReminderMinutesBeforeStart", "10"),
        ("LegacyFreeBusyStatus", "OOF"), ("StartTimeZone/Id", "W. Europe Standard Time"),
        ("Start", "2097-03-18T08:00:00Z"), ("LastOccurrence/Start", "2097-04-15T07:00:00Z"),
        ("RequiredAttendees/Attendee/Mailbox/EmailAddress", "bob@example.test"),
        ("ModifiedOccurrences/Occurrence/OriginalStart", "2097-03-25T08:00:00Z"),
        ("ModifiedOccurrences/Occurrence/End", "2097-03-31T13:30:00Z"),
        ("DeletedOccurrences/DeletedOccurrence/Start", "2097-04-08T07:00:00Z"),
    ]));

    #[rustfmt::skip]
    change_by_caldav(&client, &[
        "DTSTART;TZID=Europe/Berlin:20970318T090000\r", "RRULE:FREQ=WEEKLY", "COUNT=5",
        "RECURRENCE-ID;TZID=Europe/Berlin:20970325T090000\r",
        "DTSTART;TZID=Europe/Berlin:20970331T140000\r",
        "EXDATE;TZID=Europe/Berlin:20970408T090000\r", "TRIGGER:-PT10M\r",
        "DESCRIPTION:Grüße\\; a\\, b & c\\nSecond line\r", "CATEGORIES:Red,Sales\\, north\r",
        ":mailto:bob@example.test\r",
    ])?;
    let on_phone: [(&[Tag], &str); 7] = [
        (&[calendar::Subject], "Crew"),
        (&[calendar::StartTime], "20970318T080000Z"),
        (&[calendar::Recurrence, calendar::Occurrences], "5"),
        (&[calendar::Categories, calendar::Category], "Red"),
        (&[calendar::Attendees, calendar::Attendee, calendar::Email], "bob@example.test"),
        (&[calendar::Exceptions, calendar::Exception, calendar::StartTime], "20970331T120000Z"),
        (&[base::Body, base::Data], "Grüße; a, b & c\nSecond line"),
    ];
    for (version, reminder) in [("14.1", 20), ("16.1", 30)] {
        change_by_phone(&node, version, &on_phone, reminder)?;
        let expected = with_reminder(&created, reminder, "2097-03-18T07");
        assert_fields(&fields_of(&client, &master)?, &with(&expected, &[("Subject", "Crew")]));
        // In ActiveSync, an exception inherits each field that it does not state.
        assert_fields(
            &fields_of(&client, &exception)?,
            &with_reminder(&moved, reminder, "2097-03-31T11"),
        );
    }
    change_by_ews(&client, &master)
}

#[test]
fn an_all_day_event_passes_through_caldav_and_activesync_without_loss() -> Result<()> {
    let node = TestNode::start()?;
    let client = DavClient::new(&node, Vec::new(), "anna")?;
    let id = item_id(&create_item(&client, "calendar", ALL_DAY)?);
    let created = fields_of(&client, &id)?;
    assert_eq!(created["IsAllDayEvent"], "true");

    let dates = ["DTSTART;VALUE=DATE:20970331\r", "DTEND;VALUE=DATE:20970401\r"];
    change_by_caldav(&client, &dates)?;
    let on_phone: [(&[Tag], &str); 3] = [
        (&[calendar::AllDayEvent], "1"),
        (&[calendar::StartTime], "20970331T000000Z"),
        (&[calendar::EndTime], "20970401T000000Z"),
    ];
    for (version, reminder) in [("14.1", 20), ("16.1", 30)] {
        change_by_phone(&node, version, &on_phone, reminder)?;
        let expected = with_reminder(&created, reminder, "2097-03-30T22");
        assert_fields(&fields_of(&client, &id)?, &with(&expected, &[("Subject", "Crew")]));
    }
    change_by_ews(&client, &id)?;
    assert_contains(&read_by_caldav(&client)?.1, &dates);
    Ok(())
}

#[test]
fn a_file_that_a_phone_attaches_is_read_by_every_protocol() -> Result<()> {
    let node = TestNode::start()?;
    let client = DavClient::new(&node, Vec::new(), "anna")?;
    let event = item_id(&create_item(&client, "calendar", ALL_DAY)?);
    let connection = Connection::new(&node, "anna", "phone")?;
    let mut phone = Phone::new(Connection { version: "16.1", ..connection }).provisioned()?;
    let folder = phone.id(CALENDAR);
    let id = phone.sync(&folder)?.find(calendar::Subject, "Team")?;
    let file = base::Add.of([
        base::ClientId.text("1"),
        base::DisplayName.text("a.txt"),
        base::Content.opaque(b"agenda".to_vec()),
    ]);
    let response = phone.sync_once(&folder, &[change(&id, [base::Attachments.of([file])])])?;
    let data = response.at(&[air_sync::Responses, air_sync::Change, air_sync::ApplicationData]);
    let path = [base::Attachments, base::Attachment, base::FileReference];
    let reference = data.and_then(|data| data.at(&path)).context("no reference")?;

    let fetch = item_operations::Fetch.of([reference.clone()]);
    let fetched = phone.send(&item_operations::ItemOperations.of([fetch]))?;
    let path = [item_operations::Response, item_operations::Fetch, item_operations::Properties];
    let content = fetched.at(&path).and_then(|file| file.text_of(item_operations::Data));
    assert_eq!(content, Some("YWdlbmRh"), "{fetched:?}");
    assert_contains(&read_by_caldav(&client)?.1, &["FILENAME=a.txt:YWdlbmRh\r\n"]);
    assert_eq!(fields_of(&client, &event)?["Attachments/FileAttachment/Name"], "a.txt");
    Ok(())
}
