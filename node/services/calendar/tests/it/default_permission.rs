//! Ben reads Anna's calendar through the default calendar permission.

use posthouse_directory::{
    Account, AccountState, Actor, Change, SettingChange, Share, ShareAccess, key,
};
use posthouse_testkit::account;

use crate::support::{Fixture, event};

fn setting(name: &str, value: &str) -> Change {
    Change::Set(SettingChange { name: name.into(), value: Some(value.into()) })
}

fn permission(value: &str) -> Change {
    setting(key::CALENDAR_DEFAULT_PERMISSION, &format!("{value:?}"))
}

#[tokio::test]
async fn only_the_default_calendar_is_readable_and_private_events_stay_hidden() {
    let fixture = Fixture::start().await;
    let Fixture { node, service, anna, ben } = &fixture;
    let hers = fixture.annas_calendar().await;
    fixture.put(&hers, "a.ics", event("a", 9, "SUMMARY:Budget")).await.unwrap();
    fixture.put(&hers, "b.ics", event("b", 10, "SUMMARY:Doctor\nCLASS:PRIVATE")).await.unwrap();
    fixture.add_calendar().await;
    assert_eq!(node.directory.mailbox_access(ben.id, anna.id), None);

    node.change(permission("read")).await;
    let access = node.directory.mailbox_access(ben.id, anna.id).unwrap();
    let all = service.shared_folders(anna, ben).await.unwrap();
    let views = all.iter().filter_map(|one| service.mount_view(ben, (anna, &access), one, &all));
    let opened: Vec<_> = views.map(|view| (view.folder.id, view.access)).collect();
    assert_eq!(opened, [(hers.folder.id, Some(ShareAccess::Read))]);
    assert_eq!(access.access(Share::ALL), None, "mail stays closed");

    let view = fixture.calendar(ben, anna.id).await;
    for (name, summary) in [("a.ics", "SUMMARY:Budget"), ("b.ics", "SUMMARY:Busy")] {
        let content = view.visible_content(&fixture.get(&view, name).await.unwrap());
        assert!(String::from_utf8_lossy(&content).contains(summary), "{content:?}");
    }
    assert!(fixture.put(&view, "c.ics", event("c", 11, "SUMMARY:Tea")).await.is_err());
}

#[tokio::test]
async fn colleague_is_listed_only_while_subscribed_and_permitted() {
    let fixture = Fixture::start().await;
    let Fixture { node, service, anna, ben } = &fixture;
    let subscribe = |wanted| {
        service.set_subscribed_by_id(ben, Actor::Account(ben.id), (anna.id, Share::ALL), wanted)
    };
    let listed = || node.directory.shared_with(ben.id).len();
    assert!(subscribe(true).await.is_err());
    node.change(permission("read")).await;
    assert_eq!(listed(), 0);
    subscribe(true).await.unwrap();
    assert_eq!(listed(), 1);
    node.change(permission("busy")).await;
    assert_eq!(listed(), 0);
    node.change(permission("read")).await;
    subscribe(false).await.unwrap();
    assert_eq!(listed(), 0);
}

#[tokio::test]
async fn permission_covers_new_users_but_no_hidden_disabled_or_shared_mailbox() {
    let fixture = Fixture::start().await;
    let Fixture { node, anna, ben, .. } = &fixture;
    node.change(permission("read")).await;
    let disabled = |reason: &str| AccountState::Disabled(reason.to_owned());
    for (name, published, state, is_open) in [
        ("new", true, AccountState::Enabled, true),
        ("hidden", false, AccountState::Enabled, false),
        ("left", true, disabled("left"), false),
        ("info", true, AccountState::SharedMailbox, false),
    ] {
        let owner = Account { published, state, ..account(anna.domain, name, anna.kind.clone()) };
        let id = owner.id;
        node.put_account(owner).await;
        assert_eq!(node.directory.mailbox_access(ben.id, id).is_some(), is_open, "{name}");
    }
}
