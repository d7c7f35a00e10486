//! The real transport, against a mock server on loopback.

use std::{sync::Arc, time::Duration};

use posthouse_directory::key;
use posthouse_internet_calendars::{FeedError, HttpTransport, InternetCalendars};
use posthouse_net::dns::Resolver;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, UdpSocket},
};

use crate::support::{Fixture, feed_error, holiday};

/// Answers one connection, and returns the start of what it received.
async fn answer(listener: &TcpListener, response: &[u8]) -> String {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut request = vec![0; 4096];
    let length = stream.read(&mut request).await.unwrap();
    // The client hangs up on a response that is too large.
    let _ = stream.write_all(response).await;
    String::from_utf8_lossy(&request[..length]).into_owned()
}

#[tokio::test]
async fn download_has_limits_and_needs_the_setting_for_loopback() {
    let mut it = Fixture::start().await;
    let name_server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let resolver = Resolver::with_server(name_server.local_addr().unwrap()).unwrap();
    let transport = Arc::new(HttpTransport::new(resolver));
    let service =
        || InternetCalendars::new(it.calendar.clone(), it.node.auth.clone(), transport.clone());
    let impatient = Arc::new(service().with_timeout(Duration::from_millis(100)));
    it.service = Arc::new(service());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let url = format!("http://{address}/a.ics?key=1");
    assert_eq!(feed_error(it.subscribe(&url).await), FeedError::InternalAddress);

    it.node.set(key::INTERNET_CALENDAR_NETWORKS, "\"127.0.0.1\"").await;
    let complete = format!("HTTP/1.1 200 OK\r\n\r\n{}", holiday());
    for (url, response, expected) in [
        (url.clone(), complete.clone() + &"\r\n".repeat(5 << 20), FeedError::TooLarge),
        (url.clone(), complete.replace("OK", "OK\r\nContent-Length: 999"), FeedError::Incomplete),
        (url.replace("http", "webcal"), complete.clone(), FeedError::Tls),
    ] {
        let (result, _) = tokio::join!(it.subscribe(&url), answer(&listener, response.as_bytes()));
        assert_eq!(feed_error(result), expected);
    }
    let (added, request) = tokio::join!(it.subscribe(&url), answer(&listener, complete.as_bytes()));
    assert_eq!(added.unwrap().folder.exists, 1);
    assert!(request.starts_with("GET /a.ics?key=1 HTTP/1.1\r\n"), "{request}");
    assert!(request.contains(&format!("host: {address}\r\n")), "{request}");
    assert!(request.contains("user-agent: Mozilla/5.0 "), "{request}");

    // The listener's backlog accepts the connection, and nothing answers.
    it.service = impatient;
    assert_eq!(it.refresh().await.error, Some(FeedError::Timeout));
}
