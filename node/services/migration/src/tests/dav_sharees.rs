//! Tests the migration of calendar and address book permissions.

use posthouse_directory::AccountId;

use super::{
    file_sources::import,
    objects::{calendar, event, objects, part},
    permissions::{describe, public_site, site_with_colleagues},
    *,
};

#[tokio::test(flavor = "multi_thread")]
async fn accepted_sharees_become_shares_and_the_others_are_reported() {
    let (site, source) = (site_with_colleagues().await, MockSource::default());
    source.folder("People", FolderRole::Contacts);
    for name in ["Team", "Work|A", "Work/A"] {
        source.folder(name, FolderRole::Calendar);
    }
    source.put("Team", &calendar(&part("VTODO", "task", "1")));
    // The two Work calendars have the same display name and are therefore merged.
    source.put("Work/A", &event("private", "1"));
    for (folder, name, rights, is_accepted) in [
        ("Team", "user=bob", "lrswite", true),
        ("Team", "user=anyone", "lr", true),
        ("People", "group=sales", "lr", true),
        ("People", "user=chen", "", false),
        ("Work|A", "user=chen", "lr", true),
    ] {
        let entry = AclEntry { identifier: name.into(), rights: rights.into(), is_accepted };
        source.0.lock().acls.entry(folder).or_default().push(entry);
    }
    let (directory, owner) = (&site.migrations.directory, AccountId(site.target.mailbox.0));
    let remarks = import(&site, site.run(MigrationJob::Copy, true), source.clone()).await.unwrap();
    assert_eq!(describe(&site, directory.shares_of(owner)), "bob Write, sales Read", "{remarks}");
    for part in ["anyone (can view): this server has no", "not been accepted", "merged", "tasks"] {
        assert!(remarks.contains(part), "{part}: {remarks}");
    }
    source.0.lock().acls.insert("Team", Vec::new());
    site.copy(&source).await;
    assert_eq!(describe(&site, directory.shares_of(owner)), "sales Read");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_public_folder_account_does_not_receive_a_users_calendars() {
    let (site, dav) = (public_site().await, MockSource::default());
    dav.folder("Personal", FolderRole::Calendar);
    dav.put("Personal", &event("private", "1"));
    let mut sources = MockSource::default().opened();
    sources.push(OpenedSource { id: Uuid::from_u128(2), ..dav.opened().remove(0) });
    site.run(MigrationJob::Copy, true).execute(sources).await.unwrap();
    assert!(objects(&site).await.is_empty());
}
