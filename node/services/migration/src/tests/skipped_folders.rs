//! Tests that a folder that is skipped after it was copied keeps its local copy.

use super::{
    file_sources::import,
    imap_sources::{EXCHANGE, copy, filled_folders, server},
    objects::{event, objects},
    permissions::{grants, site_with_colleagues},
    *,
};

fn excluding(site: &TestNode, patterns: &[&str]) -> MigrationRun {
    let excluded_folders = patterns.iter().map(|it| (*it).to_owned()).collect();
    MigrationRun { excluded_folders, ..site.run(MigrationJob::Copy, true) }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_excluded_folder_keeps_its_copy_and_resumes_when_it_is_included_again() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    source.add("INBOX", ["a"]);
    let [deleted, _] = source.add("Team", ["b", "c"]);
    source.add("Team|Old", ["d"]);
    source.folder("Team|Empty", FolderRole::Mail);
    for name in ["Calendar", "Trips"] {
        source.folder(name, FolderRole::Calendar);
        source.put(name, &event(name, "1"));
    }
    site.copy(&source).await;
    let copied = site.mail().await;

    source.remove(&deleted);
    source.add("Team", ["e"]);
    for _ in 0..2 {
        site.execute(excluding(&site, &["Team", "Trips"]), &source).await;
        assert_eq!(site.mail().await, copied);
        assert_eq!(objects(&site).await.len(), 2);
        let folders = site.target.mail_folders().await.unwrap();
        assert!(folders.iter().any(|folder| folder.name == "Team/Empty"));
        // The second run shows that a deletion on the source is not applied either.
        source.0.lock().folders.retain(|name, _| name != "Team|Old" && name != "Trips");
    }

    site.copy(&source).await;
    assert_eq!(site.mail().await, ["INBOX: a", "Team/Old: d", "Team: c", "Team: e"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exchange_folder_that_is_recognised_later_keeps_its_copy() {
    let (site, folders) = (TestNode::new().await, ["() INBOX", "() Tasks", "() Calendar"]);
    copy(&site, server(EXCHANGE, &folders[..2], &[]).await).await.unwrap();
    let remarks = copy(&site, server(EXCHANGE, &folders, &[]).await).await.unwrap();
    assert!(remarks.contains("Tasks: the folder was skipped"), "{remarks}");
    assert_eq!(filled_folders(&site).await, ["INBOX", "Tasks"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_copy_of_an_excluded_folder_is_not_shared_through_a_merged_folder() {
    let site = site_with_colleagues().await;
    let folders = ["() INBOX", "() Sent", "() Sent Items"];
    let acl = [("GETACL \"Sent\"", "* ACL Sent bob lr\n$ OK")];
    for patterns in [&[][..], &["Sent Items"]] {
        let source = server(("Dovecot", "ACL"), &folders, &acl).await;
        let remarks = import(&site, excluding(&site, patterns), source).await.unwrap();
        assert!(remarks.contains("bob (lr): the folder is merged"), "{patterns:?}: {remarks}");
        assert_eq!(grants(&site, "Sent").await, "");
    }
}
