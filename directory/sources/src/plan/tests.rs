use posthouse_directory::{Person, Rights};
use uuid::Uuid;

use super::*;
use crate::mapped::{AddressKind, MailFacts};

const DAY: u64 = 86_400_000;
const NOW: Timestamp = Timestamp(100 * DAY);

fn mapping() -> Mapping {
    Mapping {
        source: SourceId(Uuid::from_u128(1)),
        domain: DomainId(Uuid::from_u128(2)),
        directory_domain: "ad.example.test".into(),
        realm: "AD.EXAMPLE.TEST".into(),
        netbios: "EXAMPLE".into(),
        chosen: None,
        proven_gone: HashSet::new(),
        mail_domains: ["example.test".to_owned()].into(),
        domain_aliases: HashMap::new(),
        store: Some(StoreId(7)),
        removal_threshold_percent: 10,
        removals_confirmed: false,
        lags: None,
        mail_facts: true,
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
        kind: MappedKind::User(Users {
            account_name: name.into(),
            principal_name: format!("{name}@ad.example.test"),
            ..Users::default()
        }),
        mail: MailFacts::default(),
        changed: None,
        keys: Vec::new(),
    }
}

fn change(mut entry: MappedEntry, change: impl FnOnce(&mut Users)) -> MappedEntry {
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
            members: members.iter().map(|m| Member::Key(key(*m))).collect(),
        },
        mail: MailFacts::default(),
        changed: None,
        keys: Vec::new(),
    }
}

/// A plan with its accounts decoded.
#[derive(Debug)]
struct Outcome {
    /// All accounts that were read. Unchanged accounts have their known state.
    wanted: Vec<Account>,
    changed: BTreeSet<AccountId>,
    new: BTreeSet<AccountId>,
    disables: Vec<(AccountId, String)>,
    withheld: Option<Withheld>,
    warnings: Vec<String>,
}

fn run(mapping: &Mapping, previous: &Previous, reading: &Reading) -> Outcome {
    let mut next = 1_000 + previous.accounts.len() as u128;
    let plan = plan(mapping, previous, reading, &mut || {
        next += 1;
        AccountId(Uuid::from_u128(next))
    });
    let known = previous.accounts.iter().filter_map(PersonEntry::account);
    let mut accounts: HashMap<_, _> =
        known.chain(plan.changed.iter()).map(|account| (account.id, account)).collect();
    Outcome {
        wanted: plan.mapped.iter().filter_map(|id| accounts.remove(id)).collect(),
        changed: plan.changed.iter().map(|account| account.id).collect(),
        new: plan.new,
        disables: plan.disables,
        withheld: plan.withheld,
        warnings: plan.warnings,
    }
}

fn full(entries: Vec<MappedEntry>) -> Reading {
    Reading { entries: entries.into_iter().collect(), whole: true, ..Reading::default() }
}

fn changes(entries: Vec<MappedEntry>) -> Reading {
    Reading { entries: entries.into_iter().collect(), ..Reading::default() }
}

/// Returns the local state after a full sync of these entries.
fn known(entries: Vec<MappedEntry>) -> Previous {
    let plan = run(&mapping(), &Previous::default(), &full(entries));
    Previous { accounts: plan.wanted.into_iter().map(packed).collect(), ..Previous::default() }
}

fn packed(account: Account) -> PersonEntry {
    PersonEntry::new(account, &[])
}

fn many(count: u8) -> Vec<MappedEntry> {
    (1..=count).map(|n| user(n, &format!("u{n}"))).collect()
}

fn named<'a>(plan: &'a Outcome, name: &str) -> &'a Account {
    plan.wanted.iter().find(|a| a.name == name).unwrap()
}

#[test]
fn a_new_user_gets_names_principals_and_a_store() {
    let mut entry = user(1, "alice");
    entry.addresses = vec!["a.adler@example.test".into(), "alice@elsewhere.test".into()];
    let plan = run(&mapping(), &Previous::default(), &full(vec![entry]));
    let alice = named(&plan, "alice");
    assert_eq!(alice.addresses, ["a.adler@example.test"]);
    assert_eq!(plan.warnings.len(), 1, "{:?}", plan.warnings);
    let user = alice.user().unwrap();
    assert_eq!(user.principals, ["alice@AD.EXAMPLE.TEST"]);
    assert_eq!(user.login_names, ["example\\alice", "alice@ad.example.test"]);
    assert_eq!(user.store, Some(StoreId(7)));
    assert_eq!(alice.state, State::Enabled);
    assert!(plan.changed.contains(&alice.id) && plan.new.contains(&alice.id));
}

#[test]
fn principal_names_are_mapped_without_taking_anothers() {
    for (upn, principals) in [
        ("", &["alice@AD.EXAMPLE.TEST"][..]),
        ("alice@ad.example.test", &["alice@AD.EXAMPLE.TEST"]),
        ("a.adler@ad.example.test", &["alice@AD.EXAMPLE.TEST", "a.adler@AD.EXAMPLE.TEST"]),
        ("a@corp.test", &["alice@AD.EXAMPLE.TEST", "a\\@corp.test@AD.EXAMPLE.TEST"]),
        ("bob@ad.example.test", &["alice@AD.EXAMPLE.TEST"]),
        ("nonsense", &["alice@AD.EXAMPLE.TEST"]),
        ("@ad.example.test", &["alice@AD.EXAMPLE.TEST"]),
    ] {
        let alice = change(user(1, "alice"), |u| u.principal_name = upn.into());
        let reading = changes(vec![alice]);
        let plan = run(&mapping(), &known(vec![user(2, "bob")]), &reading);
        assert_eq!(named(&plan, "alice").user().unwrap().principals, principals, "{upn}");
    }
}

#[test]
fn a_name_that_cannot_be_an_address_gives_way_to_one_of_its_addresses() {
    for (name, address, want) in [
        ("zoë", "zoe@example.test", "zoe"),
        ("zoë", "zoe@elsewhere.test", "zoë"),
        ("john smith", "john.smith@example.test", "john.smith"),
        ("john.smith", "js@example.test", "john.smith"),
    ] {
        let mut entry = user(1, name);
        entry.addresses = vec![address.into()];
        let plan = run(&mapping(), &Previous::default(), &full(vec![entry]));
        assert_eq!(plan.wanted[0].name, want);
        assert!(plan.wanted[0].user().unwrap().login_names.contains(&format!("example\\{name}")));
    }
}

#[test]
fn reading_the_same_again_changes_nothing() {
    let entries = || {
        let mut entries = many(20);
        entries.push(group(100, "Staff", &[1, 2, 101]));
        entries.push(group(101, "Nested", &[3, 250]));
        entries
    };
    let previous = known(entries());
    let plan = run(&mapping(), &previous, &full(entries()));
    assert!(plan.changed.is_empty() && plan.disables.is_empty(), "{plan:?}");
    assert_eq!(plan.wanted.len(), 22);
}

#[test]
fn a_renamed_or_moved_account_keeps_its_id_and_what_was_given_to_it_here() {
    let mut previous = known(many(2));
    let mut before = previous.accounts[0].account().unwrap();
    before.description = "ours".into();
    before.published = false;
    if let Kind::User(user) = &mut before.kind {
        user.rights = Rights::Full;
        user.quota_bytes = Some(5);
        user.store = Some(StoreId(9));
    }
    previous.accounts[0] = packed(before.clone());
    let mut renamed = user(1, "newname");
    renamed.dn = "CN=new,OU=Other,DC=x".into();
    let plan = run(&mapping(), &previous, &changes(vec![renamed]));
    let after = &plan.wanted[0];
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
fn members_are_found_among_the_known_and_the_new() {
    let previous = known(vec![user(1, "a")]);
    let reading = changes(vec![group(9, "g", &[1, 2, 3]), user(2, "b")]);
    let plan = run(&mapping(), &previous, &reading);
    let Kind::Group(group) = &named(&plan, "g").kind else { panic!() };
    assert_eq!(group.members, [previous.accounts[0].id(), named(&plan, "b").id]);
}

#[test]
fn who_is_disabled_there_is_disabled_and_comes_back() {
    let disabled = |cause: &str| State::Disabled(cause.into());
    for (before, there, collided, after) in [
        (State::Enabled, true, false, disabled(DISABLED_THERE)),
        (disabled(DISABLED_THERE), false, false, State::Enabled),
        (disabled(GONE_THERE), false, false, State::Enabled),
        (disabled(GONE_THERE), true, false, disabled(DISABLED_THERE)),
        (disabled("by an administrator"), false, false, disabled("by an administrator")),
        (disabled("by an administrator"), true, false, disabled("by an administrator")),
        (disabled("name taken"), false, true, State::Enabled),
        (disabled("name taken"), true, true, disabled(DISABLED_THERE)),
        (disabled("by an administrator"), false, true, disabled("by an administrator")),
        (disabled("by an administrator"), true, true, disabled("by an administrator")),
    ] {
        let mut previous = known(many(1));
        let mut account = previous.accounts[0].account().unwrap();
        account.state = before.clone();
        if collided {
            let problems = vec!["another address is taken".into(), "name taken".into()];
            previous.collided.insert(account.id, problems);
        }
        previous.accounts[0] = packed(account);
        let entry = change(user(1, "u1"), |u| u.disabled = there);
        let plan = run(&mapping(), &previous, &changes(vec![entry]));
        assert_eq!(plan.wanted[0].state, after, "{before:?} {there}");
    }
}

#[test]
fn bad_news_is_not_believed_at_once() {
    // (known, remaining, removed recently, confirmed) → (disabled, withheld)
    for (known_count, left, recent, confirmed, disabled, asked) in [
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
        let mut previous = known(many(known_count));
        for extra in 0..recent {
            let mut gone = previous.accounts[0].account().unwrap();
            gone.id = AccountId(Uuid::from_u128(50_000 + u128::from(extra)));
            if let Origin::Mapped { key, .. } = &mut gone.origin {
                *key = vec![extra, 255];
            }
            gone.state = State::Disabled(GONE_THERE.into());
            gone.changed = Timestamp(NOW.0 - 1_000);
            previous.accounts.push(packed(gone));
        }
        let mut mapping = mapping();
        mapping.removals_confirmed = confirmed;
        let case = format!("{known_count} {left} {recent} {confirmed}");
        let plan = run(&mapping, &previous, &full(many(left)));
        assert_eq!(plan.disables.len(), disabled, "{case}");
        assert_eq!(plan.withheld.is_some(), asked, "{case}");
        // A key listing gives the same result.
        let present = many(left).into_iter().map(|e| e.key).collect();
        let listed = Reading { present: Some(present), ..Reading::default() };
        let plan = run(&mapping, &previous, &listed);
        assert_eq!(plan.disables.len(), disabled, "listed: {case}");
    }
}

#[test]
fn more_removals_are_believed_if_each_is_proven() {
    // (known, missing, verified, removed recently) → (disabled, withheld, to verify)
    for (all, missing, proven, recent, disabled, asked, look) in [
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
        let mut previous = known(many(all + recent));
        for account in previous.accounts.iter_mut().take(recent.into()) {
            let mut gone = account.account().unwrap();
            gone.state = State::Disabled(GONE_THERE.into());
            *account = packed(gone);
        }
        let mapping =
            Mapping { proven_gone: (recent + 1..=recent + proven).map(key).collect(), ..mapping() };
        let left = many(all + recent).into_iter().skip((recent + missing).into()).collect();
        let plan = super::plan(&mapping, &previous, &full(left), &mut || panic!("nobody is new"));
        let case = format!("{all} {missing} {proven} {recent}");
        let withheld = plan.withheld.map_or(0, |withheld| withheld.missing);
        assert_eq!((plan.disables.len(), withheld), (disabled, asked), "{case}");
        assert_eq!(plan.doubtful.len(), look, "{case}");
    }
}

#[test]
fn of_who_is_disabled_here_already_nothing_is_removed() {
    let mut previous = known(many(10));
    for account in previous.accounts.iter_mut().take(8) {
        let mut left = account.account().unwrap();
        left.state = State::Disabled("left".into());
        *account = packed(left);
    }
    let plan = run(&mapping(), &previous, &full(many(10).into_iter().skip(9).collect()));
    let id = previous.accounts[8].id();
    assert_eq!((plan.disables, plan.withheld), (vec![(id, GONE_THERE.to_owned())], None));
}

#[test]
fn a_user_who_became_a_room_keeps_the_mailbox_until_somebody_removes_it() {
    let room = |number, name: &str, disabled| MappedEntry {
        kind: MappedKind::Resource { name: name.into(), info: ResourceInfo::default(), disabled },
        ..user(number, name)
    };
    let previous = known(many(20));
    let (off, still) = (previous.accounts[0].id(), previous.accounts[1].id());
    let rooms = || vec![room(1, "u1", true), room(2, "u2", false), room(21, "pine", true)];
    let whole = full(rooms().into_iter().chain(many(20).into_iter().skip(2)).collect());
    for reading in [whole, changes(rooms())] {
        let plan = run(&mapping(), &previous, &reading);
        assert_eq!(plan.disables, [(off, DISABLED_THERE.to_owned())]);
        assert!(!plan.changed.contains(&off) && !plan.changed.contains(&still));
        assert!(plan.warnings[0].contains("CN=u1,DC=x; CN=u2,DC=x"), "{:?}", plan.warnings);
        let pine = named(&plan, "pine");
        assert!(matches!(pine.kind, Kind::Resource(_)) && pine.state == State::Enabled);
    }
}

#[test]
fn old_removals_do_not_count() {
    let mut previous = known(many(120));
    for account in previous.accounts.iter_mut().take(20) {
        let mut gone = account.account().unwrap();
        gone.state = State::Disabled(GONE_THERE.into());
        gone.changed = Timestamp(NOW.0 - 2 * DAY);
        *account = packed(gone);
    }
    let left: Vec<_> = many(120).into_iter().skip(30).collect();
    let plan = run(&mapping(), &previous, &full(left));
    assert_eq!(plan.disables.len(), 10);
}

#[test]
fn nothing_is_removed_by_changes_alone() {
    let previous = known(many(10));
    let plan = run(&mapping(), &previous, &changes(vec![user(1, "u1")]));
    assert!(plan.disables.is_empty() && plan.withheld.is_none());
    let plan = run(&mapping(), &previous, &changes(Vec::new()));
    assert!(plan.disables.is_empty() && plan.wanted.is_empty());
}

#[test]
fn who_the_directory_says_was_deleted_is_disabled_unless_it_came_back() {
    let previous = known(many(10));
    let mut reading = changes(vec![user(2, "u2")]);
    reading.deleted = vec![key(1), key(2), key(99)];
    let plan = run(&mapping(), &previous, &reading);
    let id = previous.accounts[0].id();
    assert_eq!(plan.disables, [(id, GONE_THERE.to_owned())]);
}

#[test]
fn contacts_keep_addresses_of_elsewhere_and_groups_only_ours() {
    let mut contact = user(1, "c");
    contact.kind = MappedKind::Contact(Person::default());
    contact.display_name = "Clara \"C\" @ Partner".into();
    contact.addresses = vec!["clara@partner.test".into()];
    let mut staff = group(2, "Staff Berlin", &[]);
    staff.addresses = vec!["staff@example.test".into(), "staff@partner.test".into()];
    let plan = run(&mapping(), &Previous::default(), &full(vec![contact, staff]));
    assert_eq!(named(&plan, "clara c  partner").addresses, ["clara@partner.test"]);
    assert_eq!(named(&plan, "staff berlin").addresses, ["staff@example.test"]);
}

fn of_ldap() -> Mapping {
    Mapping {
        directory_domain: "od.example.test".into(),
        realm: "OD.EXAMPLE.TEST".into(),
        netbios: String::new(),
        ..mapping()
    }
}

fn list(number: u8, name: &str, members: &[Member]) -> MappedEntry {
    let mut entry = group(number, name, &[]);
    entry.kind = MappedKind::Group { name: name.into(), members: members.to_vec() };
    entry
}

fn by_dn(dn: &str) -> Member {
    Member::Dn(dn::normal(dn).unwrap())
}

fn group_members(plan: &Outcome, name: &str) -> Vec<AccountId> {
    match &named(plan, name).kind {
        Kind::Group(group) => group.members.clone(),
        _ => panic!("{name} is no group"),
    }
}

#[test]
fn members_are_found_by_distinguished_name_and_login_name_however_they_are_spelled() {
    let previous = known(vec![user(1, "anna")]);
    let members = [
        by_dn("cn=BEN, dc=X"),
        Member::Login("anna".into()),
        Member::Login("nobody".into()),
        by_dn("cn=nobody,dc=x"),
    ];
    let mapping = mapping();
    let plan = run(&mapping, &previous, &changes(vec![user(2, "ben"), list(3, "staff", &members)]));
    let mut want = vec![previous.accounts[0].id(), named(&plan, "ben").id];
    want.sort();
    let mut found = group_members(&plan, "staff");
    found.sort();
    assert_eq!(found, want);
    assert_eq!(mapping.plain_name("example\\anna"), Some("anna"));
    assert_eq!(mapping.plain_name("anna@ad.example.test"), None);
    assert_eq!(of_ldap().plain_name("anna@od.example.test"), Some("anna"));
}

#[test]
fn a_user_of_an_ldap_directory_signs_on_with_its_own_names_only() {
    let anna = change(user(1, "anna"), |u| {
        u.principal_name = String::new();
        u.principals = vec!["anna.berg@OD.EXAMPLE.TEST".into(), "root@EVIL.TEST".into()];
        u.further_names = vec!["anna.berg".into(), "ben".into()];
    });
    let ben = change(user(2, "ben"), |u| {
        u.principal_name = String::new();
        u.principals = vec!["anna@OD.EXAMPLE.TEST".into()];
    });
    let plan = run(&of_ldap(), &Previous::default(), &full(vec![anna, ben]));
    let anna = named(&plan, "anna").user().unwrap();
    assert_eq!(anna.principals, ["anna@OD.EXAMPLE.TEST", "anna.berg@OD.EXAMPLE.TEST"]);
    assert_eq!(anna.login_names, ["anna@od.example.test", "anna.berg@od.example.test"]);
    let ben = named(&plan, "ben").user().unwrap();
    assert_eq!(ben.principals, ["ben@OD.EXAMPLE.TEST"], "another's principal is not taken");
}

#[test]
fn only_the_chosen_are_mapped_and_whoever_is_in_chosen_groups() {
    let mut mapping = mapping();
    mapping.chosen = Some([key(1), key(10)].into());
    let entries = || {
        let ring = [Member::Key(key(10)), Member::Key(key(2))];
        vec![
            user(1, "anna"),
            user(2, "ben"),
            user(3, "carla"),
            list(10, "outer", &[Member::Key(key(11))]),
            list(11, "inner", &ring),
            list(12, "other", &[Member::Key(key(3))]),
        ]
    };
    let plan = run(&mapping, &Previous::default(), &full(entries()));
    let mut names: Vec<_> = plan.wanted.iter().map(|a| a.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["anna", "ben", "inner", "outer"], "the ring of groups ends");

    let previous =
        Previous { accounts: plan.wanted.into_iter().map(packed).collect(), ..Previous::default() };
    mapping.chosen = Some([key(10)].into());
    let plan = run(&mapping, &previous, &full(entries()));
    let causes: Vec<_> = plan.disables.iter().map(|(_, cause)| cause.as_str()).collect();
    assert_eq!(causes, [NOT_CHOSEN]);
    mapping.chosen = Some(HashSet::new());
    let plan = run(&mapping, &previous, &full(entries()));
    assert_eq!(plan.withheld, Some(Withheld { missing: 4, of: 4 }), "nobody left is asked about");
}

#[test]
fn changes_of_the_chosen_arrive_without_reading_everything() {
    let mapping = Mapping { chosen: Some([key(10)].into()), ..mapping() };
    let entries = || {
        let group = list(10, "chosen", &[Member::Key(key(1)), Member::Key(key(2))]);
        vec![user(1, "anna"), user(2, "ben"), user(3, "carla"), user(4, "dora"), group]
    };
    let first = run(&mapping, &Previous::default(), &full(entries()));
    let previous = Previous {
        accounts: first.wanted.into_iter().map(packed).collect(),
        ..Previous::default()
    };
    let disabled = |number, name| change(user(number, name), |user| user.disabled = true);
    let mut reading = changes(vec![disabled(1, "anna"), disabled(3, "carla"), user(4, "dora")]);
    // Ben was deleted, and the group still exists.
    reading.present = Some([1, 3, 4, 10].map(key).into());
    let plan = run(&mapping, &previous, &reading);
    let states: Vec<_> = plan.wanted.iter().map(|a| (a.name.as_str(), &a.state)).collect();
    assert_eq!(states, [("anna", &State::Disabled(DISABLED_THERE.into()))]);
    let causes: Vec<_> = plan.disables.iter().map(|(_, cause)| cause.as_str()).collect();
    assert_eq!(causes, [GONE_THERE]);

    let mut gone = previous.clone();
    let mut left = gone.accounts[0].account().unwrap();
    left.state = State::Disabled(NOT_CHOSEN.into());
    let back = left.name.clone();
    gone.accounts[0] = packed(left);
    let number = if back == "anna" { 1 } else { 2 };
    let plan = run(&mapping, &gone, &changes(vec![user(number, &back)]));
    assert!(plan.wanted.is_empty(), "only a whole reading tells whether {back} is chosen again");
}

#[test]
fn one_key_of_two_entries_stays_with_the_one_that_is_known_by_it() {
    for swapped in [false, true] {
        let previous = known(vec![user(1, "anna"), user(2, "ben")]);
        let mut entries = vec![user(1, "anna"), user(1, "mallory"), user(2, "ben")];
        if swapped {
            entries.swap(0, 1);
        }
        let plan = run(&mapping(), &previous, &full(entries));
        assert_eq!(plan.changed.len(), 0, "{:?}", plan.wanted);
        assert_eq!(plan.warnings.len(), 1);
        assert!(plan.warnings[0].ends_with("CN=mallory,DC=x is left out"), "{:?}", plan.warnings);
    }
}

#[test]
fn a_directory_with_new_keys_for_everybody_changes_nothing() {
    let previous = known(many(50));
    let rebuilt: Vec<_> = many(50)
        .into_iter()
        .map(|mut entry| {
            entry.key = key(entry.key[0] + 100);
            entry
        })
        .collect();
    let plan = run(&mapping(), &previous, &full(rebuilt));
    assert_eq!(plan.withheld, Some(Withheld { missing: 50, of: 50 }));
    assert!(plan.disables.is_empty() && plan.changed.is_empty() && plan.wanted.is_empty());
    assert!(plan.warnings[0].contains("other keys"), "{:?}", plan.warnings);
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
    pine.kind = Kind::Resource(ResourceInfo { managers: managers.clone(), ..info.clone() });
    previous.accounts = vec![packed(pine)];
    let unchanged = run(&mapping(), &previous, &full(vec![entry(&info)]));
    assert!(unchanged.changed.is_empty());
    let larger = ResourceInfo { capacity: Some(20), ..info };
    let plan = run(&mapping(), &previous, &full(vec![entry(&larger)]));
    let Kind::Resource(pine) = &named(&plan, "pine").kind else { panic!("no resource") };
    assert_eq!((pine.capacity, &pine.managers), (Some(20), &managers));
}

#[test]
fn what_exchange_calls_a_shared_mailbox_is_nobody_who_left() {
    let with = |mailbox| {
        let mut entry = change(user(1, "info"), |user| user.disabled = true);
        entry.mail = MailFacts { mailbox, ..MailFacts::default() };
        run(&mapping(), &Previous::default(), &full(vec![entry])).wanted.remove(0).state
    };
    for (mailbox, cause) in [
        (Mailbox::Own, DISABLED_THERE),
        (Mailbox::Shared, State::SHARED),
        (Mailbox::Linked, State::LINKED),
    ] {
        assert_eq!(with(mailbox), State::Disabled(cause.to_owned()));
    }
}

#[test]
fn who_is_hidden_there_is_hidden_here_until_the_directory_says_otherwise() {
    let entry = |hidden, mapping: &Mapping| {
        let mut entry = user(1, "chief");
        entry.mail = MailFacts { hidden: hidden && mapping.mail_facts, ..MailFacts::default() };
        full(vec![entry])
    };
    let plan_of = |previous: &Previous, hidden| {
        plan(&mapping(), previous, &entry(hidden, &mapping()), &mut || {
            AccountId(Uuid::from_u128(9))
        })
    };
    let new = plan_of(&Previous::default(), true);
    assert!(!new.changed.get(0).unwrap().published);
    assert_eq!((new.mail[0].said.hidden, new.mail[0].published), (true, None));
    let mut known = known(vec![user(1, "chief")]);
    let id = known.accounts[0].id();
    let turned = plan_of(&known, true);
    assert_eq!(turned.mail[0].published, Some(false));
    known.said = [(id, turned.mail[0].said.clone())].into();
    // The account is still published locally, but the attribute has not changed, so the plan leaves
    // it alone.
    assert!(plan_of(&known, true).mail.is_empty());
    let back = plan_of(&known, false);
    assert_eq!((back.mail[0].said.clone(), back.mail[0].published), (FromSource::default(), None));
}

#[test]
fn who_may_write_is_kept_with_ids_and_waits_for_those_who_are_not_here() {
    let mut staff = group(10, "staff", &[1, 2]);
    let only = Some(vec![Member::Key(key(1)), Member::Key(key(77))]);
    staff.mail = MailFacts { only, inside: true, ..MailFacts::default() };
    let reading = full(vec![user(1, "anna"), user(2, "bob"), staff]);
    let mut next = 0;
    let plan = plan(&mapping(), &Previous::default(), &reading, &mut || {
        next += 1;
        AccountId(Uuid::from_u128(next))
    });
    let said = &plan.mail[0].said.writers;
    let anna = plan.changed.iter().find(|account| account.name == "anna").unwrap().id;
    assert_eq!((said.inside, said.only.as_deref()), (true, Some(&[anna][..])));
    assert_eq!(plan.incomplete, [key(10)]);
}

#[test]
fn a_controller_that_lags_removes_nobody_who_is_new_and_lets_nobody_in_again() {
    let hour = 3_600_000;
    let aged = |hours: u64, state: State| {
        let mut previous = known(many(20));
        let mut account = previous.accounts[0].account().unwrap();
        (account.changed, account.state) = (Timestamp(NOW.0 - hours * hour), state);
        previous.accounts[0] = packed(account);
        previous
    };
    let lags = Mapping { lags: Some(Duration::from_mins(30)), ..mapping() };
    let gone = |mapping: &Mapping, hours, deleted: &[Vec<u8>]| {
        let reading = Reading { deleted: deleted.to_vec(), ..full(many(20).split_off(1)) };
        run(mapping, &aged(hours, State::Enabled), &reading).disables.len()
    };
    assert_eq!([1, 5].map(|hours| gone(&lags, hours, &[])), [0, 1]);
    assert_eq!((gone(&mapping(), 1, &[]), gone(&lags, 1, &[key(1)])), (1, 1));
    let back = |mapping: &Mapping, changed: u64| {
        let mut entries = many(20);
        entries[0].changed = Some(Timestamp(NOW.0 - changed * hour));
        let there = State::Disabled(DISABLED_THERE.to_owned());
        let plan = run(mapping, &aged(2, there), &full(entries));
        plan.wanted[0].state == State::Enabled
    };
    assert!(!back(&lags, 3), "it was disabled elsewhere since");
    assert!(back(&lags, 1) && back(&mapping(), 3));
}

#[test]
fn an_address_that_was_taken_away_there_is_taken_away_here() {
    let with = |addresses: &[&str]| {
        let mut entry = user(1, "weber");
        entry.addresses = addresses.iter().map(|a| (*a).to_owned()).collect();
        entry
    };
    let mut previous = known(vec![with(&["w@example.test", "sales@example.test"])]);
    let id = previous.accounts[0].id();
    let changes_with = |previous: &Previous| {
        run(&mapping(), previous, &changes(vec![with(&["w@example.test"])])).changed.contains(&id)
    };
    assert!(changes_with(&previous));
    previous.kept = [(id, vec!["sales@example.test".to_owned()])].into();
    assert!(!changes_with(&previous), "it was added here");
}

#[test]
fn who_shows_only_another_kind_of_key_is_still_the_same() {
    let text = |number: u8| format!("3c9dd8c1-{number}").into_bytes();
    let with = |number: u8, keys: Vec<Vec<u8>>| MappedEntry {
        key: keys[0].clone(),
        keys,
        ..user(number, &format!("u{number}"))
    };
    let people = |keys: &dyn Fn(u8) -> Vec<Vec<u8>>| {
        full((1..=20).map(|number| with(number, keys(number))).collect())
    };
    let first = run(&of_ldap(), &Previous::default(), &people(&|n| vec![key(n)]));
    let previous = Previous {
        accounts: first.wanted.into_iter().map(packed).collect(),
        ..Previous::default()
    };
    let after = run(&of_ldap(), &previous, &people(&|n| vec![text(n)]));
    assert!(after.new.is_empty() && after.disables.is_empty() && after.withheld.is_none());
    assert_eq!(after.changed.len(), 20);
    // A different key of the same kind identifies a different person.
    let other = run(&of_ldap(), &previous, &people(&|n| vec![text(n), key(n + 100)]));
    assert!(other.withheld.is_some() && other.changed.is_empty(), "{other:?}");
}

#[test]
fn a_successor_of_the_same_name_does_not_get_the_mailbox() {
    let anna = |number: &str| MappedEntry {
        key: number.into(),
        keys: vec![number.into()],
        ..user(1, "anna")
    };
    let first = run(&of_ldap(), &Previous::default(), &full(vec![anna("999")]));
    let previous = Previous {
        accounts: first.wanted.into_iter().map(packed).collect(),
        ..Previous::default()
    };
    let id = previous.accounts[0].id();
    let successor = run(&of_ldap(), &previous, &full(vec![anna("1000")]));
    assert!(!successor.changed.contains(&id) && successor.withheld.is_some(), "{successor:?}");
}

const BOSS: &str = "boss@example.test";

fn listing(mut entry: MappedEntry, address: &str, kind: AddressKind) -> MappedEntry {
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
            let stale = listing(user(1, "stale"), spelling, weak);
            let chief = listing(user(2, "chief"), BOSS, strong);
            for entries in [vec![stale.clone(), chief.clone()], vec![chief, stale]] {
                let plan = run(&mapping, &Previous::default(), &full(entries));
                assert_eq!(named(&plan, "chief").addresses, [BOSS]);
                assert!(named(&plan, "stale").addresses.is_empty(), "{weak:?} {strong:?}");
                assert!(plan.warnings[0].contains("CN=stale"), "{:?}", plan.warnings);
            }
        }
    }
    // The state machine decides these cases, so the plan must keep the address.
    let disabled = change(user(2, "chief"), |user| user.disabled = true);
    for (other, kind) in
        [(user(2, "chief"), Secondary), (disabled, Primary), (group(2, "board", &[]), Primary)]
    {
        let entries = vec![listing(user(1, "stale"), BOSS, Secondary), listing(other, BOSS, kind)];
        let plan = run(&mapping, &Previous::default(), &full(entries));
        assert_eq!(named(&plan, "stale").addresses, [BOSS]);
    }
}

#[test]
fn an_incremental_sync_asks_for_the_accounts_that_compete_for_an_address() {
    let stale = || listing(user(1, "stale"), BOSS, AddressKind::Plain);
    let chief = || listing(user(2, "chief"), BOSS, AddressKind::Primary);
    let planned = |previous: &Previous, reading: &Reading| {
        plan(&mapping(), previous, reading, &mut || AccountId(posthouse_directory::fresh_id()))
    };
    let after = |entries| {
        let plan = planned(&Previous::default(), &full(entries));
        let pack = |account: Account| PersonEntry::new(account.clone(), &account.addresses);
        Previous {
            accounts: plan.changed.iter().map(pack).collect(),
            said: plan.mail.into_iter().map(|mail| (mail.account, mail.said)).collect(),
            ..Previous::default()
        }
    };
    let rivals = |previous: &Previous, reading| -> Vec<Vec<u8>> {
        planned(previous, &reading).rivals.into_iter().map(|rival| rival.key).collect()
    };
    assert_eq!(rivals(&after(vec![stale()]), changes(vec![chief()])), [key(1)]);
    assert_eq!(rivals(&after(vec![chief()]), changes(vec![stale()])), [key(2)]);
    let both = after(vec![stale(), chief(), user(3, "carl")]);
    assert_eq!(rivals(&both, changes(vec![user(2, "chief")])), [key(1)], "the address is free");
    assert_eq!(rivals(&both, Reading { deleted: vec![key(2)], ..Reading::default() }), [key(1)]);
    assert!(rivals(&both, changes(vec![user(3, "carl")])).is_empty());
    assert!(rivals(&both, changes(vec![stale(), chief()])).is_empty());
}

#[test]
fn an_unchanged_account_gets_its_missing_sid() {
    let sid = posthouse_directory::Sid::from_bytes(b"\x01\x01\0\0\0\0\0\x05\x07\0\0\0");
    let previous = known(vec![user(1, "anna")]);
    let reading = changes(vec![change(user(1, "anna"), |user| user.sid = sid.clone())]);
    let plan = plan(&mapping(), &previous, &reading, &mut AccountId::default);
    assert!(plan.changed.is_empty() && sid.is_some());
    assert_eq!(plan.mail[0].said.sid, sid);
}
