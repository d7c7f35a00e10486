//! Tests the Apple configuration profile.

use posthouse_directory::Rights;

use crate::support::TestNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_gets_a_signed_profile_with_the_own_address() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let path = "/api/v1/session/apple-profile";
    let answer = node.signed_on("anna").await.send("GET", path, None).await;
    assert_eq!(answer.status.as_u16(), 200, "{}", answer.text());
    assert_eq!(answer.header("content-type"), "application/x-apple-aspen-config");
    // A signed message is a DER sequence of more than 255 bytes that contains the text of the
    // profile.
    assert!(answer.body.starts_with(b"\x30\x82"), "{}", answer.text());
    for part in [
        "<string>anna@example.test</string>",
        "<string>mail.example.test</string>",
        "com.apple.caldav.account",
        "<string>/dav/</string>",
    ] {
        assert!(answer.text().contains(part), "{part}: {}", answer.text());
    }
    let answer = node.command_line().send("GET", path, None).await;
    assert_eq!(answer.status.as_u16(), 403);
}
