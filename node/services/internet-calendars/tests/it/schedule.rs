//! The job that refreshes subscriptions.

use std::{sync::Arc, time::Duration};

use posthouse_calendar::NotifyScope;
use posthouse_directory::{DocumentSpace, key};
use posthouse_documents::{ConditionalWrite, MailboxDocuments};
use posthouse_internet_calendars::InternetCalendars;

use crate::support::{Fixture, URL, holiday};

/// Runs the job after some minutes, and returns the number of its requests.
async fn requests_after(it: &Fixture, minutes: u64) -> usize {
    let before = it.web.count();
    it.node.advance_clock(Duration::from_secs(minutes * 60));
    it.service.refresh_due().await;
    it.web.count() - before
}

#[tokio::test]
async fn job_refreshes_every_six_hours_and_backs_off() {
    let it = Fixture::start().await;
    it.subscribe(URL).await.unwrap();
    it.web.respond(URL, 500, &[], "");
    for minutes in [360, 15, 30, 60, 120, 240, 480, 960, 1440, 1440] {
        assert_eq!(requests_after(&it, minutes - 2).await, 0, "{minutes}");
        assert_eq!(requests_after(&it, 2).await, 1, "{minutes}");
    }
    it.web.serve(holiday());
    assert_eq!(requests_after(&it, 1440).await, 1);
    assert_eq!(it.list().await[0].error, None);
    assert_eq!(requests_after(&it, 358).await, 0);
    assert_eq!(requests_after(&it, 2).await, 1);
    it.node.set(key::INTERNET_CALENDARS_PER_USER, "0").await;
    assert_eq!(requests_after(&it, 1440).await, 0);
}

#[tokio::test]
async fn calendar_of_a_disabled_user_is_not_refreshed() {
    let it = Fixture::start().await;
    it.subscribe(URL).await.unwrap();
    assert_eq!(requests_after(&it, 360).await, 1);
    it.node.disable(it.view().await.mailbox()).await;
    assert_eq!(requests_after(&it, 360).await, 0);
}

#[tokio::test]
async fn two_nodes_download_a_calendar_once() {
    let it = Fixture::start().await;
    it.subscribe(URL).await.unwrap();
    let other =
        Arc::new(InternetCalendars::new(it.calendar.clone(), it.node.auth.clone(), it.web.clone()));
    it.node.advance_clock(Duration::from_secs(7 * 3600));
    tokio::join!(it.service.refresh_due(), other.refresh_due());
    assert_eq!(it.web.count(), 2);
}

#[tokio::test]
async fn url_is_erased_with_its_calendar() {
    let it = Fixture::start().await;
    let documents = MailboxDocuments::new(&it.node.directory, &it.node.stores, it.anna.id);
    let stored = || documents.load(DocumentSpace::InternetCalendar);
    let added = it.subscribe(URL).await.unwrap();
    it.service.unsubscribe(&it.actor(), added.folder.id).await.unwrap();
    assert!(stored().await.unwrap().is_empty());

    it.subscribe(URL).await.unwrap();
    it.calendar.delete_folder(&it.actor(), &it.view().await, NotifyScope::All).await.unwrap();
    assert!(!stored().await.unwrap().is_empty());
    assert_eq!(requests_after(&it, 360).await, 0);
    assert!(stored().await.unwrap().is_empty());
}

#[tokio::test]
async fn url_is_encrypted_even_if_an_earlier_release_has_stored_it() {
    let it = Fixture::start().await;
    it.subscribe(URL).await.unwrap();
    let space = DocumentSpace::InternetCalendar;
    let documents = MailboxDocuments::new(&it.node.directory, &it.node.stores, it.anna.id);
    let stored = async || {
        let set = documents.load(space).await.unwrap();
        let (key, document) = set.iter().next().unwrap();
        (key.clone(), document.version, document.text.to_string())
    };
    let (key, version, text) = stored().await;
    assert!(!text.contains("secret.ics"), "{text}");

    let mut earlier: serde_json::Value = serde_json::from_str(&text).unwrap();
    earlier.as_object_mut().unwrap().remove("sealed_url");
    earlier["url"] = URL.into();
    let value = Some(earlier.to_string());
    let write = ConditionalWrite { space, key, version, value, expires: None };
    assert!(documents.write_if(write).await.unwrap());
    assert_eq!(requests_after(&it, 1).await, 0);
    assert!(!stored().await.2.contains("secret.ics"));
    assert_eq!(requests_after(&it, 360).await, 1);
    assert_eq!(it.list().await[0].error, None);
}
