use posthouse_directory::{Person, Rights};
use uuid::Uuid;

use super::*;
use crate::mapped::{AddressKind, MailAttributes};

mod access;
mod known_entries;
mod removed_leavers;
mod scope;

const DISABLED_IN_SOURCE: &str = SourceState::Disabled.reason();
const DELETED_IN_SOURCE: &str = SourceState::Removed.reason();
const NOT_SELECTED: &str = SourceState::NotSelected.reason();
const DAY: u64 = 86_400_000;
const NOW: Timestamp = Timestamp(100 * DAY);

fn mapping() -> PlanConfig {
    PlanConfig {
        source: SourceId(Uuid::from_u128(1)),
        domain: DomainId(Uuid::from_u128(2)),
        directory_domain: "ad.example.test".into(),
        realm: "AD.EXAMPLE.TEST".into(),
        netbios: "EXAMPLE".into(),
        selected: None,
        verified_deleted: HashSet::new(),
        mail_domains: ["example.test".to_owned()].into(),
        domain_aliases: HashMap::new(),
        renames: DomainRenames::default(),
        store: Some(StoreId(7)),
        removal_threshold_percent: 10,
        removals_confirmed: false,
        confirmed_at: None,
        since_failover: None,
        unseen: None,
        stores_access: true,
        stores_sid_history: true,
        now: NOW,
    }
}

fn key(number: u8) -> Vec<u8> {
    vec![number; 16]
}

fn user(number: u8, name: &str) -> MappedEntry {
    MappedEntry {
        key: key(number),
        dn: format!("CN={name},DC=x"),
        display_name: name.to_uppercase(),
        addresses: Vec::new(),
        proxy_addresses: Default::default(),
        kind: MappedKind::User(MappedUser {
            account_name: name.into(),
            principal_name: format!("{name}@ad.example.test"),
            ..MappedUser::default()
        }),
        mail: MailAttributes::default(),
        changed: None,
        keys: Vec::new(),
    }
}

fn modify_user(mut entry: MappedEntry, change: impl FnOnce(&mut MappedUser)) -> MappedEntry {
    if let MappedKind::User(user) = &mut entry.kind {
        change(user);
    }
    entry
}

fn group(number: u8, name: &str, members: &[u8]) -> MappedEntry {
    MappedEntry {
        key: key(number),
        dn: format!("CN={name},DC=x"),
        display_name: name.into(),
        addresses: Vec::new(),
        proxy_addresses: Default::default(),
        kind: MappedKind::Group {
            name: name.into(),
            members: members.iter().map(|m| MemberRef::Key(key(*m))).collect(),
        },
        mail: MailAttributes::default(),
        changed: None,
        keys: Vec::new(),
    }
}

/// A plan with its accounts decoded.
#[derive(Debug)]
struct DecodedPlan {
    /// All accounts that were read. Unchanged accounts have their known state.
    accounts: Vec<Account>,
    changed: BTreeSet<AccountId>,
    new: BTreeSet<AccountId>,
    disables: Vec<(AccountId, String)>,
    withheld: Option<WithheldRemovals>,
    warnings: Vec<String>,
    skipped_domains: BTreeMap<String, usize>,
}

fn run(mapping: &PlanConfig, previous: &KnownAccounts, read: &ReadResult) -> DecodedPlan {
    let mut next = 1_000 + previous.accounts.len() as u128;
    let plan = plan_sync(mapping, previous, read, &mut || {
        next += 1;
        AccountId(Uuid::from_u128(next))
    });
    let known = previous.accounts.iter().filter_map(AccountEntry::account);
    let mut by_id: HashMap<_, _> =
        known.chain(plan.changed.iter()).map(|account| (account.id, account)).collect();
    DecodedPlan {
        accounts: plan.mapped.iter().filter_map(|id| by_id.remove(id)).collect(),
        changed: plan.changed.iter().map(|account| account.id).collect(),
        new: plan.new,
        disables: plan.disables,
        withheld: plan.withheld,
        warnings: plan.warnings,
        skipped_domains: plan.skipped_domains,
    }
}

fn full(entries: Vec<MappedEntry>) -> ReadResult {
    ReadResult { entries: entries.into_iter().collect(), is_full: true, ..ReadResult::default() }
}

fn incremental(entries: Vec<MappedEntry>) -> ReadResult {
    ReadResult { entries: entries.into_iter().collect(), ..ReadResult::default() }
}

/// Returns the local state after a full sync of these entries.
fn known(entries: Vec<MappedEntry>) -> KnownAccounts {
    let plan = run(&mapping(), &KnownAccounts::default(), &full(entries));
    KnownAccounts {
        accounts: plan.accounts.into_iter().map(packed).collect(),
        ..KnownAccounts::default()
    }
}

fn packed(account: Account) -> AccountEntry {
    AccountEntry::new(account, &[])
}

fn users(count: u8) -> Vec<MappedEntry> {
    (1..=count).map(|n| user(n, &format!("u{n}"))).collect()
}

fn account_named<'a>(plan: &'a DecodedPlan, name: &str) -> &'a Account {
    plan.accounts.iter().find(|a| a.name == name).unwrap()
}

#[test]
fn new_user_gets_logins_principals_and_a_store() {
    let mut entry = user(1, "alice");
    entry.addresses = vec!["a.adler@example.test".into(), "alice@elsewhere.test".into()];
    let plan = run(&mapping(), &KnownAccounts::default(), &full(vec![entry]));
    let alice = account_named(&plan, "alice");
    assert_eq!(alice.addresses, ["a.adler@example.test"]);
    assert_eq!(Vec::from_iter(&plan.skipped_domains), [(&"elsewhere.test".to_owned(), &1)]);
    let user = alice.user().unwrap();
    assert_eq!(user.principals, ["alice@AD.EXAMPLE.TEST"]);
    assert_eq!(user.login_names, ["example\\alice", "alice@ad.example.test"]);
    assert_eq!(user.store, Some(StoreId(7)));
    assert_eq!(alice.state, AccountState::Enabled);
    assert!(plan.changed.contains(&alice.id) && plan.new.contains(&alice.id));
}

#[test]
fn upn_cannot_claim_another_users_principal() {
    for (upn, principals) in [
        ("", &["alice@AD.EXAMPLE.TEST"][..]),
        ("alice@ad.example.test", &["alice@AD.EXAMPLE.TEST"]),
        ("a.adler@ad.example.test", &["alice@AD.EXAMPLE.TEST", "a.adler@AD.EXAMPLE.TEST"]),
        ("a@corp.test", &["alice@AD.EXAMPLE.TEST", "a\\@corp.test@AD.EXAMPLE.TEST"]),
        ("bob@ad.example.test", &["alice@AD.EXAMPLE.TEST"]),
        ("nonsense", &["alice@AD.EXAMPLE.TEST"]),
        ("@ad.example.test", &["alice@AD.EXAMPLE.TEST"]),
    ] {
        let alice = modify_user(user(1, "alice"), |u| u.principal_name = upn.into());
        let read = incremental(vec![alice]);
        let plan = run(&mapping(), &known(vec![user(2, "bob")]), &read);
        assert_eq!(account_named(&plan, "alice").user().unwrap().principals, principals, "{upn}");
    }
}

#[test]
fn invalid_local_part_falls_back_to_an_address() {
    for (name, address, want) in [
        ("zoë", "zoe@example.test", "zoe"),
        ("zoë", "z@elsewhere.test", "zoe"),
        ("o'brien", "pat@example.test", "pat"),
        ("a..b", "ab@example.test", "ab"),
        ("john smith", "john.smith@example.test", "john.smith"),
        ("john.smith", "js@example.test", "john.smith"),
    ] {
        let mut entry = user(1, name);
        entry.addresses = vec![address.into()];
        let plan = run(&mapping(), &KnownAccounts::default(), &full(vec![entry]));
        assert_eq!(plan.accounts[0].name, want);
        assert!(plan.accounts[0].user().unwrap().login_names.contains(&format!("example\\{name}")));
    }
}

#[test]
fn username_is_derived_for_a_user_without_an_address() {
    for (login, upn, expected) in [
        ("søren", "søren@ad.example.test", "soren"),
        ("jürgen", "juergen.k@corp.test", "juergen.k"),
        ("anne  marie", "", "anne.marie"),
        ("d'arcy-weiß", "", "darcy-weiss"),
        ("r&d (lab)", "", "r.d.lab"),
        ("иван", "ivan@corp.test", "ivan"),
        // These users have no usable name: `bob` is the login name of another user.
        ("иван2", "", "иван2"),
        ("böb", "bob@corp.test", "böb"),
    ] {
        let entry = modify_user(user(1, login), |user| user.principal_name = upn.into());
        let plan = run(&mapping(), &known(vec![user(2, "bob")]), &incremental(vec![entry]));
        assert_eq!(plan.accounts[0].name, expected);
    }
}

#[test]
fn derived_username_survives_a_new_user_with_that_login_name() {
    let mut zoe = user(1, "zoë");
    zoe.addresses = vec!["zoe@example.test".into()];
    let plan = run(&mapping(), &known(vec![zoe.clone()]), &full(vec![zoe, user(2, "zoe")]));
    assert_eq!(plan.accounts[0].name, "zoe");
    assert_eq!(plan.changed, plan.new);
}

#[test]
fn repeated_sync_changes_nothing() {
    let entries = || {
        let mut entries = users(20);
        entries.push(group(100, "Staff", &[1, 2, 101]));
        entries.push(group(101, "Nested", &[3, 250]));
        entries
    };
    let previous = known(entries());
    let plan = run(&mapping(), &previous, &full(entries()));
    assert!(plan.changed.is_empty() && plan.disables.is_empty(), "{plan:?}");
    assert_eq!(plan.accounts.len(), 22);
}

#[test]
fn renamed_account_keeps_its_id_and_local_settings() {
    let mut previous = known(users(2));
    let mut before = previous.accounts[0].account().unwrap();
    before.description = "ours".into();
    before.published = false;
    if let AccountKind::User(user) = &mut before.kind {
        user.rights = Rights::Full;
        user.quota_bytes = Some(5);
        user.store = Some(StoreId(9));
    }
    previous.accounts[0] = packed(before.clone());
    let mut renamed = user(1, "newname");
    renamed.dn = "CN=new,OU=Other,DC=x".into();
    let plan = run(&mapping(), &previous, &incremental(vec![renamed]));
    let after = &plan.accounts[0];
    assert_eq!((after.id, after.name.as_str()), (before.id, "newname"));
    assert_eq!((after.published, after.description.as_str()), (false, "ours"));
    let user = after.user().unwrap();
    assert_eq!(
        (user.rights, user.quota_bytes, user.store),
        (Rights::Full, Some(5), Some(StoreId(9)))
    );
    assert_eq!(plan.changed.len(), 1);
}

#[test]
fn members_resolve_to_known_and_new_accounts() {
    let previous = known(vec![user(1, "a")]);
    let read = incremental(vec![group(9, "g", &[1, 2, 3]), user(2, "b")]);
    let plan = run(&mapping(), &previous, &read);
    let AccountKind::Group(group) = &account_named(&plan, "g").kind else { panic!() };
    assert_eq!(group.members, [previous.accounts[0].id(), account_named(&plan, "b").id]);
}

#[test]
fn state_follows_the_source_unless_disabled_locally() {
    let disabled = |cause: &str| AccountState::Disabled(cause.into());
    for (before, in_source, collided, after) in [
        (AccountState::Enabled, true, false, disabled(DISABLED_IN_SOURCE)),
        (disabled(DISABLED_IN_SOURCE), false, false, AccountState::Enabled),
        (disabled(DELETED_IN_SOURCE), false, false, AccountState::Enabled),
        (disabled(DELETED_IN_SOURCE), true, false, disabled(DISABLED_IN_SOURCE)),
        (disabled("by an administrator"), false, false, disabled("by an administrator")),
        (disabled("by an administrator"), true, false, disabled("by an administrator")),
        (disabled("name taken"), false, true, AccountState::Enabled),
        (disabled("name taken"), true, true, disabled(DISABLED_IN_SOURCE)),
        (disabled("by an administrator"), false, true, disabled("by an administrator")),
        (disabled("by an administrator"), true, true, disabled("by an administrator")),
    ] {
        let mut previous = known(users(1));
        let mut account = previous.accounts[0].account().unwrap();
        account.state = before.clone();
        if collided {
            let problems = vec!["another address is taken".into(), "name taken".into()];
            previous.collisions.insert(account.id, problems);
        }
        previous.accounts[0] = packed(account);
        let entry = modify_user(user(1, "u1"), |u| u.disabled = in_source);
        let plan = run(&mapping(), &previous, &incremental(vec![entry]));
        assert_eq!(plan.accounts[0].state, after, "{before:?} {in_source}");
    }
}

#[test]
fn removals_above_the_threshold_are_withheld() {
    // (known, remaining, removed recently, confirmed) → (disabled, withheld)
    for (known_count, left, recent, confirmed, disabled, expected_withheld) in [
        (100, 100, 0, false, 0, false),
        (100, 99, 0, false, 1, false),
        (100, 90, 0, false, 10, false),
        (100, 89, 0, false, 0, true),
        (100, 50, 0, false, 0, true),
        (100, 0, 0, false, 0, true),
        (100, 0, 0, true, 100, false),
        (100, 89, 0, true, 11, false),
        (20, 15, 0, false, 5, false),
        (20, 14, 0, false, 0, true),
        (4, 3, 0, false, 1, false),
        (4, 0, 0, false, 0, true),
        (1, 0, 0, false, 0, true),
        // Recent removals count towards the threshold.
        (100, 95, 6, false, 0, true),
        (100, 96, 6, false, 4, false),
    ] {
        let mut previous = known(users(known_count));
        for extra in 0..recent {
            let mut gone = previous.accounts[0].account().unwrap();
            gone.id = AccountId(Uuid::from_u128(50_000 + u128::from(extra)));
            if let AccountOrigin::Mapped { key, .. } = &mut gone.origin {
                *key = vec![extra, 255];
            }
            gone.state = AccountState::Disabled(DELETED_IN_SOURCE.into());
            gone.changed = Timestamp(NOW.0 - 1_000);
            previous.accounts.push(packed(gone));
        }
        let mut mapping = mapping();
        mapping.removals_confirmed = confirmed;
        let case = format!("{known_count} {left} {recent} {confirmed}");
        let plan = run(&mapping, &previous, &full(users(left)));
        assert_eq!(plan.disables.len(), disabled, "{case}");
        assert_eq!(plan.withheld.is_some(), expected_withheld, "{case}");
        // A key listing gives the same result.
        let present = users(left).into_iter().map(|e| e.key).collect();
        let listed = ReadResult { listed_keys: Some(present), ..ReadResult::default() };
        let plan = run(&mapping, &previous, &listed);
        assert_eq!(plan.disables.len(), disabled, "listed: {case}");
    }
}

#[test]
fn verified_removals_may_exceed_the_threshold() {
    // (known, missing, verified, removed recently) → (disabled, withheld, to verify)
    for (all, missing, verified, recent, disabled, expected_withheld, to_verify) in [
        (50, 6, 0, 0, 0, 6, 6),
        (50, 6, 6, 0, 6, 0, 0),
        (50, 1, 0, 8, 0, 1, 1),
        (50, 1, 1, 8, 1, 0, 0),
        // Accounts that another controller still has are withheld.
        (50, 12, 4, 0, 4, 8, 8),
        (50, 12, 7, 0, 12, 0, 0),
        // These are too many removals, even if all are verified.
        (50, 13, 13, 0, 0, 13, 0),
        (20, 6, 6, 0, 0, 6, 0),
        (4, 4, 4, 0, 0, 4, 0),
    ] {
        let mut previous = known(users(all + recent));
        for account in previous.accounts.iter_mut().take(recent.into()) {
            let mut gone = account.account().unwrap();
            gone.state = AccountState::Disabled(DELETED_IN_SOURCE.into());
            *account = packed(gone);
        }
        let mapping = PlanConfig {
            verified_deleted: (recent + 1..=recent + verified).map(key).collect(),
            ..mapping()
        };
        let left = users(all + recent).into_iter().skip((recent + missing).into()).collect();
        let plan =
            super::plan_sync(&mapping, &previous, &full(left), &mut || panic!("nobody is new"));
        let case = format!("{all} {missing} {verified} {recent}");
        let withheld = plan.withheld.map_or(0, |withheld| withheld.missing);
        assert_eq!((plan.disables.len(), withheld), (disabled, expected_withheld), "{case}");
        assert_eq!(plan.keys_to_verify.len(), to_verify, "{case}");
    }
}

#[test]
fn locally_disabled_accounts_do_not_count_as_removals() {
    let mut previous = known(users(10));
    for account in previous.accounts.iter_mut().take(8) {
        let mut left = account.account().unwrap();
        left.state = AccountState::Disabled("left".into());
        *account = packed(left);
    }
    let plan = run(&mapping(), &previous, &full(users(10).into_iter().skip(9).collect()));
    let id = previous.accounts[8].id();
    assert_eq!((plan.disables, plan.withheld), (vec![(id, DELETED_IN_SOURCE.to_owned())], None));
}

#[test]
fn user_converted_to_a_room_keeps_the_mailbox() {
    let room = |number, name: &str, disabled| MappedEntry {
        kind: MappedKind::Resource { name: name.into(), info: ResourceInfo::default(), disabled },
        ..user(number, name)
    };
    let previous = known(users(20));
    let (off, still) = (previous.accounts[0].id(), previous.accounts[1].id());
    let rooms = || vec![room(1, "u1", true), room(2, "u2", false), room(21, "pine", true)];
    let whole = full(rooms().into_iter().chain(users(20).into_iter().skip(2)).collect());
    for read in [whole, incremental(rooms())] {
        let plan = run(&mapping(), &previous, &read);
        assert_eq!(plan.disables, [(off, DISABLED_IN_SOURCE.to_owned())]);
        assert!(!plan.changed.contains(&off) && !plan.changed.contains(&still));
        assert!(plan.warnings[0].contains("CN=u1,DC=x; CN=u2,DC=x"), "{:?}", plan.warnings);
        let pine = account_named(&plan, "pine");
        assert!(
            matches!(pine.kind, AccountKind::Resource(_)) && pine.state == AccountState::Enabled
        );
    }
}

#[test]
fn old_removals_do_not_count() {
    let mut previous = known(users(120));
    for account in previous.accounts.iter_mut().take(20) {
        let mut gone = account.account().unwrap();
        gone.state = AccountState::Disabled(DELETED_IN_SOURCE.into());
        gone.changed = Timestamp(NOW.0 - 2 * DAY);
        *account = packed(gone);
    }
    let left: Vec<_> = users(120).into_iter().skip(30).collect();
    let plan = run(&mapping(), &previous, &full(left));
    assert_eq!(plan.disables.len(), 10);
}

#[test]
fn incremental_changes_alone_remove_nothing() {
    let previous = known(users(10));
    let plan = run(&mapping(), &previous, &incremental(vec![user(1, "u1")]));
    assert!(plan.disables.is_empty() && plan.withheld.is_none());
    let plan = run(&mapping(), &previous, &incremental(Vec::new()));
    assert!(plan.disables.is_empty() && plan.accounts.is_empty());
}

#[test]
fn deleted_account_is_disabled_unless_restored() {
    let previous = known(users(10));
    let mut read = incremental(vec![user(2, "u2")]);
    read.deleted = vec![key(1), key(2), key(99)];
    let plan = run(&mapping(), &previous, &read);
    let id = previous.accounts[0].id();
    assert_eq!(plan.disables, [(id, DELETED_IN_SOURCE.to_owned())]);
}

#[test]
fn contacts_keep_external_addresses_and_groups_do_not() {
    let mut contact = user(1, "c");
    contact.kind = MappedKind::Contact(Person::default());
    contact.display_name = "Clara \"C\" @ Partner".into();
    contact.addresses = vec!["clara@partner.test".into()];
    let mut staff = group(2, "Staff Berlin", &[]);
    staff.addresses = vec!["staff@example.test".into(), "staff@partner.test".into()];
    let plan = run(&mapping(), &KnownAccounts::default(), &full(vec![contact, staff]));
    assert_eq!(account_named(&plan, "clara c  partner").addresses, ["clara@partner.test"]);
    assert_eq!(account_named(&plan, "staff berlin").addresses, ["staff@example.test"]);
}

fn ldap_config() -> PlanConfig {
    PlanConfig {
        directory_domain: "od.example.test".into(),
        realm: "OD.EXAMPLE.TEST".into(),
        netbios: String::new(),
        ..mapping()
    }
}

fn list(number: u8, name: &str, members: &[MemberRef]) -> MappedEntry {
    let mut entry = group(number, name, &[]);
    entry.kind = MappedKind::Group { name: name.into(), members: members.to_vec() };
    entry
}

fn by_dn(dn: &str) -> MemberRef {
    MemberRef::Dn(dn::normalize(dn).unwrap())
}

fn group_members(plan: &DecodedPlan, name: &str) -> Vec<AccountId> {
    match &account_named(plan, name).kind {
        AccountKind::Group(group) => group.members.clone(),
        _ => panic!("{name} is no group"),
    }
}

#[test]
fn members_resolve_by_normalized_dn_and_login_name() {
    let previous = known(vec![user(1, "anna")]);
    let members = [
        by_dn("cn=BEN, dc=X"),
        MemberRef::Login("anna".into()),
        MemberRef::Login("nobody".into()),
        by_dn("cn=nobody,dc=x"),
    ];
    let mapping = mapping();
    let plan =
        run(&mapping, &previous, &incremental(vec![user(2, "ben"), list(3, "staff", &members)]));
    let mut want = vec![previous.accounts[0].id(), account_named(&plan, "ben").id];
    want.sort();
    let mut found = group_members(&plan, "staff");
    found.sort();
    assert_eq!(found, want);
    assert_eq!(mapping.unqualified_login("example\\anna"), Some("anna"));
    assert_eq!(mapping.unqualified_login("anna@ad.example.test"), None);
    assert_eq!(ldap_config().unqualified_login("anna@od.example.test"), Some("anna"));
}

#[test]
fn ldap_user_cannot_claim_other_logins_or_realms() {
    let anna = modify_user(user(1, "anna"), |u| {
        u.principal_name = String::new();
        u.principals = vec!["anna.berg@OD.EXAMPLE.TEST".into(), "root@EVIL.TEST".into()];
        u.additional_logins = vec!["anna.berg".into(), "ben".into()];
    });
    let ben = modify_user(user(2, "ben"), |u| {
        u.principal_name = String::new();
        u.principals = vec!["anna@OD.EXAMPLE.TEST".into()];
    });
    let plan = run(&ldap_config(), &KnownAccounts::default(), &full(vec![anna, ben]));
    let anna = account_named(&plan, "anna").user().unwrap();
    assert_eq!(anna.principals, ["anna@OD.EXAMPLE.TEST", "anna.berg@OD.EXAMPLE.TEST"]);
    assert_eq!(anna.login_names, ["anna@od.example.test", "anna.berg@od.example.test"]);
    let ben = account_named(&plan, "ben").user().unwrap();
    assert_eq!(ben.principals, ["ben@OD.EXAMPLE.TEST"], "another's principal is not taken");
}

#[test]
fn only_selected_entries_and_their_members_are_mapped() {
    let mut mapping = mapping();
    mapping.selected = Some([key(1), key(10)].into());
    let entries = || {
        let ring = [MemberRef::Key(key(10)), MemberRef::Key(key(2))];
        vec![
            user(1, "anna"),
            user(2, "ben"),
            user(3, "carla"),
            list(10, "outer", &[MemberRef::Key(key(11))]),
            list(11, "inner", &ring),
            list(12, "other", &[MemberRef::Key(key(3))]),
        ]
    };
    let plan = run(&mapping, &KnownAccounts::default(), &full(entries()));
    let mut names: Vec<_> = plan.accounts.iter().map(|a| a.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["anna", "ben", "inner", "outer"], "the ring of groups ends");

    let previous = KnownAccounts {
        accounts: plan.accounts.into_iter().map(packed).collect(),
        ..KnownAccounts::default()
    };
    mapping.selected = Some([key(10)].into());
    let plan = run(&mapping, &previous, &full(entries()));
    let causes: Vec<_> = plan.disables.iter().map(|(_, cause)| cause.as_str()).collect();
    assert_eq!(causes, [NOT_SELECTED]);
    mapping.selected = Some(HashSet::new());
    let plan = run(&mapping, &previous, &full(entries()));
    assert_eq!(
        plan.withheld,
        Some(WithheldRemovals { missing: 4, total: 4 }),
        "nobody left is asked about"
    );
}

#[test]
fn selected_accounts_are_updated_incrementally() {
    let mapping = PlanConfig { selected: Some([key(10)].into()), ..mapping() };
    let entries = || {
        let group = list(10, "chosen", &[MemberRef::Key(key(1)), MemberRef::Key(key(2))]);
        vec![user(1, "anna"), user(2, "ben"), user(3, "carla"), user(4, "dora"), group]
    };
    let first = run(&mapping, &KnownAccounts::default(), &full(entries()));
    let previous = KnownAccounts {
        accounts: first.accounts.into_iter().map(packed).collect(),
        ..KnownAccounts::default()
    };
    let disabled = |number, name| modify_user(user(number, name), |user| user.disabled = true);
    let mut read = incremental(vec![disabled(1, "anna"), disabled(3, "carla"), user(4, "dora")]);
    // Ben was deleted, and the group still exists.
    read.listed_keys = Some([1, 3, 4, 10].map(key).into());
    let plan = run(&mapping, &previous, &read);
    let states: Vec<_> = plan.accounts.iter().map(|a| (a.name.as_str(), &a.state)).collect();
    assert_eq!(states, [("anna", &AccountState::Disabled(DISABLED_IN_SOURCE.into()))]);
    let causes: Vec<_> = plan.disables.iter().map(|(_, cause)| cause.as_str()).collect();
    assert_eq!(causes, [DELETED_IN_SOURCE]);

    let mut gone = previous.clone();
    let mut left = gone.accounts[0].account().unwrap();
    left.state = AccountState::Disabled(NOT_SELECTED.into());
    let back = left.name.clone();
    gone.accounts[0] = packed(left);
    let number = if back == "anna" { 1 } else { 2 };
    let plan = run(&mapping, &gone, &incremental(vec![user(number, &back)]));
    assert!(plan.accounts.is_empty(), "only a whole reading tells whether {back} is chosen again");
}

#[test]
fn duplicate_key_stays_with_the_known_entry() {
    for swapped in [false, true] {
        let previous = known(vec![user(1, "anna"), user(2, "ben")]);
        let mut entries = vec![user(1, "anna"), user(1, "mallory"), user(2, "ben")];
        if swapped {
            entries.swap(0, 1);
        }
        let plan = run(&mapping(), &previous, &full(entries));
        assert_eq!(plan.changed.len(), 0, "{:?}", plan.accounts);
        assert_eq!(plan.warnings.len(), 1);
        assert!(plan.warnings[0].ends_with("CN=mallory,DC=x is skipped"), "{:?}", plan.warnings);
    }
}

#[test]
fn rebuilt_directory_with_new_keys_changes_nothing() {
    let previous = known(users(50));
    let rebuilt: Vec<_> = users(50)
        .into_iter()
        .map(|mut entry| {
            entry.key = key(entry.key[0] + 100);
            entry
        })
        .collect();
    let plan = run(&mapping(), &previous, &full(rebuilt));
    assert_eq!(plan.withheld, Some(WithheldRemovals { missing: 50, total: 50 }));
    assert!(plan.disables.is_empty() && plan.changed.is_empty() && plan.accounts.is_empty());
    assert!(plan.warnings[0].contains("different keys"), "{:?}", plan.warnings);
}

#[test]
fn a_resource_keeps_its_managers() {
    let info = ResourceInfo { capacity: Some(12), ..ResourceInfo::default() };
    let entry = |info: &ResourceInfo| {
        let mut entry = group(5, "Pine", &[]);
        entry.kind =
            MappedKind::Resource { name: "Pine".into(), info: info.clone(), disabled: false };
        entry
    };
    let mut previous = known(vec![entry(&info)]);
    let mut pine = previous.accounts[0].account().unwrap();
    let managers = vec![AccountId(Uuid::from_u128(77))];
    pine.kind = AccountKind::Resource(ResourceInfo { managers: managers.clone(), ..info.clone() });
    previous.accounts = vec![packed(pine)];
    let unchanged = run(&mapping(), &previous, &full(vec![entry(&info)]));
    assert!(unchanged.changed.is_empty());
    let larger = ResourceInfo { capacity: Some(20), ..info };
    let plan = run(&mapping(), &previous, &full(vec![entry(&larger)]));
    let AccountKind::Resource(pine) = &account_named(&plan, "pine").kind else {
        panic!("no resource")
    };
    assert_eq!((pine.capacity, &pine.managers), (Some(20), &managers));
}

#[test]
fn shared_and_linked_mailboxes_are_not_leavers() {
    let with = |mailbox| {
        let mut entry = modify_user(user(1, "info"), |user| user.disabled = true);
        entry.mail = MailAttributes { mailbox, ..MailAttributes::default() };
        run(&mapping(), &KnownAccounts::default(), &full(vec![entry])).accounts.remove(0).state
    };
    for (mailbox, state) in [
        (MailboxType::User, AccountState::Disabled(DISABLED_IN_SOURCE.into())),
        (MailboxType::Shared, AccountState::SharedMailbox),
        (MailboxType::Linked, AccountState::LinkedMailbox),
    ] {
        assert_eq!(with(mailbox), state);
    }
}

#[test]
fn hidden_flag_is_applied_only_when_it_changes() {
    let entry = |hidden| {
        let mut entry = user(1, "chief");
        entry.mail = MailAttributes { hidden, ..MailAttributes::default() };
        full(vec![entry])
    };
    let plan_of = |previous: &KnownAccounts, hidden| {
        plan_sync(&mapping(), previous, &entry(hidden), &mut || AccountId(Uuid::from_u128(9)))
    };
    let new = plan_of(&KnownAccounts::default(), true);
    assert!(!new.changed.get(0).unwrap().published);
    assert_eq!((new.mail[0].source_mail.hidden, new.mail[0].published), (true, None));
    let mut known = known(vec![user(1, "chief")]);
    let id = known.accounts[0].id();
    let turned = plan_of(&known, true);
    assert_eq!(turned.mail[0].published, Some(false));
    known.source_mail = [(id, turned.mail[0].source_mail.clone())].into();
    // The account is still published locally, but the attribute has not changed, so the plan leaves
    // it alone.
    assert!(plan_of(&known, true).mail.is_empty());
    let back = plan_of(&known, false);
    assert_eq!(
        (back.mail[0].source_mail.clone(), back.mail[0].published),
        (SourceAttributes::default(), None)
    );
}

#[test]
fn allowed_senders_resolve_to_ids_or_stay_unresolved() {
    let mut staff = group(10, "staff", &[1, 2]);
    let allowed_senders = Some(vec![MemberRef::Key(key(1)), MemberRef::Key(key(77))]);
    staff.mail =
        MailAttributes { allowed_senders, require_auth: true, ..MailAttributes::default() };
    let read = full(vec![user(1, "anna"), user(2, "bob"), staff]);
    let mut next = 0;
    let plan = plan_sync(&mapping(), &KnownAccounts::default(), &read, &mut || {
        next += 1;
        AccountId(Uuid::from_u128(next))
    });
    let writers = &plan.mail[0].source_mail.sender_restrictions;
    let anna = plan.changed.iter().find(|account| account.name == "anna").unwrap().id;
    assert_eq!((writers.authenticated_only, writers.only.as_deref()), (true, Some(&[anna][..])));
    assert_eq!(plan.unresolved, [key(10)]);
}

#[test]
fn lagging_controller_neither_removes_nor_reenables_accounts() {
    let hour = 3_600_000;
    let aged = |hours: u64, state: AccountState| {
        let mut previous = known(users(20));
        let mut account = previous.accounts[0].account().unwrap();
        (account.changed, account.state) = (Timestamp(NOW.0 - hours * hour), state);
        previous.accounts[0] = packed(account);
        previous
    };
    let lags = PlanConfig { since_failover: Some(Duration::from_mins(30)), ..mapping() };
    let gone = |mapping: &PlanConfig, hours, deleted: &[Vec<u8>]| {
        let read = ReadResult { deleted: deleted.to_vec(), ..full(users(20).split_off(1)) };
        run(mapping, &aged(hours, AccountState::Enabled), &read).disables.len()
    };
    assert_eq!([1, 5].map(|hours| gone(&lags, hours, &[])), [0, 1]);
    assert_eq!((gone(&mapping(), 1, &[]), gone(&lags, 1, &[key(1)])), (1, 1));
    // The user is kept, but cannot use what the directory does not confirm.
    let lookups = [(key(1), None)].into();
    let read = ReadResult { lookups, ..full(users(20).split_off(1)) };
    let mut previous = aged(1, AccountState::Enabled);
    let new =
        Account { created: Timestamp(NOW.0 - hour), ..previous.accounts[0].account().unwrap() };
    previous.accounts[0] = packed(new);
    let plan =
        |read: &ReadResult| plan_sync(&lags, &previous, read, &mut || panic!("nobody is new"));
    let first = plan(&read);
    assert_eq!(first.mail[0].source_mail.access.missing_since, Some(NOW));
    // A server that has listed the account once does not lag behind it.
    let listed = plan(&full(users(20)));
    for (unseen, expected) in [(first.unseen, 0), (listed.unseen, 1)] {
        assert_eq!(gone(&PlanConfig { unseen, ..lags.clone() }, 1, &[]), expected);
    }
    let back = |mapping: &PlanConfig, changed: u64| {
        let mut entries = users(20);
        entries[0].changed = Some(Timestamp(NOW.0 - changed * hour));
        let in_source = AccountState::Disabled(DISABLED_IN_SOURCE.to_owned());
        let plan = run(mapping, &aged(2, in_source), &full(entries));
        plan.accounts[0].state == AccountState::Enabled
    };
    assert!(!back(&lags, 3), "it was disabled elsewhere since");
    assert!(back(&lags, 1) && back(&mapping(), 3));
}

#[test]
fn address_removed_in_the_source_is_removed_locally() {
    let with = |addresses: &[&str]| {
        let mut entry = user(1, "weber");
        entry.addresses = addresses.iter().map(|a| (*a).to_owned()).collect();
        entry
    };
    let mut previous = known(vec![with(&["w@example.test", "sales@example.test"])]);
    let id = previous.accounts[0].id();
    let changes_with = |previous: &KnownAccounts| {
        run(&mapping(), previous, &incremental(vec![with(&["w@example.test"])]))
            .changed
            .contains(&id)
    };
    assert!(changes_with(&previous));
    previous.extra_addresses = [(id, vec!["sales@example.test".to_owned()])].into();
    assert!(!changes_with(&previous), "it was added here");
}

#[test]
fn account_survives_a_change_of_key_attribute() {
    let text = |number: u8| format!("3c9dd8c1-{number}").into_bytes();
    let with = |number: u8, keys: Vec<Vec<u8>>| MappedEntry {
        key: keys[0].clone(),
        keys,
        ..user(number, &format!("u{number}"))
    };
    let people = |keys: &dyn Fn(u8) -> Vec<Vec<u8>>| {
        full((1..=20).map(|number| with(number, keys(number))).collect())
    };
    let first = run(&ldap_config(), &KnownAccounts::default(), &people(&|n| vec![key(n)]));
    let previous = KnownAccounts {
        accounts: first.accounts.into_iter().map(packed).collect(),
        ..KnownAccounts::default()
    };
    let after = run(&ldap_config(), &previous, &people(&|n| vec![text(n)]));
    assert!(after.new.is_empty() && after.disables.is_empty() && after.withheld.is_none());
    assert_eq!(after.changed.len(), 20);
    // A different key of the same kind identifies a different person.
    let other = run(&ldap_config(), &previous, &people(&|n| vec![text(n), key(n + 100)]));
    assert!(other.withheld.is_some() && other.changed.is_empty(), "{other:?}");
}

#[test]
fn new_user_with_the_same_name_does_not_get_the_mailbox() {
    let anna = |number: &str| MappedEntry {
        key: number.into(),
        keys: vec![number.into()],
        ..user(1, "anna")
    };
    let first = run(&ldap_config(), &KnownAccounts::default(), &full(vec![anna("999")]));
    let previous = KnownAccounts {
        accounts: first.accounts.into_iter().map(packed).collect(),
        ..KnownAccounts::default()
    };
    let id = previous.accounts[0].id();
    let successor = run(&ldap_config(), &previous, &full(vec![anna("1000")]));
    assert!(!successor.changed.contains(&id) && successor.withheld.is_some(), "{successor:?}");
}

const BOSS: &str = "boss@example.test";

fn with_address(mut entry: MappedEntry, address: &str, kind: AddressKind) -> MappedEntry {
    entry.addresses.push(address.to_owned());
    if kind != AddressKind::Plain {
        entry.proxy_addresses.insert(address.to_owned(), kind);
    }
    entry
}

#[test]
fn the_kind_of_an_address_decides_in_any_order() {
    use AddressKind::{Plain, Primary, Secondary};
    let mut mapping = mapping();
    mapping.mail_domains.insert("alias.test".into());
    mapping.domain_aliases.insert("alias.test".into(), "example.test".into());
    for (weak, strong) in [(Plain, Secondary), (Plain, Primary), (Secondary, Primary)] {
        for spelling in [BOSS, "boss@alias.test"] {
            let stale = with_address(user(1, "stale"), spelling, weak);
            let chief = with_address(user(2, "chief"), BOSS, strong);
            for entries in [vec![stale.clone(), chief.clone()], vec![chief, stale]] {
                let plan = run(&mapping, &KnownAccounts::default(), &full(entries));
                assert_eq!(account_named(&plan, "chief").addresses, [BOSS]);
                assert!(account_named(&plan, "stale").addresses.is_empty(), "{weak:?} {strong:?}");
                assert!(plan.warnings[0].contains("CN=stale"), "{:?}", plan.warnings);
            }
        }
    }
    // The state machine decides these cases, so the plan must keep the address.
    let disabled = modify_user(user(2, "chief"), |user| user.disabled = true);
    for (other, kind) in
        [(user(2, "chief"), Secondary), (disabled, Primary), (group(2, "board", &[]), Primary)]
    {
        let entries =
            vec![with_address(user(1, "stale"), BOSS, Secondary), with_address(other, BOSS, kind)];
        let plan = run(&mapping, &KnownAccounts::default(), &full(entries));
        assert_eq!(account_named(&plan, "stale").addresses, [BOSS]);
    }
}

#[test]
fn incremental_sync_requests_address_competitors() {
    let stale = || with_address(user(1, "stale"), BOSS, AddressKind::Plain);
    let chief = || with_address(user(2, "chief"), BOSS, AddressKind::Primary);
    let planned = |previous: &KnownAccounts, read: &ReadResult| {
        plan_sync(&mapping(), previous, read, &mut || AccountId(posthouse_directory::new_id()))
    };
    let after = |entries| {
        let plan = planned(&KnownAccounts::default(), &full(entries));
        let pack = |account: Account| AccountEntry::new(account.clone(), &account.addresses);
        KnownAccounts {
            accounts: plan.changed.iter().map(pack).collect(),
            source_mail: plan
                .mail
                .into_iter()
                .map(|mail| (mail.account, mail.source_mail))
                .collect(),
            ..KnownAccounts::default()
        }
    };
    let competitors = |previous: &KnownAccounts, read| -> Vec<Vec<u8>> {
        planned(previous, &read).competitors.into_iter().map(|competitor| competitor.key).collect()
    };
    assert_eq!(competitors(&after(vec![stale()]), incremental(vec![chief()])), [key(1)]);
    assert_eq!(competitors(&after(vec![chief()]), incremental(vec![stale()])), [key(2)]);
    let both = after(vec![stale(), chief(), user(3, "carl")]);
    assert_eq!(
        competitors(&both, incremental(vec![user(2, "chief")])),
        [key(1)],
        "the address is free"
    );
    assert_eq!(
        competitors(&both, ReadResult { deleted: vec![key(2)], ..ReadResult::default() }),
        [key(1)]
    );
    assert!(competitors(&both, incremental(vec![user(3, "carl")])).is_empty());
    assert!(competitors(&both, incremental(vec![stale(), chief()])).is_empty());
}

#[test]
fn an_unchanged_account_gets_its_missing_sid() {
    let sid = posthouse_directory::Sid::from_bytes(b"\x01\x01\0\0\0\0\0\x05\x07\0\0\0");
    let previous = known(vec![user(1, "anna")]);
    let read = incremental(vec![modify_user(user(1, "anna"), |user| user.sid = sid.clone())]);
    let plan = plan_sync(&mapping(), &previous, &read, &mut AccountId::default);
    assert!(plan.changed.is_empty() && sid.is_some());
    assert_eq!(plan.mail[0].source_mail.sid, sid);
}

#[test]
fn unreadable_state_neither_enables_nor_disables_a_user() {
    let disabled = |cause: &str| AccountState::Disabled(cause.to_owned());
    let unreadable = || modify_user(user(1, "anna"), |user| user.is_state_unreadable = true);
    let expiring = known(vec![modify_user(user(1, "anna"), |user| user.expires = Some(NOW))]);
    for (before, after) in [
        (None, disabled(DISABLED_IN_SOURCE)),
        (Some(AccountState::Enabled), AccountState::Enabled),
        (Some(disabled(DISABLED_IN_SOURCE)), disabled(DISABLED_IN_SOURCE)),
        (Some(disabled(DELETED_IN_SOURCE)), disabled(DISABLED_IN_SOURCE)),
        (Some(disabled(NOT_SELECTED)), disabled(DISABLED_IN_SOURCE)),
        (Some(AccountState::SharedMailbox), AccountState::SharedMailbox),
        (Some(disabled("on leave")), disabled("on leave")),
    ] {
        let with_state =
            |state| packed(Account { state, ..expiring.accounts[0].account().unwrap() });
        let accounts = before.iter().cloned().map(with_state).collect();
        let previous = KnownAccounts { accounts, ..KnownAccounts::default() };
        let plan = run(&mapping(), &previous, &full(vec![unreadable()]));
        let anna = account_named(&plan, "anna");
        assert_eq!(anna.state, after, "{before:?}");
        assert_eq!(anna.user().unwrap().expires, before.map(|_| NOW));
        assert!(plan.warnings[0].contains("userAccountControl"), "{:?}", plan.warnings);
        let plan =
            plan_sync(&mapping(), &previous, &full(vec![unreadable()]), &mut AccountId::default);
        assert!(plan.mail[0].source_mail.access.is_state_unreadable);
    }
}

#[test]
fn sid_history_is_stored_once_all_nodes_can_read_it() {
    let sid = posthouse_directory::Sid::from_bytes(b"\x01\x01\0\0\0\0\0\x05\x07\0\0\0");
    for stores_sid_history in [false, true] {
        let mut entry = user(1, "anna");
        entry.mail.sid_history.extend(sid.clone());
        let config = PlanConfig { stores_sid_history, ..mapping() };
        let mut next_id = || AccountId(posthouse_directory::new_id());
        let plan =
            plan_sync(&config, &KnownAccounts::default(), &incremental(vec![entry]), &mut next_id);
        let is_stored =
            plan.mail.iter().any(|one| one.source_mail.sid_history.first() == sid.as_ref());
        assert_eq!(is_stored, stores_sid_history);
    }
}
