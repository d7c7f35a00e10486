use posthouse_api_types::{
    ConvertedSetting, DismissMatchInput, FormerEntryId, LinkCaveat, LinkInput, LinkPair,
    LinkResult, MakeLocalInput, MatchEvidence, RelinkInput,
};
use posthouse_auth::{LoginOrigin, OidcLink, Service};
use posthouse_cluster::{LEVEL, Timestamp};
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Change, DeliveryTarget, Forward, ForwardTo, Forwarding,
    GroupInfo, PasswordSet, QueuedRecipientFlags, Sid, SourceAccess, SourceAttributes, SourceKind,
    SourcePassword, SourceSpec, SourceState, SyncBatch, User, new_id,
};
use posthouse_retention::retained::discard_if_empty;
use posthouse_store::{MailboxId, Quota};
use posthouse_testkit::{TestNode, actor};

use super::*;
use crate::Administrator;

struct Office {
    node: TestNode,
    admin: AdminContext,
    source: SourceId,
}

fn sid(domain: u8) -> Sid {
    Sid::from_bytes(&[1, 1, 0, 0, 0, 0, 0, 5, domain, 0, 0, 0]).unwrap()
}

fn password_changed(changes: u64) -> SourceAttributes {
    let set = PasswordSet::At(Timestamp(changes));
    let password = Some(SourcePassword { set, changes, noticed: None, replaced: None });
    SourceAttributes {
        access: SourceAccess { password, ..Default::default() },
        ..Default::default()
    }
}

impl Office {
    async fn start() -> Self {
        let node = TestNode::builder().start().await;
        node.change(Change::SetLevel(LEVEL)).await;
        let admin = AdminContext {
            directory: node.directory.clone(),
            auth: node.auth.clone(),
            stores: node.stores.clone(),
            env: node.env.clone(),
            caller: Administrator { actor: actor(), rights: Rights::Full, domain_scope: None },
        };
        let mut office = Self { node, admin, source: SourceId(new_id()) };
        office.source = office.connect("main").await;
        office
    }

    async fn connect(&self, name: &str) -> SourceId {
        let id = SourceId(new_id());
        let spec = SourceSpec {
            directory_domain: format!("{name}.test"),
            ..SourceSpec::new(id, self.node.domain, name, SourceKind::ActiveDirectory)
        };
        self.node.change(Change::PutSource(Box::new(spec))).await;
        id
    }

    fn user(&self, name: &str, display_name: &str) -> Account {
        let kind = AccountKind::User(User::default());
        let account = Account::new(AccountId(new_id()), self.node.domain, name, kind);
        Account { display_name: display_name.to_owned(), ..account }
    }

    fn group(&self, members: &[AccountId]) -> Account {
        let kind =
            AccountKind::Group(GroupInfo { members: members.to_vec(), ..Default::default() });
        Account { kind, ..self.user("sales", "") }
    }

    /// Synchronises an entry whose key consists of the byte `key`.
    async fn sync(&self, source: SourceId, key: u8, account: Account) -> AccountId {
        let (id, dn) = (account.id, format!("cn={},dc=ad,dc=test", account.name));
        let origin = AccountOrigin::Mapped { source, key: vec![key; 16], dn };
        let (upserts, disables) = (vec![Account { origin, ..account }], Vec::new());
        let batch = SyncBatch { source, upserts, disables, watermark: None, problem: None };
        self.node.change(Change::Sync(Box::new(batch))).await;
        id
    }

    async fn delete_entry(&self, account: AccountId) {
        self.node.change(Change::SetState { account, state: SourceState::Removed.encode() }).await;
    }

    fn doubts(&self, acquisition: Option<Acquisition>) -> Vec<Vec<LinkCaveat>> {
        matches(&self.admin, acquisition).unwrap().items.into_iter().map(|it| it.doubts).collect()
    }

    async fn link_ready(&self, acquisition: Option<Acquisition>, dry_run: bool) -> Vec<LinkResult> {
        let items = matches(&self.admin, acquisition).unwrap().items.into_iter();
        let pairs = items.filter(|it| it.doubts.is_empty()).flat_map(|it| it.pairs).collect();
        let results = link(&self.admin, &LinkInput { pairs, dry_run }).await.unwrap();
        assert!(results.iter().all(|it| it.problem.is_none()), "{results:?}");
        results
    }

    fn account(&self, id: AccountId) -> Arc<Account> {
        self.node.directory.account(id).unwrap()
    }

    async fn signs_in(&self, name: &str, password: &str) -> bool {
        let mut origin = LoginOrigin::new(Service::Imap, std::net::Ipv4Addr::LOCALHOST.into());
        origin.tls = true;
        self.node.auth.verify_password(name, password, &origin).await.is_ok()
    }

    async fn add_app_password(&self, user: AccountId) -> String {
        let created = self.node.auth.create_app_password(actor(), user, "phone", Vec::new()).await;
        created.unwrap().1.to_string()
    }
}

#[tokio::test]
async fn local_user_is_adopted_with_its_mail_and_app_passwords_but_not_its_password() {
    let office = Office::start().await;
    let (node, directory) = (&office.node, &office.node.directory);
    let anna = node.add_user("anna", User::default()).await;
    let app_password = office.add_app_password(anna).await;
    let identity = node.sign_in("anna", Service::Imap).await;
    let oidc =
        OidcLink { issuer: "https://id.test".into(), claim: "sub".into(), subject: "1".into() };
    node.change(Change::put(anna, &oidc)).await;
    let twin = office.sync(office.source, 1, office.user("anna", "Anna Berg")).await;
    node.change(password_changed(3).set(twin)).await;
    node.create_mailbox(twin, None).await;
    node.deliver(MailboxId(twin.0), b"Subject: Stray\r\n\r\n").await;
    assert_eq!(waiting_matches(directory), 1);

    let preview = office.link_ready(None, true).await;
    assert_eq!((preview[0].name.as_str(), preview[0].messages), ("anna", Some(1)));
    assert_eq!(office.account(anna).origin, AccountOrigin::Local);

    office.link_ready(None, false).await;
    assert_eq!(source_of(&office.account(anna)), Some(office.source));
    assert_eq!(waiting_matches(directory), 0);
    assert_eq!(directory.mailbox_transfer(twin).unwrap().unwrap().to, anna);
    let queued = QueuedRecipientFlags { policy_applied: true, by_id: true };
    let spooled = directory.resolve_user(&format!("{}@example.test", twin.0.simple()), queued);
    assert_eq!(spooled.targets, [DeliveryTarget::Mailbox(anna)]);
    assert!(office.account(anna).user().unwrap().password.is_none());
    assert!(!directory.contains::<OidcLink>(anna));
    let origin = LoginOrigin::new(Service::Imap, std::net::Ipv4Addr::LOCALHOST.into());
    assert!(node.auth.watch_session(&identity, &origin).check().is_err());
    assert!(office.signs_in("anna", &app_password).await);

    node.change(password_changed(4).set(anna)).await;
    assert!(node.auth.app_passwords(anna).is_empty(), "the next new password ends them");
}

#[tokio::test]
async fn doubtful_matches_are_not_ready() {
    use LinkCaveat::{EntryDisabled, LastLocalAdministrator, NamesDiffer, OtherType, WeakEvidence};
    let (on, none) = (AccountState::Enabled, Rights::None);
    let left = AccountState::Disabled("left".into());
    // (the local user's name, state and rights; the entry's state) → doubts
    for (name, state, rights, entry_state, expected) in [
        ("Anna Berg", on.clone(), none, on.clone(), vec![]),
        ("", on.clone(), none, on.clone(), vec![]),
        ("Anna Roth", on.clone(), none, on.clone(), vec![NamesDiffer]),
        ("", left, none, on.clone(), vec![WeakEvidence]),
        ("Anna Berg", on.clone(), Rights::Full, on.clone(), vec![LastLocalAdministrator]),
        ("Anna Berg", on.clone(), none, SourceState::Disabled.encode(), vec![EntryDisabled]),
        ("Anna Berg", AccountState::SharedMailbox, none, on.clone(), vec![OtherType]),
    ] {
        let office = Office::start().await;
        let kind = AccountKind::User(User { rights, ..User::default() });
        office.node.put_account(Account { state, kind, ..office.user("anna", name) }).await;
        let entry = Account { state: entry_state, ..office.user("anna", "Anna Berg") };
        office.sync(office.source, 1, entry).await;
        assert_eq!(office.doubts(None), [expected], "{name:?} {rights:?}");
    }
}

#[tokio::test]
async fn entry_that_matches_two_accounts_is_ambiguous_and_a_refusal_spares_other_pairs() {
    let office = Office::start().await;
    let anna = office.node.put_account(office.user("anna", "")).await;
    let berg = office.node.put_account(office.user("berg", "")).await;
    let addresses = vec!["berg@example.test".to_owned()];
    let twin =
        office.sync(office.source, 1, Account { addresses, ..office.user("anna", "") }).await;
    assert_eq!(office.doubts(None), [[LinkCaveat::Ambiguous]; 2]);

    let pair = |keep: AccountId, other: AccountId| LinkPair {
        keep: keep.0,
        other: other.0,
        takes_entry: true,
    };
    let pairs = vec![pair(anna, berg), pair(anna, twin), pair(berg, twin)];
    let results = link(&office.admin, &LinkInput { pairs, dry_run: false }).await.unwrap();
    assert_eq!(Vec::from_iter(results.iter().map(|it| it.problem.is_none())), [false, true, false]);
    assert_eq!(source_of(&office.account(anna)), Some(office.source));
}

#[tokio::test]
async fn group_is_ready_once_it_keeps_all_its_members() {
    let office = Office::start().await;
    let anna = office.node.put_account(office.user("anna", "")).await;
    let ben = office.node.put_account(office.user("ben", "")).await;
    let sales = office.node.put_account(office.group(&[anna, ben])).await;
    let twin = office.sync(office.source, 1, office.user("anna", "")).await;
    office.sync(office.source, 2, office.group(&[twin])).await;
    assert_eq!(office.doubts(None), [vec![], vec![LinkCaveat::LosesMembers]]);

    office.node.change(Change::EditMembers { group: sales, add: vec![], remove: vec![ben] }).await;
    assert_eq!(office.link_ready(None, false).await.len(), 2);
    assert_eq!(source_of(&office.account(sales)), Some(office.source));
    assert_eq!(office.node.directory.memberships(anna), [sales]);
}

#[tokio::test]
async fn dismissal_gives_the_name_of_a_leaver_to_the_new_user() {
    let office = Office::start().await;
    let former = office.sync(office.source, 1, office.user("anna", "Anna Berg")).await;
    office.delete_entry(former).await;
    let new = office.sync(office.source, 2, office.user("anna", "Anna Berg")).await;
    assert!(link_reconnected(&office.admin).await.unwrap().is_empty());
    assert_eq!(waiting_matches(&office.node.directory), 1);

    let input = DismissMatchInput { keep: former.0, other: new.0 };
    assert_eq!(dismiss(&office.admin, &input).await.unwrap().released, ["anna@example.test"]);
    assert_eq!(waiting_matches(&office.node.directory), 0);
    let targets = office.node.directory.resolve("anna@example.test").targets;
    assert_eq!(targets, [DeliveryTarget::Mailbox(new)]);
}

#[tokio::test]
async fn own_entry_is_linked_automatically_once_the_old_connection_is_gone() {
    let office = Office::start().await;
    let anna = office.sync(office.source, 1, office.user("anna", "")).await;
    let again = office.connect("again").await;
    office.sync(again, 1, office.user("anna", "")).await;
    for expected in [office.source, again] {
        assert!(link_reconnected(&office.admin).await.unwrap().is_empty());
        assert_eq!(source_of(&office.account(anna)), Some(expected));
        assert_eq!(office.account(anna).state, AccountState::Enabled);
        if expected == office.source {
            office.node.change(Change::RemoveSource(office.source)).await;
        }
    }
}

#[tokio::test]
async fn acquisition_links_migrated_users_with_their_contacts_but_no_namesakes() {
    let office = Office::start().await;
    let (from, into) = (office.connect("acquired").await, office.source);
    let nina = office.sync(from, 1, office.user("nina", "Nina Alt")).await;
    office.sync(from, 2, office.user("tom", "Tom Meier")).await;
    office.sync(from, 3, office.user("uwe", "Uwe Zorn")).await;
    let new = office.sync(into, 4, office.user("n.alt", "Nina Alt")).await;
    office.sync(into, 5, office.user("t.meier", "Tom Meier")).await;
    let contact = Account {
        kind: AccountKind::Contact(Default::default()),
        ..office.user("contact", "Nina Alt")
    };
    let contact = office.sync(into, 6, contact).await;
    let forward = Some(Forward { to: ForwardTo::Address("nina@example.test".into()), copy: false });
    office.node.change(SourceAttributes { forward, ..Default::default() }.set(contact)).await;
    office
        .node
        .change(SourceAttributes { sid: Some(sid(1)), ..Default::default() }.set(nina))
        .await;
    let history = SourceAttributes { sid_history: vec![sid(1)], ..Default::default() };
    office.node.change(history.set(new)).await;
    assert!(office.node.directory.accounts_by_sid(&sid(1)).iter().all(|it| it.id == nina));

    let acquisition = Some(Acquisition { from, into });
    let found = matches(&office.admin, acquisition).unwrap();
    let rows = found.items.iter().map(|it| (it.evidence[0], it.contacts.len(), it.doubts.len()));
    let expected = [(MatchEvidence::SidHistory, 1, 0), (MatchEvidence::SimilarName, 0, 1)];
    assert_eq!((Vec::from_iter(rows), found.unmatched), (expected.to_vec(), 1));

    office.link_ready(acquisition, false).await;
    assert_eq!(office.account(nina).name, "n.alt");
    assert!(office.node.directory.account(contact).is_none());
    for address in ["nina@example.test", "n.alt@example.test"] {
        let targets = office.node.directory.resolve(address).targets;
        assert_eq!(targets, [DeliveryTarget::Mailbox(nina)], "{address}");
    }
    assert!(office.link_ready(acquisition, false).await.is_empty());
}

#[tokio::test]
async fn accounts_are_made_local_with_their_settings_and_can_be_linked_again() {
    let office = Office::start().await;
    let (node, source) = (&office.node, office.source);
    let anna = office.sync(source, 1, office.user("anna", "")).await;
    let ben = office.sync(source, 2, office.user("ben", "")).await;
    office.delete_entry(ben).await;
    let outdated = office.add_app_password(anna).await;
    let forward = Some(Forward { to: ForwardTo::Account(ben), copy: true });
    node.change(SourceAttributes { forward, ..password_changed(1) }.set(anna)).await;

    let input = MakeLocalInput { source: Some(source.0), ..MakeLocalInput::default() };
    assert!(
        make_local(&office.admin, &MakeLocalInput { enable: true, ..input.clone() }).await.is_err()
    );
    let results = make_local(&office.admin, &input).await.unwrap();
    let of = |id: AccountId| results.iter().find(|it| it.account.id == id.0).unwrap();
    assert_eq!((&of(anna).problem, &of(ben).problem), (&None, &None));
    assert_eq!(of(anna).converted, [ConvertedSetting::Forwarding]);
    assert_eq!(node.directory.get::<Forwarding>(anna).unwrap().unwrap().to, ["ben@example.test"]);
    assert!(office.signs_in("anna", of(anna).password.as_ref().unwrap()).await);
    assert!(!office.signs_in("anna", &outdated).await);
    assert!(of(ben).password.is_none() && !office.account(ben).state.is_in_use());

    let id = former_entries(&office.admin, Some(anna.0)).unwrap()[0].id;
    let input = RelinkInput { entries: vec![FormerEntryId { account: anna.0, id }] };
    let unsynchronised = Relink::begin(&office.admin, &input).await.unwrap();
    assert!(unsynchronised.finish(&office.admin).await.is_err());
    let relink = Relink::begin(&office.admin, &input).await.unwrap();
    office.sync(source, 1, office.user("anna", "")).await;
    assert_eq!(relink.finish(&office.admin).await.unwrap()[0].problem, None);
    assert_eq!(source_of(&office.account(anna)), Some(source));
}

#[tokio::test]
async fn only_a_full_administrator_links() {
    let mut office = Office::start().await;
    for rights in [Rights::OwnDomain, Rights::HelpDesk, Rights::ReadOnly] {
        office.admin.caller.rights = rights;
        let result = link(&office.admin, &LinkInput { pairs: Vec::new(), dry_run: true }).await;
        assert!(matches!(result, Err(AccountError::Forbidden(_))), "{rights:?}");
    }
}

#[tokio::test]
async fn only_an_empty_mailbox_is_discarded() {
    let node = TestNode::builder().users(&["empty", "used"]).start().await;
    let [empty, used] = ["empty", "used"].map(|name| node.mailbox(name));
    node.deliver(used, b"Subject: Kept\r\n\r\n").await;
    for (mailbox, is_gone) in [(empty, true), (used, false), (MailboxId(new_id()), true)] {
        assert_eq!(discard_if_empty(&node.stores, mailbox).await.unwrap(), is_gone);
        let quota = node.stores.mailbox(mailbox).quota().await.ok().map(|found| found.quota);
        assert_eq!(quota, (!is_gone).then(Quota::default));
    }
}

#[tokio::test]
async fn legal_hold_on_a_twin_extends_to_the_account_that_stays() {
    use posthouse_archive::{Hold, MailboxHolds};
    let office = Office::start().await;
    let directory = &office.node.directory;
    let anna = office.node.put_account(office.user("anna", "")).await;
    let twin = office.sync(office.source, 1, office.user("anna", "")).await;
    let hold = Hold { account: Some(twin.0), ..Hold::default() };
    office.node.change(Hold::set(new_id(), Some(&hold))).await;
    office.link_ready(None, false).await;
    assert_eq!([anna, twin].map(|id| MailboxHolds::for_account(directory, id).0.len()), [1, 1]);
    assert!(directory.mailbox_transfer(twin).unwrap().is_none());
}

#[tokio::test]
async fn account_with_a_pending_block_keeps_its_entry() {
    let office = Office::start().await;
    let (auth, admin) = (&office.node.auth, &office.admin);
    let anna = office.node.put_account(office.user("anna", "")).await;
    let twin = office.sync(office.source, 1, office.user("berg", "")).await;
    let kind = posthouse_auth::BlockKind::Disable { reason: "stolen".into() };
    auth.blocks().merge(vec![auth.new_block(twin, kind, actor())]).await.unwrap();
    let pairs = vec![LinkPair { keep: anna.0, other: twin.0, takes_entry: true }];
    link(admin, &LinkInput { pairs, dry_run: false }).await.unwrap();
    let input = MakeLocalInput { accounts: vec![twin.0], ..MakeLocalInput::default() };
    make_local(admin, &input).await.unwrap();
    assert_eq!(source_of(&office.account(twin)), Some(office.source));
}

#[tokio::test]
async fn only_a_group_keeps_its_sender_restrictions_when_it_is_made_local() {
    let office = Office::start().await;
    for (key, account, expected) in [
        (1, office.group(&[]), ConvertedSetting::SenderRestrictions),
        (2, office.user("anna", ""), ConvertedSetting::AnySender),
    ] {
        let id = office.sync(office.source, key, account).await;
        let mut attributes = SourceAttributes::default();
        attributes.sender_restrictions.authenticated_only = true;
        office.node.change(attributes.set(id)).await;
        let input = MakeLocalInput { accounts: vec![id.0], ..MakeLocalInput::default() };
        assert_eq!(make_local(&office.admin, &input).await.unwrap()[0].converted, [expected]);
        let is_open = office.node.directory.sender_restrictions(id).unwrap().is_unrestricted();
        assert_eq!(is_open, expected == ConvertedSetting::AnySender);
    }
}

#[tokio::test]
async fn name_that_has_passed_to_another_entry_is_proposed_but_never_ready() {
    // (the entry's first name, its personal name) → doubt
    for (first_name, display_name, doubt) in [
        ("anna", "Anna Roth", LinkCaveat::NamesDiffer),
        ("anna2", "Anna Berg", LinkCaveat::WeakEvidence),
    ] {
        for is_same_person in [true, false] {
            let office = Office::start().await;
            let (admin, directory) = (&office.admin, &office.node.directory);
            let former = office.sync(office.source, 1, office.user("anna", "Anna Berg")).await;
            office.delete_entry(former).await;
            let id = office.sync(office.source, 2, office.user(first_name, display_name)).await;
            office
                .sync(office.source, 2, Account { id, ..office.user("anna", display_name) })
                .await;
            assert!(link_reconnected(admin).await.unwrap().is_empty());
            assert_eq!(office.account(id).name, "anna");
            assert_eq!(office.doubts(None), [[doubt]]);
            assert_eq!(waiting_matches(directory), 1);

            if is_same_person {
                let pairs = matches(admin, None).unwrap().items.remove(0).pairs;
                link(admin, &LinkInput { pairs, dry_run: false }).await.unwrap();
            } else {
                dismiss(admin, &DismissMatchInput { keep: former.0, other: id.0 }).await.unwrap();
            }
            assert_eq!(office.account(if is_same_person { former } else { id }).name, "anna");
            assert_eq!(waiting_matches(directory), 0);
        }
    }
}

#[tokio::test]
async fn relink_after_a_recreation_takes_only_an_entry_that_the_account_has_had() {
    // The account has had the entries 1 and 2. Entry 3 was created after it was made local.
    for (key, is_linked) in [(2, true), (3, false)] {
        let office = Office::start().await;
        let (admin, source) = (&office.admin, office.source);
        let anna = office.sync(source, 1, office.user("anna", "Anna Berg")).await;
        office.delete_entry(anna).await;
        office.sync(source, 2, office.user("anna", "Anna Berg")).await;
        assert_eq!(office.link_ready(None, false).await.len(), 1);
        let input = MakeLocalInput { accounts: vec![anna.0], ..MakeLocalInput::default() };
        assert_eq!(make_local(admin, &input).await.unwrap()[0].problem, None);

        let former = former_entries(admin, Some(anna.0)).unwrap();
        let entries = former.iter().map(|it| FormerEntryId { account: anna.0, id: it.id });
        let input = RelinkInput { entries: entries.collect() };
        assert_eq!(input.entries.len(), 2);
        let relink = Relink::begin(admin, &input).await.unwrap();
        office.sync(source, key, office.user("anna", "Anna Berg")).await;
        let links = relink.finish(admin).await.map(|results| results.len());
        assert_eq!(links.ok(), is_linked.then_some(1));
        assert_eq!(source_of(&office.account(anna)), is_linked.then_some(source));
        let remaining = former_entries(admin, Some(anna.0)).unwrap().len();
        let waiting = waiting_matches(&office.node.directory);
        assert_eq!((remaining, waiting), if is_linked { (1, 0) } else { (2, 1) });
    }
}

#[tokio::test]
async fn administrator_without_a_mailbox_gets_none_when_it_is_made_local() {
    let office = Office::start().await;
    let directory = &office.node.directory;
    let id = office.sync(office.source, 1, office.user("adm", "")).await;
    let attributes = SourceAttributes { without_mailbox: true, ..Default::default() };
    office.node.change(attributes.set(id)).await;
    let input = MakeLocalInput { accounts: vec![id.0], ..MakeLocalInput::default() };
    assert_eq!(make_local(&office.admin, &input).await.unwrap()[0].problem, None);
    assert_eq!(office.account(id).origin, AccountOrigin::Local);
    assert!(directory.resolve("adm@example.test").targets.is_empty());
}
