//! Tests scheduling between users and a room on three nodes, one of which fails. All scenarios
//! share one cluster.

use std::{sync::Barrier, time::Duration};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    checker::{CheckReport, meetings},
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    dav::{DavClient, day, event},
    load::{Load, LoadOptions, ORGANIZER, read_final_meetings},
    node::PASSWORD,
};

const ROOM: &str = "room-12";

fn dav(cluster: &TestCluster, node: usize, user: &str) -> Result<DavClient> {
    wait(TIMEOUT, || DavClient::new(cluster.node(node), Vec::new(), user))
}

/// Starts a cluster in which node 1 leads Anna's store, node 2 leads Ben's, and node 3 leads the
/// store of the room and Chen.
fn start_cluster() -> Result<TestCluster> {
    let extra_answers = format!("[[users]]\nname = 'ben'\npassword = '{PASSWORD}'\n");
    let cluster = TestCluster::with(ClusterOptions { extra_answers, ..ClusterOptions::nodes(3) })?;
    let node = cluster.node(1);
    node.json(["resource", "add", ROOM, "--address", ROOM, "--display-name", "Room 12"])?;
    wait(TIMEOUT, || node.json(["store", "move", ROOM, "3", "--yes"]))?;
    // Each call waits until no move is in progress, including the room's.
    for (user, store) in [("anna", 1), ("ben", 2), (ORGANIZER, 3)] {
        cluster.move_mailbox(user, store)?;
    }
    let moves = node.json(["store", "moves"])?;
    let is_done = |one: &serde_json::Value| one.to_string().contains("\"done\"");
    ensure!(
        moves.as_array().is_some_and(|all| all.len() == 3 && all.iter().all(is_done)),
        "{moves}"
    );
    for number in 1..=3 {
        cluster.wait_for_leader(number, number as u64, |leader| leader == number)?;
    }
    Ok(cluster)
}

/// Returns the properties of a one-hour event.
fn meeting(organizer: &str, guests: &[&str], day: &str, hour: u32) -> String {
    let guest =
        |name| format!("\r\nATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:{name}@example.test");
    format!(
        "SUMMARY:Planning\r\nDTSTART:{day}T{hour:02}0000Z\r\nDURATION:PT1H\r\nORGANIZER:mailto:{organizer}@example.test{}",
        guests.iter().map(guest).collect::<String>()
    )
}

/// Returns an attendee's PARTSTAT for the master event (`None`) or for the occurrence on `date`.
fn partstat<'t>(text: &'t str, guest: &str, date: Option<&str>) -> Option<&'t str> {
    let is_occurrence = |part: &&str| {
        let named = part.lines().find(|line| line.starts_with("RECURRENCE-ID"));
        date.map_or(named.is_none(), |date| named.is_some_and(|line| line.contains(date)))
    };
    let part = text.split("BEGIN:VEVENT").skip(1).find(is_occurrence)?;
    let is_attendee =
        |line: &&str| line.starts_with("ATTENDEE") && line.contains(&format!(":{guest}@"));
    part.lines().find(is_attendee)?.split_once("PARTSTAT=")?.1.split([';', ':']).next()
}

/// Waits until a calendar shows an attendee's reply, and returns the PARTSTAT.
fn wait_for_reply(dav: &DavClient, name: &str, guest: &str, date: Option<&str>) -> Result<String> {
    wait(TIMEOUT, || {
        let text = dav.wait_for(name, &["BEGIN:VEVENT"])?;
        let reply = partstat(&text, guest, date).filter(|reply| *reply != "NEEDS-ACTION");
        reply.map(str::to_owned).with_context(|| format!("{guest} has not answered: {text}"))
    })
}

fn check_sharing_across_nodes(cluster: &TestCluster) -> Result<()> {
    let (anna, ben, chen) =
        (dav(cluster, 1, "anna")?, dav(cluster, 2, "ben")?, dav(cluster, 3, "chen")?);
    let plain = |subject: &str| format!("SUMMARY:{subject}\r\nDTSTART:20260105T090000Z");
    anna.put("open", &event("open", &plain("Tea")))?;
    anna.put("private", &event("private", &(plain("Doctor") + "\r\nCLASS:PRIVATE")))?;
    let share = |access| {
        cluster.node(3).json(["folder", "share", "anna", "Calendar", "ben", "--access", access])
    };
    share("read")?;
    let shared = wait(TIMEOUT, || {
        let home = format!("/dav/cal/{}/", ben.id);
        let listed = ben.send("PROPFIND", &home, &["Depth: 1"], "")?.text;
        let slug = listed.split_once("/shared-").and_then(|(_, rest)| rest.split('/').next());
        Ok(format!("{home}shared-{}/", slug.with_context(|| listed.clone())?))
    })?;
    let read =
        |who: &DavClient, name: &str| who.send("GET", &format!("{shared}{name}.ics"), &[], "");
    ensure!(read(&ben, "open")?.text.contains("SUMMARY:Tea"));
    let private = read(&ben, "private")?;
    ensure!(private.status == 200 && !private.text.contains("Doctor"), "{private:?}");
    ensure!(read(&chen, "open")?.status == 404);
    let write = || {
        let (path, text) = (format!("{shared}his.ics"), event("his", &plain("Cake")));
        anyhow::Ok(ben.send("PUT", &path, &["Content-Type: text/calendar"], &text)?.status)
    };
    ensure!(write()? == 403);
    share("write")?;
    wait(TIMEOUT, || write().and_then(|status| (status == 201).then_some(()).context(status)))?;
    anna.wait_for("his", &["SUMMARY:Cake"]).map(drop)
}

fn check_concurrent_booking(cluster: &TestCluster) -> Result<()> {
    let people = [("anna", dav(cluster, 1, "anna")?), ("ben", dav(cluster, 2, "ben")?)];
    let (date, next, barrier) = (day(3), day(4), Barrier::new(2));
    let hours = 8..14;
    let book = |(user, dav): &(&str, DavClient)| -> Result<Vec<String>> {
        let name = |hour| format!("{user}-{hour}");
        let request_room = |hour| {
            barrier.wait();
            dav.put(&name(hour), &event(&name(hour), &meeting(user, &[ROOM], &date, hour)))
        };
        // All requests are sent even after an error, because the other thread waits at the barrier
        // for each one.
        let results: Vec<_> = hours.clone().map(request_room).collect();
        results.into_iter().collect::<Result<Vec<_>>>()?;
        hours.clone().map(|hour| wait_for_reply(dav, &name(hour), ROOM, None)).collect()
    };
    let (annas, bens) = std::thread::scope(|scope| {
        let bens = scope.spawn(|| book(&people[1]));
        (book(&people[0]), bens.join())
    });
    for (anna, ben) in annas?.into_iter().zip(bens.ok().context("Ben's client failed")??) {
        let mut both = [anna, ben];
        both.sort();
        ensure!(both == ["ACCEPTED", "DECLINED"], "{both:?}");
    }
    let taken = people[0].1.busy(ROOM, &date, &next)?;
    ensure!(taken == [format!("{date}T080000Z/{date}T140000Z")], "{taken:?}");
    Ok(())
}

/// Three dates, one week apart.
type Dates = [String; 3];

fn anna_invites_and_ben_declines_one_date(cluster: &TestCluster, dates: &Dates) -> Result<()> {
    let (anna, ben) = (dav(cluster, 1, "anna")?, dav(cluster, 2, "ben")?);
    let lines = meeting("anna", &["ben", ROOM], &dates[0], 9) + "\r\nRRULE:FREQ=WEEKLY;COUNT=3";
    anna.put("series", &event("series", &lines))?;
    for calendar in [&anna, &ben] {
        ensure!(wait_for_reply(calendar, "series", ROOM, None)? == "ACCEPTED");
    }
    let invited = ben.wait_for("series", &["RRULE"])?;
    let answered = |reply: &str| -> String {
        let line = |line: &str| match line.starts_with("ATTENDEE") && line.contains(":ben@") {
            true => line.replace("NEEDS-ACTION", reply) + "\r\n",
            false => line.to_owned() + "\r\n",
        };
        invited.lines().map(line).collect()
    };
    let declined = answered("DECLINED");
    let one =
        declined.find("BEGIN:VEVENT").and_then(|at| declined.get(at..)).context("no event")?;
    let one = one
        .replace(&format!("DTSTART:{}", dates[0]), &format!("DTSTART:{}", dates[1]))
        .replace("RRULE:FREQ=WEEKLY;COUNT=3", &format!("RECURRENCE-ID:{}T090000Z", dates[1]));
    ben.put("series", &answered("ACCEPTED").replace("END:VCALENDAR\r\n", &one)).map(drop)
}

fn check_calendars_agree(cluster: &TestCluster, node: usize, dates: &Dates) -> Result<()> {
    let (anna, ben) = (dav(cluster, node, "anna")?, dav(cluster, node, "ben")?);
    for calendar in [&anna, &ben] {
        ensure!(wait_for_reply(calendar, "series", "ben", None)? == "ACCEPTED");
        ensure!(wait_for_reply(calendar, "series", "ben", Some(&dates[1]))? == "DECLINED");
    }
    ensure!(wait_for_reply(&anna, "series", ROOM, None)? == "ACCEPTED");
    for (attendee, wanted) in [("anna", &[0, 1, 2][..]), ("ben", &[0, 2]), (ROOM, &[0, 1, 2])] {
        let wanted: Vec<_> =
            wanted.iter().map(|at| format!("{0}T090000Z/{0}T100000Z", dates[*at])).collect();
        let busy = wait(TIMEOUT, || anna.busy(attendee, &dates[0], &day(30)))?;
        ensure!(busy == wanted, "node {node} has {attendee} busy at {busy:?}");
    }
    Ok(())
}

#[test]
fn scheduling_stays_consistent_when_one_of_three_nodes_fails() -> Result<()> {
    let mut cluster = start_cluster()?;
    check_sharing_across_nodes(&cluster).context("sharing")?;
    check_concurrent_booking(&cluster).context("booking at once")?;
    let dates = [7, 14, 21].map(day);
    anna_invites_and_ben_declines_one_date(&cluster, &dates).context("inviting")?;

    // Node 3 leads the store of the room and of the calendar that these clients fill continuously.
    let options = LoadOptions {
        senders: 0,
        appenders: 0,
        readers: 0,
        flag_clients: 0,
        setting_clients: 0,
        organizers: 6,
        think_time: Duration::from_millis(1),
        ..LoadOptions::default()
    };
    cluster.wait_for_leader(3, 3, |leader| leader == 3)?;
    let load = Load::start(&cluster, options.clone())?;
    load.wait_for(20, TIMEOUT)?;
    cluster.kill(3)?;
    load.refresh(&cluster);
    load.wait_for(20, TIMEOUT)?;
    let history = load.finish();

    let mut report = CheckReport::default();
    meetings::check_meetings(&history, &read_final_meetings(&cluster, 2, &options)?, &mut report);
    ensure!(report.violations.is_empty() && report.meetings >= 40, "{report:#?}");
    for node in [1, 2] {
        check_calendars_agree(&cluster, node, &dates).context("without node 3")?;
    }
    // The room is still booked for the occurrence that Ben declined.
    let ben = dav(&cluster, 2, "ben")?;
    ben.put("late", &event("late", &meeting("ben", &[ROOM], &dates[1], 9)))?;
    ensure!(wait_for_reply(&ben, "late", ROOM, None)? == "DECLINED");
    ensure!(ben.send("DELETE", &ben.event_path("late"), &[], "")?.status == 204);

    cluster.restart(3)?;
    cluster.wait_for_leader(3, 3, |leader| leader == 3)?;
    check_calendars_agree(&cluster, 3, &dates).context("with node 3 again")
}
