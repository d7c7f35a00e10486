//! Tests the migration of folder permissions.

use posthouse_directory::{
    AccountId, AccountKind, AccountState, Actor, Change, GroupInfo, Share, ShareAccess,
};

use super::{
    file_sources::{import, import_files},
    imap_sources::{NAMESPACES, copy, filled_folders, server},
    scheduler::create_anna,
    *,
};

fn actor() -> Actor {
    Actor::System("test".into())
}

/// Starts a node with the users anna, bob and chen, and the group sales.
pub(super) async fn site_with_colleagues() -> TestNode {
    let site = TestNode::new().await;
    let directory = &site.migrations.directory;
    let anna = directory.account(AccountId(create_anna(&site).await)).unwrap();
    let group = AccountKind::Group(GroupInfo::default());
    for (name, kind) in [("bob", &anna.kind), ("chen", &anna.kind), ("sales", &group)] {
        let mut account = posthouse_directory::Account::clone(&anna);
        (account.id, account.name) = (AccountId(Uuid::new_v4()), name.into());
        account.kind = kind.clone();
        directory.change(actor(), Change::PutAccount(Box::new(account))).await.unwrap();
    }
    site
}

async fn shares(site: &TestNode, name: &str) -> Vec<Share> {
    let folders = site.target.mail_folders().await.unwrap();
    let folder = folders.iter().find(|folder| folder.name == name).unwrap().id.0;
    site.migrations.directory.folder_shares(AccountId(site.target.mailbox.0), folder)
}

pub(super) async fn grants(site: &TestNode, folder: &str) -> String {
    describe(site, shares(site, folder).await)
}

/// Returns the shares as `name level`, sorted and separated by commas.
pub(super) fn describe(site: &TestNode, shares: Vec<Share>) -> String {
    let line = |share: Share| {
        let name = site.migrations.directory.sharee_name(share.grantee).unwrap();
        let local = name.strip_suffix("@example.test").filter(|local| !local.is_empty());
        format!("{} {:?}", local.unwrap_or(&name), share.access)
    };
    let mut all: Vec<_> = shares.into_iter().map(line).collect();
    all.sort();
    all.join(", ")
}

async fn copy_with_acl(site: &TestNode, response: &str) -> String {
    let overrides = [("GETACL \"Team\"", response)];
    let source = server(("Dovecot", "ACL"), &["() INBOX", "() Team"], &overrides).await;
    copy(site, source).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn imap_acl_becomes_shares_unless_another_entry_restricts_it() {
    let site = site_with_colleagues().await;
    for (acl, expected, remark) in [
        ("bob lrs chen@example.test lrswipkxtecda", "bob Read, chen Own", "bob (lrs)"),
        ("bob lrswid $sales lr anyone p", "bob Write, sales Read", "anyone (p)"),
        ("group:sales lrswite anyone lr gone lr", "@example.test Read, sales Write", "gone (lr)"),
        ("$bob lr bob@elsewhere.test lr", "", "bob@elsewhere.test (lr)"),
        ("anyone lr bob lr chen lr -bob r", "chen Read", "anyone (lr)"),
        ("$sales lr bob \"\" chen lr", "chen Read", "$sales (lr)"),
        ("bob lr -$sales r", "", "bob (lr)"),
        ("#bob lrswite chen lr", "chen Read", "#bob (lrswite): it was skipped"),
        ("#bob \"\" bob lr chen lr", "chen Read", "bob (lr): another entry restricts it"),
    ] {
        let response = format!("* ACL Team anna lrswipkxtea {acl}\n$ OK");
        let remarks = copy_with_acl(&site, &response).await;
        assert_eq!(grants(&site, "Team").await, expected, "{acl}: {remarks}");
        assert!(remarks.contains(remark) && !remarks.contains("anna ("), "{acl}: {remarks}");
    }
    assert_eq!(grants(&site, "INBOX").await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn local_changes_to_shares_survive_later_runs() {
    let site = site_with_colleagues().await;
    copy_with_acl(&site, "* ACL Team bob lr\n$ OK").await;
    let bob = shares(&site, "Team").await.remove(0);
    assert_eq!(bob.access, ShareAccess::Read);
    let revocation = Share::set(bob.owner, bob.folder, bob.grantee, None);
    site.migrations.directory.change(actor(), revocation).await.unwrap();
    copy_with_acl(&site, "* ACL Team bob lrswite chen lr\n$ OK").await;
    assert_eq!(grants(&site, "Team").await, "chen Read");
    let remarks = copy_with_acl(&site, "$ NO [NOPERM] Permission denied").await;
    assert!(remarks.contains("Permission denied"), "{remarks}");
    assert_eq!(grants(&site, "Team").await, "chen Read");
}

#[tokio::test(flavor = "multi_thread")]
async fn maildir_acl_files_become_shares() {
    let site = site_with_colleagues().await;
    let files = [
        (
            "Maildir/dovecot-acl",
            "# comment\nowner lrwstipekxa\nuser=bob lrwstipe :x\nuser=gone lr\n",
        ),
        ("Maildir/.Team/courierimapacl", "owner aceilrstwx\ngroup=sales lr\n"),
        // These two folders are merged, so sharing one would expose the other.
        ("Maildir/.Sent/dovecot-acl", "user=chen lr\n"),
        ("Maildir/.Sent Items/dovecot-acl", ""),
    ];
    let text = message("a");
    let messages = ["", ".Team/", ".Sent/", ".Sent Items/"]
        .map(|folder| format!("Maildir/{folder}cur/1000000000.a:2,"));
    let messages = messages.iter().map(|name| (name.as_str(), text.as_str()));
    let remarks = import_files(&site, &messages.chain(files).collect::<Vec<_>>()).await;
    assert_eq!(grants(&site, "INBOX").await, "bob Write", "{remarks}");
    assert_eq!(grants(&site, "Team").await, "sales Read", "{remarks}");
    assert_eq!(grants(&site, "Sent").await, "", "{remarks}");
    assert!(remarks.contains("gone (lr)") && remarks.contains("chen (lr)"), "{remarks}");
}

#[tokio::test(flavor = "multi_thread")]
async fn source_names_of_migrated_users_take_precedence_over_local_names() {
    let site = site_with_colleagues().await;
    let chen = site.migrations.directory.user_by_login("chen").unwrap().id.0;
    let source_logins = [("bob".to_owned(), chen)].into();
    let run = MigrationRun { source_logins, ..site.run(MigrationJob::Copy, true) };
    let acl = [("GETACL", "* ACL INBOX Bob lr\n$ OK")];
    import(&site, run, server(("Dovecot", "ACL"), &["() INBOX"], &acl).await).await.unwrap();
    assert_eq!(grants(&site, "INBOX").await, "chen Read");
}

/// Starts a node whose target is the account for public folders.
pub(super) async fn public_site() -> TestNode {
    let site = site_with_colleagues().await;
    let directory = &site.migrations.directory;
    let owner = directory.account(AccountId(site.target.mailbox.0)).unwrap();
    let mut account = Arc::unwrap_or_clone(owner);
    (account.id, account.name) = (AccountId(Uuid::new_v4()), "public-folders".into());
    account.state = AccountState::PublicFolders;
    account.kind = AccountKind::User(posthouse_directory::User::default());
    let target = TargetMailbox { mailbox: MailboxId(account.id.0), ..site.target.clone() };
    directory.change(actor(), Change::PutAccount(Box::new(account))).await.unwrap();
    let site = TestNode { target, ..site };
    site.set_quota(Quota::default()).await;
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn public_folders_from_files_are_visible_and_stay_apart() {
    let site = public_site().await;
    let client = site.target.client();
    let holidays =
        client.create_object_folder(posthouse_store::FolderUse::Calendar, "holidays", Vec::new());
    let holidays = holidays.await.unwrap().id;
    let mbox = format!("From a Mon Nov  2 10:00:00 2026\n{}", message("a"));
    let event = format!("Content-Type: text/calendar\r\n\r\n{}", objects::event("a", "Board"));
    let files =
        [("News.mbox", &*mbox), ("Public/Exported.mbox", &mbox), ("Calendar/#msgs/1.eml", &event)];
    assert_eq!(file_sources::import_files(&site, &files).await, "");
    assert_eq!(filled_folders(&site).await, ["Public/Exported", "Public/News"]);
    let mut is_filled = Vec::new();
    for folder in client.object_folders(None).await.unwrap() {
        let all = client.objects(folder.id, posthouse_store::ObjectSelector::All, false).await;
        is_filled.push((folder.id == holidays, !all.unwrap().is_empty()));
    }
    assert_eq!(is_filled, [(true, false), (false, true)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_public_folder_account_receives_only_the_public_namespace() {
    let site = public_site().await;
    let folders = ["() INBOX", "() Work", "() Users/bob/Team", "(\\Archive) Common/News/2026"];
    let overrides = [NAMESPACES, ("GETACL", "* ACL Common/News/2026 anyone lrs\n$ OK")];
    copy(&site, server(("Dovecot", "NAMESPACE ACL"), &folders, &overrides).await).await.unwrap();
    assert_eq!(filled_folders(&site).await, ["Public/News/2026"]);
    assert_eq!(grants(&site, "Public/News/2026").await, "@example.test Read");
}
