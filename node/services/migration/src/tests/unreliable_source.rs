//! Tests with a source server that responds inconsistently.

use posthouse_import::ImportProblem;

use super::*;
use crate::retry::RetryingSource;

impl MockSource {
    fn entries(&self, folder: &str) -> Vec<SourceItem> {
        self.0.lock().folders[folder].1.iter().map(|it| it.0.clone()).collect()
    }

    fn override_listings<const N: usize>(
        &self,
        folder: &str,
        listings: [Option<Listing<SourceItem>>; N],
    ) {
        self.0.lock().listing_overrides.insert(folder.into(), listings.into());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn inconsistent_listings_neither_lose_nor_duplicate_messages() {
    let (site, old) = (TestNode::new().await, MockSource::default());
    let [moved, _] = old.add("INBOX", ["moved", "stays"]);
    site.copy(&old).await;
    let before = site.messages_with_uids().await;

    old.override_listings("INBOX", [Some(Vec::new().into())]);
    site.copy(&old).await;
    assert_eq!(site.messages_with_uids().await, before, "empty for a moment");

    old.move_to(&moved, "Work");
    for problems in
        [vec![ImportProblem { subject: "some".into(), reason: "busy".into() }], Vec::new()]
    {
        old.override_listings("Work", [None, Some(Listing { items: Vec::new(), problems })]);
        assert_eq!(site.copy(&old).await.0.problems, 1);
        assert_eq!(
            site.messages_with_uids().await,
            before,
            "it breaks off where a message has gone to"
        );
    }

    // The UIDVALIDITY changes between the two listings.
    old.add("INBOX", ["new"]);
    old.override_listings("INBOX", [Some(old.entries("INBOX").into())]);
    old.0.lock().folders.values_mut().flat_map(|it| &mut it.1).for_each(|it| it.0.key.push('x'));
    assert_eq!(site.copy(&old).await.0.problems, 0);
    assert_eq!(site.mail().await, ["INBOX: new", "INBOX: stays", "Work: moved"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn final_run_does_not_empty_a_folder() {
    let (site, old) = (TestNode::new().await, MockSource::default());
    let [deleted, _] = old.add("INBOX", ["deleted", "stays"]);
    old.add("Away", ["m"; 11]);
    site.copy(&old).await;
    old.remove(&deleted);
    old.0.lock().folders.remove("Away");
    let (_, report) = site
        .execute(MigrationRun { is_final: true, ..site.run(MigrationJob::Copy, true) }, &old)
        .await;
    assert_eq!(site.mail().await, [&["Away: m"; 11][..], &["INBOX: stays"]].concat());
    assert_eq!((&*report.remarks[0].folder, &*report.remarks[0].what), ("Away", "all 11 messages"));
}

#[tokio::test]
async fn buffering_is_bounded_when_reported_sizes_are_wrong() {
    let (old, large) = (MockSource::default(), Bytes::from(vec![0; 100 << 20]));
    for key in old.add("INBOX", ["m"; 5]) {
        old.edit(&key, |it| it.1 = large.clone());
    }
    old.0.lock().max_batch = Some(1);
    let mut source = RetryingSource::new(Box::new(old.clone()), Duration::ZERO);
    let inbox = source.folders().await.unwrap().items.remove(0);
    let fetched = source.fetch(&inbox, &old.entries("INBOX"), &[]).await.unwrap();
    let has_content: Vec<_> =
        fetched.iter().map(|it| matches!(it, FetchResult::Bytes(_))).collect();
    assert_eq!(has_content, [true, true, true, false, false]);
}
