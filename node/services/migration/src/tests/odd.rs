//! Tests with a source server that responds inconsistently.

use posthouse_import::Problem;

use super::*;
use crate::patient::Patient;

impl Old {
    fn entries(&self, folder: &str) -> Vec<Entry> {
        self.0.lock().folders[folder].1.iter().map(|it| it.0.clone()).collect()
    }

    fn lists<const N: usize>(&self, folder: &str, listings: [Option<Listing<Entry>>; N]) {
        self.0.lock().odd.insert(folder.into(), listings.into());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_listings_that_differ_lose_and_double_nothing() {
    let (site, old) = (Site::new().await, Old::default());
    let [moved, _] = old.add("INBOX", ["moved", "stays"]);
    site.copy(&old).await;
    let before = site.found().await;

    old.lists("INBOX", [Some(Vec::new().into())]);
    site.copy(&old).await;
    assert_eq!(site.found().await, before, "empty for a moment");

    old.shift(&moved, "Work");
    for problems in [vec![Problem { what: "some".into(), why: "busy".into() }], Vec::new()] {
        old.lists("Work", [None, Some(Listing { found: Vec::new(), problems })]);
        assert_eq!(site.copy(&old).await.0.problems, 1);
        assert_eq!(site.found().await, before, "it breaks off where a message has gone to");
    }

    // The UIDVALIDITY changes between the two listings.
    old.add("INBOX", ["new"]);
    old.lists("INBOX", [Some(old.entries("INBOX").into())]);
    old.0.lock().folders.values_mut().flat_map(|it| &mut it.1).for_each(|it| it.0.key.push('x'));
    assert_eq!(site.copy(&old).await.0.problems, 0);
    assert_eq!(site.mail().await, ["INBOX: new", "INBOX: stays", "Work: moved"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_last_run_empties_no_folder() {
    let (site, old) = (Site::new().await, Old::default());
    let [deleted, _] = old.add("INBOX", ["deleted", "stays"]);
    old.add("Away", ["m"; 11]);
    site.copy(&old).await;
    old.remove(&deleted);
    old.0.lock().folders.remove("Away");
    let (_, report) = site.does(Run { is_last: true, ..site.run(Job::Copy, true) }, &old).await;
    assert_eq!(site.mail().await, [&["Away: m"; 11][..], &["INBOX: stays"]].concat());
    assert_eq!((&*report.remarks[0].folder, &*report.remarks[0].what), ("Away", "all 11 messages"));
}

#[tokio::test]
async fn messages_far_larger_than_was_said_are_not_all_held() {
    let (old, large) = (Old::default(), Bytes::from(vec![0; 100 << 20]));
    for key in old.add("INBOX", ["m"; 5]) {
        old.edit(&key, |it| it.1 = large.clone());
    }
    old.0.lock().at_once = Some(1);
    let mut source = Patient::new(Box::new(old.clone()), Duration::ZERO);
    let inbox = source.folders().await.unwrap().found.remove(0);
    let fetched = source.fetch(&inbox, &old.entries("INBOX"), &[]).await.unwrap();
    let came: Vec<_> = fetched.iter().map(|it| matches!(it, Fetched::Bytes(_))).collect();
    assert_eq!(came, [true, true, true, false, false]);
}
