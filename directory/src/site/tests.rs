use posthouse_cluster::LEVEL;
use uuid::Uuid;

use super::*;
use crate::{
    Account, AccountKind, AccountOrigin, AccountRule, AccountRules, Change, MembershipState,
    NodeInfo, Person, ResourceInfo, RuleAttribute, RuleCondition, SourceAttributes, StoreId,
    StoreInfo, User,
    testing::{SOURCE, TestDirectory, account, group, id, mapped, user},
};

const ANNA: u128 = 10;

/// Creates a cluster in which node `n` is in the `n`th site and has the only replica of store `n`.
fn cluster(sites: &[&str]) -> TestDirectory {
    let mut fixture = TestDirectory::new();
    for (id, site) in (1..).zip(sites) {
        fixture.ok(Change::PutNode(NodeInfo {
            id,
            host: format!("n{id}.example.test"),
            site: (*site).to_owned(),
            level: LEVEL,
            key: vec![id as u8; 32],
            ..NodeInfo::default()
        }));
        let store =
            StoreInfo { id: StoreId(id), home: id, replicas: vec![id], ..Default::default() };
        fixture.ok(Change::PutStore(store));
    }
    fixture
}

fn placer(fixture: &TestDirectory) -> MailboxPlacer {
    MailboxPlacer::new(&fixture.shared.index.read())
}

fn rules(default_site: Option<&str>, rules: &[(RuleCondition, &str)]) -> AccountRules {
    let rules = rules.iter().cloned();
    AccountRules {
        default_site: default_site.map(str::to_owned),
        rules: rules.map(|(condition, site)| AccountRule::for_site(condition, site)).collect(),
    }
}

fn unit(dn: &str) -> RuleCondition {
    RuleCondition::OrganisationalUnit(dn.into())
}

fn attribute(attribute: RuleAttribute, pattern: &str) -> RuleCondition {
    RuleCondition::Attribute { attribute, pattern: pattern.into() }
}

fn anna() -> Account {
    let person = Person {
        office: "Hamburg  Süd".into(),
        department: "Sales".into(),
        title: "Head of Sales".into(),
        postal_address: "Kai 1\n20457 Hamburg\nGermany".into(),
        ..Person::default()
    };
    let dn = r"CN=Berg\, Anna,OU=Sales,OU=Hamburg,DC=ad,DC=test".into();
    Account {
        origin: AccountOrigin::Mapped { source: SOURCE, key: vec![1], dn },
        ..account(ANNA, "anna", AccountKind::User(User { person, ..User::default() }))
    }
}

fn subject(account: &Account) -> RuleSubject<'_> {
    RuleSubject { account, groups: &[], site_attribute: "" }
}

#[test]
fn conditions_match_units_groups_and_attributes() {
    use RuleAttribute::{Company, Custom, Department, Office, PostalAddress, Title};
    let anna = anna();
    let info = ResourceInfo { place: "Hamburg Süd".into(), ..ResourceInfo::default() };
    let room = mapped(account(11, "room", AccountKind::Resource(info)), 2);
    for (condition, matches_anna, matches_room) in [
        (unit("OU=Sales,OU=Hamburg,DC=ad,DC=test"), true, false),
        (unit("ou=HAMBURG, dc=ad, dc=test"), true, false),
        (unit("OU=Sales,DC=ad,DC=test"), false, false),
        (unit("OU=burg,DC=ad,DC=test"), false, false),
        (unit("OU=Hamburg"), false, false),
        (unit("Hamburg"), false, false),
        (unit(""), false, false),
        (RuleCondition::Group(id(20)), true, false),
        (RuleCondition::Group(id(21)), false, false),
        (attribute(Office, "hamburg SÜD"), true, true),
        (attribute(Office, "Hamburg"), false, false),
        (attribute(Office, "Hamburg*"), true, true),
        (attribute(Department, "sales"), true, false),
        (attribute(Company, "*"), false, false),
        (attribute(PostalAddress, "* 20??? *"), true, false),
        (attribute(Custom, "ham"), true, false),
        (attribute(Title, "head of *"), true, false),
        (RuleCondition::Everyone, true, true),
    ] {
        let of_anna = RuleSubject { account: &anna, groups: &[id(20)], site_attribute: "HAM" };
        let rules = RuleSet::from(rules(None, &[(condition, "hq")]));
        assert_eq!(rules.site_of(of_anna).is_some(), matches_anna, "{rules:?}");
        assert_eq!(rules.site_of(subject(&room)).is_some(), matches_room, "{rules:?}");
    }
}

#[test]
fn own_site_precedes_first_matching_rule_and_default() {
    let mut fixture = cluster(&["hq"]);
    fixture.put(anna());
    fixture.put(group(20, "inner", &[], &[ANNA]));
    fixture.put(group(21, "outer", &[], &[20]));
    let attributes = SourceAttributes { site_attribute: "HAM".into(), ..Default::default() };
    fixture.ok(attributes.set(id(ANNA)));
    let miss = (unit("DC=other"), "a");
    let nested = (RuleCondition::Group(id(21)), "b");
    let custom = (attribute(RuleAttribute::Custom, "HAM"), "c");
    for (own, rules, expected) in [
        (None, rules(None, std::slice::from_ref(&miss)), None),
        (None, rules(Some("d"), std::slice::from_ref(&miss)), Some(("d", SiteReason::Default))),
        (
            None,
            rules(None, &[miss, nested.clone(), custom.clone()]),
            Some(("b", SiteReason::Rule(1))),
        ),
        (None, rules(Some("d"), &[custom, nested.clone()]), Some(("c", SiteReason::Rule(0)))),
        (Some("e"), rules(Some("d"), &[nested]), Some(("e", SiteReason::Account))),
    ] {
        let own = own.map(|site: &str| AccountSite { site: site.into() });
        fixture.ok(Change::put_or_remove(id(ANNA), own.as_ref()));
        let rules = RuleSet::from(rules);
        let found = fixture.shared.index.read().site_under(&anna(), &rules);
        let expected = expected.map(|(site, reason)| SiteAssignment { site: site.into(), reason });
        assert_eq!(found, expected, "{rules:?}");
    }
}

#[test]
fn new_mailboxes_are_spread_over_the_stores_of_one_site() {
    let fixture = cluster(&["hq", "branch", "hq", "branch"]);
    let anna = anna();
    for (rules, expected) in [
        (rules(None, &[]), [1, 3, 1]),
        (rules(Some("branch"), &[]), [2, 4, 2]),
        (rules(Some("hq"), &[(unit("DC=test"), "branch")]), [2, 4, 2]),
        (rules(Some("branch"), &[(unit("DC=test"), "closed")]), [2, 4, 2]),
        (rules(Some("closed"), &[]), [1, 3, 1]),
    ] {
        let (rules, mut placer) = (RuleSet::from(rules), placer(&fixture));
        let stores = [(); 3].map(|()| placer.place_mapped(&rules, subject(&anna)).unwrap().0);
        assert_eq!(stores, expected, "{rules:?}");
    }
}

#[test]
fn stores_that_are_going_away_get_no_mailboxes() {
    let drain = |node| Change::SetNodeState { node, state: MembershipState::Draining };
    for (change, main_site, store_at_hq) in [
        (Change::RetireStore(StoreId(1)), "hq", Some(3)),
        (drain(1), "hq", Some(3)),
        (Change::RemoveNode { id: 1, force: false }, "hq", Some(3)),
        (Change::All(vec![drain(1), drain(3)]), "branch", None),
    ] {
        let mut fixture = cluster(&["hq", "branch", "hq"]);
        fixture.ok(change.clone());
        let mut placer = placer(&fixture);
        assert_eq!(placer.main_site(), Some(main_site), "{change:?}");
        assert_eq!(placer.place_in("hq"), store_at_hq.map(StoreId), "{change:?}");
    }
}

#[test]
fn mailboxes_of_a_lost_store_stay_in_its_site() {
    let mut fixture = cluster(&["hq", "branch", "hq"]);
    fixture.put(user(ANNA, "anna", &[]));
    let store = |fixture: &TestDirectory| fixture.account(id(ANNA)).user().unwrap().store;
    assert_eq!(store(&fixture), Some(StoreId(1)));
    fixture.ok(Change::RemoveNode { id: 1, force: true });
    assert_eq!(store(&fixture), Some(StoreId(3)));
}

#[test]
fn references_follow_the_last_node_of_a_site() {
    let mut fixture = cluster(&["hq", "old", "old"]);
    let template = Uuid::from_u128(9).into_bytes().to_vec();
    let template_with = |site: &str| format!(r#"{{"name":"old","site":"{site}"}}"#);
    let rules_with = |site| rules(Some(site), &[(unit("DC=a"), "hq"), (unit("DC=b"), site)]);
    fixture.put(anna());
    fixture.ok(Change::put(id(ANNA), &AccountSite { site: "old".into() }));
    fixture.ok(Change::put(SOURCE, &rules_with("old")));
    let space = DocumentSpace::Template;
    fixture.ok(Change::PutDocument {
        space,
        key: template.clone(),
        value: Some(template_with("old")),
    });
    for (node, expected) in [(2, "old"), (3, "new")] {
        fixture.ok(Change::SetSite { node, site: "new".into() });
        let index = fixture.shared.index.read();
        assert_eq!(index.get(id(ANNA)), Ok(Some(AccountSite { site: expected.into() })));
        assert_eq!(index.get(SOURCE), Ok(Some(rules_with(expected))));
        assert_eq!(*index.document(space, &template).unwrap(), *template_with(expected));
    }
}
