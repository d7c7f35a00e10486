//! Tests `posthouse user reindex` against a real node.

use anyhow::Result;
use posthouse_tests::{
    node::{PASSWORD, TestNode},
    wire::Imap,
};

#[test]
fn mail_is_found_after_its_index_is_discarded() -> Result<()> {
    let node = TestNode::start()?;
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    let message = "Subject: x\r\n\r\nquarterly report\r\n";
    imap.ok(&format!("APPEND INBOX {{{}+}}\r\n{message}", message.len()))?;
    imap.ok("SELECT INBOX")?;
    for _ in 0..2 {
        assert!(format!("{:?}", imap.ok("SEARCH BODY quarterly")?).contains("SEARCH 1"));
        let result = node.json(["user", "reindex", "anna"])?;
        assert_eq!(result["nodes"].as_array().map(Vec::len), Some(1), "{result}");
    }
    node.wait_for_log(&["rebuilding a search index"])?;
    Ok(())
}
