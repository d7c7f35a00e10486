use super::*;
use crate::{Change, Feature, testing::SOURCE};

#[test]
fn site_rules_of_earlier_releases_keep_their_text_and_need_no_feature() {
    let text = concat!(
        r#"{"default_site":null,"rules":[{"condition":{"organisational_unit":"DC=a"},"site":"hq"},"#,
        r#"{"condition":{"attribute":{"attribute":"custom","pattern":"x*"}},"site":"far"}]}"#,
    );
    let rules: AccountRules = serde_json::from_str(text).unwrap();
    assert_eq!(serde_json::to_string(&rules).unwrap(), text);
    assert_eq!(Change::put(SOURCE, &rules).required_feature(), None);
}

#[test]
fn everything_else_needs_the_feature() {
    let site = AccountRule::for_site(RuleCondition::OrganisationalUnit("DC=a".into()), "hq");
    let title = RuleCondition::Attribute { attribute: RuleAttribute::Title, pattern: "*".into() };
    let id = UnitId { attribute: "entryuuid".into(), value: "1".into() };
    for rule in [
        AccountRule { unit: Some(TrackedUnit { id, former_names: Vec::new() }), ..site.clone() },
        AccountRule::for_site(RuleCondition::Everyone, "hq"),
        AccountRule::for_site(title, "hq"),
        AccountRule { name: "Sales".into(), ..site.clone() },
        AccountRule { domain: Some(RuleDomain::OfPrimaryAddress), ..site.clone() },
        AccountRule { site: None, ..site },
    ] {
        let rules = AccountRules { default_site: None, rules: vec![rule] };
        let feature = Change::put(SOURCE, &rules).required_feature();
        assert_eq!(feature, Some(Feature::AccountRules), "{rules:?}");
    }
}

#[test]
fn patterns_transliterate_names() {
    for (pattern, given, surname, expected) in [
        ("{given}.{surname}", "Jörg", "Weiß", Some("joerg.weiss")),
        ("{given}.{surname}", "Jo\u{308}rg", "MÜLLER", Some("joerg.mueller")),
        ("{given}.{surname}", "Zoë Anne", "O’Brien", Some("zoe-anne.obrien")),
        ("{given}.{surname}", "Łukasz", "St. John", Some("lukasz.st-john")),
        ("{given}.{surname}", "Иван", "Петров", Some("ivan.petrov")),
        ("{g}{surname}", "Özlem", "van der Berg", Some("ovan-der-berg")),
        ("{given:3}.{s}", "Jo Ann", "Berg", Some("jo.b")),
        ("Sales-{name}", "", "", Some("sales-a_b")),
        ("{given}.{surname}", " ", "Berg", None),
        ("{given:0}x", "Anna", "Berg", None),
        ("{givenName}", "Anna", "Berg", None),
        ("{given", "Anna", "Berg", None),
        ("{given}*", "Anna", "Berg", None),
    ] {
        let expanded = NameParts { name: "a_b", given, surname }.expand(pattern);
        assert_eq!(expanded.as_deref(), expected, "{pattern} {given}");
    }
}

#[test]
fn nested_and_cyclic_groups_are_expanded() {
    use std::collections::{HashMap, HashSet};

    use crate::testing::id;

    let groups = HashMap::from([(1, vec![2, 10]), (2, vec![11]), (3, vec![4]), (4, vec![3, 12])]);
    let direct =
        |group: AccountId| Some(groups.get(&group.0.as_u128())?.iter().copied().map(id).collect());
    for (group, expected) in [(1, &[2, 10, 11][..]), (2, &[11]), (3, &[3, 4, 12]), (9, &[])] {
        let expected: HashSet<_> = expected.iter().copied().map(id).collect();
        assert_eq!(nested_members(id(group), direct), expected, "{group}");
    }
}
