//! The URLs and addresses that a download may use.

use std::net::SocketAddr;

use posthouse_directory::key;
use posthouse_internet_calendars::FeedError;
use posthouse_testkit::HOST;

use crate::support::{Fixture, PUBLIC, URL, feed_error, holiday};

#[tokio::test]
async fn internal_addresses_are_refused_directly_by_name_and_after_a_redirect() {
    let it = Fixture::start().await;
    it.web.name(HOST, &[&["192.0.2.25"]]);
    for (literal, address) in [
        ("127.0.0.1", "127.0.0.1"),
        ("2130706433", "127.0.0.1"),
        ("0x7f.1", "127.0.0.1"),
        ("0.0.0.0", "0.0.0.0"),
        ("10.1.2.3", "10.1.2.3"),
        ("169.254.0.7", "169.254.0.7"),
        ("100.64.0.1", "100.64.0.1"),
        ("[::1]", "::1"),
        ("[::ffff:192.168.0.1]", "::ffff:192.168.0.1"),
        ("[fd00::1]", "fd00::1"),
        ("[64:ff9b::a01:203]", "64:ff9b::a01:203"),
        // The node's own public address.
        ("192.0.2.25", "192.0.2.25"),
    ] {
        it.web.name("inside.test", &[&[address]]);
        for host in [literal, "inside.test"] {
            let target = format!("https://{host}/");
            it.web.respond(URL, 302, &[("location", target.as_str())], "");
            for url in [target.as_str(), URL] {
                let error = feed_error(it.subscribe(url).await);
                assert_eq!(error, FeedError::InternalAddress, "{url} to {address}");
            }
        }
    }
    assert!(it.web.requests.lock().iter().all(|(_, request)| request.uri() == URL));
    assert!(it.list().await.is_empty());
}

#[tokio::test]
async fn only_the_checked_addresses_are_used() {
    let it = Fixture::start().await;
    it.web.name("feeds.test", &[&["10.0.0.1", PUBLIC], &["10.0.0.1"]]);
    it.subscribe(URL).await.unwrap();
    assert_eq!(it.web.requests.lock()[0].0, [SocketAddr::new(PUBLIC.parse().unwrap(), 443)]);
    assert_eq!(it.refresh().await.error, Some(FeedError::InternalAddress));
    assert_eq!(it.web.count(), 1);
}

#[tokio::test]
async fn setting_allows_only_the_listed_networks() {
    let it = Fixture::start().await;
    it.node.set(key::INTERNET_CALENDAR_NETWORKS, "\"10.1.0.0/16\"").await;
    it.web.name("feeds.test", &[&["10.2.0.1", "10.1.0.1"]]);
    it.subscribe(URL).await.unwrap();
    assert_eq!(it.web.requests.lock()[0].0, [SocketAddr::from(([10, 1, 0, 1], 443))]);
    assert_eq!(feed_error(it.subscribe("https://10.2.0.1/").await), FeedError::InternalAddress);
}

#[tokio::test]
async fn unusable_urls_and_redirects_are_refused() {
    let it = Fixture::start().await;
    let too_long = format!("{URL}?{}", "x".repeat(5000));
    for (url, expected) in [
        ("feeds.test/a.ics", FeedError::InvalidUrl),
        ("ftp://feeds.test/a.ics", FeedError::InvalidUrl),
        ("file:///a.ics", FeedError::InvalidUrl),
        ("https://", FeedError::InvalidUrl),
        (too_long.as_str(), FeedError::InvalidUrl),
        ("http://feeds.test:25/", FeedError::ReservedPort),
        ("https://unknown.test/", FeedError::UnknownHost),
    ] {
        assert_eq!(feed_error(it.subscribe(url).await), expected, "{url}");
    }
    assert_eq!(it.web.count(), 0);
    for (location, requests) in
        [("http://feeds.test/", 1), ("ftp://feeds.test/", 1), ("//feeds.test:22/", 1), (URL, 6)]
    {
        it.web.requests.lock().clear();
        it.web.respond(URL, 301, &[("location", location)], "");
        assert_eq!(feed_error(it.subscribe(URL).await), FeedError::Redirect, "{location}");
        assert_eq!(it.web.count(), requests, "{location}");
    }
}

#[tokio::test]
async fn credentials_are_sent_only_to_their_server() {
    let it = Fixture::start().await;
    it.web.name("other.test", &[&[PUBLIC]]);
    it.web.respond(URL, 302, &[("location", "moved.ics")], "");
    it.web.respond("https://feeds.test/moved.ics", 307, &[("location", "//other.test/a")], "");
    it.web.respond("https://other.test/a", 200, &[], holiday());
    let added = it.subscribe(" WEBCAL://anna:p%40ss@feeds.test/secret.ics#top ").await.unwrap();
    assert_eq!(added.host, "feeds.test");
    let requests = it.web.requests.lock();
    let sent = requests.iter().map(|(_, request)| request.headers().get("authorization"));
    let sent: Vec<_> = sent.map(|value| value.map(|value| value.to_str().unwrap())).collect();
    assert_eq!(sent, [Some("Basic YW5uYTpwQHNz"), Some("Basic YW5uYTpwQHNz"), None]);
}
