//! Tests which changes are events, and the queues of the channels.

use serde_json::json;
use uuid::Uuid;

use crate::{
    Account, AccountKind, AccountState, BackupEnd, Change, Delegate, DocumentSpace, DynamicGroup,
    Event, EventFact, EventQueue, Rights, SendAs, Share, ShareAccess, SourceState, SyncBatch,
    testing::{SOURCE, TestDirectory, admin, entry, group, id, user},
};

const CHANNEL: Uuid = Uuid::from_u128(900);
const KINDS: &[&str] = &[
    "account.created",
    "account.disabled",
    "account.enabled",
    "account.removed",
    "role.changed",
    "permission.changed",
    "backup.succeeded",
    "backup.failed",
];

fn document(space: DocumentSpace, key: Uuid, value: Option<String>) -> Change {
    Change::PutDocument { space, key: key.as_bytes().to_vec(), value }
}

fn subscribe(kinds: &[&str]) -> Change {
    document(DocumentSpace::AlertChannel, CHANNEL, Some(json!({"events": kinds}).to_string()))
}

fn put(account: Account) -> Change {
    Change::PutAccount(Box::new(account))
}

fn sync(upserts: Vec<Account>, removed: &[u128]) -> Change {
    let reason = SourceState::Removed.reason();
    let disables = removed.iter().map(|number| (id(*number), reason.to_owned())).collect();
    let batch = SyncBatch { source: SOURCE, upserts, disables, watermark: None, problem: None };
    Change::Sync(Box::new(batch))
}

fn queue(directory: &TestDirectory) -> EventQueue {
    directory.shared.index.read().get::<EventQueue>(CHANNEL).unwrap().unwrap_or_default()
}

fn describe(fact: &EventFact) -> String {
    let text = match fact {
        EventFact::AccountCreated { account, .. }
        | EventFact::AccountDisabled(account)
        | EventFact::AccountEnabled(account)
        | EventFact::AccountRemoved(account) => account.name.clone(),
        EventFact::RoleChanged { account, old, new } => format!("{} {old:?} {new:?}", account.name),
        EventFact::PermissionChanged(it) => {
            let owner = it.owner.as_ref().map_or("-", |owner| owner.name.as_str());
            format!("{} {:?} {:?} {owner}", it.account.name, it.action, it.permission)
        }
        EventFact::BackupEnded(end) => end.job.clone(),
    };
    format!("{} {}", fact.kind(), text.replace("@example.test", ""))
}

/// Describes and acknowledges the waiting events.
fn take(directory: &mut TestDirectory) -> Vec<String> {
    let EventQueue { delivered, last, .. } = queue(directory);
    let events = Vec::from_iter((delivered + 1..=last).map(|number| {
        let event = directory.shared.index.read().get::<Event>(Event::key(CHANNEL, number));
        describe(&event.unwrap().unwrap().fact)
    }));
    directory.ok(Change::AcknowledgeEvents { channel: CHANNEL, through: last });
    events
}

#[test]
fn each_change_gives_its_events() {
    use DocumentSpace::{ArchiveRight, Proxy};

    let mut directory = TestDirectory::new().with_source();
    directory.put(admin(9, "root"));
    directory.ok(subscribe(KINDS));
    let (anna, bob, team, admins) = (id(10), id(11), id(20), id(21));
    let state = |account, state| Change::SetState { account, state };
    let disabled = || AccountState::Disabled("left".into());
    let role = |account, rights| Change::SetRights { account, rights };
    let members = |add, remove| Change::EditMembers { group: team, add, remove };
    let mut admin_group = group(21, "admins", &[], &[20]);
    if let AccountKind::Group(group) = &mut admin_group.kind {
        group.rights = Rights::ReadOnly;
    }
    let grant = |space, json: Option<&str>| document(space, anna.0, json.map(str::to_owned));
    let delegate = Delegate { owner: bob, delegate: anna };
    let share = |folder| Share::set(bob, folder, anna, Some(ShareAccess::Read));
    let backup = |error: Option<&str>| {
        let error = error.map(str::to_owned);
        Change::EndBackup(BackupEnd { job: "nightly".into(), restore_point: None, error })
    };
    let table: Vec<(Change, &[&str])> = vec![
        (put(user(10, "anna", &[])), &["account.created anna"]),
        (put(user(10, "anna", &["a.smith"])), &[]),
        (state(anna, disabled()), &["account.disabled anna"]),
        (state(anna, AccountState::Disabled("again".into())), &[]),
        (state(anna, AccountState::Enabled), &["account.enabled anna"]),
        (Change::All(vec![put(user(12, "brief", &[])), Change::RemoveAccount(id(12))]), &[]),
        (sync(vec![entry(11, "bob", &[])], &[]), &["account.created bob"]),
        (sync(vec![entry(11, "bob", &[])], &[]), &[]),
        (sync(vec![], &[11]), &["account.disabled bob"]),
        (sync(vec![entry(11, "bob", &[])], &[]), &["account.enabled bob"]),
        (put(admin(13, "carl")), &["account.created carl", "role.changed carl None Full"]),
        (role(id(13), Rights::HelpDesk), &["role.changed carl Full HelpDesk"]),
        (Change::RemoveAccount(id(13)), &["account.removed carl"]),
        (put(group(20, "team", &[], &[10])), &["account.created team"]),
        (put(admin_group), &["account.created admins", "role.changed anna None ReadOnly"]),
        (role(anna, Rights::HelpDesk), &[]),
        (members(vec![bob], vec![]), &["role.changed bob None ReadOnly"]),
        (members(vec![], vec![bob]), &["role.changed bob ReadOnly None"]),
        (role(admins, Rights::Full), &["role.changed anna ReadOnly Full"]),
        (Change::put(team, &DynamicGroup::default()), &["role.changed anna Full HelpDesk"]),
        (Change::remove::<DynamicGroup>(team), &["role.changed anna HelpDesk Full"]),
        (state(team, disabled()), &["account.disabled team", "role.changed anna Full HelpDesk"]),
        (
            state(team, AccountState::Enabled),
            &["account.enabled team", "role.changed anna HelpDesk Full"],
        ),
        (
            Change::RemoveAccount(admins),
            &["account.removed admins", "role.changed anna Full HelpDesk"],
        ),
        (grant(ArchiveRight, Some("{}")), &["permission.changed anna Granted ArchiveSearch -"]),
        (grant(ArchiveRight, Some("{}")), &[]),
        (grant(ArchiveRight, None), &["permission.changed anna Revoked ArchiveSearch -"]),
        (grant(Proxy, Some("{}")), &["permission.changed anna Granted ServiceAccount -"]),
        (SendAs { members: true }.set(team), &["permission.changed team Granted SendAs team"]),
        (delegate.set(true), &["permission.changed anna Granted Delegate bob"]),
        (delegate.grant(true), &["permission.changed anna Changed Delegate bob"]),
        (share(Share::ALL), &["permission.changed anna Granted MailboxAccess bob"]),
        (share(7), &[]),
        (Change::RemoveAccount(anna), &["account.removed anna"]),
        (put(group(22, "early", &[], &[14])), &["account.created early"]),
        (role(id(22), Rights::Full), &[]),
        (
            sync(vec![entry(14, "dora", &[])], &[]),
            &["account.created dora", "role.changed dora None Full"],
        ),
        (backup(None), &["backup.succeeded nightly"]),
        (backup(Some("no space")), &["backup.failed nightly"]),
    ];
    for (row, (change, expected)) in table.into_iter().enumerate() {
        directory.ok(change);
        assert_eq!(take(&mut directory), expected, "row {row}");
    }
}

#[test]
fn queue_starts_at_the_subscription_is_bounded_and_ends_with_the_channel() {
    let mut directory = TestDirectory::new();
    let stored = |directory: &TestDirectory| {
        directory.shared.index.read().documents(DocumentSpace::EventQueue, &[]).len()
    };
    directory.put(user(10, "before", &[]));
    assert_eq!(stored(&directory), 0);
    directory.ok(subscribe(&["account.created"]));
    directory.ok(Change::RemoveAccount(id(10)));
    let refused = vec![put(user(11, "refused", &[])), Change::RemoveAccount(id(99))];
    assert!(directory.run(Change::All(refused)).is_err());
    assert_eq!(stored(&directory), 0);

    for number in 0..=EventQueue::CAPACITY {
        assert_eq!(queue(&directory).overflowed, None);
        directory.put(user(u128::from(100 + number), &format!("user{number}"), &[]));
    }
    assert!(queue(&directory).overflowed.is_some());
    let newest = (1..=EventQueue::CAPACITY).map(|number| format!("account.created user{number}"));
    assert_eq!(take(&mut directory), Vec::from_iter(newest));

    directory.put(user(12, "discarded", &[]));
    let through = queue(&directory).last;
    directory.ok(subscribe(&[]));
    directory.ok(subscribe(&["account.created"]));
    directory.put(user(13, "kept", &[]));
    directory.ok(Change::AcknowledgeEvents { channel: CHANNEL, through });
    assert_eq!(take(&mut directory), ["account.created kept"]);

    directory.put(user(14, "last", &[]));
    directory.ok(document(DocumentSpace::AlertChannel, CHANNEL, None));
    assert_eq!(stored(&directory), 0);
}
