//! Ping, and Sync requests that wait.

use anyhow::Result;
use posthouse_tests::{
    activesync::{
        CALENDAR, Connection, HttpResponse, INBOX, Phone, SENT, options,
        tags::{air_sync, email, ping},
    },
    dav::{DavClient, day, event},
    node::TestNode,
};

use super::{append, imap, ping_result, wait_for_waiting, waiting_ping};

#[test]
fn ping_reports_exactly_what_sync_would_send() -> Result<()> {
    let node = TestNode::start()?;
    let (mut imap, mut phone) = (imap(&node, "anna")?, Phone::set_up(&node, "anna", "phone")?);
    let (inbox, calendar, sent) = (phone.id(INBOX), phone.id(CALENDAR), phone.id(SENT));
    phone.folder_mut(&inbox).parameters = vec![options(3)];
    phone.sync(&inbox)?;
    phone.sync(&calendar)?;
    // Neither a folder that was never synchronised nor a message outside the filter is reported.
    append(&mut imap, "Sent", "unsynchronised", 0, "Hello.")?;
    append(&mut imap, "INBOX", "old", 100, "Hello.")?;
    let waiting = waiting_ping(&node, &phone, &[&inbox, &calendar, &sent], 1)?;
    append(&mut imap, "INBOX", "new", 0, "Hello.")?;
    assert_eq!(ping_result(waiting)?, (2, vec![inbox.clone()]));
    // That response may have been lost. An empty request repeats the last one.
    assert_eq!(
        ping_result(phone.connection.start("POST", "Ping", &[])?)?,
        (2, vec![inbox.clone()])
    );
    assert_eq!(phone.sync(&inbox)?.values(email::Subject), ["new"]);

    let older = waiting_ping(&node, &phone, &[&inbox], 1)?;
    let newer = phone.connection.start_command(&Phone::ping_request(&[&inbox, &calendar], 900))?;
    assert_eq!(ping_result(older)?, (1, vec![]));
    DavClient::new(&node, Vec::new(), "anna")?
        .put("new", &event("new", &format!("DTSTART:{}T090000Z", day(1))))?;
    assert_eq!(ping_result(newer)?, (2, vec![calendar.clone()]));

    let waiting = waiting_ping(&node, &phone, &[&inbox], 1)?;
    imap.ok("CREATE Projects")?;
    assert_eq!(ping_result(waiting)?.0, 7);
    phone.folder_sync()?;

    let request = phone.sync_request(&inbox, &[]).with(air_sync::Wait.text(10));
    let waiting = phone.connection.start_command(&request)?;
    wait_for_waiting(&node, 1)?;
    append(&mut imap, "INBOX", "pushed", 0, "Hello.")?;
    phone.receive(&inbox, &[], &HttpResponse::read(waiting)?.document()?.unwrap())?;
    assert_eq!(phone.folders[&inbox].values(email::Subject), ["new", "pushed"]);
    Ok(())
}

#[test]
fn waiting_requests_are_limited_and_end_with_their_connection_or_node() -> Result<()> {
    let mut node = TestNode::start()?;
    let mut phone = Phone::set_up(&node, "anna", "phone")?;
    let inbox = phone.id(INBOX);
    phone.sync(&inbox)?;
    node.json(["setting", "set", "activesync.max_heartbeat_seconds", "1000"])?;
    for (asked, allowed) in [(5, 60), (3540, 1000)] {
        let response = phone.send(&Phone::ping_request(&[&inbox], asked))?;
        assert_eq!(
            (response.parse(ping::Status), response.parse(ping::HeartbeatInterval)),
            (Some(5), Some(allowed))
        );
    }
    drop(waiting_ping(&node, &phone, &[&inbox], 1)?);
    wait_for_waiting(&node, 0)?;

    // There are more waiting phones than threads, and other requests are still answered.
    let mut waiting = Vec::new();
    for number in 0..8 {
        let mut other = Phone::set_up(&node, "bob", &format!("phone{number}"))?;
        let inbox = other.id(INBOX);
        other.sync(&inbox)?;
        waiting.push(waiting_ping(&node, &other, &[&inbox], number + 1)?);
    }
    node.json(["user", "disable", "bob"])?;
    for stream in waiting {
        assert_eq!(ping_result(stream)?, (1, vec![]));
    }
    assert_eq!(Connection::new(&node, "bob", "phone0")?.post("Ping", &[])?.status, 401);

    let waiting = waiting_ping(&node, &phone, &[&inbox], 1)?;
    assert!(node.stop()?.success());
    assert_eq!(ping_result(waiting)?, (1, vec![]));
    Ok(())
}
