//! Tests unauthorised access to other users' data (A30) and resource exhaustion (A17).

use posthouse_directory::Access;

use crate::support::{SPACES, Site, event, query, sync};

const RIGHTS: [Option<Access>; 5] =
    [None, Some(Access::Busy), Some(Access::Read), Some(Access::Write), Some(Access::Own)];

#[tokio::test]
async fn each_method_on_each_path_does_what_the_right_allows_and_no_more() {
    let site = Site::new().await;
    let Site { anna, ben, stranger, .. } = &site;
    let mount = site.share(None).await;
    let hers = anna.path("calendar/");
    let elsewhere = ben.path("calendar/taken.ics");
    let bodies = [
        ("GET", String::new()),
        ("HEAD", String::new()),
        ("PROPFIND", String::new()),
        ("REPORT", query("", "")),
        ("REPORT", sync("", "<C:calendar-data/>")),
        (
            "PROPPATCH",
            format!(
                "<propertyupdate {SPACES}><set><prop><displayname>His</displayname></prop></set></propertyupdate>"
            ),
        ),
        (
            "POST",
            format!(
                "<S:share {SPACES}><S:set><href>mailto:ben@example.test</href><S:read-write/></S:set></S:share>"
            ),
        ),
        ("PUT", event("a", "SUMMARY:His")),
        ("MKCALENDAR", String::new()),
        ("MKCOL", String::new()),
        ("COPY", String::new()),
        ("MOVE", String::new()),
        ("DELETE", String::new()),
    ];
    let around = |way: &str| ben.path(&format!("{way}/{}/calendar/a.ics", anna.id.0));
    let closed = [
        anna.path(""),
        anna.path("inbox/"),
        anna.path("outbox/"),
        anna.cards("company/"),
        hers.clone(),
        format!("{hers}a.ics"),
        mount.replace(&ben.id.0.to_string(), &anna.id.0.to_string()),
        mount.replace("/cal/", "/card/"),
        around(".."),
        around("%2e%2e"),
        format!("{mount}..%2Fcalendar%2Fa.ics%00"),
    ];
    let open = [mount.clone(), format!("{mount}a.ics")];
    // Captures everything that Anna can observe of her own data.
    let state = async || {
        let listed = anna.find(&anna.path(""), "1", "<displayname/>").await.text;
        let shares = site.directory.shares_of(anna.id);
        (anna.get(&format!("{hers}a.ics")).await.text, listed, shares)
    };
    for right in RIGHTS {
        for (path, (method, body)) in
            closed.iter().chain(&open).flat_map(|path| bodies.iter().map(move |one| (path, one)))
        {
            let is_open = open.contains(path);
            if is_open || *path == closed[0] {
                anna.keep("a", "SUMMARY:Secret").await;
                site.share(right).await;
            }
            let headers = [("destination", &*elsewhere), ("content-type", "text/xml")];
            assert_eq!(stranger.send(method, path, &headers, body).await.status, 401);
            let before = state().await;
            let answer = ben.send(method, path, &headers, body).await;
            let after = state().await;
            let case = format!("{right:?} {method} {path}: {answer:?}");
            let needed = match (*method, *path == mount) {
                _ if !is_open => None,
                ("GET" | "HEAD" | "PROPFIND" | "REPORT" | "PROPPATCH" | "DELETE", true) => {
                    Some(Access::Busy)
                }
                ("POST", true) => Some(Access::Own),
                ("GET" | "HEAD" | "PROPFIND" | "COPY", false) => Some(Access::Read),
                ("PUT" | "MOVE" | "DELETE", false) => Some(Access::Write),
                _ => None,
            };
            let is_allowed = needed.is_some() && right >= needed;
            let status = answer.status;
            assert!(if is_allowed { status < 300 } else { (400..500).contains(&status) }, "{case}");
            let may_read = is_allowed && right >= Some(Access::Read);
            assert!(may_read || !answer.text.contains("Secret"), "{case}");
            let may_write = is_allowed && right >= Some(Access::Write);
            let may_own = is_allowed && right == Some(Access::Own);
            assert!(may_write || before.0 == after.0, "{case}");
            assert!(may_own || before.1 == after.1, "{case}");
            assert!(may_own || after.2.iter().all(|share| before.2.contains(share)), "{case}");
        }
    }
}

#[tokio::test]
async fn bombs_are_refused_with_the_reason() {
    let site = Site::new().await;
    let (anna, calendar) = (&site.anna, site.anna.path("calendar/"));
    let path = format!("{calendar}a.ics");
    for entity in ["'&b;&b;&b;&b;'", "SYSTEM 'note.txt'"] {
        let body = format!(
            "<!DOCTYPE propfind [<!ENTITY b 'x'><!ENTITY a {entity}>]><propfind {SPACES}><prop>&a;</prop></propfind>"
        );
        for method in ["PROPFIND", "PROPPATCH", "REPORT"] {
            assert_eq!(anna.send(method, &calendar, &[], &body).await.status, 400, "{method}");
        }
    }
    let guests = |count| event("a", &"ATTENDEE:a@b\n".repeat(count));
    assert!(anna.put(&path, &guests(1_000_000)).await.has("max-resource-size"));
    assert!(anna.put(&path, &guests(5_001)).await.has("max-attendees-per-instance"));
    let card = anna.cards("contacts/a.vcf");
    let photo = format!("BEGIN:VCARD\r\nPHOTO:{}\r\nEND:VCARD\r\n", "A".repeat(30 << 20));
    assert!(anna.put(&card, &photo).await.has("max-resource-size"));
    let announced = anna.send("PUT", &card, &[("content-length", "31457280")], "").await;
    assert!(announced.has("max-resource-size"));
    let all = anna.send("PROPFIND", "/dav/", &[("depth", "infinity")], "").await;
    assert_eq!(all.all("href"), ["/dav/"]);

    let expand = query("<C:expand start='20900101T000000Z' end='21900101T000000Z'/>", "");
    anna.keep("a", "RRULE:FREQ=SECONDLY").await;
    let dates = anna.send("REPORT", &calendar, &[], &expand).await;
    assert_eq!(dates.text.matches("BEGIN:VEVENT").count(), 1_000);
    for uid in ["a", "b", "c", "d"] {
        anna.keep(uid, &format!("RRULE:FREQ=SECONDLY\nX-A:{}", "a".repeat(1 << 20))).await;
    }
    let refused = anna.send("REPORT", &calendar, &[], &expand).await;
    assert!(refused.status == 507 && refused.has("number-of-matches-within-limits"));
}
