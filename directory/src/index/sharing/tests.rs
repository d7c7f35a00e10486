use crate::{
    Access, AccountId, Booking, Change, Deputy, FromSource, Kind, ResourceInfo, Share, State,
    testing::{DOMAIN, Lab, NOW, OTHER, alias, group, id, user},
};

const ANNA: u128 = 10;
const BOB: u128 = 11;
const CARL: u128 = 12;
const INFO: u128 = 13;
const TEAM: u128 = 20;
const ROOM: u128 = 40;

/// Creates the test accounts. Bob is in `team`, Carl is in another domain, and `sales` is an alias
/// of the shared mailbox `info`.
fn lab() -> Lab {
    let mut lab = Lab::new();
    lab.ok(Change::SetLevel(Share::LEVEL));
    let (mut carl, mut info) = (user(CARL, "carl", &[]), user(INFO, "info", &[]));
    (carl.domain, info.state) = (OTHER, State::Disabled(State::SHARED.into()));
    for account in [user(ANNA, "anna", &[]), user(BOB, "bob", &[]), carl, info] {
        lab.put(account);
    }
    lab.put(group(TEAM, "Team", &["team"], &[BOB]));
    lab.put(alias(30, "sales", &["info"]));
    lab
}

fn access(lab: &Lab, viewer: u128, owner: u128, folder: u64) -> Option<Access> {
    let index = lab.live.index.read();
    let one = index.opened(id(viewer), Some(id(owner))).pop();
    let among_all = index.opened(id(viewer), None).into_iter().find(|one| one.owner == id(owner));
    assert_eq!(one, among_all);
    one?.access(folder)
}

fn sends_for(lab: &Lab, user: u128, address: &str) -> Option<AccountId> {
    lab.live.index.read().sends_for(id(user), address, NOW)
}

#[test]
fn the_strongest_of_all_rights_counts() {
    let mut lab = lab();
    for (folder, who, right) in [
        (1, Share::domain(DOMAIN), Access::Busy),
        (1, id(TEAM), Access::Write),
        (1, id(BOB), Access::Read),
        (2, Share::EVERYBODY, Access::Read),
    ] {
        lab.ok(Share::set(id(ANNA), folder, who, Some(right)));
    }
    for (viewer, folder, want) in [
        (BOB, 1, Some(Access::Write)),
        (INFO, 1, Some(Access::Busy)),
        (CARL, 1, None),
        (CARL, 2, Some(Access::Read)),
        (BOB, 3, None),
        (ANNA, 2, None),
    ] {
        assert_eq!(access(&lab, viewer, ANNA, folder), want, "{viewer} {folder}");
    }
    lab.ok(Share::set(id(ANNA), 1, id(TEAM), None));
    assert_eq!(access(&lab, BOB, ANNA, 1), Some(Access::Read));
    lab.ok(Share::subscribe(id(BOB), id(ANNA), 1, Some(false)));
    let opened = lab.live.index.read().opened(id(BOB), None).remove(0);
    assert!(!opened.is_subscribed(1) && opened.is_subscribed(2));
    lab.ok(Change::RemoveAccount(id(ANNA)));
    assert_eq!(lab.live.index.read().opened(id(BOB), None), []);
}

#[test]
fn members_open_a_shared_mailbox_and_deputies_only_write_for_a_person() {
    let mut lab = lab();
    assert_eq!(sends_for(&lab, BOB, "info@example.test"), None);
    for owner in [INFO, ANNA] {
        lab.ok(Deputy { owner: id(owner), who: id(TEAM) }.set(true));
    }
    assert_eq!(access(&lab, BOB, INFO, 7), Some(Access::Own));
    assert_eq!(access(&lab, BOB, ANNA, 7), None);
    assert_eq!(lab.live.index.read().members(id(INFO)), [id(TEAM)]);
    assert_eq!(lab.live.index.read().members(id(ANNA)), []);
    for (user, address, want) in [
        (BOB, "Info+x@example.org", Some(id(INFO))),
        (BOB, "sales@example.test", Some(id(INFO))),
        (BOB, "anna@example.test", Some(id(ANNA))),
        (BOB, "bob@example.test", None),
        (BOB, "team@example.test", None),
        (ANNA, "info@example.test", None),
    ] {
        assert_eq!(sends_for(&lab, user, address), want, "{user} {address}");
    }
    let mut left = lab.account(id(ANNA));
    if let Kind::User(user) = &mut left.kind {
        user.expires = Some(posthouse_cluster::Timestamp(1));
    }
    lab.put(left);
    assert_eq!(sends_for(&lab, BOB, "anna@example.test"), None);
    lab.ok(Change::SetState { account: id(ANNA), state: State::Disabled(State::SHARED.into()) });
    assert_eq!(access(&lab, BOB, ANNA, 7), None, "her deputies do not become her members");
    lab.ok(Deputy { owner: id(INFO), who: id(TEAM) }.set(false));
    assert_eq!(access(&lab, BOB, INFO, 7), None);
    lab.ok(FromSource { delegates: vec![id(BOB)], ..FromSource::default() }.set(id(INFO)));
    assert_eq!(access(&lab, BOB, INFO, 7), Some(Access::Own));
    lab.ok(FromSource::default().set(id(INFO)));
    assert_eq!(access(&lab, BOB, INFO, 7), None);
    lab.ok(FromSource { delegates: vec![id(BOB)], ..FromSource::default() }.set(id(INFO)));
    lab.ok(Change::SetState { account: id(INFO), state: State::Disabled("closed".into()) });
    assert_eq!(access(&lab, BOB, INFO, 7), None);
}

#[test]
fn a_room_is_seen_by_who_may_book_it_and_wants_to() {
    let mut lab = lab();
    let mut room = user(ROOM, "room12", &[]);
    room.kind = Kind::Resource(ResourceInfo { managers: vec![id(ANNA)], ..Default::default() });
    lab.put(room.clone());
    assert_eq!(access(&lab, ANNA, ROOM, 1), Some(Access::Own));
    assert_eq!(access(&lab, BOB, ROOM, 1), None);
    for owner in [ROOM, ANNA] {
        lab.ok(Share::subscribe(id(BOB), id(owner), Share::ALL, Some(true)));
    }
    assert_eq!(access(&lab, BOB, ROOM, 1), Some(Access::Read));
    assert_eq!(access(&lab, BOB, ANNA, 1), None, "wanting gives no right");
    lab.ok(Booking { bookers: Some(vec![id(CARL)]), ..Booking::default() }.set(id(ROOM)));
    assert_eq!(access(&lab, BOB, ROOM, 1), None);
    room.kind = Kind::Resource(ResourceInfo::default());
    lab.put(room);
    assert_eq!(access(&lab, ANNA, ROOM, 1), None);
}
