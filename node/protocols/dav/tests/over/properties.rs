//! Tests PROPFIND, PROPPATCH, MKCALENDAR and extended MKCOL.

use crate::support::{NAMESPACES, TestClient, TestResponse, TestServer, event, query};

const VTIMEZONE: &str = "BEGIN:VTIMEZONE\nTZID:Office\nBEGIN:STANDARD\nDTSTART:19700101T000000\n\
    TZOFFSETFROM:+0300\nTZOFFSETTO:+0300\nEND:STANDARD\nEND:VTIMEZONE\n";

fn time_zone(components: &str) -> String {
    format!(
        "<C:calendar-timezone>BEGIN:VCALENDAR\nVERSION:2.0\n{components}END:VCALENDAR\n</C:calendar-timezone>"
    )
}

fn set_request(root: &str, properties: &str) -> String {
    format!("<{root} {NAMESPACES}><set><prop>{properties}</prop></set></{root}>")
}

async fn proppatch(client: &TestClient, properties: &str) -> TestResponse {
    let body = set_request("propertyupdate", properties);
    client.send("PROPPATCH", &client.path("calendar/"), &[], &body).await
}

/// Returns the status codes within a response, in ascending order.
fn statuses(response: &TestResponse) -> Vec<String> {
    let mut all: Vec<_> =
        response.element_texts("status").iter().map(|line| line[9..12].to_owned()).collect();
    all.sort();
    all
}

/// Returns properties that cannot be set, each with the condition that it violates.
fn invalid_properties() -> Vec<(String, &'static str)> {
    let meeting = "BEGIN:VEVENT\nUID:a\nEND:VEVENT\n";
    vec![
        (time_zone(&format!("{VTIMEZONE}{meeting}")), "valid-calendar-data"),
        (time_zone(meeting), "valid-calendar-data"),
        (time_zone(&VTIMEZONE.repeat(2)), "valid-calendar-data"),
        (time_zone("BEGIN:VTIMEZONE\nTZID:Office\nEND:VTIMEZONE\n"), "valid-calendar-data"),
        ("<C:calendar-timezone>tomorrow</C:calendar-timezone>".into(), "valid-calendar-data"),
        (
            "<C:calendar-timezone-id>Europe/Atlantis</C:calendar-timezone-id>".into(),
            "valid-timezone",
        ),
        ("<getetag>1</getetag>".into(), "cannot-modify-protected-property"),
        ("<resource-id>1</resource-id>".into(), "cannot-modify-protected-property"),
        ("<C:max-instances>1</C:max-instances>".into(), "cannot-modify-protected-property"),
    ]
}

#[tokio::test]
async fn infinite_depth_is_complete_or_rejected() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    anna.put_event("a", "SUMMARY:a").await;
    for home in [anna.path(""), anna.card_path("")] {
        let refused = anna.propfind(&home, "infinity", "<getetag/>").await;
        assert!(
            refused.status == 403 && refused.has_element("propfind-finite-depth"),
            "{refused:?}"
        );
    }
    let listed = anna.propfind(&anna.path("calendar/"), "infinity", "<getetag/>").await;
    assert_eq!(listed.element_texts("href"), ["calendar/", "calendar/a.ics"].map(|p| anna.path(p)));
}

#[tokio::test]
async fn allprop_omits_what_the_specifications_exclude() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    proppatch(anna, &time_zone(VTIMEZONE)).await;
    for path in [anna.path(""), anna.card_path("")] {
        let all = anna.send("PROPFIND", &path, &[("depth", "1")], "").await;
        for name in ["sync-token", "supported-calendar-component-set", "calendar-timezone"] {
            assert!(all.has_element("displayname") && !all.has_element(name), "{all:?}");
        }
    }
    let body = format!(
        "<propfind {NAMESPACES}><allprop/><include><sync-token/><displayname/></include></propfind>"
    );
    let included = anna.send("PROPFIND", &anna.path("calendar/"), &[("depth", "0")], &body).await;
    assert_eq!(
        ["sync-token", "displayname"].map(|name| included.element_texts(name).len()),
        [1, 1]
    );
}

#[tokio::test]
async fn allprop_and_propname_list_dead_properties() {
    let site = TestServer::new().await;
    let (anna, calendar) = (&site.anna, site.anna.path("calendar/"));
    proppatch(anna, "<A:calendar-color>#112233</A:calendar-color><team xmlns='urn:x'>Sales</team>")
        .await;
    let all = anna.send("PROPFIND", &calendar, &[("depth", "0")], "").await;
    assert_eq!(
        ["calendar-color", "team"].map(|name| all.element_texts(name)),
        [["#112233"], ["Sales"]]
    );
    let body = format!("<propfind {NAMESPACES}><propname/></propfind>");
    let names = anna.send("PROPFIND", &calendar, &[("depth", "0")], &body).await;
    assert_eq!(["team", "sync-token"].map(|name| names.element_texts(name)), [[""], [""]]);
}

#[tokio::test]
async fn a_collection_is_created_with_all_of_its_properties_or_not_at_all() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    for (method, root) in [("MKCALENDAR", "C:mkcalendar"), ("MKCOL", "mkcol")] {
        let path = anna.path(&format!("{method}/"));
        for (property, condition) in invalid_properties() {
            let body = set_request(root, &format!("<displayname>New</displayname>{property}"));
            let refused = anna.send(method, &path, &[], &body).await;
            assert!(refused.status == 403 && refused.has_element(condition), "{refused:?}");
            assert_eq!(statuses(&refused), ["403", "424"]);
            assert_eq!(anna.propfind(&path, "0", "<displayname/>").await.status, 404);
        }
        let body = set_request(root, &time_zone(VTIMEZONE));
        assert_eq!(anna.send(method, &path, &[], &body).await.status, 201);
    }
}

#[tokio::test]
async fn proppatch_with_an_invalid_property_changes_nothing() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    for (property, condition) in invalid_properties() {
        let refused = proppatch(anna, &format!("<displayname>New</displayname>{property}")).await;
        assert!(refused.status == 207 && refused.has_element(condition), "{refused:?}");
        assert_eq!(statuses(&refused), ["403", "424"]);
        assert_eq!(anna.calendar_names().await, ["Calendar", "Tasks"]);
    }
}

#[tokio::test]
async fn the_time_zone_that_was_set_last_applies() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    anna.put_event("a", "DTSTART:20900102T120000").await;
    let by_name = "<C:calendar-timezone-id>Asia/Tokyo</C:calendar-timezone-id>";
    let indented = time_zone(VTIMEZONE).replace(">BEGIN", ">\n    BEGIN");
    for (property, hour) in
        [(by_name, "03"), (&indented, "09"), (by_name, "03"), ("<C:calendar-timezone/>", "12")]
    {
        assert_eq!(statuses(&proppatch(anna, property).await), ["200"]);
        let range =
            format!("<C:time-range start='20900102T{hour}0000Z' end='20900102T{hour}3000Z'/>");
        let found = anna.send("REPORT", &anna.path("calendar/"), &[], &query("", &range)).await;
        assert_eq!(found.element_texts("href").len(), 1, "{property}");
    }
}

#[tokio::test]
async fn default_calendar_exists_if_the_first_request_creates_another() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    assert_eq!(anna.send("MKCALENDAR", &anna.path("team/"), &[], "").await.status, 201);
    assert_eq!(anna.put(&anna.path("calendar/a.ics"), &event("a", "SUMMARY:a")).await.status, 201);
}

#[tokio::test]
async fn default_calendar_url_follows_a_deletion() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    let default_url = async || {
        let wanted = "<C:schedule-default-calendar-URL/>";
        anna.propfind(&anna.path("inbox/"), "0", wanted).await.element_texts("href").pop().unwrap()
    };
    let (calendar, other) = (anna.path("calendar/"), anna.path("a-team/"));
    assert_eq!(default_url().await, calendar);
    anna.put_event("a", "SUMMARY:a").await;
    assert_eq!(anna.send("MKCALENDAR", &other, &[], "").await.status, 201);
    assert_eq!(default_url().await, calendar);
    assert_eq!(anna.send("DELETE", &calendar, &[], "").await.status, 204);
    assert_eq!(default_url().await, other);
    assert_eq!(anna.put(&format!("{other}b.ics"), &event("b", "SUMMARY:b")).await.status, 201);
}
