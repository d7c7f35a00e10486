//! Tests unauthorised access to other users' data (A30) and resource exhaustion (A17).

use posthouse_directory::ShareAccess;

use crate::support::{NAMESPACES, TestServer, event, query, sync};

const RIGHTS: [Option<ShareAccess>; 5] = [
    None,
    Some(ShareAccess::Busy),
    Some(ShareAccess::Read),
    Some(ShareAccess::Write),
    Some(ShareAccess::Own),
];

#[tokio::test]
async fn access_rights_are_enforced_for_every_method_and_path() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, anonymous, .. } = &site;
    let mount = site.share(None).await;
    let annas_calendar = anna.path("calendar/");
    let destination = ben.path("calendar/taken.ics");
    let bodies = [
        ("GET", String::new()),
        ("HEAD", String::new()),
        ("PROPFIND", String::new()),
        ("REPORT", query("", "")),
        ("REPORT", sync("", "<C:calendar-data/>")),
        (
            "PROPPATCH",
            format!(
                "<propertyupdate {NAMESPACES}><set><prop><displayname>His</displayname></prop></set></propertyupdate>"
            ),
        ),
        (
            "POST",
            format!(
                "<S:share {NAMESPACES}><S:set><href>mailto:ben@example.test</href><S:read-write/></S:set></S:share>"
            ),
        ),
        ("PUT", event("a", "SUMMARY:His")),
        ("MKCALENDAR", String::new()),
        ("MKCOL", String::new()),
        ("COPY", String::new()),
        ("MOVE", String::new()),
        ("DELETE", String::new()),
    ];
    let traversal = |segment: &str| ben.path(&format!("{segment}/{}/calendar/a.ics", anna.id.0));
    let forbidden = [
        anna.card_path("company/"),
        mount.replace(&ben.id.0.to_string(), &anna.id.0.to_string()),
        mount.replace("/cal/", "/card/"),
        traversal(".."),
        traversal("%2e%2e"),
        format!("{mount}..%2Fcalendar%2Fa.ics%00"),
    ];
    // A user who may read the default calendar is a proxy, and also finds it in its owner's home.
    let containers = [anna.path(""), anna.path("inbox/"), anna.path("outbox/")];
    let calendars = [mount.clone(), annas_calendar.clone()];
    let events = calendars.clone().map(|calendar| format!("{calendar}a.ics"));
    let open = [&containers[..], &calendars, &events].concat();
    // Captures everything that Anna can observe of her own data.
    let state = async || {
        let listed = anna.propfind(&anna.path(""), "1", "<displayname/>").await.text;
        let shares = site.directory.shares_of(anna.id);
        (anna.get(&format!("{annas_calendar}a.ics")).await.text, listed, shares)
    };
    for right in RIGHTS {
        for (path, (method, body)) in
            forbidden.iter().chain(&open).flat_map(|path| bodies.iter().map(move |one| (path, one)))
        {
            let is_open = open.contains(path);
            if is_open || *path == forbidden[0] {
                anna.put_event("a", "SUMMARY:Secret").await;
                site.share(right).await;
            }
            let headers = [("destination", &*destination), ("content-type", "text/xml")];
            assert_eq!(anonymous.send(method, path, &headers, body).await.status, 401);
            let before = state().await;
            let response = ben.send(method, path, &headers, body).await;
            let after = state().await;
            let case = format!("{right:?} {method} {path}: {response:?}");
            let needed = match (*method, calendars.contains(path)) {
                _ if !is_open => None,
                ("PROPFIND", _) if containers.contains(path) => Some(ShareAccess::Read),
                ("REPORT", _) if path.ends_with("/inbox/") => Some(ShareAccess::Read),
                _ if containers.contains(path) => None,
                ("GET" | "HEAD" | "PROPFIND" | "REPORT" | "PROPPATCH" | "DELETE", true)
                    if *path == mount =>
                {
                    Some(ShareAccess::Busy)
                }
                ("GET" | "HEAD" | "PROPFIND" | "REPORT" | "PROPPATCH", true) => {
                    Some(ShareAccess::Read)
                }
                ("POST", true) => Some(ShareAccess::Own),
                ("GET" | "HEAD" | "PROPFIND" | "COPY", false) => Some(ShareAccess::Read),
                ("REPORT", false) if body.contains("calendar-query") => Some(ShareAccess::Read),
                ("PUT" | "MOVE" | "DELETE", false) => Some(ShareAccess::Write),
                _ => None,
            };
            let is_allowed = needed.is_some() && right >= needed;
            let status = response.status;
            assert!(if is_allowed { status < 300 } else { (400..500).contains(&status) }, "{case}");
            let may_read = is_allowed && right >= Some(ShareAccess::Read);
            assert!(may_read || !response.text.contains("Secret"), "{case}");
            let may_write = is_allowed && right >= Some(ShareAccess::Write);
            let may_own = is_allowed && right == Some(ShareAccess::Own);
            assert!(may_write || before.0 == after.0, "{case}");
            assert!(may_own || before.1 == after.1, "{case}");
            assert!(may_own || after.2.iter().all(|share| before.2.contains(share)), "{case}");
        }
    }
}

#[tokio::test]
async fn resource_exhaustion_requests_are_rejected() {
    let site = TestServer::new().await;
    let (anna, calendar) = (&site.anna, site.anna.path("calendar/"));
    let path = format!("{calendar}a.ics");
    for entity in ["'&b;&b;&b;&b;'", "SYSTEM 'note.txt'"] {
        let body = format!(
            "<!DOCTYPE propfind [<!ENTITY b 'x'><!ENTITY a {entity}>]><propfind {NAMESPACES}><prop>&a;</prop></propfind>"
        );
        for method in ["PROPFIND", "PROPPATCH", "REPORT"] {
            assert_eq!(anna.send(method, &calendar, &[], &body).await.status, 400, "{method}");
        }
    }
    let attendees = |count| event("a", &"ATTENDEE:a@b\n".repeat(count));
    assert!(anna.put(&path, &attendees(1_000_000)).await.has_element("max-resource-size"));
    assert!(anna.put(&path, &attendees(5_001)).await.has_element("max-attendees-per-instance"));
    let card = anna.card_path("contacts/a.vcf");
    let photo = format!("BEGIN:VCARD\r\nPHOTO:{}\r\nEND:VCARD\r\n", "A".repeat(30 << 20));
    assert!(anna.put(&card, &photo).await.has_element("max-resource-size"));
    let announced = anna.send("PUT", &card, &[("content-length", "31457280")], "").await;
    assert!(announced.has_element("max-resource-size"));
    let all = anna.send("PROPFIND", "/dav/", &[("depth", "infinity")], "").await;
    assert_eq!(all.element_texts("href"), ["/dav/"]);

    let expand = query("<C:expand start='20900101T000000Z' end='21900101T000000Z'/>", "");
    anna.put_event("a", "RRULE:FREQ=SECONDLY").await;
    let dates = anna.send("REPORT", &calendar, &[], &expand).await;
    assert_eq!(dates.text.matches("BEGIN:VEVENT").count(), 1_000);
    for uid in ["a", "b", "c", "d"] {
        anna.put_event(uid, &format!("RRULE:FREQ=SECONDLY\nX-A:{}", "a".repeat(1 << 20))).await;
    }
    let refused = anna.send("REPORT", &calendar, &[], &expand).await;
    assert!(refused.status == 507 && refused.has_element("number-of-matches-within-limits"));
}
