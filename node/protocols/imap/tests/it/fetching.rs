//! Fetches messages whose sizes take different paths through the store.

use std::fmt::Write as _;

use crate::support::TestServer;

#[tokio::test(flavor = "multi_thread")]
async fn messages_of_mixed_sizes_are_fetched_unchanged_and_in_order() {
    let server = TestServer::start().await;
    let mut client = server.login("ada").await;
    let line_counts = [1, 300, 1000, 4000, 2, 2000, 2000].into_iter().chain([3; 40]);
    let (mut headers, mut whole) = (String::new(), String::new());
    for (number, lines) in (1..).zip(line_counts) {
        let header = format!("Subject: number {number}\r\n\r\n");
        let body: String = (0..lines).map(|line| format!("{:076}\r\n", number * line)).collect();
        let message = format!("{header}{body}");
        assert!(client.append("INBOX", message.as_bytes()).await.is_ok());
        for (all, section, text) in [(&mut headers, "HEADER", &header), (&mut whole, "", &message)]
        {
            write!(all, "* {number} FETCH (BODY[{section}] {{{}}}\r\n{text})\r\n", text.len())
                .unwrap();
        }
    }
    assert!(client.command("SELECT INBOX").await.is_ok());
    for (section, expected) in [("HEADER", headers), ("", whole)] {
        let fetched = client.command(&format!("FETCH 1:* BODY.PEEK[{section}]")).await;
        assert!(fetched.is_ok() && fetched.0.starts_with(&expected), "BODY[{section}]");
    }
}
