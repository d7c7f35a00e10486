//! Tests `calendar-availability` and its effect on free/busy requests.

use posthouse_directory::ShareAccess;

use crate::support::{NAMESPACES, TestClient, TestResponse, TestServer};

const STANDARD: &str = "xmlns='urn:ietf:params:xml:ns:caldav'";
const APPLE: &str = "xmlns='http://calendarserver.org/ns/'";
const OFFICE: &str = "DTSTART;TZID=Europe/Berlin:20131111T090000\n\
    DTEND;TZID=Europe/Berlin:20131111T170000\nRRULE:FREQ=WEEKLY;BYDAY=MO,TU";

fn availability(available: &[&str]) -> String {
    let all: String = available
        .iter()
        .map(|lines| format!("BEGIN:AVAILABLE\n{lines}\nEND:AVAILABLE\n"))
        .collect();
    format!("BEGIN:VCALENDAR\nBEGIN:VAVAILABILITY\nUID:1\n{all}END:VAVAILABILITY\nEND:VCALENDAR\n")
}

async fn patch(client: &TestClient, inbox: &str, verb: &str, value: &str) -> TestResponse {
    let body = format!(
        "<propertyupdate {NAMESPACES}><{verb}><prop><calendar-availability {APPLE}>{value}\
         </calendar-availability></prop></{verb}></propertyupdate>"
    );
    client.send("PROPPATCH", inbox, &[], &body).await
}

/// Returns Anna's hours as the other protocols get them.
async fn stored(site: &TestServer) -> String {
    let service = site.calendar_service(posthouse_testkit::allow_all_recipients());
    let Some(hours) = service.working_hours(site.anna.id).await.unwrap() else {
        return String::new();
    };
    let periods =
        hours.periods.iter().map(|one| format!(" {:?} {}-{}", one.days, one.start, one.end));
    hours.time_zone.clone() + &periods.collect::<String>()
}

#[tokio::test]
async fn working_hours_are_read_from_weekly_availability_and_served_again() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    let inbox = anna.path("inbox/");
    let day =
        |date| format!("DTSTART;TZID=Asia/Tokyo:{date}T080000\nDURATION:PT4H\nRRULE:FREQ=WEEKLY");
    let night = "DTSTART:20260104T220000Z\nDTEND:20260105T060000Z\nRRULE:FREQ=WEEKLY;INTERVAL=1";
    let windows = OFFICE.replace("Europe/Berlin", "W. Europe Standard Time");
    let office = "Europe/Berlin [Monday, Tuesday] 540-1020";
    for (available, expected) in [
        (&[OFFICE][..], office),
        (&[&day("20260109"), &day("20260107")], "Asia/Tokyo [Wednesday, Friday] 480-720"),
        (&[night], "Etc/UTC [Sunday] 1320-1440 [Monday] 0-360"),
        (&[&windows], office),
    ] {
        patch(anna, &inbox, "set", &availability(available)).await;
        assert_eq!(stored(&site).await, expected);
        for (path, depth, namespace) in [(&inbox, "0", STANDARD), (&anna.path(""), "1", APPLE)] {
            let found =
                anna.propfind(path, depth, &format!("<calendar-availability {namespace}/>")).await;
            let served = found.element_texts("calendar-availability").concat();
            patch(anna, &inbox, "remove", "").await;
            assert_eq!(stored(&site).await, "");
            patch(anna, &inbox, "set", &served).await;
            assert_eq!(stored(&site).await, expected, "{served}");
        }
    }
    for refused in [
        availability(&[&OFFICE.replace("WEEKLY", "MONTHLY")]),
        availability(&[&format!("{OFFICE};COUNT=4")]),
        availability(&[&OFFICE.replace("RRULE", "X-RULE")]),
        availability(&[OFFICE, night]),
        availability(&[OFFICE]).replace("UID:1", "DTEND:20900101T000000Z"),
        "always".to_owned(),
    ] {
        let response = patch(anna, &inbox, "set", &refused).await;
        assert!(response.has_element("valid-calendar-data"), "{refused}");
    }
    for (access, status) in [(None, 404), (Some(ShareAccess::Read), 403)] {
        site.share(access).await;
        assert_eq!(patch(&site.ben, &inbox, "remove", "").await.status, status);
    }
    assert_eq!(stored(&site).await, office);
}

#[tokio::test]
async fn working_hours_make_the_other_time_unavailable() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    // Berlin changes its clocks on Sunday, 29 March 2026.
    let request = "BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VFREEBUSY\r\nDTSTART:20260324T120000Z\r\n\
        DTEND:20260330T120000Z\r\nATTENDEE:mailto:anna@example.test\r\nEND:VFREEBUSY\r\nEND:VCALENDAR\r\n";
    let periods = async || {
        let kind = [("content-type", "text/calendar")];
        let response = ben.send("POST", &ben.path("outbox/"), &kind, request).await;
        let text = response.element_texts("calendar-data").concat();
        let lines = text.lines().filter_map(|line| line.strip_prefix("FREEBUSY"));
        lines.map(|line| line.replace("202603", "").replace("0000Z", "")).collect::<Vec<_>>()
    };
    anna.put_event("a", "DTSTART:20260324T180000Z").await;
    assert_eq!(periods().await, [":24T18/24T19"]);
    patch(anna, &anna.path("inbox/"), "set", &availability(&[OFFICE])).await;
    let off = |range| format!(";FBTYPE=BUSY-UNAVAILABLE:{range}");
    assert_eq!(periods().await, [off("24T16/24T18"), ":24T18/24T19".into(), off("24T19/30T07")]);
}
