//! Tests restoring shares and settings.

use posthouse_directory::{
    AccountId, Appearance, Delegate, DocumentSpace, Preferences, Share,
    ShareAccess::{self, Read, Write},
};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{Action, StoredScript, UserRule, UserRules, forwards, user_scripts};

use super::{RestoreMode::*, *};

fn id(mailbox: MailboxId) -> AccountId {
    AccountId(mailbox.0)
}

impl RestoreFixture {
    async fn apply(&self, change: Change) {
        self.restores.directory.change(actor(), change).await.unwrap();
    }

    async fn share(&self, path: &str, grantee: AccountId, access: Option<ShareAccess>) {
        let folder = self.folder(self.anna, path).await.0;
        self.apply(Share::set(id(self.anna), folder, grantee, access)).await;
    }

    async fn preview_all(&self, point: u64, mode: RestoreMode, to: Option<Uuid>) -> Uuid {
        self.preview(RestoreRequest { to, ..self.restore_request(point, None, mode) }).await.id
    }

    /// Finishes a job, whose notes must match those of the preview and contain all of `parts`.
    async fn finish_with_notes(&self, job: Uuid, parts: &[&str]) {
        let done = self.finish(job).await;
        assert_eq!(done.state, RestoreState::Done, "{done:?}");
        let notes = done.report.unwrap().notes;
        assert_eq!(notes, done.preview.unwrap().notes);
        assert!(parts.iter().all(|part| notes.concat().contains(part)), "{notes:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_folder_gets_no_share_and_the_report_names_those_that_it_had() {
    let fixture = RestoreFixture::new().await;
    let (anna, directory, world) = (fixture.anna, &fixture.restores.directory, &fixture.world);
    let (bob, chen) = (id(world.user("bob").await), world.user("chen").await);
    for path in ["Work", "Work/Merger"] {
        fixture.add(anna, path, &[path]).await;
    }
    fixture.share("Work", bob, Some(Write)).await;
    let (work, merger) =
        (fixture.folder(anna, "Work").await, fixture.folder(anna, "Work/Merger").await);
    let owner = directory.account(id(anna)).unwrap();
    fixture.apply(Change::All(directory.initial_shares(&owner, Some(work.0), merger.0))).await;
    let point = world.back_up().await;
    fixture.share("Work", bob, None).await;
    for name in ["Work/Merger", "Work"] {
        let change = posthouse_store::FolderChange::Discard { name: name.into() };
        fixture.request(Request::ChangeFolder { mailbox: anna, change }).await;
    }

    let reported = [
        "anna@example.test, Work: skip the share for bob@example.test (write), because it may",
        "Work/Merger: skip the access that it inherited from its parent",
    ];
    for (mode, to, notes) in [
        (Beside, None, &["not restored"][..]),
        (Missing, Some(chen.0), &["not restored"][..]),
        (Missing, None, &reported[..]),
    ] {
        fixture.finish_with_notes(fixture.preview_all(point, mode, to).await, notes).await;
        assert_eq!(directory.shared_with(bob), []);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recreated_user_gets_only_missing_and_permitted_settings() {
    let fixture = RestoreFixture::new().await;
    let (old, directory, world) = (id(fixture.anna), &fixture.restores.directory, &fixture.world);
    let bob = id(world.user("bob").await);
    let documents = |owner| MailboxDocuments::new(directory, &fixture.restores.stores, owner);
    let actor = || posthouse_directory::Actor::System("test".into());
    for (name, text) in [("Keep", "keep;"), ("Forward", "redirect \"eva@remote.example\";")] {
        let script = StoredScript { name: name.into(), text: text.into(), active: false };
        // A restore point can hold settings in the directory and in the mailbox.
        match name {
            "Keep" => documents(old).change(actor(), script.put(old.0)).await.unwrap(),
            _ => fixture.apply(script.put(old.0)).await,
        }
    }
    let preferences = |name: &str| Preferences([(name.into(), true.into())].into_iter().collect());
    fixture.apply(Change::put(old, &preferences("old"))).await;
    fixture.apply(Delegate { owner: old, delegate: bob }.set(true)).await;
    fixture.apply(Share::set(old, Share::ALL, bob, Some(Read))).await;
    fixture.share("INBOX", bob, Some(Write)).await;
    let point = world.back_up().await;
    fixture.apply(Change::RemoveAccount(old)).await;
    let new = world.user("anna").await;
    let mut policy = Appearance::default();
    policy.allow.forward_outside = Some(false);
    fixture.apply(policy.set(None)).await;
    documents(id(new)).change(actor(), Change::put(id(new), &preferences("new"))).await.unwrap();

    let expected = [
        "restore the Sieve script \"Keep\"",
        "skip the Sieve script \"Forward\", because your administrator does not allow",
        "skip webmail preferences, because the account already has its own",
        "skip the delegate bob@example.test, because it may have been revoked",
        "INBOX: skip the share for bob@example.test (write), because it may have been revoked",
        "skip the share for bob@example.test (read), because it may have been revoked",
    ];
    let job = fixture.preview_all(point, Missing, Some(new.0)).await;
    fixture.finish_with_notes(job, &expected).await;
    let scripts = user_scripts(documents(id(new))).await.unwrap();
    assert!(matches!(&scripts[..], [script] if script.name == "Keep"));
    let stored = documents(id(new)).get::<Preferences>(id(new)).await;
    assert_eq!(stored.unwrap().unwrap().0, preferences("new").0);
    assert_eq!(directory.shared_with(bob), []);
    assert_eq!(directory.delegates_of(id(new)), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn recreated_user_gets_no_forward_and_the_report_names_each() {
    let rule = |name: &str, action| UserRule {
        name: name.into(),
        actions: vec![action],
        ..UserRule::default()
    };
    let rules =
        vec![rule("Out", Action::Forward("eva@remote.example".into())), rule("Mark", Action::Flag)];
    let generated = UserRules { rules, ..UserRules::default() }.to_script().unwrap();
    let by_hand = "redirect \"eva@remote.example\";".to_owned();
    let identity =
        r#"{"name":"Anna","bcc":[{"email":"b@x.test"}],"replyTo":[{"email":"r@x.test"}]}"#;
    for (text, stays_active, note) in [
        (generated, true, "skip enabling the rule \"Out\", which forwards to eva@remote.example"),
        (by_hand, false, "skip activating the Sieve script \"Rules\", which forwards to eva@"),
    ] {
        let fixture = RestoreFixture::new().await;
        let (old, restores, world) = (id(fixture.anna), &fixture.restores, &fixture.world);
        let documents = |owner| MailboxDocuments::new(&restores.directory, &restores.stores, owner);
        let (space, key) = (DocumentSpace::Identity, old.0.as_bytes().repeat(2));
        let changes = vec![
            StoredScript { name: "Rules".into(), text, active: true }.put(old.0),
            Change::PutDocument { space, key, value: Some(identity.into()) },
        ];
        documents(old).change(actor(), Change::All(changes)).await.unwrap();
        let point = world.back_up().await;
        fixture.apply(Change::RemoveAccount(old)).await;
        let new = world.user("anna").await;

        let job = fixture.preview_all(point, Missing, Some(new.0)).await;
        let notes = [note, "Bcc address \"b@x.test\"", "Reply-To address \"r@x.test\""];
        fixture.finish_with_notes(job, &notes).await;
        let scripts = user_scripts(documents(id(new))).await.unwrap();
        assert!(forwards(&scripts).is_empty(), "{scripts:?}");
        assert!(matches!(&scripts[..], [script] if script.active == stays_active), "{scripts:?}");
        let identities = documents(id(new)).load(space).await.unwrap();
        let texts: Vec<_> = identities.iter().map(|(_, one)| one.text.to_string()).collect();
        assert_eq!(texts, [r#"{"name":"Anna"}"#]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recreated_mailbox_gets_the_documents_of_its_team() {
    let fixture = RestoreFixture::new().await;
    let (old, directory, world) = (id(fixture.anna), &fixture.restores.directory, &fixture.world);
    let documents = |owner| MailboxDocuments::new(directory, &fixture.restores.stores, owner);
    // The notes need several changes.
    let counts = [
        (DocumentSpace::TeamSetting, 1),
        (DocumentSpace::ConversationNote, 250),
        (DocumentSpace::MessageAuthor, 2),
    ];
    for (space, count) in counts {
        let put = |number: u8| {
            let key = [old.0.as_bytes().as_slice(), &[number]].concat();
            Change::PutDocument { space, key, value: Some("{}".into()) }
        };
        let all = Change::All((0..count).map(put).collect());
        documents(old).change(actor(), all).await.unwrap();
    }
    let point = world.back_up().await;
    fixture.apply(Change::RemoveAccount(old)).await;
    let new = world.user("anna").await;

    let job = fixture.preview_all(point, Missing, Some(new.0)).await;
    fixture.finish_with_notes(job, &["restore the team's notes"]).await;
    for (space, count) in counts {
        let restored = documents(id(new)).load(space).await.unwrap();
        assert_eq!(restored.iter().count(), usize::from(count), "{space:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn internet_calendar_gets_its_url_back_only_in_place() {
    let fixture = RestoreFixture::new().await;
    let (anna, slug, space) = (fixture.anna, Uuid::from_u128(7), DocumentSpace::InternetCalendar);
    let (directory, stores) = (&fixture.restores.directory, &fixture.restores.stores);
    let documents = MailboxDocuments::new(directory, stores, id(anna));
    let set = |value: Option<&str>| {
        let key = [*anna.0.as_bytes(), *slug.as_bytes()].concat();
        documents.change(actor(), Change::PutDocument { space, key, value: value.map(Into::into) })
    };
    let (client, name) = (stores.mailbox(anna), slug.to_string());
    let folder = client.create_object_folder(FolderUse::Calendar, &name, Vec::new()).await.unwrap();
    set(Some(r#"{"sealed_url":"x"}"#)).await.unwrap();
    let point = fixture.world.back_up().await;
    client.remove_object_folder(folder.id).await.unwrap();
    set(None).await.unwrap();
    for (mode, is_restored) in [(Beside, false), (Missing, true)] {
        fixture.finish_with_notes(fixture.preview_all(point, mode, None).await, &[]).await;
        assert_eq!(documents.load(space).await.unwrap().is_empty(), !is_restored);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_folders_keep_their_order() {
    let fixture = RestoreFixture::new().await;
    let (old, restores, space) = (fixture.anna, &fixture.restores, DocumentSpace::FolderPosition);
    let documents = |owner| MailboxDocuments::new(&restores.directory, &restores.stores, id(owner));
    let key = async |owner: MailboxId, path: &str| {
        let folder = Uuid::from_u64_pair(0, fixture.folder(owner, path).await.0);
        [owner.0.into_bytes(), folder.into_bytes()].concat()
    };
    let position = |order: u32| Some(format!(r#"{{"sort_order":{order}}}"#));
    let place = async |owner: MailboxId, path: &str, order: u32| {
        let change =
            Change::PutDocument { space, key: key(owner, path).await, value: position(order) };
        documents(owner).change(actor(), change).await.unwrap();
    };
    fixture.add(old, "Work", &["Plan"]).await;
    for (path, order) in [("Work", 11), ("Sent", 12), ("INBOX", 13)] {
        place(old, path, order).await;
    }
    let point = fixture.world.back_up().await;
    fixture.apply(Change::RemoveAccount(id(old))).await;
    let new = fixture.world.user("anna").await;
    fixture.add(new, "INBOX", &["Welcome"]).await;
    place(new, "INBOX", 1).await;

    fixture.finish_with_notes(fixture.preview_all(point, Missing, Some(new.0)).await, &[]).await;
    let stored = documents(new).load(space).await.unwrap();
    for (path, order) in [("Work", 11), ("Sent", 12), ("INBOX", 1)] {
        let key = key(new, path).await;
        let found = stored.iter().find(|(other, _)| **other == key);
        assert_eq!(found.map(|(_, document)| document.text.to_string()), position(order), "{path}");
    }
}
