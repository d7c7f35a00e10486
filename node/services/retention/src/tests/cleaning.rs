use posthouse_directory::{Keeping, KeepingFor};
use posthouse_store::{Action, BinChange, Call, Pick, RequestId, TrailQuestion, UidSet};

use super::*;
use crate::{
    Error,
    clean::{Cleaner, KeepingRules},
};

const MESSAGE: &str = "Subject: old\r\n\r\nText";

fn rules(json: &str) -> Keeping {
    serde_json::from_str::<KeepingRules>(json).unwrap().checked(false).unwrap()
}

impl World {
    fn cleaner(&self) -> Cleaner<'_> {
        Cleaner { directory: &self.directory, stores: &self.stores, now: self.now }
    }

    /// Records that the current messages of a mailbox entered their folders `days` days ago.
    async fn age(&self, user: &Account, days: u64) {
        let change = BinChange::NoteEntries(Vec::new());
        let request = Request::ChangeBin { mailbox: MailboxId(user.id.0), change };
        let call = Call { id: RequestId(fresh_id().as_u128()), at: self.ago(days), request };
        assert!(!matches!(self.stores.call(call).await.unwrap(), Response::Refused(_)));
    }

    /// Returns the non-empty and the user-created folders as `name:messages`.
    async fn contents(&self, user: &Account) -> Vec<String> {
        let Response::Folders(all) =
            self.ask(Request::Folders { mailbox: MailboxId(user.id.0) }).await
        else {
            panic!()
        };
        let shown = all
            .iter()
            .filter(|one| one.is_there() && (one.exists > 0 || one.purpose == FolderUse::None));
        shown.map(|one| format!("{}:{}", one.name, one.exists)).collect()
    }

    async fn clean(&self) -> (u64, u64) {
        let run = self.cleaner().run(&|| true).await.unwrap();
        assert_eq!(run.failed, 0);
        (run.messages, run.folders)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_old_goes_as_the_preview_said_into_the_bin_and_the_trail() {
    let world = World::new().await;
    let (anna, ben) = (world.user("anna").await, world.user("ben").await);
    for user in [&anna, &ben] {
        for folder in ["INBOX", "Junk", "Lists/News/2020", "Sent", "Trash", "Trash/a/b", "Trash/c"]
        {
            world.append(user, folder, 400, &[&format!("Subject: {folder}\r\n\r\n")]).await;
        }
        world.append(user, "Work", 0, &[]).await;
        world.age(user, 40).await;
        // These messages have equally old dates, but entered their folders recently.
        world.append(user, "Trash/c", 400, &[MESSAGE]).await;
        world.age(user, 5).await;
    }
    let mailbox = MailboxId(anna.id.0);
    let Response::Folder(inbox) =
        world.ask(Request::Folder { mailbox, name: "INBOX".into() }).await
    else {
        panic!()
    };
    world
        .ask(Request::Move {
            mailbox,
            folder: inbox.id,
            uids: UidSet::from_uids([1]),
            to: "Trash".into(),
        })
        .await;
    let before = world.contents(&anna).await;
    assert!(!world.cleaner().is_due());
    assert_eq!(world.clean().await, (0, 0), "nothing goes without a rule");

    let domain = rules(r#"{"trash": 30, "junk": 14, "sent": 41, "folders": {"/Lists/": 39}}"#);
    world
        .change(
            rules(r#"{"trash": 0, "sent": 39, "folders": {"Lists/News": 0}}"#)
                .set(KeepingFor::User(ben.id)),
        )
        .await;
    let preview = world.cleaner().preview(KeepingFor::Domain(DOMAIN), &domain).await;
    assert_eq!((preview.messages, preview.mailboxes, preview.not_seen), (7, 2, 0), "{preview:?}");
    assert_eq!(world.contents(&anna).await, before, "a preview takes nothing");

    world.change(domain.set(KeepingFor::Domain(DOMAIN))).await;
    assert_eq!(
        world.cleaner().run(&|| false).await.unwrap().messages,
        0,
        "another node has taken over"
    );
    assert_eq!(world.clean().await, (7, 2));
    assert_eq!(
        world.contents(&anna).await,
        [
            "Lists:0",
            "Lists/News:0",
            "Lists/News/2020:0",
            "Sent:1",
            "Trash:1",
            "Trash/c:1",
            "Work:0"
        ]
    );
    let kept = "INBOX:1 Lists:0 Lists/News:0 Lists/News/2020:1 Trash:1 Trash/a:0 Trash/a/b:1 Trash/c:2 Work:0";
    assert_eq!(world.contents(&ben).await.join(" "), kept);
    assert_eq!(world.cleaner().last().messages, 7);
    let later =
        |hours: u64| Cleaner { now: Timestamp(world.now.0 + hours * 3_600_000), ..world.cleaner() };
    assert_eq!((later(5).is_due(), later(6).is_due()), (false, true));

    let binned =
        world.stores.binned(mailbox, (Pick::default(), String::new()), None, 100).await.unwrap();
    assert_eq!(
        binned.items.iter().map(|item| item.by.as_str()).collect::<Vec<_>>(),
        ["clean-out"; 5]
    );
    let question =
        TrailQuestion { text: "clean-out".into(), limit: 100, ..TrailQuestion::default() };
    let traces = world.stores.trail(mailbox, question).await.unwrap().traces;
    assert_eq!(traces.iter().filter(|trace| trace.action == Action::Deleted).count(), 5);

    let back = BinChange::Recover { pick: Pick::default(), to: None };
    let taken = world.stores.take_from_bin(mailbox, back, std::time::Duration::MAX).await.unwrap();
    assert_eq!(
        (taken.items, world.clean().await.0),
        (5, 0),
        "what comes back is new in its folder"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rule_for_all_folders_spares_contacts_and_what_a_hold_covers() {
    use posthouse_store::{Facts, ObjectChange, ObjectKind, Only};
    let world = World::new().await;
    let (anna, ben) = (world.user("anna").await, world.user("ben").await);
    for user in [&anna, &ben] {
        world.append(user, "INBOX", 400, &[MESSAGE; 2]).await;
        world.append(user, "INBOX", 100, &[MESSAGE; 3]).await;
    }
    let mailbox = MailboxId(anna.id.0);
    let change = ObjectChange::Make {
        purpose: FolderUse::Contacts,
        slug: "people".into(),
        properties: Vec::new(),
    };
    world.ask(Request::ChangeObjects { mailbox, change }).await;
    let Response::ObjectFolders(books) =
        world.ask(Request::ObjectFolders { mailbox, viewer: None }).await
    else {
        panic!()
    };
    let change = ObjectChange::Put {
        folder: books.iter().find(|book| book.slug == "people").unwrap().id,
        name: "carla.vcf".into(),
        object: Message("a card".into()),
        facts: Facts {
            ident: "carla".into(),
            kind: ObjectKind::Contact,
            first: 0,
            last: 0,
            flags: 0,
        },
        quiet: false,
        by: None,
        only: Only::New,
        mail: Vec::new(),
    };
    world.ask(Request::ChangeObjects { mailbox, change }).await;
    for user in [&anna, &ben] {
        world.age(user, 90).await;
    }
    let lift_anna = world.hold(&anna, Some(world.ago(200))).await;
    world.hold(&ben, None).await;
    let all = rules(r#"{"all": 30}"#);
    let preview = world.cleaner().preview(KeepingFor::All, &all).await;
    assert_eq!((preview.messages, preview.held), (2, 8));
    world.change(all.set(KeepingFor::All)).await;
    assert_eq!(world.clean().await, (2, 0));
    assert_eq!(world.contents(&anna).await, ["INBOX:3"]);

    world.change(lift_anna).await;
    assert_eq!(world.clean().await, (3, 0));
    assert_eq!(world.contents(&ben).await, ["INBOX:5"]);
    assert_eq!(crate::kept::usage(&world.stores, anna.id).await.unwrap().items, 1, "her contact");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_run_takes_no_more_than_so_many_from_a_folder() {
    let world = World::new().await;
    let anna = world.user("anna").await;
    world.append(&anna, "Junk", 9, &[MESSAGE; crate::clean::MAX_OF_FOLDER + 7]).await;
    world.age(&anna, 9).await;
    world.change(rules(r#"{"junk": 8}"#).set(KeepingFor::User(anna.id))).await;
    assert_eq!(world.clean().await.0, crate::clean::MAX_OF_FOLDER as u64);
    assert_eq!(world.clean().await.0, 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_days_of_the_bin_are_those_of_the_domain() {
    let world = World::new().await;
    let anna = world.user("anna").await;
    assert_eq!(world.directory.bin_days(anna.id), 30);
    world.change(rules(r#"{"bin": 0}"#).set(KeepingFor::All)).await;
    assert_eq!(world.directory.bin_days(anna.id), 0);
    world.change(rules(r#"{"bin": 365}"#).set(KeepingFor::Domain(DOMAIN))).await;
    world.change(crate::kept::removal(&world.directory, &anna, Default::default())).await;
    assert_eq!(world.directory.bin_days(anna.id), 365, "of a kept mailbox, too");
}

#[test]
fn rules_out_of_bounds_are_refused_with_their_field() {
    for (json, is_of_user, field) in [
        (r#"{"bin": 366}"#, false, "bin"),
        (r#"{"bin": 7}"#, true, "bin"),
        (r#"{"all": 29}"#, false, "all"),
        (r#"{"sent": 36501}"#, false, "sent"),
        (r#"{"folders": {"a//b": 7}}"#, false, "folders"),
        (r#"{"folders": {"": 7}}"#, false, "folders"),
    ] {
        let checked = serde_json::from_str::<KeepingRules>(json).unwrap().checked(is_of_user);
        assert!(matches!(checked, Err(Error::Invalid(named, _)) if named == field), "{json}");
    }
    assert!(rules(r#"{"all": 0, "folders": {"inbox/a": 1}}"#).folders.contains_key("INBOX/a"));
}
