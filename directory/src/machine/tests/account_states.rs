//! Tests that neither a source nor an administrator can undo what the other has disabled.

use crate::{
    Account, AccountState, Change, DocumentSpace, SourceKind, SourceSpec, SourceState, SyncBatch,
    testing::{SOURCE, TestDirectory, id, mapped, source, user},
};

#[derive(Clone, Copy, Debug)]
enum Step {
    Reports(SourceState),
    Removes,
    Disable,
    Enable,
    /// Enables the account as part of an edit.
    EnableByEdit,
    Disconnect,
    Upgrade,
}

fn left() -> AccountState {
    AccountState::Disabled("left".into())
}

fn run(kind: SourceKind, level: u32, steps: &[Step], resource: Option<&str>) -> AccountState {
    let mut fixture = TestDirectory::at_level_1();
    fixture.ok(Change::SetLevel(level));
    fixture.ok(Change::PutSource(Box::new(SourceSpec { kind, ..source() })));
    let bob = |state| Account { state, ..mapped(user(20, "bob", &[]), 1) };
    let sync = |upserts, disables| {
        let batch = SyncBatch { source: SOURCE, upserts, disables, watermark: None, problem: None };
        Change::Sync(Box::new(batch))
    };
    fixture.ok(sync(vec![bob(AccountState::Enabled)], Vec::new()));
    let (key, value) = (id(20).0.as_bytes().to_vec(), resource.map(str::to_owned));
    fixture.ok(Change::PutDocument { space: DocumentSpace::ScimResource, key, value });
    for step in steps {
        fixture.ok(match step {
            Step::Reports(state) => sync(vec![bob(state.encode())], Vec::new()),
            Step::Removes => sync(Vec::new(), vec![(id(20), SourceState::Removed.reason().into())]),
            Step::Disable => Change::SetState { account: id(20), state: left() },
            Step::Enable => Change::SetState { account: id(20), state: AccountState::Enabled },
            Step::EnableByEdit => Change::PutAccount(Box::new(bob(AccountState::Enabled))),
            Step::Disconnect => Change::RemoveSource(SOURCE),
            Step::Upgrade => Change::SetLevel(posthouse_cluster::LEVEL),
        });
    }
    fixture.account(id(20)).state
}

#[test]
fn account_is_enabled_only_if_both_sides_enable_it() {
    use SourceState::{Disabled, Disconnected, Enabled, Removed, Shared, Unknown};
    use Step::*;
    for (level, steps, expected) in [
        (68, &[Reports(Disabled), Enable][..], Disabled.encode()),
        (68, &[Reports(Disabled), EnableByEdit], Disabled.encode()),
        (68, &[Disable, Reports(Disabled), Enable], Disabled.encode()),
        (68, &[Disable, Removes, Enable], Removed.encode()),
        (68, &[Reports(Shared), Enable], Shared.encode()),
        (68, &[Reports(Shared), Disable], left()),
        (68, &[Reports(Disabled), Disable, Reports(Enabled)], left()),
        (68, &[Disable, Removes, Reports(Enabled)], left()),
        (68, &[Disable, Reports(Disabled), Reports(Enabled), Enable], Enabled.encode()),
        (68, &[Disable, Reports(Unknown), EnableByEdit], Enabled.encode()),
        (68, &[Disconnect], Disconnected.encode()),
        (68, &[Disconnect, Enable], Enabled.encode()),
        // Old logs give their old results.
        (67, &[Disable, Reports(Disabled), Enable], Enabled.encode()),
        // Accounts that were stored with one state.
        (67, &[Reports(Disabled), Upgrade, Enable], Disabled.encode()),
        (67, &[Disable, Reports(Disabled), Upgrade, Enable], Unknown.encode()),
        (67, &[Disable, Upgrade, Reports(Enabled)], left()),
        (67, &[Disable, Upgrade, Reports(Enabled), Enable], Enabled.encode()),
        (67, &[Disconnect, Upgrade, Enable], Enabled.encode()),
        (67, &[Disable, Disconnect, Upgrade], left()),
        (67, &[Disable, Disconnect, Upgrade, Enable], Enabled.encode()),
    ] {
        assert_eq!(run(SourceKind::ActiveDirectory, level, steps, None), expected, "{steps:?}");
    }
}

#[test]
fn upgrade_restores_the_state_that_a_scim_client_has_sent() {
    use Step::*;
    let (active, inactive) = (r#"{"attributes":{}}"#, r#"{"attributes":{"active":false}}"#);
    let disabled = SourceState::Disabled;
    for (steps, resource, expected) in [
        (&[Reports(disabled), Enable, Upgrade][..], Some(inactive), disabled.encode()),
        (&[Disable, Upgrade, Enable], Some(inactive), disabled.encode()),
        (&[Removes, Enable, Upgrade], None, SourceState::Removed.encode()),
        (&[Disable, Upgrade], Some(active), left()),
        (&[Disable, Upgrade, Enable], Some(active), AccountState::Enabled),
    ] {
        assert_eq!(run(SourceKind::Scim, 67, steps, resource), expected, "{steps:?}");
    }
}
