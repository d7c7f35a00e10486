use posthouse_directory::{DocumentSpace, RetentionPolicy, RetentionScope, UnreadableDocument};
use posthouse_store::{
    AuditAction, AuditLogQuery, Call, RecoverableChange, RecoverableFilter, RequestId, UidSet,
};

use super::*;
use crate::{
    RetentionError,
    expiry::{ExpiryRunner, RetentionRules},
};

const MESSAGE: &str = "Subject: old\r\n\r\nText";

fn rules(json: &str) -> RetentionPolicy {
    serde_json::from_str::<RetentionRules>(json).unwrap().validate(false).unwrap()
}

impl RetentionFixture {
    fn runner(&self) -> ExpiryRunner<'_> {
        ExpiryRunner { directory: &self.directory, stores: &self.stores, now: self.now }
    }

    /// Records that the current messages of a mailbox entered their folders `days` days ago.
    async fn backdate(&self, user: &Account, days: u64) {
        let change = RecoverableChange::RecordArrivals(Vec::new());
        let request = Request::ChangeRecoverable { mailbox: MailboxId(user.id.0), change };
        let call = Call { id: RequestId(new_id().as_u128()), at: self.ago(days), request };
        assert!(!matches!(self.stores.call(call).await.unwrap(), Response::Refused(_)));
    }

    /// Returns the non-empty and the user-created folders as `name:messages`.
    async fn contents(&self, user: &Account) -> Vec<String> {
        let Response::Folders(all) =
            self.request(Request::Folders { mailbox: MailboxId(user.id.0) }).await
        else {
            panic!()
        };
        let shown = all
            .iter()
            .filter(|one| one.is_present() && (one.exists > 0 || one.purpose == FolderUse::None));
        shown.map(|one| format!("{}:{}", one.name, one.exists)).collect()
    }

    async fn expire(&self) -> (u64, u64) {
        let run = self.runner().run(&|| true).await.unwrap();
        assert_eq!(run.failed, 0);
        (run.messages, run.folders)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_mail_matches_preview_and_is_recoverable_and_audited() {
    let fixture = RetentionFixture::new().await;
    let (anna, ben) = (fixture.user("anna").await, fixture.user("ben").await);
    for user in [&anna, &ben] {
        for folder in ["INBOX", "Junk", "Lists/News/2020", "Sent", "Trash", "Trash/a/b", "Trash/c"]
        {
            fixture.append(user, folder, 400, &[&format!("Subject: {folder}\r\n\r\n")]).await;
        }
        fixture.append(user, "Work", 0, &[]).await;
        fixture.backdate(user, 40).await;
        // These messages have equally old dates, but entered their folders recently.
        fixture.append(user, "Trash/c", 400, &[MESSAGE]).await;
        fixture.backdate(user, 5).await;
    }
    let mailbox = MailboxId(anna.id.0);
    let Response::Folder(inbox) =
        fixture.request(Request::Folder { mailbox, name: "INBOX".into() }).await
    else {
        panic!()
    };
    fixture
        .request(Request::Move {
            mailbox,
            folder: inbox.id,
            uids: UidSet::from_uids([1]),
            to: "Trash".into(),
        })
        .await;
    let before = fixture.contents(&anna).await;
    assert!(!fixture.runner().is_due());
    assert_eq!(fixture.expire().await, (0, 0), "nothing goes without a rule");

    let domain = rules(r#"{"trash": 30, "junk": 14, "sent": 41, "folders": {"/Lists/": 39}}"#);
    fixture
        .change(
            rules(r#"{"trash": 0, "sent": 39, "folders": {"Lists/News": 0}}"#)
                .set(RetentionScope::User(ben.id)),
        )
        .await;
    let preview = fixture.runner().preview(RetentionScope::Domain(DOMAIN), &domain).await;
    assert_eq!((preview.messages, preview.mailboxes, preview.not_seen), (7, 2, 0), "{preview:?}");
    assert_eq!(fixture.contents(&anna).await, before, "a preview takes nothing");

    fixture.change(domain.set(RetentionScope::Domain(DOMAIN))).await;
    assert_eq!(
        fixture.runner().run(&|| false).await.unwrap().messages,
        0,
        "another node has taken over"
    );
    assert_eq!(fixture.expire().await, (7, 2));
    assert_eq!(
        fixture.contents(&anna).await,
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
    assert_eq!(fixture.contents(&ben).await.join(" "), kept);
    assert_eq!(fixture.runner().last_run().messages, 7);
    let later = |hours: u64| ExpiryRunner {
        now: Timestamp(fixture.now.0 + hours * 3_600_000),
        ..fixture.runner()
    };
    assert_eq!((later(5).is_due(), later(6).is_due()), (false, true));

    let recoverable = fixture
        .stores
        .recoverable_items(mailbox, (RecoverableFilter::default(), String::new()), None, 100)
        .await
        .unwrap();
    assert_eq!(
        recoverable.items.iter().map(|item| item.by.as_str()).collect::<Vec<_>>(),
        ["clean-out"; 5]
    );
    let query = AuditLogQuery { text: "clean-out".into(), limit: 100, ..AuditLogQuery::default() };
    let traces = fixture.stores.audit_log(mailbox, query).await.unwrap().records;
    assert_eq!(traces.iter().filter(|trace| trace.action == AuditAction::Deleted).count(), 5);

    let back = RecoverableChange::Recover { filter: RecoverableFilter::default(), to: None };
    let taken =
        fixture.stores.recover_or_purge(mailbox, back, std::time::Duration::MAX).await.unwrap();
    assert_eq!(
        (taken.items, fixture.expire().await.0),
        (5, 0),
        "what comes back is new in its folder"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_folders_rule_skips_contacts_and_held_mail() {
    use posthouse_store::{ObjectChange, ObjectKind, ObjectMetadata, Precondition};
    let fixture = RetentionFixture::new().await;
    let (anna, ben) = (fixture.user("anna").await, fixture.user("ben").await);
    for user in [&anna, &ben] {
        fixture.append(user, "INBOX", 400, &[MESSAGE; 2]).await;
        fixture.append(user, "INBOX", 100, &[MESSAGE; 3]).await;
    }
    let mailbox = MailboxId(anna.id.0);
    let change = ObjectChange::CreateFolder {
        purpose: FolderUse::Contacts,
        slug: "people".into(),
        properties: Vec::new(),
    };
    fixture.request(Request::ChangeObjects { mailbox, change }).await;
    let Response::ObjectFolders(books) =
        fixture.request(Request::ObjectFolders { mailbox, viewer: None }).await
    else {
        panic!()
    };
    let change = ObjectChange::Put {
        folder: books.iter().find(|book| book.slug == "people").unwrap().id,
        name: "carla.vcf".into(),
        object: Message("a card".into()),
        facts: ObjectMetadata {
            ident: "carla".into(),
            kind: ObjectKind::Contact,
            first: 0,
            last: 0,
            flags: 0,
        },
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::NotExists,
        mail: Vec::new(),
    };
    fixture.request(Request::ChangeObjects { mailbox, change }).await;
    for user in [&anna, &ben] {
        fixture.backdate(user, 90).await;
    }
    let lift_anna = fixture.place_hold(&anna, Some(fixture.ago(200))).await;
    fixture.place_hold(&ben, None).await;
    let all = rules(r#"{"all": 30}"#);
    let preview = fixture.runner().preview(RetentionScope::All, &all).await;
    assert_eq!((preview.messages, preview.held), (2, 8));
    fixture.change(all.set(RetentionScope::All)).await;
    assert_eq!(fixture.expire().await, (2, 0));
    assert_eq!(fixture.contents(&anna).await, ["INBOX:3"]);

    fixture.change(lift_anna).await;
    assert_eq!(fixture.expire().await, (3, 0));
    assert_eq!(fixture.contents(&ben).await, ["INBOX:5"]);
    assert_eq!(
        crate::retained::usage(&fixture.stores, anna.id).await.unwrap().items,
        1,
        "her contact"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_limits_deletions_per_folder() {
    let fixture = RetentionFixture::new().await;
    let anna = fixture.user("anna").await;
    fixture.append(&anna, "Junk", 9, &[MESSAGE; crate::expiry::MAX_MESSAGES_PER_FOLDER + 7]).await;
    fixture.backdate(&anna, 9).await;
    fixture.change(rules(r#"{"junk": 8}"#).set(RetentionScope::User(anna.id))).await;
    assert_eq!(fixture.expire().await.0, crate::expiry::MAX_MESSAGES_PER_FOLDER as u64);
    assert_eq!(fixture.expire().await.0, 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recoverable_items_period_follows_the_domain() {
    let fixture = RetentionFixture::new().await;
    let anna = fixture.user("anna").await;
    assert_eq!(fixture.directory.recovery_days(anna.id), 30);
    fixture.change(rules(r#"{"bin": 0}"#).set(RetentionScope::All)).await;
    assert_eq!(fixture.directory.recovery_days(anna.id), 0);
    fixture.change(rules(r#"{"bin": 365}"#).set(RetentionScope::Domain(DOMAIN))).await;
    fixture
        .change(crate::retained::removal_change(&fixture.directory, &anna, Default::default()))
        .await;
    assert_eq!(fixture.directory.recovery_days(anna.id), 365, "of a kept mailbox, too");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_expires_under_an_unreadable_policy() {
    let fixture = RetentionFixture::new().await;
    let anna = fixture.user("anna").await;
    fixture.append(&anna, "Junk", 9, &[MESSAGE]).await;
    fixture.backdate(&anna, 9).await;
    fixture.change(rules(r#"{"junk": 8, "bin": 0}"#).set(RetentionScope::All)).await;
    let (space, key) = (DocumentSpace::Retention, anna.id.0.as_bytes().to_vec());
    let value = Some(r#"{"junk": "never"}"#.to_owned());
    fixture.change(Change::PutDocument { space, key: key.clone(), value }).await;

    let run = fixture.runner().run(&|| true).await.unwrap();
    assert_eq!((run.messages, run.failed), (0, 1));
    assert_eq!(fixture.directory.recovery_days(anna.id), RetentionPolicy::MAX_RECOVERY_DAYS);
    assert_eq!(fixture.directory.unreadable_documents(), [UnreadableDocument { space, key }]);

    fixture.change(RetentionPolicy::default().set(RetentionScope::User(anna.id))).await;
    assert!(fixture.directory.unreadable_documents().is_empty());
    assert_eq!(fixture.expire().await.0, 1);
}

#[test]
fn invalid_rules_are_rejected_with_their_field() {
    for (json, is_user_policy, field) in [
        (r#"{"bin": 366}"#, false, "bin"),
        (r#"{"bin": 7}"#, true, "bin"),
        (r#"{"all": 29}"#, false, "all"),
        (r#"{"sent": 36501}"#, false, "sent"),
        (r#"{"folders": {"a//b": 7}}"#, false, "folders"),
        (r#"{"folders": {"": 7}}"#, false, "folders"),
    ] {
        let checked =
            serde_json::from_str::<RetentionRules>(json).unwrap().validate(is_user_policy);
        assert!(
            matches!(checked, Err(RetentionError::Invalid(named, _)) if named == field),
            "{json}"
        );
    }
    assert!(rules(r#"{"all": 0, "folders": {"inbox/a": 1}}"#).folders.contains_key("INBOX/a"));
}

#[tokio::test]
async fn previews_count_the_recoverable_items_that_would_be_purged() {
    let fixture = RetentionFixture::new().await;
    let [anna, bob] = [fixture.user("anna").await, fixture.user("bob").await];
    for user in [&anna, &bob] {
        fixture.append(user, "INBOX", 60, &["Subject: 1\r\n\r\n", "Subject: 2\r\n\r\n"]).await;
        let mailbox = MailboxId(user.id.0);
        let folder = fixture.stores.mailbox(mailbox).folder("INBOX").await.unwrap().id;
        for (uid, days) in [(1, 40), (2, 10)] {
            let client = fixture.stores.mailbox_once(
                mailbox,
                RequestId(new_id().as_u128()),
                fixture.ago(days),
            );
            client.remove_items(folder, posthouse_store::UidSet::from_uids([uid])).await.unwrap();
        }
    }
    fixture.place_hold(&bob, None).await;
    for (days, items) in [(60, 0), (14, 1), (0, 2)] {
        let policy = rules(&format!(r#"{{"bin": {days}}}"#));
        let preview = fixture.runner().preview(RetentionScope::Domain(DOMAIN), &policy).await;
        assert_eq!((preview.recoverable_items, preview.not_seen), (items, 0), "{days} days");
    }
    let (_, hold) = posthouse_archive::holds(&fixture.directory).remove(0);
    assert_eq!(fixture.runner().purged_by_release(&hold).await.items, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn account_rules_decide_expiry_and_leavers_keep_their_former_periods() {
    use posthouse_directory::{
        AccountOrigin, AccountRule, AccountRules, RuleAttribute, RuleCondition, SourceId,
        SourceState,
    };

    let (fixture, source) = (RetentionFixture::new().await, SourceId(new_id()));
    let rule = |condition, json| AccountRule {
        condition,
        retention: Some(rules(json)),
        ..AccountRule::default()
    };
    let legal =
        RuleCondition::Attribute { attribute: RuleAttribute::Department, pattern: "legal".into() };
    let list =
        vec![rule(legal, r#"{"trash": 0}"#), rule(RuleCondition::Everyone, r#"{"all": 30}"#)];
    fixture.change(Change::put(source, &AccountRules { default_site: None, rules: list })).await;
    assert!(fixture.runner().is_due());
    let mut users = Vec::new();
    for (name, department, has_left, kept) in [
        ("anna", Some("Legal"), false, "INBOX:1 Trash:1"),
        ("ben", Some("Sales"), false, ""),
        ("carl", Some("Legal"), true, "INBOX:1 Trash:1"),
        ("local", None, true, "INBOX:1"),
    ] {
        let mut user = fixture.user(name).await;
        if let (Some(department), AccountKind::User(own)) = (department, &mut user.kind) {
            department.clone_into(&mut own.person.department);
            user.origin = AccountOrigin::Mapped { source, key: name.into(), dn: "cn=a".into() };
            fixture.change(Change::PutAccount(Box::new(user.clone()))).await;
        }
        if has_left {
            fixture.expire().await;
            if let AccountKind::User(own) = &mut user.kind {
                own.person.department.clear();
            }
            fixture.change(Change::PutAccount(Box::new(user.clone()))).await;
            let state = SourceState::Disabled.encode();
            fixture.change(Change::SetState { account: user.id, state }).await;
        }
        users.push((user, kept));
    }
    for (user, _) in &users {
        for folder in ["INBOX", "Trash"] {
            fixture.append(user, folder, 400, &[MESSAGE]).await;
        }
        fixture.backdate(user, 40).await;
    }
    let (scope, domain) = (RetentionScope::Domain(DOMAIN), rules(r#"{"trash": 30}"#));
    assert_eq!(fixture.runner().preview(scope, &domain).await.messages, 3);
    fixture.change(domain.set(scope)).await;
    assert_eq!(fixture.expire().await, (3, 0));
    for (user, kept) in users {
        assert_eq!(fixture.contents(&user).await.join(" "), kept, "{}", user.name);
    }
}
