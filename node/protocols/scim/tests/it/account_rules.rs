//! Tests that the account rules have been applied when a request is answered.

use posthouse_cluster::LEVEL;
use posthouse_directory::{
    AccountRule, AccountRules, AddressPattern, Change, DomainId, RuleCondition, RuleDomain, new_id,
};
use serde_json::json;

use crate::support::{Fixture, account_id};

#[tokio::test]
async fn user_gets_the_address_and_domain_of_the_rules() {
    let (fixture, client) = Fixture::start().await;
    fixture.change(Change::SetLevel(LEVEL)).await;
    let branch = DomainId(new_id());
    fixture.add_domain(branch, "branch.test").await;
    let group = client.create("Groups", json!({"displayName": "Branch"})).await;
    let members = AccountRule {
        condition: RuleCondition::Group(account_id(&group)),
        domain: Some(RuleDomain::Fixed(branch)),
        ..AccountRule::default()
    };
    let addresses = vec![AddressPattern { local: "mail-{name}".into(), domain: None }];
    let rules = vec![members, AccountRule { addresses, ..AccountRule::default() }];
    fixture.change(Change::put(client.source, &AccountRules { default_site: None, rules })).await;

    let anna = client.add_user("anna").await;
    assert!(fixture.directory.is_address_of(account_id(&anna), "mail-anna@example.test"));
    assert_eq!(client.add_member(&group, &anna).await, 200);
    assert_eq!(fixture.account(&anna).domain, branch);
    assert!(fixture.directory.is_address_of(account_id(&anna), "mail-anna@branch.test"));
}
