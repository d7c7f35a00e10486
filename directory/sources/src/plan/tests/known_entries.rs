//! Tests the entries that the cluster knows although the source has no account for them.

use super::*;

fn members(plan: &DecodedPlan) -> Vec<AccountId> {
    let of_group = |account: &Account| match &account.kind {
        AccountKind::Group(group) => group.members.clone(),
        _ => Vec::new(),
    };
    plan.accounts.iter().flat_map(of_group).collect()
}

#[test]
fn new_connection_finds_the_accounts_of_the_same_entries_only() {
    let disconnected = known(vec![user(1, "anna"), user(2, "ben"), user(3, "carl")]).accounts;
    let anna = disconnected[0].id();
    let entries = KnownEntries { disconnected, ..KnownEntries::default() };
    let previous = KnownAccounts { entries, ..KnownAccounts::default() };
    let foreign = MappedEntry { dn: "CN=carl,DC=y".into(), ..user(3, "carl") };
    let read = full(vec![user(1, "renamed"), user(9, "ben"), foreign, group(5, "team", &[1])]);
    let config = PlanConfig { source: SourceId(Uuid::from_u128(99)), ..mapping() };
    let mut next = 0;
    let plan = plan_sync(&config, &previous, &read, &mut || {
        next += 1;
        AccountId(Uuid::from_u128(next))
    });
    assert_eq!((plan.mapped[0], plan.new.len(), plan.changed.len()), (anna, 3, 4));
    assert!(!plan.new.contains(&anna));
}

#[test]
fn former_entry_gets_no_account_and_stands_for_its_account_in_groups() {
    let local = AccountId(Uuid::from_u128(7));
    let former = HashMap::from([(key(1), (local, "CN=anna,DC=x".to_owned()))]);
    for entries in [
        KnownEntries { unlinked: former.clone(), ..KnownEntries::default() },
        KnownEntries { unlinked_earlier: former.clone(), ..KnownEntries::default() },
    ] {
        let previous = KnownAccounts { entries, ..KnownAccounts::default() };
        let team = || group(5, "team", &[1]);
        for read in [full(vec![user(1, "anna"), team()]), incremental(vec![team()])] {
            let plan = run(&mapping(), &previous, &read);
            assert_eq!((plan.new.len(), members(&plan)), (1, vec![local]));
        }
    }
}

#[test]
fn groups_of_a_deleted_former_entry_are_read_again() {
    let mut previous = known(vec![user(1, "anna"), group(5, "with", &[1]), group(6, "not", &[])]);
    let anna = previous.accounts.remove(0).id();
    previous.entries.unlinked.insert(key(1), (anna, "CN=anna,DC=x".to_owned()));
    let read = ReadResult { deleted: vec![key(1)], ..ReadResult::default() };
    let plan = plan_sync(&mapping(), &previous, &read, &mut || anna);
    assert_eq!(Vec::from_iter(plan.competitors.into_iter().map(|group| group.key)), [key(5)]);
}
