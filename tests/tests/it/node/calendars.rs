//! Tests CalDAV and CardDAV with real clients, and with caldav-server-tester, which probes for
//! known server defects.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    dav::{DavClient, day, event},
    node::{PASSWORD, TestNode},
    npm,
};
use serde_json::Value;

/// Installs the clients if necessary and returns their directory.
fn clients_dir() -> PathBuf {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/need-calendar-programs");
    let output = Command::new(script).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().into()
}

/// Runs a client with an isolated configuration, and returns its standard output.
fn run(node: &TestNode, name: &str, arguments: &[&str]) -> String {
    let mut command = Command::new("timeout");
    command.arg("120").arg(clients_dir().join(name)).args(arguments);
    command.env("HOME", node.scratch()).env("XDG_CONFIG_HOME", node.scratch().join(".config"));
    command.env("XDG_DATA_HOME", node.scratch().join("share")).env("LC_ALL", "C.UTF-8");
    command.env("XDG_CACHE_HOME", node.scratch().join("cache")).env("TZ", "UTC");
    command.env("SSL_CERT_FILE", node.ca()).env("REQUESTS_CA_BUNDLE", node.ca());
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{name} {arguments:?}: {text}\n{stderr}");
    text
}

fn url(node: &TestNode) -> String {
    format!("https://localhost:{}/dav/", node.port("https").port())
}

/// Writes the vdirsyncer configuration of a device, with local directories for calendars and
/// address books. Returns its path.
fn device(node: &TestNode, device: &str) -> String {
    let folder = node.scratch().join(device);
    fs::create_dir_all(&folder).unwrap();
    let mut text = format!("[general]\nstatus_path = \"{}/status\"\n", folder.display());
    for (kind, ending) in [("caldav", "ics"), ("carddav", "vcf")] {
        text += &format!(
            "[pair {kind}]\na = \"{kind}_here\"\nb = \"{kind}_there\"\ncollections = [\"from b\"]\n\
             conflict_resolution = \"b wins\"\n\
             [storage {kind}_here]\ntype = \"filesystem\"\npath = \"{}/{kind}\"\nfileext = \".{ending}\"\n\
             [storage {kind}_there]\ntype = \"{kind}\"\nurl = \"{}\"\nusername = \"anna@example.test\"\n\
             password = \"{PASSWORD}\"\nverify = \"{}\"\n",
            folder.display(),
            url(node),
            node.ca().display()
        );
    }
    let config = folder.join("config");
    fs::write(&config, text).unwrap();
    config.display().to_string()
}

fn files(folder: &Path) -> Vec<String> {
    let names = fs::read_dir(folder).unwrap().map(|file| file.unwrap().file_name());
    let mut names: Vec<String> = names.map(|name| name.into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn two_devices_sync_calendar_and_contacts() {
    let node = TestNode::start().unwrap();
    let [first, second] = ["phone", "desk"].map(|name| device(&node, name));
    let sync = |config: &str| {
        let discover = format!(
            "yes | '{}' -c '{config}' discover",
            clients_dir().join("vdirsyncer").display()
        );
        let found =
            Command::new("bash").args(["-c", &discover]).env("HOME", node.scratch()).output();
        let found = found.unwrap();
        assert!(found.status.success(), "{}", String::from_utf8_lossy(&found.stderr));
        run(&node, "vdirsyncer", &["-c", config, "sync"]);
    };
    sync(&first);
    let phone_calendar = node.scratch().join("phone/caldav/calendar");
    for number in 0..50 {
        let lines = format!(
            "SUMMARY:Tea {number}\r\nDTSTART:202601{:02}T100000Z\r\nDURATION:PT1H",
            number % 28 + 1
        );
        fs::write(
            phone_calendar.join(format!("{number}.ics")),
            event(&format!("tea-{number}"), &lines),
        )
        .unwrap();
    }
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:kiosk\r\nFN:Kiosk am Eck\r\nN:Kiosk;;;;\r\nTEL:+49 30 1\r\nEND:VCARD\r\n";
    fs::write(node.scratch().join("phone/carddav/contacts/kiosk.vcf"), card).unwrap();
    sync(&first);
    sync(&second);
    let desk_calendar = node.scratch().join("desk/caldav/calendar");
    assert_eq!(files(&desk_calendar).len(), 50);
    let contacts = node.scratch().join("desk/carddav/contacts");
    assert_eq!(fs::read_to_string(contacts.join(&files(&contacts)[0])).unwrap(), card);
    assert_eq!(
        files(&node.scratch().join("desk/carddav/company")).len(),
        5,
        "four people and a group"
    );
    // A deletion on one device reaches the other.
    let one = files(&desk_calendar).remove(0);
    fs::remove_file(desk_calendar.join(&one)).unwrap();
    sync(&second);
    sync(&first);
    assert_eq!(files(&phone_calendar).len(), 49);

    // The synced data is checked with end-user clients.
    let config = node.scratch().join("khal");
    let text = format!(
        "[calendars]\n[[work]]\npath = {}\n[locale]\ntimeformat = %H:%M\ndateformat = %Y-%m-%d\n\
         longdateformat = %Y-%m-%d\ndatetimeformat = %Y-%m-%d %H:%M\nlongdatetimeformat = %Y-%m-%d %H:%M\n",
        desk_calendar.display()
    );
    fs::write(&config, text).unwrap();
    let shown = run(&node, "khal", &["-c", config.to_str().unwrap(), "list", "2026-01-05", "1d"]);
    assert!(shown.contains("10:00-11:00 Tea"), "{shown}");
    let tasks = node.scratch().join("desk/caldav/tasks");
    let config = node.scratch().join("todoman.py");
    fs::write(&config, format!("path = '{}'\ndate_format = '%Y-%m-%d'\n", tasks.display()))
        .unwrap();
    let config = config.to_str().unwrap().to_owned();
    run(&node, "todo", &["--config", &config, "new", "-l", "tasks", "Water the plants"]);
    sync(&second);
    sync(&first);
    let task = node.scratch().join("phone/caldav/tasks");
    let text = fs::read_to_string(task.join(&files(&task)[0])).unwrap();
    assert!(text.contains("SUMMARY:Water the plants"), "{text}");
}

#[test]
fn caldav_server_tester_reports_expected_features() {
    let node = TestNode::start().unwrap();
    let config = node.scratch().join(".config/caldav");
    fs::create_dir_all(&config).unwrap();
    let account = |name: &str, user: &str| {
        format!(
            "{name}:\n  caldav_url: {}\n  caldav_username: {user}@example.test\n  caldav_password: {PASSWORD}\n",
            url(&node)
        )
    };
    let text = account("default", "anna") + &account("other", "bob");
    fs::write(config.join("calendar.yaml"), text).unwrap();
    let accounts = ["--config-section", "default", "--config-section", "other", "--format", "json"];
    let found: Value =
        serde_json::from_str(&run(&node, "caldav-server-tester", &accounts)).unwrap();
    let support = |feature: &Value| feature["support"].as_str().unwrap_or_default().to_owned();
    let differing: BTreeMap<String, String> = found["features"]
        .as_object()
        .unwrap()
        .iter()
        .map(|(name, feature)| (name.clone(), support(feature)))
        .filter(|(_, support)| support != "full")
        .collect();
    let expected = concat!(env!("CARGO_MANIFEST_DIR"), "/data/caldav-features.json");
    let expected: BTreeMap<String, String> =
        serde_json::from_str(&fs::read_to_string(expected).unwrap()).unwrap();
    assert_eq!(differing, expected, "{:#}", found["features"]);
}

#[test]
fn clients_discover_principal_from_root_paths() {
    let node = TestNode::start().unwrap();
    let anna = DavClient::new(&node, Vec::new(), "anna").unwrap();
    // An empty header suppresses the one that curl builds from the name and password.
    let no_auth = ["Authorization:"];
    for path in ["/.well-known/caldav", "/.well-known/carddav"] {
        for method in ["GET", "PROPFIND"] {
            assert_eq!(anna.send(method, path, &no_auth, "").unwrap().status, 301);
        }
    }
    let iphone = STANDARD.encode(format!("anna%40example.test:{PASSWORD}"));
    let iphone = format!("Authorization: Basic {iphone}");
    let wanted = "<propfind xmlns='DAV:'><prop><current-user-principal/></prop></propfind>";
    for path in ["/", "/principals/", "/dav/"] {
        assert_eq!(anna.send("PROPFIND", path, &no_auth, wanted).unwrap().status, 401);
        let found = anna.send("PROPFIND", path, &[&iphone, "Depth: 0"], wanted).unwrap();
        assert!(found.text.contains(&format!("href>{path}<")), "{found:?}");
        assert!(found.text.contains(&format!("/dav/principals/{}/", anna.id)), "{found:?}");
    }
}

#[test]
fn invitations_reach_attendees_and_rooms_reply() {
    let node = TestNode::start().unwrap();
    let room = ["resource", "add", "room-12", "--address", "room-12", "--display-name", "Room 12"];
    node.json(room).unwrap();
    let dav = |user: &str| DavClient::new(&node, Vec::new(), user).unwrap();
    let [anna, bob, chen] = ["anna", "bob", "chen"].map(dav);
    let (date, next) = (day(10), day(11));
    let guests = |more: &str| {
        format!(
            "SUMMARY:Planning\r\nDTSTART:{date}T090000Z\r\nDTEND:{date}T100000Z\r\n\
             ORGANIZER:mailto:anna@example.test\r\nATTENDEE;PARTSTAT=ACCEPTED:mailto:anna@example.test\r\n\
             ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:bob@example.test\r\n\
             ATTENDEE;CUTYPE=ROOM;PARTSTAT=NEEDS-ACTION:mailto:room-12@example.test{more}"
        )
    };
    let stored = anna.put("plan", &event("plan", &guests(""))).unwrap();
    assert!(stored.etag.is_empty(), "the server adds SCHEDULE-STATUS, so it returns no ETag");
    anna.wait_for("plan", &["SCHEDULE-STATUS=1.1:mailto:bob@", "SCHEDULE-STATUS=2.0"]).unwrap();
    let invited = bob.wait_for("plan", &["SUMMARY:Planning", "PARTSTAT=NEEDS-ACTION"]).unwrap();

    // Bob declines, and Anna sees his reply.
    let answered = invited.lines().map(|line| {
        let is_bob = line.starts_with("ATTENDEE") && line.contains("bob@example.test");
        if is_bob { line.replace("NEEDS-ACTION", "DECLINED") } else { line.to_owned() }
    });
    bob.put("plan", &(answered.collect::<Vec<_>>().join("\r\n") + "\r\n")).unwrap();
    let organizer_copy = anna.wait_for("plan", &["DECLINED"]).unwrap();
    let attendee_line =
        |who: &str| organizer_copy.lines().find(|line| line.contains(who)).unwrap().to_owned();
    assert!(
        attendee_line("bob@").contains("PARTSTAT=DECLINED")
            && attendee_line("room-12@").contains("PARTSTAT=ACCEPTED"),
        "{organizer_copy}"
    );

    // The room is already booked.
    let other = guests("").replace("anna@", "chen@").replace("Planning", "Other");
    chen.put("other", &event("other", &other)).unwrap();
    let refused = chen.wait_for("other", &["DECLINED"]).unwrap();
    let room = refused.lines().find(|line| line.contains("room-12@")).unwrap();
    assert!(room.contains("PARTSTAT=DECLINED"), "{refused}");

    // Other users can see free/busy times, but no event details.
    let query = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nMETHOD:REQUEST\r\nBEGIN:VFREEBUSY\r\nUID:x\r\nDTSTAMP:20260101T000000Z\r\n\
         DTSTART:{date}T000000Z\r\nDTEND:{next}T000000Z\r\nORGANIZER:mailto:chen@example.test\r\n\
         ATTENDEE:mailto:anna@example.test\r\nATTENDEE:mailto:external@far.test\r\nEND:VFREEBUSY\r\nEND:VCALENDAR\r\n"
    );
    let outbox = format!("/dav/cal/{}/outbox/", chen.id);
    let times = chen.send("POST", &outbox, &["Content-Type: text/calendar"], &query).unwrap();
    assert!(times.text.contains(&format!("{date}T090000Z/{date}T100000Z")), "{times:?}");
    assert!(times.text.contains("3.7") && !times.text.contains("Planning"), "{times:?}");
    let annas_event = anna.event_path("plan");
    assert_eq!(chen.send("GET", &annas_event, &[], "").unwrap().status, 404);

    // A cancelled event stays visible to the attendee, but does not count as busy time.
    let path = anna.event_path("plan");
    assert_eq!(anna.send("DELETE", &path, &[], "").unwrap().status, 204);
    bob.wait_for("plan", &["STATUS:CANCELLED"]).unwrap();
}

#[test]
fn tsdav_discovers_writes_and_syncs() {
    let node = TestNode::start().unwrap();
    let mut command = Command::new("timeout");
    command.args(["120", "node", "tsdav.js"]).current_dir(npm::folder());
    command.env("SERVER", format!("https://localhost:{}/", node.port("https").port()));
    let output =
        command.env("PASSWORD", PASSWORD).env("NODE_EXTRA_CA_CERTS", node.ca()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let found: Value = serde_json::from_slice(&output.stdout).unwrap();
    let expected: Value = serde_json::from_str(include_str!("../../../data/tsdav.json")).unwrap();
    assert_eq!(found, expected, "{found:#}");
}
