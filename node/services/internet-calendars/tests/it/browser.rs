//! What feed servers expect of a browser.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};
use posthouse_internet_calendars::FeedError;

use crate::support::{Fixture, PUBLIC, URL, feed_error, holiday};

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test]
async fn compressed_feed_is_read_within_the_size_limit() {
    let it = Fixture::start().await;
    let whole = gzip(&holiday());
    for (body, expected) in [
        (gzip(&(holiday() + &"\r\n".repeat(5 << 20))), FeedError::TooLarge),
        (whole[..whole.len() / 2].to_vec(), FeedError::Incomplete),
    ] {
        it.web.serve(body);
        assert_eq!(feed_error(it.subscribe(URL).await), expected);
    }
    it.web.serve(whole);
    assert_eq!(it.subscribe(URL).await.unwrap().folder.exists, 1);
}

#[tokio::test]
async fn cookies_return_only_to_their_server() {
    let it = Fixture::start().await;
    it.web.name("other.test", &[&[PUBLIC]]);
    it.web.respond(URL, 302, &[("location", "next"), ("set-cookie", "id=7; Secure")], "");
    it.web.respond("https://feeds.test/next", 302, &[("location", "//other.test/a")], "");
    it.web.respond("https://other.test/a", 200, &[], holiday());
    it.subscribe(URL).await.unwrap();
    let requests = it.web.requests.lock();
    let sent = requests.iter().map(|(_, request)| request.headers().get("cookie"));
    let sent: Vec<_> = sent.map(|value| value.map(|value| value.to_str().unwrap())).collect();
    assert_eq!(sent, [None, Some("id=7"), None]);
}
