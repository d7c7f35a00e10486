//! Tests sorting, virtual list views, matched values, ranged retrieval and limits from a client's
//! side.

use ldap3::{Ldap, ResultEntry, Scope, SearchEntry, controls::RawControl};
use posthouse_directory::{AccountKind, Person, ResourceInfo, ResourceKind, User, key};
use posthouse_testkit::eventually;

use crate::support;
use crate::support::{TestServer, bind_as, bind_as_anna, element, integer};

const BASE: &str = "dc=example,dc=test";
const PAGED: &str = "1.2.840.113556.1.4.319";
const SORT: &str = "1.2.840.113556.1.4.473";
const VLV: &str = "2.16.840.1.113730.3.4.9";
const VLV_RESULT: &str = "2.16.840.1.113730.3.4.10";
const MATCHED_VALUES: &str = "1.2.826.0.1.3344810.2.3";

fn control(oid: &str, value: Vec<u8>) -> RawControl {
    RawControl { ctype: oid.into(), crit: true, val: Some(value) }
}

/// Builds a sort control for one attribute. An empty `rule` omits the ordering rule.
fn sort(attribute: &str, rule: &str, reverse: bool) -> RawControl {
    let mut key = element(0x04, attribute.as_bytes());
    if !rule.is_empty() {
        key.extend(element(0x80, rule.as_bytes()));
    }
    if reverse {
        key.extend(element(0x81, &[0xFF]));
    }
    control(SORT, element(0x30, &element(0x30, &key)))
}

fn vlv(before: u8, after: u8, target: Vec<u8>) -> RawControl {
    control(VLV, element(0x30, &[integer(before), integer(after), target].concat()))
}

fn offset(offset: u8, count: u8) -> Vec<u8> {
    element(0xA0, &[integer(offset), integer(count)].concat())
}

/// Returns the display names, the result code and the value of the response control with this OID.
async fn search(
    ldap: &mut Ldap,
    filter: &str,
    controls: Vec<RawControl>,
    oid: &str,
) -> (Vec<String>, u32, Vec<u8>) {
    let search = ldap.with_controls(controls);
    let found = search.search(BASE, Scope::Subtree, filter, vec!["cn"]).await.unwrap();
    let name = |entry: ResultEntry| SearchEntry::construct(entry).attrs["cn"][0].clone();
    let raw = found.1.ctrls.iter().map(|control| &control.1);
    let value = raw.filter(|raw| raw.ctype == oid).find_map(|raw| raw.val.clone());
    (found.0.into_iter().map(name).collect(), found.1.rc, value.unwrap_or_default())
}

async fn add(server: &TestServer, names: &[&str]) {
    for display_name in names {
        let person = Person { title: "listed".into(), ..Person::default() };
        let user = AccountKind::User(User { person, ..User::default() });
        let name = posthouse_directory::new_id().to_string();
        server.put_account(support::account(server.domain, &name, display_name, user)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_are_sorted_by_language() {
    let server = TestServer::start().await;
    add(&server, &["Zorn", "Ärger", "adam", "Öhman", "Albert", "Ole"]).await;
    let mut ldap = bind_as_anna(&server).await;
    let common = "adam Albert Ärger Öhman Ole Zorn";
    let swedish = "adam Albert Ole Zorn Ärger Öhman";
    let backwards = "Zorn Ole Öhman Ärger Albert adam";
    for (setting, key, want) in [
        ("", sort("cn", "", false), common),
        ("", sort("CN", "caseIgnoreOrderingMatch", true), backwards),
        ("", sort("cn", "1.2.840.113556.1.4.1594", false), swedish),
        ("", sort("displayName", "sv", false), swedish),
        ("sv", sort("cn", "", false), swedish),
        ("sv", sort("cn", "1.2.840.113556.1.4.1499", false), common),
        ("not a language", sort("cn", "", false), common),
    ] {
        server.set(key::LDAP_SORT_LANGUAGE, &format!("{setting:?}")).await;
        let (names, code, _) = search(&mut ldap, "(title=listed)", vec![key.clone()], "").await;
        assert_eq!((names.join(" "), code), (want.to_owned(), 0), "{setting} {key:?}");
    }
    // An unusable sort key fails the search if the control is critical. Otherwise the results are
    // unsorted, and the response control reports why.
    for (attribute, rule, code) in
        [("shoeSize", "", 16), ("cn", "1.2.3.4", 18), ("mobile", "sv", 18), ("member", "", 18)]
    {
        let mut key = sort(attribute, rule, false);
        let result = "1.2.840.113556.1.4.474";
        let (names, rc, value) =
            search(&mut ldap, "(title=listed)", vec![key.clone()], result).await;
        assert_eq!((names.len(), rc, value[4]), (0, 12, code), "{attribute} {rule}");
        key.crit = false;
        let (names, rc, value) = search(&mut ldap, "(title=listed)", vec![key], result).await;
        assert_eq!((names.len(), rc, value[4]), (6, 0, code), "{attribute} {rule}");
    }
}

/// Outlook uses VLV to scroll through an address book and to jump to typed text.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vlv_supports_offsets_and_typedown() {
    let server = TestServer::start().await;
    let names = ["Adam", "Berta", "Cäsar", "Dora", "Emil", "Friedrich", "Gustav", "Heinrich"];
    add(&server, &names).await;
    let mut ldap = bind_as_anna(&server).await;
    let value = |text: &str| element(0x81, text.as_bytes());
    for (what, target, names, position) in [
        ("the beginning", vlv(0, 2, offset(1, 0)), "Adam Berta Cäsar", 1),
        ("the middle", vlv(1, 1, offset(4, 8)), "Cäsar Dora Emil", 4),
        ("the end", vlv(2, 9, offset(8, 8)), "Friedrich Gustav Heinrich", 8),
        ("a guess of 100", vlv(0, 0, offset(50, 100)), "Dora", 4),
        ("beyond the end", vlv(1, 0, offset(99, 0)), "Heinrich", 9),
        ("typed e", vlv(0, 1, value("e")), "Emil Friedrich", 5),
        ("typed CASAR", vlv(1, 0, value("CÄSAR")), "Berta Cäsar", 3),
        ("typed z", vlv(1, 3, value("z")), "Heinrich", 9),
    ] {
        let controls = vec![sort("cn", "", false), target];
        let found = search(&mut ldap, "(title=listed)", controls, VLV_RESULT).await;
        let result = element(0x30, &[integer(position), integer(8), element(0x0A, &[0])].concat());
        assert_eq!(found, (names.split(' ').map(str::to_owned).collect(), 0, result), "{what}");
    }
    // In reverse order, the first entry at or after "e" is Dora.
    let controls = vec![sort("cn", "", true), vlv(0, 1, value("e"))];
    let (names, ..) = search(&mut ldap, "(title=listed)", controls, "").await;
    assert_eq!(names.join(" "), "Dora Cäsar");

    for (what, controls, result) in [
        ("no sort control", vec![vlv(0, 1, offset(1, 0))], 60),
        ("position 0", vec![sort("cn", "", false), vlv(0, 1, offset(0, 0))], 61),
        ("no such attribute", vec![sort("x", "", false), vlv(0, 1, offset(1, 0))], 18),
    ] {
        let (names, code, value) = search(&mut ldap, "(cn=*)", controls, VLV_RESULT).await;
        assert_eq!((names.len(), code, value.last()), (0, 76, Some(&result)), "{what}");
    }
    // A directory change invalidates the cached list.
    add(&server, &["Anton"]).await;
    let controls = vec![sort("cn", "", false), vlv(0, 1, offset(1, 0))];
    let (names, ..) = search(&mut ldap, "(title=listed)", controls, "").await;
    assert_eq!(names.join(" "), "Adam Anton");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paging_evicts_vlv_lists_and_is_limited_per_user() {
    let server = TestServer::with_context(|context| context.with_pool_size(40)).await;
    let names: Vec<String> = (0..38).map(|number| format!("P{number}")).collect();
    add(&server, &names.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let password = Some(server.auth.hash_password(support::PASSWORD).await);
    let user = AccountKind::User(User { password, ..User::default() });
    server.put_account(support::account(server.domain, "carl", "Carl", user)).await;
    let (mut anna, mut again) = (bind_as_anna(&server).await, bind_as_anna(&server).await);
    let mut carl = bind_as(&server, "carl").await;
    let controls = vec![sort("cn", "", false), vlv(0, 1, offset(1, 0))];
    assert_eq!(search(&mut anna, "(title=listed)", controls, "").await.1, 0);
    // Four entries remain after the first page, which is nearly one user's share. They fit only if
    // the cached list is evicted.
    let cookie = element(0x04, b"");
    let page = control(PAGED, element(0x30, &[integer(34), cookie].concat()));
    for (who, ldap, want) in
        [("anna", &mut anna, 0), ("anna again", &mut again, 51), ("carl", &mut carl, 0)]
    {
        let (_, code, _) = search(ldap, "(title=listed)", vec![page.clone()], "").await;
        assert_eq!(code, want, "{who}");
    }
    drop(anna);
    let code = async || search(&mut again, "(title=listed)", vec![page.clone()], "").await.1;
    eventually("the release of the closed connection's results", code, |code| *code == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn matched_values_control_filters_values() {
    let server = TestServer::start().await;
    let mut ldap = bind_as_anna(&server).await;
    let equality = |name: &str, value: &str| {
        let parts = [element(0x04, name.as_bytes()), element(0x04, value.as_bytes())];
        element(0xA3, &parts.concat())
    };
    let bob = "uid=bob,ou=people,dc=example,dc=test";
    for (what, filter, items, attribute, want) in [
        ("mail", "(uid=anna)", equality("mail", "anna@example.test"), "mail", "anna@example.test"),
        ("another", "(uid=anna)", equality("sn", "x"), "mail", ""),
        ("present", "(uid=bob)", element(0x87, b"mail"), "mail", "bob@example.test"),
        ("member", "(cn=the team)", equality("member", bob), "member", bob),
        ("memberUid", "(cn=the team)", equality("memberUid", "bob"), "memberUid", "bob"),
    ] {
        let controls = vec![control(MATCHED_VALUES, element(0x30, &items))];
        let search = ldap.with_controls(controls);
        let found =
            search.search(BASE, Scope::Subtree, filter, vec![attribute, "cn"]).await.unwrap();
        let entry = SearchEntry::construct(found.0.into_iter().next().unwrap());
        let values = entry.attrs.get(attribute).cloned().unwrap_or_default();
        assert_eq!((values.join(" "), found.1.rc), (want.to_owned(), 0), "{what}");
        assert!(!entry.attrs.contains_key("cn"), "{what}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_of_large_groups_come_in_ranges() {
    let server = TestServer::start().await;
    let mut changes = Vec::new();
    let mut members = Vec::new();
    for n in 0..5_003 {
        let user = AccountKind::User(User::default());
        let account = support::account(server.domain, &format!("m{n}"), "Member", user);
        members.push(account.id);
        changes.push(posthouse_directory::Change::PutAccount(Box::new(account)));
    }
    let group = posthouse_directory::GroupInfo { members, ..Default::default() };
    let group =
        support::account(server.domain, "everybody", "Everybody", AccountKind::Group(group));
    changes.push(posthouse_directory::Change::PutAccount(Box::new(group)));
    for some in changes.chunks(500) {
        let all = posthouse_directory::Change::All(some.to_vec());
        server.change(all).await;
    }
    let mut ldap = bind_as_anna(&server).await;
    let mut get = async |attribute: &str| {
        let base = "cn=everybody,ou=groups,dc=example,dc=test";
        let found = ldap.search(base, Scope::Base, "(cn=*)", vec![attribute]).await.unwrap().0;
        let entry = SearchEntry::construct(found.into_iter().next().unwrap());
        entry.attrs.into_iter().map(|(name, values)| (name, values.len())).next()
    };
    assert_eq!(get("member").await, Some(("member;range=0-4999".into(), 5_000)));
    assert_eq!(get("member;range=5000-*").await, Some(("member;range=5000-*".into(), 3)));
    assert_eq!(
        get("memberUid;range=4999-5000").await,
        Some(("memberUid;range=4999-5000".into(), 2))
    );
    assert_eq!(get("member;range=9000-*").await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rate_limits_apply_across_a_users_connections() {
    let server = TestServer::start().await;
    add(&server, &["A", "B", "C", "D", "E"]).await;
    server.set(key::LDAP_USER_ENTRIES, "8").await;
    let mut ldap = bind_as_anna(&server).await;
    let mut other = bind_as_anna(&server).await;
    let filter = "(title=listed)";
    assert_eq!(search(&mut ldap, filter, vec![], "").await.0.len(), 5);
    let (names, code, _) = search(&mut other, filter, vec![], "").await;
    assert_eq!((names.len(), code), (3, 11), "the same user on another connection");
    let (names, code, _) = search(&mut ldap, "(uid=bob)", vec![], "").await;
    assert_eq!((names.len(), code), (0, 11));
    let compared = ldap.compare("uid=bob,ou=people,dc=example,dc=test", "cn", "x").await.unwrap();
    assert_eq!(compared.0.rc, 11);
    let root = ldap.search("", Scope::Base, "(objectClass=*)", vec!["*"]).await.unwrap();
    assert_eq!(root.1.rc, 11, "the limit covers all searches after bind");

    server.set(key::LDAP_USER_ENTRIES, "0").await;
    server.set(key::LDAP_USER_SEARCHES, "8").await;
    let mut codes = Vec::new();
    for _ in 0..8 {
        codes.push(search(&mut ldap, "(uid=bob)", vec![], "").await.1);
    }
    assert_eq!((codes.first(), codes.last()), (Some(&0), Some(&11)), "{codes:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_and_equipment_are_searchable() {
    let server = TestServer::start().await;
    let resource = |kind, position: &str| {
        AccountKind::Resource(ResourceInfo {
            kind,
            place: position.into(),
            ..ResourceInfo::default()
        })
    };
    let room = resource(ResourceKind::Room, "2nd floor");
    server.put_account(support::account(server.domain, "aquarium", "The Aquarium", room)).await;
    let van = resource(ResourceKind::Equipment, "garage");
    server.put_account(support::account(server.domain, "van", "Van", van)).await;
    let mut hidden =
        support::account(server.domain, "lair", "Lair", resource(ResourceKind::Room, ""));
    hidden.published = false;
    server.put_account(hidden).await;
    let mut ldap = bind_as_anna(&server).await;
    for (base, filter, want) in [
        ("", "(objectClass=room)", "The Aquarium"),
        ("ou=resources,dc=example,dc=test", "(cn=*)", "The Aquarium Van"),
        ("ou=people,dc=example,dc=test", "(cn=van)", ""),
        ("", "(cn=*quari*)", "The Aquarium"),
        ("", "(&(objectClass=device)(physicalDeliveryOfficeName=garage))", "Van"),
        ("cn=van,ou=resources,dc=example,dc=test", "(objectClass=*)", "Van"),
        ("", "(cn=lair)", ""),
    ] {
        let found = ldap.search(base, Scope::Subtree, filter, vec!["displayName"]).await.unwrap().0;
        let entries = found.into_iter().map(SearchEntry::construct);
        let mut names: Vec<String> =
            entries.filter_map(|entry| entry.attrs.get("displayName")?.first().cloned()).collect();
        names.sort();
        assert_eq!(names.join(" "), want, "{base} {filter}");
    }
}
