//! Tests the preconditions of PUT, COPY, MOVE and POST.

use posthouse_directory::Delegate;

use crate::support::{TestServer, event, meeting};

fn card(lines: &str) -> String {
    format!("BEGIN:VCARD\r\nVERSION:3.0\r\n{lines}\r\nEND:VCARD\r\n")
}

#[tokio::test]
async fn an_object_is_never_replaced_by_one_with_another_uid() {
    let site = TestServer::new().await;
    let anna = &site.anna;
    let invitation = meeting("anna", "ben", "NEEDS-ACTION");
    let (calendar, book) = (anna.path("calendar/"), anna.card_path("contacts/"));
    for (index, (collection, first, second)) in [
        (&calendar, event("1", "SUMMARY:One"), event("2", "SUMMARY:Two")),
        (&calendar, event("3", &invitation), event("4", "SUMMARY:Four")),
        (&book, card("UID:1\r\nFN:One"), card("UID:2\r\nFN:Two")),
    ]
    .into_iter()
    .enumerate()
    {
        let (path, other) = (format!("{collection}{index}a"), format!("{collection}{index}b"));
        assert_eq!(anna.put(&path, &first).await.status, 201);
        let before = (anna.get(&path).await.text, site.spooled_invitations().await);
        let mut refused = vec![anna.put(&path, &second).await];
        anna.put(&other, &second).await;
        for method in ["MOVE", "COPY"] {
            refused.push(anna.send(method, &other, &[("destination", &path)], "").await);
        }
        for response in refused {
            assert!(
                response.status == 403 && response.has_element("no-uid-conflict"),
                "{response:?}"
            );
            assert_eq!(response.element_texts("href"), [path.as_str()]);
        }
        assert_eq!((anna.get(&path).await.text, site.spooled_invitations().await), before);
        assert_eq!(anna.get(&other).await.text, second);
    }
}

#[tokio::test]
async fn a_card_without_uid_keeps_the_uid_that_it_was_given() {
    let site = TestServer::new().await;
    let (anna, path) = (&site.anna, site.anna.card_path("contacts/a.vcf"));
    assert_eq!(anna.put(&path, &card("FN:One")).await.status, 201);
    let first = anna.get(&path).await.text;
    assert!(first.contains("UID:"), "{first}");
    assert_eq!(anna.put(&path, &card("FN:Two")).await.status, 204);
    assert_eq!(anna.get(&path).await.text, first.replace("FN:One", "FN:Two"));
}

#[tokio::test]
async fn a_card_may_gain_or_lose_the_urn_prefix_of_its_uid() {
    let site = TestServer::new().await;
    let (anna, path) = (&site.anna, site.anna.card_path("contacts/a.vcf"));
    for (prefix, status) in [("", 201), ("urn:uuid:", 204), ("", 204)] {
        let text = card(&format!("UID:{prefix}0b1c6f0e-52a7-4c11-9d43-7e5a20c8f3b9\r\nFN:One"));
        assert_eq!(anna.put(&path, &text).await.status, status);
    }
}

#[tokio::test]
async fn method_is_removed_from_a_stored_object() {
    let site = TestServer::new().await;
    let (anna, path) = (&site.anna, site.anna.path("calendar/a.ics"));
    let expected = event("a", "DESCRIPTION:Payment\n METHOD:cash\nMethod: card");
    for (before, method) in [
        ("BEGIN:VEVENT", "METHOD:PUBLISH\r\n"),
        ("BEGIN:VEVENT", "method;X-A=1:REQ\r\n UEST\r\n"),
        ("END:VCALENDAR", "METHOD:PUBLISH\n"),
    ] {
        let stored = anna.put(&path, &expected.replace(before, &format!("{method}{before}"))).await;
        assert!(stored.status < 300 && stored.header("etag").is_empty(), "{stored:?}");
        assert_eq!(anna.get(&path).await.text, expected);
    }
    assert_ne!(anna.put(&path, &expected).await.header("etag"), "");
}

#[tokio::test]
async fn writing_into_a_missing_collection_is_a_conflict() {
    let site = TestServer::new().await;
    let (anna, missing) = (&site.anna, site.anna.path("deleted/a.ics"));
    assert_eq!(anna.put(&missing, &event("a", "SUMMARY:a")).await.status, 409);
    anna.put_event("a", "SUMMARY:a").await;
    let path = anna.path("calendar/a.ics");
    for method in ["MOVE", "COPY"] {
        assert_eq!(anna.send(method, &path, &[("destination", &missing)], "").await.status, 409);
        assert_eq!(anna.send(method, &missing, &[("destination", &path)], "").await.status, 404);
    }
}

#[tokio::test]
async fn free_busy_request_must_name_its_sender_as_organizer() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    let is_answered = async |organizer: &str| {
        let request = format!(
            "BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VFREEBUSY\r\nDTSTART:20900101T000000Z\r\n\
             DTEND:20900102T000000Z\r\nORGANIZER:{organizer}\r\n\
             ATTENDEE:mailto:anna@example.test\r\nEND:VFREEBUSY\r\nEND:VCALENDAR\r\n"
        );
        let headers = [("content-type", "text/calendar")];
        let response = ben.send("POST", &ben.path("outbox/"), &headers, &request).await;
        assert_eq!(response.status == 403, response.has_element("valid-organizer"));
        response.status == 200
    };
    for (id, name, expected) in [(ben.id.0, "Ben", true), (anna.id.0, "anna", false)] {
        for organizer in [
            format!("MAILTO:{name}@example.test"),
            format!("urn:uuid:{id}"),
            format!("/dav/principals/{id}/"),
        ] {
            assert_eq!(is_answered(&organizer).await, expected, "{organizer}");
        }
    }
    assert!(!is_answered("mailto:ben@far.test").await);
    site.change(Delegate { owner: anna.id, delegate: ben.id }.set(true)).await;
    assert!(is_answered("mailto:anna@example.test").await);
}
