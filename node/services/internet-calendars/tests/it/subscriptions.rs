//! Limits and states of subscriptions.

use posthouse_directory::key;
use posthouse_documents::MailboxDocuments;
use posthouse_internet_calendars::{FeedError, SubscriptionError};

use crate::support::{Fixture, URL, holiday};

#[tokio::test]
async fn subscriptions_are_limited_before_any_download() {
    let it = Fixture::start().await;
    let added = it.subscribe(URL).await.unwrap();
    let same = it.subscribe(&URL.replace("https", "webcal")).await;
    assert!(matches!(same, Err(SubscriptionError::Duplicate)), "{same:?}");
    let other = "https://feeds.test/other.ics";
    it.web.respond(other, 200, &[], holiday());
    it.node.set(key::INTERNET_CALENDARS_PER_USER, "1").await;
    assert!(matches!(it.subscribe(other).await, Err(SubscriptionError::LimitReached(1))));
    it.node.set(key::INTERNET_CALENDARS_PER_USER, "0").await;
    assert!(matches!(it.subscribe(other).await, Err(SubscriptionError::Disabled)));
    let refreshed = it.service.refresh(&it.anna, added.folder.id).await;
    assert!(matches!(refreshed, Err(SubscriptionError::Disabled)));
    assert_eq!(it.web.count(), 1);
}

#[tokio::test]
async fn calendar_without_its_subscription_says_so_and_can_be_removed() {
    let it = Fixture::start().await;
    let added = it.subscribe(URL).await.unwrap();
    MailboxDocuments::new(&it.node.directory, &it.node.stores, it.anna.id).clear().await.unwrap();
    assert_eq!(it.list().await[0].error, Some(FeedError::Detached));
    it.service.unsubscribe(&it.actor(), added.folder.id).await.unwrap();
    assert!(it.list().await.is_empty());
}

#[tokio::test]
async fn ordinary_calendar_cannot_be_refreshed_or_unsubscribed() {
    let it = Fixture::start().await;
    let id = it.calendar.own_views(it.anna.id).await.unwrap()[0].folder.id;
    assert!(it.service.refresh(&it.anna, id).await.is_err());
    assert!(it.service.unsubscribe(&it.actor(), id).await.is_err());
    assert_eq!(it.calendar.own_views(it.anna.id).await.unwrap()[0].folder.id, id);
}
