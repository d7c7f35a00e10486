//! Tests a real node with Evolution's data server as the EWS client. CalDAV and CardDAV store what
//! Evolution reads and verify what it writes.
//!
//! The events lie in the far future, because a meeting that has ended causes no invitations.

use std::{
    fs::{self, File},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::wait,
    daemon::Daemon,
    dav::{DavClient, event},
    netns,
    node::{PASSWORD, TestNode},
};

const TIMEOUT: Duration = Duration::from_secs(120);
/// This exceeds the scenario's own timeout, whose message names the failed step.
const PHASE_TIMEOUT: Duration = Duration::from_secs(170);
/// The number of bytes that a failure shows of Evolution's log, which contains every request.
const LOG_TAIL: usize = 64 << 10;

/// Runs a phase of the scenario with a new data server, whose cache is empty.
fn run_evolution(node: &TestNode, phase: &str) -> Result<()> {
    let (home, log_path) = (node.scratch().join(phase), node.scratch().join("evolution.log"));
    fs::create_dir(&home)?;
    let log = File::options().create(true).append(true).open(&log_path)?;
    // The kernel ends all processes of the PID namespace when the script ends.
    let mut command = Command::new("unshare");
    command.args(["--pid", "--kill-child", "/usr/bin/python3"]);
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/evolution_scenario.py"));
    command.args([phase, &node.port("https").port().to_string(), PASSWORD]);
    command.env_clear().env("HOME", &home).env("XDG_RUNTIME_DIR", &home).envs([
        ("PATH", "/usr/bin"),
        ("LANG", "C.UTF-8"),
        ("GIO_USE_NETWORK_MONITOR", "base"),
        ("GSETTINGS_BACKEND", "memory"),
        ("EWS_DEBUG", "2"),
    ]);
    let mut script =
        Daemon(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?);
    let status = wait(PHASE_TIMEOUT, || script.0.try_wait()?.context("the scenario timed out"))?;
    ensure!(status.success(), "the phase `{phase}` ended with {status}");
    Ok(())
}

fn tasks(dav: &DavClient) -> String {
    format!("/dav/cal/{}/tasks/", dav.id)
}

fn contacts(dav: &DavClient) -> String {
    format!("/dav/card/{}/contacts/", dav.id)
}

fn store_items(anna: &DavClient, bob: &DavClient) -> Result<()> {
    let times = "DTSTART:20940310T080000Z\r\nDTEND:20940310T083000Z";
    let dentist = format!("{times}\r\nSUMMARY:Dentist\r\nLOCATION:Hauptstraße 1");
    anna.put("dentist", &event("dentist", &dentist))?;
    anna.put("obsolete", &event("obsolete", &format!("{times}\r\nSUMMARY:Obsolete")))?;
    bob.put("busy", &event("busy", "DTSTART:20940421T130000Z\r\nDTEND:20940421T143000Z"))?;

    let task = event("task", "SUMMARY:Obsolete").replace("VEVENT", "VTODO");
    let card =
        |uid, lines| format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{uid}\r\n{lines}\r\nEND:VCARD\r\n");
    let eve =
        "FN:Eve Stone\r\nN:Stone;Eve;;;\r\nEMAIL:eve@example.org\r\nTEL;TYPE=CELL:+44 7700 900123";
    for (path, kind, text) in [
        (tasks(anna) + "task.ics", "calendar", task),
        (contacts(anna) + "eve.vcf", "vcard", card("eve", eve)),
        (contacts(anna) + "old.vcf", "vcard", card("old", "FN:Obsolete\r\nN:Obsolete;;;;")),
    ] {
        let stored = anna.send("PUT", &path, &[&format!("Content-Type: text/{kind}")], &text)?;
        ensure!(stored.status == 201, "{path}: {stored:?}");
    }
    Ok(())
}

/// Returns the unfolded objects of a collection.
fn objects(dav: &DavClient, collection: &str) -> Result<Vec<String>> {
    let request = "<propfind xmlns='DAV:'><prop><getetag/></prop></propfind>";
    let listing = dav.send("PROPFIND", collection, &["Depth: 1"], request)?.text;
    let paths = listing.split(['<', '>']).filter(|text| text.starts_with(collection));
    let get = |path| Ok(dav.send("GET", path, &[], "")?.text.replace("\r\n ", ""));
    paths.filter(|path| *path != collection).map(get).collect()
}

/// Checks that a collection has one object for each list of parts, and no other object.
fn check_collection(dav: &DavClient, collection: &str, expected: &[&[&str]]) -> Result<()> {
    let found = objects(dav, collection)?;
    for parts in expected {
        let is_found = found.iter().any(|text| parts.iter().all(|part| text.contains(part)));
        ensure!(is_found, "no object contains {parts:?}:\n{}", found.concat());
    }
    ensure!(found.len() == expected.len(), "unexpected objects:\n{}", found.concat());
    Ok(())
}

fn check_stored_items(anna: &DavClient, bob: &DavClient) -> Result<()> {
    let calendar = |dav: &DavClient| format!("/dav/cal/{}/calendar/", dav.id);
    let series = [
        "DTSTART;TZID=Europe/Berlin:20940315T090000",
        "RRULE:FREQ=WEEKLY",
        "RECURRENCE-ID;TZID=Europe/Berlin:20940329T090000",
        "DTSTART;TZID=Europe/Berlin:20940330T140000",
        "EXDATE;TZID=Europe/Berlin:20940405T090000",
    ];
    let trip = ["SUMMARY:Trip to Zürich", "DTSTART;VALUE=DATE:20940503"];
    let meeting = [
        "SUMMARY:Review",
        "DTSTART;TZID=Europe/Berlin:20940420T110000",
        "mailto:anna@example.test",
        "mailto:bob@example.test",
    ];
    check_collection(anna, &calendar(anna), &[&["UID:dentist"], &series, &trip, &meeting])?;
    wait(TIMEOUT, || check_collection(bob, &calendar(bob), &[&["UID:busy"], &meeting]))?;
    let task = ["SUMMARY:Report", "DUE;VALUE=DATE:20940430", "DESCRIPTION:Two pages"];
    check_collection(anna, &tasks(anna), &[&task])?;
    let contact = ["FN:Jörg Weiß", "N:Weiß;Jörg", ":joerg@example.org", ":+49 170 2"];
    check_collection(anna, &contacts(anna), &[&["UID:eve"], &contact])
}

#[test]
fn evolution_reads_and_writes_events_tasks_and_contacts() -> Result<()> {
    netns::isolate_thread()?;
    let node = TestNode::start()?;
    let anna = DavClient::new(&node, Vec::new(), "anna")?;
    let bob = DavClient::new(&node, Vec::new(), "bob")?;
    store_items(&anna, &bob)?;
    let result = run_evolution(&node, "write")
        .and_then(|()| check_stored_items(&anna, &bob))
        .and_then(|()| run_evolution(&node, "read"));
    result.with_context(|| {
        let log = fs::read(node.scratch().join("evolution.log")).unwrap_or_default();
        let tail = String::from_utf8_lossy(&log[log.len().saturating_sub(LOG_TAIL)..]);
        format!("Evolution:\n{tail}\nNode:\n{}", node.log())
    })
}
