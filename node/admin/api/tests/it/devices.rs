//! Tests the Apple configuration profile.

use posthouse_directory::Rights;

use crate::support::TestNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_gets_a_signed_profile_for_their_address() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let path = "/api/v1/session/apple-profile";
    let response = node.login("anna").await.send("GET", path, None).await;
    assert_eq!(response.status.as_u16(), 200, "{}", response.text());
    assert_eq!(response.header("content-type"), "application/x-apple-aspen-config");
    // A signed message is a DER sequence of more than 255 bytes that contains the text of the
    // profile.
    assert!(response.body.starts_with(b"\x30\x82"), "{}", response.text());
    for part in [
        "<string>anna@example.test</string>",
        "<string>mail.example.test</string>",
        "com.apple.caldav.account",
        "<string>/dav/</string>",
    ] {
        assert!(response.text().contains(part), "{part}: {}", response.text());
    }
    let response = node.command_line().send("GET", path, None).await;
    assert_eq!(response.status.as_u16(), 403);
}
