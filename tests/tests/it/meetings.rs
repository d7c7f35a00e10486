//! Tests scheduling between users and a room on three nodes, one of which fails. All scenarios
//! share one cluster.

use std::{sync::Barrier, time::Duration};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    checker::{Verdict, meetings},
    cluster::{ClusterOptions, PATIENCE, TestCluster, wait},
    dav::{Dav, day, event},
    load::{Load, LoadOptions, ORGANIZER, last_meetings},
    node::PASSWORD,
};

const ROOM: &str = "room-12";

fn dav(cluster: &TestCluster, node: usize, user: &str) -> Result<Dav> {
    wait(PATIENCE, || Dav::new(cluster.node(node), Vec::new(), user))
}

/// Starts a cluster in which node 1 leads Anna's store, node 2 leads Ben's, and node 3 leads the
/// store of the room and Chen.
fn company() -> Result<TestCluster> {
    let more_answers = format!("[[users]]\nname = 'ben'\npassword = '{PASSWORD}'\n");
    let cluster = TestCluster::with(ClusterOptions { more_answers, ..ClusterOptions::nodes(3) })?;
    let node = cluster.node(1);
    node.json(["resource", "add", ROOM, "--address", ROOM, "--display-name", "Room 12"])?;
    wait(PATIENCE, || node.json(["store", "move", ROOM, "3", "--yes"]))?;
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
fn said<'t>(text: &'t str, guest: &str, date: Option<&str>) -> Option<&'t str> {
    let is_meant = |part: &&str| {
        let named = part.lines().find(|line| line.starts_with("RECURRENCE-ID"));
        date.map_or(named.is_none(), |date| named.is_some_and(|line| line.contains(date)))
    };
    let part = text.split("BEGIN:VEVENT").skip(1).find(is_meant)?;
    let is_his = |line: &&str| line.starts_with("ATTENDEE") && line.contains(&format!(":{guest}@"));
    part.lines().find(is_his)?.split_once("PARTSTAT=")?.1.split([';', ':']).next()
}

/// Waits until a calendar shows an attendee's reply, and returns the PARTSTAT.
fn answer(dav: &Dav, name: &str, guest: &str, date: Option<&str>) -> Result<String> {
    wait(PATIENCE, || {
        let text = dav.wait_for(name, &["BEGIN:VEVENT"])?;
        let answer = said(&text, guest, date).filter(|answer| *answer != "NEEDS-ACTION");
        answer.map(str::to_owned).with_context(|| format!("{guest} has not answered: {text}"))
    })
}

fn a_calendar_is_shared_across_nodes(cluster: &TestCluster) -> Result<()> {
    let (anna, ben, chen) =
        (dav(cluster, 1, "anna")?, dav(cluster, 2, "ben")?, dav(cluster, 3, "chen")?);
    let plain = |subject: &str| format!("SUMMARY:{subject}\r\nDTSTART:20260105T090000Z");
    anna.put("open", &event("open", &plain("Tea")))?;
    anna.put("private", &event("private", &(plain("Doctor") + "\r\nCLASS:PRIVATE")))?;
    let share = |access| {
        cluster.node(3).json(["folder", "share", "anna", "Calendar", "ben", "--access", access])
    };
    share("read")?;
    let shared = wait(PATIENCE, || {
        let home = format!("/dav/cal/{}/", ben.id);
        let listed = ben.send("PROPFIND", &home, &["Depth: 1"], "")?.text;
        let slug = listed.split_once("/shared-").and_then(|(_, rest)| rest.split('/').next());
        Ok(format!("{home}shared-{}/", slug.with_context(|| listed.clone())?))
    })?;
    let read = |who: &Dav, name: &str| who.send("GET", &format!("{shared}{name}.ics"), &[], "");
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
    wait(PATIENCE, || write().and_then(|status| (status == 201).then_some(()).context(status)))?;
    anna.wait_for("his", &["SUMMARY:Cake"]).map(drop)
}

fn one_of_two_who_ask_at_once_gets_the_room(cluster: &TestCluster) -> Result<()> {
    let people = [("anna", dav(cluster, 1, "anna")?), ("ben", dav(cluster, 2, "ben")?)];
    let (date, next, together) = (day(3), day(4), Barrier::new(2));
    let hours = 8..14;
    let book = |(user, dav): &(&str, Dav)| -> Result<Vec<String>> {
        let name = |hour| format!("{user}-{hour}");
        let ask = |hour| {
            together.wait();
            dav.put(&name(hour), &event(&name(hour), &meeting(user, &[ROOM], &date, hour)))
        };
        // All requests are sent even after an error, because the other thread waits at the barrier
        // for each one.
        let asked: Vec<_> = hours.clone().map(ask).collect();
        asked.into_iter().collect::<Result<Vec<_>>>()?;
        hours.clone().map(|hour| answer(dav, &name(hour), ROOM, None)).collect()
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
    ensure!(answer(&anna, "series", ROOM, None)? == "ACCEPTED");
    let invited = ben.wait_for("series", &["RRULE"])?;
    let answered = |answer: &str| -> String {
        let line = |line: &str| match line.starts_with("ATTENDEE") && line.contains(":ben@") {
            true => line.replace("NEEDS-ACTION", answer) + "\r\n",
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

fn all_calendars_agree(cluster: &TestCluster, node: usize, dates: &Dates) -> Result<()> {
    let (anna, ben) = (dav(cluster, node, "anna")?, dav(cluster, node, "ben")?);
    for calendar in [&anna, &ben] {
        ensure!(answer(calendar, "series", "ben", None)? == "ACCEPTED");
        ensure!(answer(calendar, "series", "ben", Some(&dates[1]))? == "DECLINED");
    }
    ensure!(answer(&anna, "series", ROOM, None)? == "ACCEPTED");
    for (whose, wanted) in [("anna", &[0, 1, 2][..]), ("ben", &[0, 2]), (ROOM, &[0, 1, 2])] {
        let wanted: Vec<_> =
            wanted.iter().map(|at| format!("{0}T090000Z/{0}T100000Z", dates[*at])).collect();
        let busy = wait(PATIENCE, || anna.busy(whose, &dates[0], &day(30)))?;
        ensure!(busy == wanted, "node {node} has {whose} busy at {busy:?}");
    }
    Ok(())
}

#[test]
fn three_nodes_plan_together_and_agree_when_one_dies() -> Result<()> {
    let mut cluster = company()?;
    a_calendar_is_shared_across_nodes(&cluster).context("sharing")?;
    one_of_two_who_ask_at_once_gets_the_room(&cluster).context("booking at once")?;
    let dates = [7, 14, 21].map(day);
    anna_invites_and_ben_declines_one_date(&cluster, &dates).context("inviting")?;

    // Node 3 leads the store of the room and of the calendar that these clients fill continuously.
    let options = LoadOptions {
        senders: 0,
        appenders: 0,
        readers: 0,
        flaggers: 0,
        settings: 0,
        planners: 6,
        rest: Duration::from_millis(1),
        ..LoadOptions::default()
    };
    cluster.wait_for_leader(3, 3, |leader| leader == 3)?;
    let load = Load::start(&cluster, options.clone())?;
    load.wait_for(20, PATIENCE)?;
    cluster.kill(3)?;
    load.refresh(&cluster);
    load.wait_for(20, PATIENCE)?;
    let history = load.finish();

    let mut verdict = Verdict::default();
    meetings::judge(&history, &last_meetings(&cluster, 2, &options)?, &mut verdict);
    ensure!(verdict.violations.is_empty() && verdict.meetings >= 40, "{verdict:#?}");
    for node in [1, 2] {
        all_calendars_agree(&cluster, node, &dates).context("without node 3")?;
    }
    // The room is still booked for the occurrence that Ben declined.
    let ben = dav(&cluster, 2, "ben")?;
    ben.put("late", &event("late", &meeting("ben", &[ROOM], &dates[1], 9)))?;
    ensure!(answer(&ben, "late", ROOM, None)? == "DECLINED");
    ensure!(ben.send("DELETE", &ben.event_path("late"), &[], "")?.status == 204);

    cluster.restart(3)?;
    cluster.wait_for_leader(3, 3, |leader| leader == 3)?;
    all_calendars_agree(&cluster, 3, &dates).context("with node 3 again")
}
