use posthouse_cluster::{LEVEL, MIN_LEVEL};

use crate::{
    AccountId, AccountKind, AccountState, BookingPolicy, Change, CopiedShares, Delegate,
    Inheritance, ResourceInfo, Share, ShareAccess, SourceAttributes,
    shares::key_prefix,
    testing::{DOMAIN, NOW, OTHER, TestDirectory, alias, group, id, user},
};

const ANNA: u128 = 10;
const BOB: u128 = 11;
const CARL: u128 = 12;
const INFO: u128 = 13;
const TEAM: u128 = 20;
const ROOM: u128 = 40;

/// Creates the test accounts. Bob is in `team`, Carl is in another domain, and `sales` is an alias
/// of the shared mailbox `info`.
fn fixture() -> TestDirectory {
    let mut fixture = TestDirectory::new();
    let (mut carl, mut info) = (user(CARL, "carl", &[]), user(INFO, "info", &[]));
    (carl.domain, info.state) = (OTHER, AccountState::SharedMailbox);
    for account in [user(ANNA, "anna", &[]), user(BOB, "bob", &[]), carl, info] {
        fixture.put(account);
    }
    fixture.put(group(TEAM, "Team", &["team"], &[BOB]));
    fixture.put(alias(30, "sales", &["info"]));
    fixture
}

fn access(fixture: &TestDirectory, viewer: u128, owner: u128, folder: u64) -> Option<ShareAccess> {
    let index = fixture.shared.index.read();
    let one = index.accessible_mailboxes(id(viewer), Some(id(owner))).pop();
    let among_all =
        index.accessible_mailboxes(id(viewer), None).into_iter().find(|one| one.owner == id(owner));
    assert_eq!(one, among_all);
    one?.access(folder)
}

fn sends_for(fixture: &TestDirectory, user: u128, address: &str) -> Option<AccountId> {
    fixture.shared.index.read().sends_for(id(user), address, NOW)
}

#[test]
fn strongest_grant_applies() {
    let mut fixture = fixture();
    for (folder, who, right) in [
        (1, Share::domain(DOMAIN), ShareAccess::Busy),
        (1, id(TEAM), ShareAccess::Write),
        (1, id(BOB), ShareAccess::Read),
        (2, Share::EVERYBODY, ShareAccess::Read),
    ] {
        fixture.ok(Share::set(id(ANNA), folder, who, Some(right)));
    }
    for (viewer, folder, want) in [
        (BOB, 1, Some(ShareAccess::Write)),
        (INFO, 1, Some(ShareAccess::Busy)),
        (CARL, 1, None),
        (CARL, 2, Some(ShareAccess::Read)),
        (BOB, 3, None),
        (ANNA, 2, None),
    ] {
        assert_eq!(access(&fixture, viewer, ANNA, folder), want, "{viewer} {folder}");
    }
    fixture.ok(Share::set(id(ANNA), 1, id(TEAM), None));
    assert_eq!(access(&fixture, BOB, ANNA, 1), Some(ShareAccess::Read));
    fixture.ok(Share::subscribe(id(BOB), id(ANNA), 1, Some(false)));
    let opened = fixture.shared.index.read().accessible_mailboxes(id(BOB), None).remove(0);
    assert!(!opened.is_subscribed(1) && opened.is_subscribed(2));
    fixture.ok(Change::RemoveAccount(id(ANNA)));
    assert_eq!(fixture.shared.index.read().accessible_mailboxes(id(BOB), None), []);
}

#[test]
fn delegates_open_shared_mailboxes_but_only_send_for_users() {
    let mut fixture = fixture();
    assert_eq!(sends_for(&fixture, BOB, "info@example.test"), None);
    for owner in [INFO, ANNA] {
        fixture.ok(Delegate { owner: id(owner), delegate: id(TEAM) }.set(true));
    }
    assert_eq!(access(&fixture, BOB, INFO, 7), Some(ShareAccess::Own));
    assert_eq!(access(&fixture, BOB, ANNA, 7), None);
    assert_eq!(fixture.shared.index.read().shared_mailbox_members(id(INFO)), [id(TEAM)]);
    assert_eq!(fixture.shared.index.read().shared_mailbox_members(id(ANNA)), []);
    for (user, address, want) in [
        (BOB, "Info+x@example.org", Some(id(INFO))),
        (BOB, "sales@example.test", Some(id(INFO))),
        (BOB, "anna@example.test", Some(id(ANNA))),
        (BOB, "bob@example.test", None),
        (BOB, "team@example.test", None),
        (ANNA, "info@example.test", None),
    ] {
        assert_eq!(sends_for(&fixture, user, address), want, "{user} {address}");
    }
    let mut left = fixture.account(id(ANNA));
    if let AccountKind::User(user) = &mut left.kind {
        user.expires = Some(posthouse_cluster::Timestamp(1));
    }
    fixture.put(left);
    assert_eq!(sends_for(&fixture, BOB, "anna@example.test"), None);
    fixture.ok(Change::SetState { account: id(ANNA), state: AccountState::SharedMailbox });
    assert_eq!(access(&fixture, BOB, ANNA, 7), None, "delegates do not become members");
    fixture.ok(Delegate { owner: id(INFO), delegate: id(TEAM) }.set(false));
    assert_eq!(access(&fixture, BOB, INFO, 7), None);
    fixture
        .ok(SourceAttributes { delegates: vec![id(BOB)], ..SourceAttributes::default() }
            .set(id(INFO)));
    assert_eq!(access(&fixture, BOB, INFO, 7), Some(ShareAccess::Own));
    fixture.ok(SourceAttributes::default().set(id(INFO)));
    assert_eq!(access(&fixture, BOB, INFO, 7), None);
    fixture
        .ok(SourceAttributes { delegates: vec![id(BOB)], ..SourceAttributes::default() }
            .set(id(INFO)));
    fixture
        .ok(Change::SetState { account: id(INFO), state: AccountState::Disabled("closed".into()) });
    assert_eq!(access(&fixture, BOB, INFO, 7), None);
}

#[test]
fn room_is_visible_to_subscribers_who_may_book_it() {
    let mut fixture = fixture();
    let mut room = user(ROOM, "room12", &[]);
    room.kind =
        AccountKind::Resource(ResourceInfo { managers: vec![id(ANNA)], ..Default::default() });
    fixture.put(room.clone());
    assert_eq!(access(&fixture, ANNA, ROOM, 1), Some(ShareAccess::Own));
    assert_eq!(access(&fixture, BOB, ROOM, 1), None);
    for owner in [ROOM, ANNA] {
        fixture.ok(Share::subscribe(id(BOB), id(owner), Share::ALL, Some(true)));
    }
    assert_eq!(access(&fixture, BOB, ROOM, 1), Some(ShareAccess::Busy));
    assert_eq!(access(&fixture, BOB, ANNA, 1), None, "wanting gives no right");
    fixture
        .ok(BookingPolicy { bookers: Some(vec![id(CARL)]), ..BookingPolicy::default() }
            .set(id(ROOM)));
    assert_eq!(access(&fixture, BOB, ROOM, 1), None);
    room.kind = AccountKind::Resource(ResourceInfo::default());
    fixture.put(room);
    assert_eq!(access(&fixture, ANNA, ROOM, 1), None);
}

#[test]
fn cycle_of_parents_passes_on_only_what_one_of_its_folders_has() {
    let mut fixture = fixture();
    for (folder, parent) in [(1, 2), (2, 1), (3, 2)] {
        let inheritance = Inheritance { parent: Some(parent), only: None };
        fixture.ok(Change::put(key_prefix(id(ANNA), folder), &inheritance));
    }
    for granted in [Some(ShareAccess::Read), None] {
        fixture.ok(Share::set(id(ANNA), 1, id(BOB), granted));
        assert_eq!(access(&fixture, BOB, ANNA, 3), granted);
        let passed = fixture.shared.index.read().passed_shares(id(ANNA), 3);
        assert_eq!(passed.get(&id(BOB)).copied(), granted);
    }
}

#[test]
fn update_marks_the_mailboxes_that_have_shares() {
    let mut fixture = TestDirectory::at_level_1();
    fixture.ok(Change::SetLevel(MIN_LEVEL));
    for account in [user(ANNA, "anna", &[]), user(BOB, "bob", &[])] {
        fixture.put(account);
    }
    fixture.ok(Share::set(id(ANNA), 1, id(BOB), Some(ShareAccess::Read)));
    fixture.ok(Change::SetLevel(LEVEL));
    let marks = [ANNA, BOB].map(|one| fixture.shared.index.read().get::<CopiedShares>(id(one)));
    assert_eq!(marks, [Ok(Some(CopiedShares {})), Ok(None)]);
}
