//! Events, contacts, tasks and notes, and their agreement with CalDAV and CardDAV.

use anyhow::{Context, Result};
use posthouse_tests::{
    activesync::{
        CALENDAR, CONTACTS, Connection, Element, INBOX, NOTES, Phone, TASKS, add, change, delete,
        options,
        tags::{
            air_sync, base, calendar, compose, contacts, email, meeting_response, notes, tasks,
        },
    },
    cluster::{TIMEOUT, wait},
    dav::{DavClient, day, event},
    node::TestNode,
};

use super::{commands, phone_with, statuses};

/// Returns the path and the unfolded text of the only object in a collection.
pub(super) fn only_object(dav: &DavClient, collection: &str) -> Result<(String, String)> {
    let listing = dav.send(
        "PROPFIND",
        collection,
        &["Depth: 1"],
        "<propfind xmlns='DAV:'><prop><getetag/></prop></propfind>",
    )?;
    let paths = listing
        .text
        .split(['<', '>'])
        .filter(|text| text.ends_with(".ics") || text.ends_with(".vcf"));
    let [path] = paths.collect::<Vec<_>>()[..] else { anyhow::bail!("{listing:?}") };
    Ok((path.into(), dav.send("GET", path, &[], "")?.text.replace("\r\n ", "")))
}

/// Returns the time zone structure of Central Europe, as a phone sends it.
fn central_europe() -> Element {
    use base64::Engine;
    let transition =
        |month: u16, hour: u16| [0, month, 0, 5, hour, 0, 0, 0].map(u16::to_le_bytes).concat();
    let (name, hour_east) = ([0; 64], (-60_i32).to_le_bytes());
    let bytes =
        [&hour_east[..], &name, &transition(10, 3), &[0; 4], &name, &transition(3, 2), &hour_east]
            .concat();
    calendar::Timezone.text(base64::engine::general_purpose::STANDARD.encode(bytes))
}

fn times(start: &str, end: &str) -> [Element; 2] {
    [calendar::StartTime.text(start), calendar::EndTime.text(end)]
}

#[test]
fn a_series_with_a_moved_occurrence_survives_caldav_across_a_change_of_the_clocks() -> Result<()> {
    let node = TestNode::start()?;
    let dav = DavClient::new(&node, Vec::new(), "anna")?;
    for version in ["14.1", "16.1"] {
        let mut phone = phone_with(&node, version, "iPhone")?;
        let id = phone.id(CALENDAR);
        // Mondays at 9:00 in Berlin. The occurrence of 24 March moves behind the change on 30 March.
        let weekly =
            [calendar::Type.text(1), calendar::Occurrences.text(4), calendar::DayOfWeek.text(2)];
        let mut fields =
            vec![central_europe(), calendar::Subject.text("Team"), calendar::Recurrence.of(weekly)];
        fields.extend(times("20310317T080000Z", "20310317T090000Z"));
        let (original, moved) = ("20310324T080000Z", times("20310401T070000Z", "20310401T080000Z"));
        let item = if version == "14.1" {
            let exception = calendar::Exception
                .of([calendar::ExceptionStartTime.text(original)])
                .with_all(moved);
            phone.add(
                &id,
                fields
                    .into_iter()
                    .chain([calendar::UID.text("series"), calendar::Exceptions.of([exception])]),
            )?
        } else {
            let item =
                phone.add(&id, fields.into_iter().chain([calendar::ClientUid.text("series")]))?;
            let command = change(&item, moved).with(base::InstanceId.text(original));
            assert_eq!(statuses(&phone.sync_once(&id, &[command])?), [0; 0]);
            item
        };

        let (path, text) = only_object(&dav, &format!("/dav/cal/{}/calendar/", dav.id))?;
        for part in
            [":20310317T090000\r\n", ":20310324T090000\r\n", ":20310401T090000\r\n", "COUNT=4"]
        {
            assert!(text.contains(part), "{version}: no {part} in {text}");
        }
        let edited =
            text.replacen("SUMMARY:Team\r\n", "SUMMARY:Crew\r\nX-KEPT;X-A=b:by CalDAV\r\n", 1);
        assert_eq!(dav.send("PUT", &path, &["Content-Type: text/calendar"], &edited)?.status, 204);

        let back = phone.sync(&id)?.items[&item].clone();
        let exception = back
            .at(&[calendar::Exceptions, calendar::Exception])
            .with_context(|| format!("{back:?}"))?;
        let start_tag =
            if version == "14.1" { calendar::ExceptionStartTime } else { base::InstanceId };
        assert_eq!(
            [back.text_of(calendar::Subject), back.text_of(calendar::StartTime)],
            [Some("Crew"), Some("20310317T080000Z")]
        );
        assert_eq!(
            [exception.text_of(start_tag), exception.text_of(calendar::StartTime)],
            [Some(original), Some("20310401T070000Z")]
        );
        // A phone that sends back what it has received changes no byte.
        let before = dav.send("GET", &path, &[], "")?.text;
        assert_eq!(
            statuses(&phone.sync_once(&id, &[change(&item, back.children().to_vec())])?),
            [0; 0]
        );
        assert_eq!(dav.send("GET", &path, &[], "")?.text, before);
        phone.sync_once(&id, &[delete(&item)])?;
        assert_eq!(dav.send("GET", &path, &[], "")?.status, 404);
    }
    Ok(())
}

#[test]
fn events_enter_and_leave_the_filter_and_a_broken_one_blocks_nothing() -> Result<()> {
    let node = TestNode::start()?;
    let (dav, mut phone) =
        (DavClient::new(&node, Vec::new(), "anna")?, Phone::set_up(&node, "anna", "phone")?);
    let put = |name: &str, lines: &str| {
        dav.put(name, &event(name, &format!("SUMMARY:{name}\r\n{lines}")))
    };
    let (past, future) = ("DTSTART:20200106T090000Z", format!("DTSTART:{}T090000Z", day(3)));
    put("old", past)?;
    put("series", &format!("{past}\r\nRRULE:FREQ=WEEKLY"))?;
    put("soon", &future)?;
    put("undated", "LOCATION:Nowhere")?;
    let id = phone.id(CALENDAR);
    phone.folder_mut(&id).parameters = vec![air_sync::WindowSize.text(1), options(4)];
    let placeholder = "This item cannot be shown on this device";
    assert_eq!(phone.sync(&id)?.values(calendar::Subject), [placeholder, "series", "soon"]);
    node.wait_for_log(&["cannot be converted for ActiveSync"])?;
    put("old", &future)?;
    put("soon", past)?;
    put("undated", &future)?;
    assert_eq!(commands(&phone.sync_once(&id, &[])?), [air_sync::SoftDelete]);
    assert_eq!(phone.sync(&id)?.values(calendar::Subject), ["old", "series", "undated"]);
    // An old event that the phone creates itself leaves the filter only after it has an id.
    let created = phone.add(&id, times("20200107T090000Z", "20200107T100000Z"))?;
    assert!(!phone.sync(&id)?.items.contains_key(&created));
    Ok(())
}

#[test]
fn own_items_are_stored_once_and_conflicts_have_a_winner() -> Result<()> {
    let node = TestNode::start()?;
    let (mut phone, mut other) =
        (Phone::set_up(&node, "anna", "one")?, phone_with(&node, "14.0", "Android")?);
    for (kind, field) in
        [(CONTACTS, contacts::FirstName), (TASKS, tasks::Subject), (NOTES, notes::Subject)]
    {
        let id = phone.id(kind);
        let first = other.add(&id, [field.text("a")])?;
        phone.sync(&id)?;
        let command = [add("1", [field.text("b")])];
        phone.send(&phone.sync_request(&id, &command))?;
        assert_eq!(commands(&phone.sync_once(&id, &command)?), []);
        phone.add(&id, [field.text("c")])?;
        assert_eq!(phone.sync(&id)?.values(field), ["a", "b", "c"]);

        // A new synchronisation keeps the ids, and does not take the client id for a repetition.
        let ids: Vec<_> = std::mem::take(&mut phone.folder_mut(&id).items).into_keys().collect();
        phone.folder_mut(&id).key.clear();
        phone.folder_mut(&id).parameters = vec![air_sync::WindowSize.text(1)];
        phone.add(&id, [field.text("d")])?;
        phone.send(&phone.sync_request(&id, &[]))?;
        assert!(ids.iter().all(|one| phone.sync(&id).unwrap().items.contains_key(one)));
        assert_eq!(other.sync(&id)?.values(field), ["a", "b", "c", "d"]);

        other.sync_once(&id, &[change(&first, [field.text("server")])])?;
        assert_eq!(statuses(&phone.sync_once(&id, &[change(&first, [field.text("lost")])])?), [7]);
        assert_eq!(phone.sync(&id)?.items[&first].text_of(field), Some("server"));
        other.sync_once(&id, &[change(&first, [field.text("lost")])])?;
        phone.folder_mut(&id).parameters = vec![air_sync::Options.of([air_sync::Conflict.text(0)])];
        assert_eq!(
            statuses(&phone.sync_once(&id, &[change(&first, [field.text("client")])])?),
            [0; 0]
        );
        assert_eq!(other.sync(&id)?.items[&first].text_of(field), Some("client"));
    }

    // Android gives a contact another client id in each attempt. A copy of the device that has the
    // key from before receives what the original has written.
    let id = other.id(CONTACTS);
    let (mut copy, first) =
        (other.clone(), other.folders[&id].find(contacts::FirstName, "client")?);
    let attempt =
        |ids: [&str; 2]| ids.map(|client_id| add(client_id, [contacts::FirstName.text("twin")]));
    other.send(&other.sync_request(&id, &attempt(["new_1", "new_2"])))?;
    other.sync_once(&id, &attempt(["new_3", "new_4"]))?;
    other.sync_once(&id, &[change(&first, [contacts::FirstName.text("last")])])?;
    for device in [&mut other, &mut copy] {
        assert_eq!(
            device.sync(&id)?.values(contacts::FirstName),
            ["b", "c", "d", "last", "twin", "twin"]
        );
    }
    Ok(())
}

#[test]
fn invitations_and_replies_are_sent_once_by_the_side_that_the_version_names() -> Result<()> {
    let node = TestNode::start()?;
    let (mut anna, mut bob) =
        (Phone::set_up(&node, "anna", "phone")?, Phone::set_up(&node, "bob", "phone")?);
    let mut old =
        Phone::new(Connection { version: "14.1", ..Connection::new(&node, "anna", "old")? })
            .provisioned()?;
    let (id, inbox) = (anna.id(CALENDAR), bob.id(INBOX));
    let date = day(3);
    let meeting = |subject: &str| {
        let attendee = calendar::Attendee
            .of([calendar::Email.text("bob@example.test"), calendar::Name.text("Bob")]);
        let fields = [
            calendar::Subject.text(subject),
            calendar::MeetingStatus.text(1),
            calendar::Attendees.of([attendee]),
        ];
        fields.into_iter().chain(times(&format!("{date}T090000Z"), &format!("{date}T100000Z")))
    };
    old.add(&id, meeting("Silent"))?;
    anna.sync(&id)?;
    anna.send(&anna.sync_request(&id, &[add("1", meeting("Budget"))]))?;
    let item = anna.add(&id, meeting("Budget"))?;
    // An iPhone saves a meeting again without any change.
    anna.sync_once(&id, &[change(&item, meeting("Budget"))])?;

    let invitation = wait(TIMEOUT, || {
        bob.sync(&inbox)?.find(email::MessageClass, "IPM.Schedule.Meeting.Request")
    })?;
    let accept = meeting_response::MeetingResponse.of([meeting_response::Request.of([
        meeting_response::UserResponse.text(1),
        meeting_response::CollectionId.text(&inbox),
        meeting_response::RequestId.text(&invitation),
        meeting_response::SendResponse.empty(),
    ])]);
    let (first, second) = (bob.send(&accept)?, bob.send(&accept)?);
    let copy = first
        .at(&[meeting_response::Result, meeting_response::CalendarId])
        .with_context(|| format!("{first:?}"))?;
    assert_eq!(first, second);
    assert_eq!(
        bob.sync(&bob.id(CALENDAR))?.items[copy.as_text()].parse(calendar::ResponseType),
        Some(3)
    );
    wait(TIMEOUT, || {
        let status = anna.sync(&id)?.items[&item]
            .at(&[calendar::Attendees, calendar::Attendee, calendar::AttendeeStatus])
            .cloned();
        status.filter(|status| status.as_text() == "3").context("no reply")
    })?;
    wait_until_delivered(&node)?;
    // The answered invitation has left the Inbox, and a second one would still be there.
    assert_eq!(bob.sync(&inbox)?.items.len(), 0);
    assert_eq!(
        anna.sync(&anna.id(INBOX))?.values(email::MessageClass),
        ["IPM.Schedule.Meeting.Resp.Pos"]
    );
    Ok(())
}

#[test]
fn the_server_replies_for_the_owner_when_a_delegate_accepts_with_version_14() -> Result<()> {
    let node = TestNode::start()?;
    let mut anna = phone_with(&node, "14.1", "iPhone")?;
    let mut bob = Phone::set_up(&node, "bob", "phone")?;
    node.json(["delegate", "add", "bob", "anna"])?;
    node.json(["folder", "share", "bob", "Calendar", "anna", "--access", "write"])?;
    // Anna invites Bob, and receives a copy as his delegate.
    let organizer = DavClient::new(&node, Vec::new(), "anna")?;
    let lines = format!(
        "SUMMARY:Budget\r\nDTSTART:{}T090000Z\r\nDURATION:PT1H\r\nORGANIZER:mailto:anna@example.test\r\n\
         ATTENDEE;RSVP=TRUE:mailto:bob@example.test",
        day(3)
    );
    organizer.put("budget", &event("budget", &lines))?;
    let inbox = anna.id(INBOX);
    let copy = wait(TIMEOUT, || {
        anna.sync(&inbox)?.find(email::MessageClass, "IPM.Schedule.Meeting.Request")
    })?;
    let asks =
        anna.folders[&inbox].items[&copy].at(&[email::MeetingRequest, email::ResponseRequested]);
    assert_eq!(asks.map(Element::as_text), Some("0"));
    anna.send(&meeting_response::MeetingResponse.of([meeting_response::Request.of([
        meeting_response::UserResponse.text(1),
        meeting_response::CollectionId.text(&inbox),
        meeting_response::RequestId.text(&copy),
    ])]))?;
    assert_eq!(bob.sync(&bob.id(CALENDAR))?.values(calendar::ResponseType), ["3"]);
    organizer.wait_for("budget", &["PARTSTAT=ACCEPTED"])?;
    Ok(())
}

#[test]
fn an_invitation_that_a_phone_sends_itself_again_and_again_arrives_once() -> Result<()> {
    let node = TestNode::start()?;
    let (anna, mut bob) =
        (phone_with(&node, "14.1", "iPhone")?, Phone::set_up(&node, "bob", "phone")?);
    let lines = format!(
        "SUMMARY:Budget\r\nDTSTART:{}T090000Z\r\nDURATION:PT1H\r\nORGANIZER:mailto:anna@example.test\r\n\
         ATTENDEE;RSVP=TRUE:mailto:bob@example.test",
        day(3)
    );
    let request = event("budget", &lines).replace("VERSION:2.0", "VERSION:2.0\r\nMETHOD:REQUEST");
    for attempt in 0..3 {
        let message = format!(
            "From: anna@example.test\r\nTo: bob@example.test\r\nSubject: Budget\r\nMessage-ID: <{attempt}@phone>\r\n\
             MIME-Version: 1.0\r\nContent-Type: text/calendar; method=REQUEST\r\n\r\n{request}"
        );
        assert_eq!(
            anna.connection.send(
                &compose::SendMail
                    .of([compose::ClientId.text(attempt), compose::Mime.opaque(message)])
            )?,
            None
        );
    }
    wait_until_delivered(&node)?;
    assert_eq!(bob.sync(&bob.id(CALENDAR))?.values(calendar::Subject), ["Budget"]);
    assert_eq!(
        bob.sync(&bob.id(INBOX))?.values(email::MessageClass),
        ["IPM.Schedule.Meeting.Request"]
    );
    Ok(())
}

fn wait_until_delivered(node: &TestNode) -> Result<()> {
    wait(TIMEOUT, || {
        (node.json(["queue", "list"])? == serde_json::json!([]))
            .then_some(())
            .context("mail is queued")
    })
}

#[test]
fn a_deletion_that_overlaps_with_its_repetition_succeeds() -> Result<()> {
    let node = TestNode::start()?;
    let mut phone = phone_with(&node, "16.1", "iPhone")?;
    let book = phone.id(CONTACTS);
    let ids = (0..30).map(|number| phone.add(&book, [contacts::FirstName.text(number)]));
    let deletions: Vec<_> = ids.map(|id| Ok(delete(&id?))).collect::<Result<_>>()?;
    let responses = std::thread::scope(|scope| {
        let attempt = || phone.clone().sync_once(&book, &deletions);
        [(); 3].map(|()| scope.spawn(attempt)).map(|one| one.join().unwrap())
    });
    for response in responses {
        assert_eq!(statuses(&response?), [0; 0]);
    }
    assert!(phone_with(&node, "14.1", "iPhone")?.sync(&book)?.items.is_empty());
    Ok(())
}

#[test]
fn sync_key_is_valid_until_reminders_are_shared() -> Result<()> {
    let node = TestNode::start()?;
    Phone::set_up(&node, "bob", "phone")?;
    let own = Phone::set_up(&node, "anna", "tablet")?.folders;
    node.json(["folder", "share", "bob", "Calendar", "anna", "--access", "write"])?;
    let mut phone = Phone::set_up(&node, "anna", "phone")?;
    // Type 13 is a calendar other than the default one.
    let shared = phone.id(13);
    assert!(!own.contains_key(&shared));
    phone.sync(&shared)?;
    for is_delegate in [false, true] {
        if is_delegate {
            node.json(["delegate", "add", "bob", "anna"])?;
        }
        let response = phone.connection.send(&phone.sync_request(&shared, &[]))?;
        let path = [air_sync::Collections, air_sync::Collection, air_sync::Status];
        let status = response.as_ref().and_then(|one| one.at(&path)).map(Element::as_text);
        assert_eq!(status == Some("3"), is_delegate, "{response:?}");
    }
    Ok(())
}
