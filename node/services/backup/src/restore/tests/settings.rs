//! Tests restoring shares and settings.

use posthouse_directory::{
    AccountId, AccountState, Appearance, Delegate, DocumentSpace, Preferences, SettingChange,
    Share,
    ShareAccess::{self, Read, Write},
    key,
};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{StoredScript, user_scripts};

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
async fn only_folders_recreated_for_their_owner_get_shares() {
    let fixture = RestoreFixture::new().await;
    let (anna, directory, world) = (fixture.anna, &fixture.restores.directory, &fixture.world);
    let (bob, chen) = (world.user("bob").await, world.user("chen").await);
    let (gone, reattached) = (id(world.user("gone").await), id(world.user("back").await));
    fixture.add(anna, "Work", &["plan"]).await;
    for grantee in [id(bob), gone, reattached, Share::EVERYBODY] {
        fixture.share("Work", grantee, Some(Write)).await;
    }
    fixture.share("INBOX", id(bob), Some(Read)).await;
    let point = world.back_up().await;
    fixture.share("INBOX", id(bob), None).await;
    fixture
        .request(Request::ChangeFolder {
            mailbox: anna,
            change: posthouse_store::FolderChange::Discard { name: "Work".into() },
        })
        .await;
    let same_id = Box::new((*directory.account(reattached).unwrap()).clone());
    let (name, value) = (key::LDAP_OWN_DOMAIN_ONLY.into(), Some("true".into()));
    fixture.apply(Change::Set(SettingChange { name, value })).await;
    fixture.apply(Change::All([gone, reattached].map(Change::RemoveAccount).into())).await;
    fixture.apply(Change::PutAccount(same_id)).await;

    let before = directory.documents(DocumentSpace::Share, &[]);
    for (mode, to) in [(Beside, None), (Missing, Some(chen.0))] {
        fixture
            .finish_with_notes(fixture.preview_all(point, mode, to).await, &["not restored"])
            .await;
        assert_eq!(directory.documents(DocumentSpace::Share, &[]), before);
    }
    let expected = [
        "anna@example.test, Work: restore the share for bob@example.test (write)",
        "skip the share for gone (write), because the user, group or domain was deleted",
        "skip the share for back@example.test (write), because the user, group or domain was",
        "skip the share for anyone (write), because sharing with",
    ];
    let job = fixture.preview_all(point, Missing, None).await;
    fixture.restores.start(actor(), job).await.unwrap();
    fixture.run_until(job, |_| directory.documents(DocumentSpace::Share, &[]) != before).await;
    let shares = directory.folder_shares(id(anna), fixture.folder(anna, "Work").await.0);
    assert!(matches!(shares[..], [Share { grantee, access: Write, .. }] if grantee == id(bob)));

    // The job was interrupted after it granted the share. It must not grant it again on resuming.
    fixture.share("Work", id(bob), None).await;
    fixture.finish_with_notes(job, &expected).await;
    assert_eq!(directory.documents(DocumentSpace::Share, &[]), before);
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
    let state = AccountState::SharedMailbox;
    fixture.apply(Change::SetState { account: id(new), state }).await;

    let expected = [
        "restore the Sieve script \"Keep\"",
        "skip the Sieve script \"Forward\", because your administrator does not allow",
        "skip webmail preferences, because the account already has its own",
        "skip the delegate bob@example.test, because the account type has changed",
        "INBOX: skip the share for bob@example.test (write), because the folder exists",
        "skip the share for bob@example.test (read), because it would apply to all folders",
    ];
    let job = fixture.preview_all(point, Missing, Some(new.0)).await;
    fixture.finish_with_notes(job, &expected).await;
    let scripts = user_scripts(documents(id(new))).await.unwrap();
    assert!(matches!(&scripts[..], [script] if script.name == "Keep"));
    let stored = documents(id(new)).get::<Preferences>(id(new)).await;
    assert_eq!(stored.unwrap().unwrap().0, preferences("new").0);
    assert_eq!(directory.shared_with(bob), []);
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
