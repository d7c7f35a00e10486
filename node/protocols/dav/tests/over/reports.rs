//! Tests `expand-property`, and the targets, filters and limits of queries.

use crate::support::{NAMESPACES, TestServer, query};

const CALDAV: &str = "urn:ietf:params:xml:ns:caldav";
const CARDDAV: &str = "urn:ietf:params:xml:ns:carddav";

fn property(namespace: &str, name: &str, nested: &str) -> String {
    format!("<property namespace='{namespace}' name='{name}'>{nested}</property>")
}

fn expand(properties: &str) -> String {
    format!("<expand-property xmlns='DAV:'>{properties}</expand-property>")
}

fn card_query(text: &str, limit: &str) -> String {
    format!(
        "<V:addressbook-query {NAMESPACES}><prop><V:address-data/></prop><V:filter>\
         <V:prop-filter name='FN'><V:text-match>{text}</V:text-match></V:prop-filter>\
         </V:filter>{limit}</V:addressbook-query>"
    )
}

#[tokio::test]
async fn expand_property_has_a_response_for_each_href() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    let principal = format!("/dav/principals/{}/", anna.id.0);
    let kind = property("DAV:", "resourcetype", "");
    for (namespace, name, href, expected) in [
        (CALDAV, "calendar-home-set", anna.path(""), "collection"),
        (CARDDAV, "addressbook-home-set", anna.card_path(""), "collection"),
        (CALDAV, "schedule-inbox-URL", anna.path("inbox/"), "schedule-inbox"),
        (CALDAV, "schedule-outbox-URL", anna.path("outbox/"), "schedule-outbox"),
        ("DAV:", "principal-collection-set", "/dav/principals/".into(), "collection"),
        ("DAV:", "principal-URL", principal.clone(), "principal"),
    ] {
        let body = expand(&property(namespace, name, &kind));
        let found = anna.send("REPORT", &principal, &[], &body).await;
        assert_eq!(found.element_texts("href"), [principal.clone(), href]);
        assert!(found.has_element(expected), "{found:?}");
    }
    // Another user's home is as invisible here as it is to PROPFIND.
    let body = expand(&property(CALDAV, "calendar-home-set", &kind));
    let foreign = ben.send("REPORT", &principal, &[], &body).await;
    assert_eq!(foreign.element_texts("status"), ["HTTP/1.1 404 Not Found", "HTTP/1.1 200 OK"]);
    assert!(!foreign.has_element("collection"), "{foreign:?}");
}

#[tokio::test]
async fn expand_property_is_recursive_and_starts_at_the_request_uri() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    let name = property("DAV:", "displayname", "");
    let calendar = property(CALDAV, "schedule-default-calendar-URL", &name);
    let inbox = property(CALDAV, "schedule-inbox-URL", &calendar);
    let body = expand(&property("DAV:", "current-user-principal", &inbox));
    assert_eq!(
        anna.send("REPORT", "/dav/", &[], &body).await.element_texts("displayname"),
        ["Calendar"]
    );
    let body = expand(&format!("{name}{}", property("DAV:", "owner", &name)));
    let found = anna.send("REPORT", &anna.path("tasks/"), &[], &body).await;
    assert_eq!(found.element_texts("displayname"), ["Tasks", "ANNA"]);
    assert_eq!(anna.send("REPORT", &anna.path("missing/"), &[], &body).await.status, 404);
}

#[tokio::test]
async fn queries_apply_to_a_single_object() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    for uid in ["a", "b"] {
        anna.put_event(uid, "SUMMARY:Anna").await;
        let card = format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{uid}\r\nFN:Anna\r\nEND:VCARD\r\n");
        anna.put(&anna.card_path(&format!("contacts/{uid}.vcf")), &card).await;
    }
    let events = ["n", "z"].map(|text| {
        let condition = format!("<C:text-match>{text}</C:text-match>");
        query("", &format!("<C:prop-filter name='SUMMARY'>{condition}</C:prop-filter>"))
    });
    let cards = ["n", "z"].map(|text| card_query(text, ""));
    let colleague = anna.card_path(&format!("company/{}.vcf", site.ben.id.0));
    for (path, [matching, other], report) in [
        (anna.path("calendar/a.ics"), &events, "calendar-query"),
        (anna.card_path("contacts/a.vcf"), &cards, "addressbook-query"),
        (colleague, &cards, "addressbook-query"),
    ] {
        let found = anna.send("REPORT", &path, &[], matching).await;
        assert_eq!(found.element_texts("href"), [path.as_str()], "{found:?}");
        let none = anna.send("REPORT", &path, &[], other).await;
        assert!(none.status == 207 && !none.has_element("href"), "{none:?}");
        assert_eq!(anna.send("REPORT", &format!("{path}x"), &[], matching).await.status, 404);
        let supported = anna.propfind(&path, "0", "<supported-report-set/>").await;
        assert!(supported.has_element(report) && !supported.has_element("sync-collection"));
        assert!(anna.sync(&path, "", "<getetag/>").await.has_element("supported-report"));
    }
}

#[tokio::test]
async fn impossible_filters_are_rejected() {
    let site = TestServer::new().await;
    let (anna, calendar) = (&site.anna, site.anna.path("calendar/"));
    let range = "<C:time-range start='20900101T000000Z'/>";
    let in_event = |kind: &str, name: &str, inside: &str| {
        query("", &format!("<C:{kind}-filter name='{name}'>{inside}</C:{kind}-filter>"))
    };
    for (body, is_valid) in [
        (in_event("comp", "VEVENT", ""), false),
        (in_event("comp", "vcalendar", ""), false),
        (in_event("comp", "STANDARD", ""), false),
        (in_event("prop", "SUMMARY", range), false),
        (query("", "").replace("VEVENT", "VALARM"), false),
        (query("", range).replace("VEVENT", "VTIMEZONE"), false),
        (in_event("comp", "VALARM", range), true),
        (in_event("comp", "X-NOTE", ""), true),
        (in_event("prop", "last-modified", range), true),
        (in_event("prop", "X-MOZ-LASTACK", range), true),
    ] {
        let response = anna.send("REPORT", &calendar, &[], &body).await;
        let expected = if is_valid { (207, false) } else { (403, true) };
        assert_eq!((response.status, response.has_element("valid-filter")), expected, "{body}");
    }
}

#[tokio::test]
async fn a_query_with_an_invalid_time_zone_is_rejected() {
    let site = TestServer::new().await;
    let (anna, calendar) = (&site.anna, site.anna.path("calendar/"));
    for (zone, expected) in [
        ("<C:timezone>BEGIN:VCALENDAR\nEND:VCALENDAR</C:timezone>", "valid-calendar-data"),
        ("<C:timezone-id>Europe/Atlantis</C:timezone-id>", "valid-timezone"),
        ("<C:timezone-id>Europe/Vienna</C:timezone-id>", "multistatus"),
        ("<C:timezone/>", "multistatus"),
    ] {
        let body = query("", "").replace("</C:filter>", &format!("</C:filter>{zone}"));
        assert!(anna.send("REPORT", &calendar, &[], &body).await.has_element(expected), "{zone}");
    }
}

#[tokio::test]
async fn a_truncated_search_of_the_global_address_list_says_so() {
    let site = TestServer::new().await;
    let (anna, path) = (&site.anna, site.anna.card_path("company/"));
    for (limit, is_truncated) in [(1, true), (2, false)] {
        let body = card_query("n", &format!("<V:limit><V:nresults>{limit}</V:nresults></V:limit>"));
        let found = anna.send("REPORT", &path, &[], &body).await;
        assert_eq!(found.element_texts("address-data").len(), limit);
        assert_eq!(found.has_element("number-of-matches-within-limits"), is_truncated);
    }
}

#[tokio::test]
async fn multiget_accepts_absolute_and_encoded_hrefs() {
    let site = TestServer::new().await;
    let (anna, calendar) = (&site.anna, site.anna.path("calendar/"));
    anna.put_event("a@b+c", "SUMMARY:a").await;
    for href in [
        format!("{calendar}a@b+c.ics"),
        format!("{calendar}a%40b%2bc.ics"),
        format!("https://mail.example.test:443{calendar}a%40b+c.ics"),
    ] {
        let body = format!(
            "<C:calendar-multiget {NAMESPACES}><prop><C:calendar-data/></prop><href>{href}</href></C:calendar-multiget>"
        );
        assert!(
            anna.send("REPORT", &calendar, &[], &body).await.has_element("calendar-data"),
            "{href}"
        );
    }
}
