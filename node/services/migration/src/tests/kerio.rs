//! Tests the route that takes mail from Kerio Connect over IMAP, and all else from its store.

use std::path::{Path, PathBuf};

use posthouse_directory::{AccountId, AccountKind, AccountState, User};
use posthouse_filter::rules::{Action, UserRule, UserRules};
use posthouse_remote_storage::StorageLocation;
use posthouse_store::ObjectSelector;
use posthouse_testkit::actor;

use super::{
    company::{Company, remarks},
    imap_sources::listen,
    objects::event,
    *,
};
use crate::{
    MigrationActivity, MigrationLogin, MigrationScheduler, MigrationSettings, MigrationSource,
    NewMigrationUser, Security,
};

const FILTERS: &str = "#!1 __WebmailJunk__\r\nif spamtest { fileinto \"Junk E-mail\"; stop; }\r\n\
    #!1 Offers\r\nif body :contains \"offer\" { fileinto \"Deleted Items/Offers\"; stop; }\r\n\
    #!1 Refuse\r\nif body :contains \"no\" { reject \"No\"; }\r\n\
    #!1 __WebmailAutoreply__\r\nif true { vacation :subject \"Away\" \"Back soon\"; }\r\n";
const KERIO: (&str, &str) = ("Kerio Connect", "NAMESPACE ACL");
const FOLDERS: [&str; 10] = [
    "() INBOX",
    "() Deleted Items",
    "() Deleted Items/Offers",
    "() Calendar",
    "() Calendar/New",
    "() Trips",
    "() Contacts",
    "() Notes",
    "() #public/News",
    "() #public/Holidays",
];
const RESPONSES: [(&str, &str); 7] = [
    ("X-MASTERAUTH", "+ <1@kerio>"),
    ("NAMESPACE", "* NAMESPACE ((\"\" \"/\")) ((\"~\" \"/\")) ((\"#public/\" \"/\"))\n$ OK"),
    ("GETACL \"INBOX\"", "* ACL INBOX chen@example.test lrs\n$ OK"),
    ("GETACL \"#public", "* ACL #public/News authuser@example.test lrs\n$ OK"),
    ("GETACL", "* ACL any\n$ OK"),
    ("EXAMINE \"Deleted Items\"", "* 0 EXISTS\n$ OK"),
    ("LSUB", "$ OK"),
];

struct Route {
    company: Company,
    directory: tempfile::TempDir,
    port: u16,
    plan: Option<Uuid>,
}

fn write(store: &Path, name: &str, content: &str) {
    let file = store.join("mail/example.test").join(name);
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(file, content).unwrap();
}

fn write_store(store: &Path) {
    let stored = |kind: &str, text: &str| format!("Content-Type: text/{kind}\r\n\r\n{text}");
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:c\r\nFN:Zoe\r\nN:;Zoe;;;\r\nEND:VCARD\r\n";
    for (folder, class, content) in [
        ("anna/INBOX", "Note", message("stored")),
        ("anna/Deleted Items", "Note", message("deleted")),
        ("anna/Deleted Items/Offers", "Note", message("offer")),
        ("anna/Renamed", "Note", message("renamed")),
        ("anna/Calendar", "Appointment", stored("calendar", &event("a", "Lunch"))),
        ("anna/Trips", "Appointment", stored("calendar", &event("b", "Rome"))),
        ("anna/Contacts", "Contact", stored("vcard", card)),
        ("anna/Notes", "StickyNote", message("Shopping")),
        ("#public/News", "Note", message("news")),
        ("#public/Holidays", "Appointment", stored("calendar", &event("d", "Easter"))),
    ] {
        write(store, &format!("{folder}/#msgs/00000001.eml"), &content);
        write(store, &format!("{folder}/index.fld"), &format!("U00000001 F0 CIPM.{class}\r\n"));
    }
    write(store, "anna/filter.siv", FILTERS);
    write(store, "anna/Trips/status.fld", "T2\r\nAben@example.test lrswicd\r\n");
    write(store, "#public/Holidays/status.fld", "T2\r\nAauthuser@example.test lrs\r\n");
}

impl Route {
    async fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let port = listen(KERIO, &FOLDERS, &RESPONSES).await;
        let route = Self { company: Company::new().await, directory, port, plan: None };
        write_store(&route.store());
        route
    }

    fn store(&self) -> PathBuf {
        self.directory.path().join("store")
    }

    /// Runs the migration for one account. Only the master password selects the combined route.
    async fn copy(&mut self, account: AccountId, login_method: MigrationLogin) -> Vec<String> {
        let node = &self.company.node;
        let all = Migrations::new(node.directory.clone(), node.auth.clone(), node.stores.clone());
        let imap = MigrationSource::Imap {
            host: "127.0.0.1".into(),
            port: self.port,
            security: Security::None,
            fingerprint: None,
            allow_older_ciphers: false,
            login_method,
        };
        let files = MigrationSource::Files { place: StorageLocation::folder(self.store()) };
        let settings = MigrationSettings::new("Kerio", vec![imap, files]);
        let passwords = [Some("canary-1".to_owned().into())];
        let plan = all.save(actor(), self.plan, settings, &passwords).await.unwrap().id;
        self.plan = Some(plan);
        let login = "anna@example.test".into();
        let user = NewMigrationUser { account: account.0, login, password: None };
        all.set_users(actor(), plan, vec![user]).await.unwrap();
        all.request_run(actor(), plan, MigrationJob::Copy, None).await.unwrap();
        let mut scheduler =
            MigrationScheduler::new(all.clone(), 1, node.raft().copy_rate().clone());
        scheduler.time_unit = Duration::from_millis(5);
        let running = tokio::spawn(scheduler.run());
        let activity = || all.users(plan).unwrap()[0].progress.activity;
        let ended = async {
            while matches!(activity(), MigrationActivity::Waiting | MigrationActivity::Working) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), ended).await.unwrap();
        running.abort();
        assert!(running.await.unwrap_err().is_cancelled());
        remarks(&all.report(plan, account.0).await.unwrap())
    }

    /// Returns the folders that have items, each with their number and with its shares.
    async fn contents(&self, account: AccountId) -> Vec<String> {
        let target = self.company.run(account, MigrationJob::Copy).target;
        let mail = target.mail_folders().await.unwrap().into_iter();
        let mut all: Vec<_> = mail.map(|it| (it.id, it.name, it.exists as usize)).collect();
        for folder in target.client().object_folders(None).await.unwrap() {
            let objects = target.client().objects(folder.id, ObjectSelector::All, false).await;
            all.push((folder.id, format!("{:?}", folder.purpose), objects.unwrap().len()));
        }
        let directory = &self.company.node.directory;
        let line = |(id, name, count): (FolderId, String, usize)| {
            let shares = directory.folder_shares(account, id.0).into_iter();
            let shares = shares.map(|it| {
                format!(" {} {:?}", directory.sharee_name(it.grantee).unwrap(), it.access)
            });
            format!("{name} {count}{}", String::from_iter(shares)).replace("example.test", "")
        };
        let mut lines: Vec<_> = all.into_iter().filter(|it| it.2 > 0).map(line).collect();
        lines.sort();
        lines
    }
}

const ANNA: [&str; 6] = [
    "Calendar 1",
    "Calendar 1 ben@ Write",
    "Contacts 1",
    "INBOX 2 chen@ Read",
    "Notes 1",
    "Trash/Offers 2",
];

#[tokio::test(flavor = "multi_thread")]
async fn mail_comes_over_imap_and_all_else_from_the_store() {
    let mut route = Route::new().await;
    let anna = route.company.id("anna");
    let forwarding = UserRule::forwarding(&["ben@example.test".into()], false);
    let imported = UserRules { rules: vec![forwarding.clone()], ..UserRules::default() };
    route.company.put_script(anna, imported.to_script().unwrap()).await;
    for _ in 0..2 {
        let mut found = route.copy(anna, MigrationLogin::Kerio).await;
        assert_eq!(route.contents(anna).await, ANNA, "{found:#?}");
        found.retain(|it| !it.contains("it becomes the access level") && !it.contains("#public"));
        let expected = [
            ": Calendar/New: the folder is not copied over IMAP",
            ": Renamed: the mail folder is not copied",
            "! : the rule \"Refuse\": its action \"reject\"",
            ": the out-of-office reply: it is now also sent",
        ];
        assert_eq!(found.len(), expected.len(), "{found:#?}");
        assert!(found.iter().zip(expected).all(|(it, start)| it.starts_with(start)), "{found:#?}");
    }
    let UserRules { rules, away } = route.company.rules(anna).await.unwrap();
    assert_eq!((&rules[0], rules.len()), (&forwarding, 2));
    assert_eq!(rules[1].actions, [Action::Move("Trash/Offers".into())]);
    assert_eq!((away.enabled, &*away.subject, &*away.text), (true, "Away", "Back soon"));
    assert!(!away.colleagues_only);

    write(&route.store(), "anna/filter.siv", "");
    route.copy(anna, MigrationLogin::Kerio).await;
    assert_eq!(route.company.rules(anna).await, Some(imported));
}

#[tokio::test(flavor = "multi_thread")]
async fn public_folders_come_from_both_sources_without_the_borrowed_mailbox() {
    let mut route = Route::new().await;
    let node = &route.company.node;
    let state = AccountState::PublicFolders;
    let public =
        node.add_account("public-folders", AccountKind::User(User::default()), state).await;
    node.create_mailbox(public, None).await;
    let found = route.copy(public, MigrationLogin::Kerio).await;
    let expected = ["Calendar 1 @ Read", "Public/News 2 @ Read"];
    assert_eq!(route.contents(public).await, expected, "{found:#?}");
    assert!(found.iter().all(|it| it.contains("it becomes the access level")), "{found:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_room_is_read_only_from_the_store() {
    let mut route = Route::new().await;
    let node = &route.company.node;
    let kind = AccountKind::Resource(Default::default());
    let room = node.add_account("room", kind, AccountState::Enabled).await;
    node.create_mailbox(room, None).await;
    route.copy(room, MigrationLogin::Kerio).await;
    let contents = route.contents(room).await;
    assert_eq!(contents, ["Calendar 1", "Calendar 1 ben@ Write", "Contacts 1", "Notes 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn folders_of_unknown_type_wait_for_an_unreadable_store() {
    let mut route = Route::new().await;
    let anna = route.company.id("anna");
    std::fs::remove_dir_all(route.store()).unwrap();
    let found = route.copy(anna, MigrationLogin::Kerio).await;
    assert_eq!(route.contents(anna).await, ["INBOX 2 chen@ Read"], "{found:#?}");
    assert!(found.iter().any(|it| it.starts_with("! : Trips: the folder is not copied until")));
    write_store(&route.store());
    route.copy(anna, MigrationLogin::Kerio).await;
    assert_eq!(route.contents(anna).await, ANNA);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_that_has_read_mail_from_both_sources_loses_and_duplicates_nothing() {
    let mut route = Route::new().await;
    let anna = route.company.id("anna");
    route.copy(anna, MigrationLogin::Administrator { name: "admin".into() }).await;
    let before = route.contents(anna).await;
    for line in ["INBOX 3 chen@ Read", "Renamed 1", "Trips 2"] {
        assert!(before.iter().any(|it| it == line), "{before:?}");
    }
    route.copy(anna, MigrationLogin::Kerio).await;
    assert_eq!(route.contents(anna).await, before);

    // The store is the only source of this message, so its move must still be followed.
    let mailbox = route.store().join("mail/example.test/anna");
    std::fs::remove_file(mailbox.join("INBOX/#msgs/00000001.eml")).unwrap();
    write(&route.store(), "anna/Later/#msgs/00000001.eml", &message("stored"));
    write(&route.store(), "anna/Later/index.fld", "U00000001 F0\r\nU00000002 F0\r\n");
    // These two have moved on the server, and one of them is new to the store.
    let folders = FOLDERS.map(|it| if it.ends_with("Offers") { "() Later" } else { it });
    route.port = listen(KERIO, &folders, &RESPONSES).await;
    write(&route.store(), "anna/Later/#msgs/00000002.eml", "Subject: a");
    route.copy(anna, MigrationLogin::Kerio).await;
    let after = route.contents(anna).await;
    for line in ["INBOX 2 chen@ Read", "Later 3", "Trash/Offers 1"] {
        assert!(after.iter().any(|it| it == line), "{after:?}");
    }
}
