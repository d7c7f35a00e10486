//! Tests that stored addresses follow their accounts.

use posthouse_cluster::Timestamp;
use serde_json::Value;

use crate::{
    Account, Change, DocumentKey, DocumentSpace, ListMember, MemberStatus, RetainedMailbox,
    SettingChange, SyncBatch,
    former_address::placeholder,
    key,
    machine::replay::Rule,
    testing::{
        DOMAIN, NOW, OTHER, SOURCE, TestDirectory, alias, domain, group, id, mapped, source, user,
    },
};

const MARY: &str = "mary@example.test";
const RENAMED: &str = "mary.new@example.test";

/// One document of each kind. `REF` is a reference, and `TEXT` an address that must not change.
const DOCUMENTS: [(DocumentSpace, &str); 6] = [
    (DocumentSpace::LeaverPolicy, r#"{"mail":"forward","to":"REF"}"#),
    (DocumentSpace::MailingList, r#"{"moderators":["REF"],"reply_address":"REF","footer":"TEXT"}"#),
    (DocumentSpace::AlertChannel, r#"{"name":"TEXT","addresses":["mary@far.test","REF"]}"#),
    (
        DocumentSpace::CollectionAccount,
        r#"{"settings":{"user":"TEXT","deliver_to":"REF",
            "sorting":{"rules":[{"address":"TEXT","deliver_to":"REF"}]}}}"#,
    ),
    (DocumentSpace::Identity, r#"{"replyTo":[{"email":"REF"}],"bcc":[{"email":"REF"}]}"#),
    (
        DocumentSpace::MailRules,
        r#"[{"conditions":[{"field":"Group","text":"REF"},{"field":"to","text":"TEXT"}],
            "address":"REF"}]"#,
    ),
];

fn fill(template: &str, reference: &str) -> String {
    template.replace("REF", reference).replace("TEXT", MARY)
}

fn put(account: Account) -> Change {
    Change::PutAccount(Box::new(account))
}

fn sync(upserts: Vec<Account>) -> Change {
    let disables = Vec::new();
    let batch = SyncBatch { source: SOURCE, upserts, disables, watermark: None, problem: None };
    Change::Sync(Box::new(batch))
}

fn deleted() -> String {
    format!("{}@example.test", placeholder(id(10)))
}

/// A directory with a reference of each kind to [`MARY`].
struct References {
    directory: TestDirectory,
    stored: Timestamp,
}

impl References {
    fn to(owner: Account, level: u32) -> Self {
        let mut directory = TestDirectory::at_level_1();
        directory.ok(Change::SetLevel(level));
        directory.ok(Change::PutSource(Box::new(source())));
        directory.put(owner);
        let script = (DocumentSpace::SieveScript, r#"{"text":"redirect \"REF\";"}"#);
        for (space, template) in DOCUMENTS.into_iter().chain([script]) {
            let value = Some(fill(template, MARY));
            directory.ok(Change::PutDocument { space, key: id(50).encode(), value });
        }
        let status = MemberStatus::Subscribed;
        let member = ListMember { address: MARY.into(), name: String::new(), status };
        directory.ok(Change::put(ListMember::key(id(50), MARY), &member));
        let value = Some(format!("\"far.test, {MARY}\""));
        directory.ok(Change::Set(SettingChange { name: key::ATTACHMENTS_EXEMPT.into(), value }));
        directory.put(alias(30, "press", &[MARY]));
        let stored = directory.account(id(30)).created;
        Self { directory, stored }
    }

    fn to_local_user() -> Self {
        Self::to(user(10, "mary", &[]), Rule::AddressHistory.level())
    }

    /// Renames Mary, and then removes the address that the rename has kept.
    fn rename(&mut self) {
        self.directory.put(user(10, "mary.new", &[]));
        self.directory.put(user(10, "mary.new", &[]));
    }

    #[track_caller]
    fn assert_are(&self, expected: &str) {
        assert_eq!(self.directory.account(id(30)).kind, alias(30, "press", &[expected]).kind);
        let index = self.directory.shared.index.read();
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap();
        let read = |space| parse(&index.document(space, &id(50).encode()).unwrap());
        for (space, template) in DOCUMENTS {
            assert_eq!(read(space), parse(&fill(template, expected)));
        }
        let script = read(DocumentSpace::SieveScript);
        assert_eq!(script["moved_addresses"][MARY].as_str().unwrap_or(MARY), expected);
        let exempt = index.configuration.text(key::ATTACHMENTS_EXEMPT);
        assert_eq!(exempt, format!("far.test, {expected}"));
        let elsewhere = index.updated_address(MARY, self.stored, NOW);
        assert_eq!(elsewhere.as_deref().unwrap_or(MARY), expected);
    }

    fn is_member(&self, address: &str) -> bool {
        let index = self.directory.shared.index.read();
        let member = index.get::<ListMember>(ListMember::key(id(50), address)).unwrap();
        member.is_some_and(|member| member.address == address)
    }
}

#[test]
fn international_alias_is_refused_at_the_previous_level() {
    let change = || put(alias(30, "Grüße", &[MARY]));
    assert!(TestDirectory::at_previous_level().run(change()).is_err());
    TestDirectory::new().ok(change());
}

#[test]
fn references_follow_each_kind_of_address_change() {
    let mary = || user(10, "mary", &[]);
    let renamed = || user(10, "mary.new", &[]);
    let moved = || Account { domain: OTHER, ..mary() };
    let new_domain = || Change::PutDomain(domain(DOMAIN, "new.test", &[]));
    let successor = || user(11, "mary", &["mary"]);
    // A rename keeps the old name, and repeating the change removes it.
    let cases = [
        (mary(), vec![put(renamed()), put(renamed())], RENAMED),
        (mary(), vec![put(renamed()), put(renamed()), put(successor())], RENAMED),
        (mary(), vec![put(moved()), put(moved())], "mary@other.test"),
        (mary(), vec![new_domain(), new_domain()], "mary@new.test"),
        (group(10, "g", &["mary"], &[]), vec![put(group(10, "g", &["mary.new"], &[]))], RENAMED),
        (
            mapped(mary(), 1),
            vec![
                sync(vec![mapped(user(10, "mary.new", &["mary.new"]), 1)]),
                sync(vec![mapped(successor(), 2)]),
            ],
            RENAMED,
        ),
        // The source assigns the address that Mary has only through her name.
        (
            mapped(user(10, "mary", &["mary.new"]), 1),
            vec![sync(vec![mapped(user(11, "other", &["mary"]), 2)])],
            RENAMED,
        ),
    ];
    for (owner, changes, expected) in cases {
        let mut references = References::to(owner, Rule::AddressHistory.level());
        for change in changes {
            references.directory.ok(change);
        }
        references.assert_are(expected);
        assert!(references.is_member(expected) && !references.is_member(MARY));
    }
}

#[test]
fn references_wait_for_a_removed_user_and_are_not_inherited() {
    let mut references = References::to_local_user();
    references.directory.ok(Change::RemoveAccount(id(10)));
    references.assert_are(MARY);
    references.directory.put(user(10, "mary", &[]));
    references.assert_are(MARY);

    references.directory.ok(Change::RemoveAccount(id(10)));
    let alias = put(alias(31, "new", &["mary"]));
    references.directory.ok(Change::All(vec![put(user(11, "mary", &[])), alias]));
    references.assert_are(&deleted());
    assert!(references.directory.targets("press@example.test").is_empty());
    assert_eq!(references.directory.targets("new@example.test"), ["mary"]);
    assert!(!references.is_member(MARY) && !references.is_member(&deleted()));

    references.directory.put(user(10, "mary.new", &[]));
    references.assert_are(RENAMED);
}

#[test]
fn references_follow_users_who_swap_addresses() {
    let mut references = References::to(user(10, "a", &["mary"]), Rule::AddressHistory.level());
    references.directory.put(user(11, "b", &["mary.new"]));
    references.directory.put(alias(31, "second", &["mary.new"]));
    let steps = [user(10, "a", &[]), user(11, "b", &["mary"]), user(10, "a", &["mary.new"])];
    references.directory.ok(Change::All(steps.map(put).to_vec()));
    references.assert_are(RENAMED);
    assert_eq!(references.directory.targets("second@example.test"), ["b"]);
}

#[test]
fn alias_targets_follow_in_each_spelling() {
    for (name, target, expected) in [
        ("x", "mary", "mary.new"),
        ("x", "Mary@example.org", RENAMED),
        ("x", "mary+news@example.test", "mary.new+news@example.test"),
        ("x", "mary+own@example.test", "mary+own@example.test"),
        ("x", "mary@other.test", "mary@other.test"),
        ("mary", "mary", "mary"),
    ] {
        let mut references = References::to_local_user();
        references.directory.put(alias(31, "mary+own", &["pal@far.test"]));
        references.directory.put(alias(32, name, &[target]));
        references.rename();
        assert_eq!(references.directory.account(id(32)).kind, alias(32, name, &[expected]).kind);
    }
}

#[test]
fn reused_address_names_its_new_owner_from_then_on() {
    let mut references = References::to_local_user();
    references.rename();
    references.directory.put(user(11, "mary", &[]));
    let reused = references.directory.account(id(11)).created;
    let index = references.directory.shared.index.read();
    assert_eq!(index.updated_address(MARY, reused, NOW), None);
    // By this clock, the address is reused in the future.
    assert_eq!(index.updated_address(MARY, references.stored, references.stored), None);
    assert_eq!(index.past_and_present_owners(MARY), [id(10), id(11)]);
}

#[test]
fn nothing_is_rewritten_below_the_level() {
    let mut references = References::to(user(10, "mary", &[]), Rule::AddressHistory.level() - 1);
    references.rename();
    references.directory.ok(Change::PutDomain(domain(DOMAIN, "new.test", &[])));
    references.assert_are(MARY);
    assert!(!references.directory.shared.index.read().has_former_addresses());
}

fn removed_below_the_level() -> References {
    let mut references = References::to(user(10, "mary", &[]), Rule::AddressHistory.level() - 1);
    let retained = RetainedMailbox {
        domain: Some(DOMAIN),
        addresses: vec![MARY.into()],
        removed: Some(references.stored),
        ..RetainedMailbox::default()
    };
    references.directory.ok(retained.remove_user(id(10)));
    references.directory.ok(Change::SetLevel(Rule::AddressHistory.level()));
    references
}

#[test]
fn references_follow_a_removed_user_who_returns_under_another_name() {
    let mut at_the_level = References::to_local_user();
    at_the_level.directory.ok(Change::RemoveAccount(id(10)));
    for mut references in [at_the_level, removed_below_the_level()] {
        references.directory.put(user(10, "mary.new", &[]));
        references.assert_are(RENAMED);
    }
}

#[test]
fn references_to_a_user_removed_below_the_level_are_not_inherited() {
    let mut references = removed_below_the_level();
    references.directory.put(user(11, "mary", &[]));
    references.assert_are(&deleted());
}

#[test]
fn former_domain_name_logs_in_until_it_is_removed() {
    let mut directory = References::to_local_user().directory;
    for expected in [[true, true, false], [true, false, false]] {
        directory.ok(Change::PutDomain(domain(DOMAIN, "new.test", &["example.org"])));
        let index = directory.shared.index.read();
        let logins = ["mary@new.test", MARY, "mary@example.org"];
        assert_eq!(logins.map(|login| index.user_by_login(login).is_some()), expected);
    }
}
