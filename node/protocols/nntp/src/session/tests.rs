//! Tests a session on a real store.

use posthouse_directory::{AccountKind, AccountState, Share, ShareAccess, User};
use posthouse_store::{FolderUse, MailboxId};
use posthouse_testkit::TestNode;

use super::*;
use crate::codec::parse;

impl ResponseSink for Vec<u8> {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), ClosedError> {
        self.extend_from_slice(bytes);
        Ok(())
    }
}

/// Returns the lines of a response, each up to its Message-ID or its first tab.
async fn ask(session: &mut NntpSession<Vec<u8>>, line: &str) -> String {
    session.run(parse(line.as_bytes(), 2027).unwrap(), 0).await.unwrap();
    let response = String::from_utf8(std::mem::take(&mut session.sink)).unwrap();
    let starts = response.lines().filter_map(|line| line.split(['<', '\t']).next());
    Vec::from_iter(starts.map(str::trim_end)).join("|")
}

#[tokio::test]
async fn commands_cross_the_gap_that_a_downtime_leaves() {
    let node = TestNode::builder().users(&["ben"]).start().await;
    let kind = AccountKind::User(User::default());
    let owner = node.add_account("public", kind, AccountState::PublicFolders).await;
    node.create_mailbox(owner, None).await;
    let (mailbox, ben) = (MailboxId(owner.0), AccountId(node.mailbox("ben").0));
    let folder = node.stores.mailbox(mailbox).create_folder("Public/a", FolderUse::None).await;
    node.change(Share::set(owner, folder.unwrap().id.0, ben, Some(ShareAccess::Read))).await;
    for _ in 0..2 {
        node.fill(mailbox, "Public/a", 2).await;
        // This skips a hundred million numbers.
        node.stores.skip_downtime(node.stores.store_of(mailbox), 10_000_000_000).await.unwrap();
    }
    let news = NewsService { directory: node.directory.clone(), stores: node.stores.clone() };
    let mut session = NntpSession::new(Vec::new(), news);
    session.set_user(ben);
    for (command, expected) in [
        ("LIST", "215 newsgroups|example.test.a 100000004 1 n|."),
        ("GROUP example.test.a", "211 4 1 100000004 example.test.a"),
        ("LISTGROUP", "211 4 1 100000004 example.test.a|1|2|100000003|100000004|."),
        ("OVER 2-", "224 overview|2|100000003|100000004|."),
        ("OVER 3-100000002", "423 no article has such a number"),
        ("NEXT", "223 2"),
        ("NEXT", "223 100000003"),
        ("LAST", "223 2"),
        ("STAT 100000004", "223 100000004"),
        ("NEXT", "421 there is no next article"),
    ] {
        assert_eq!(ask(&mut session, command).await, expected, "{command}");
    }
}
