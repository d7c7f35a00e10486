//! Tests the creation, properties, shares and deletion of folders.

use posthouse_calendar::{CalendarError, FolderActor, NewFolder, NotifyScope, property};
use posthouse_cluster::GroupId;
use posthouse_directory::ShareAccess;
use posthouse_store::{FolderUse, Property};

use crate::support::{Fixture, MEETING, event};

#[tokio::test]
async fn editor_can_neither_create_nor_share_folders() {
    let site = Fixture::start().await;
    let Fixture { service, anna, ben, .. } = &site;
    let view = site.share(ShareAccess::Write).await;
    let new = NewFolder::new(FolderUse::Calendar, Vec::new());
    let created = service.add_folder(&FolderActor::user(ben), anna.id, new).await;
    assert!(matches!(created, Err(CalendarError::AccessDenied(_))), "{created:?}");
    let shared = service.share(ben, &view, &[(ben.id, Some(ShareAccess::Own))]).await;
    assert!(matches!(shared, Err(CalendarError::AccessDenied(_))), "{shared:?}");
}

#[tokio::test]
async fn only_a_manager_changes_properties_for_the_owner() {
    let site = Fixture::start().await;
    for (access, name, is_shared) in [
        (ShareAccess::Write, Property::NAME.to_owned(), false),
        (ShareAccess::Own, property::key(property::DESCRIPTION), true),
        (ShareAccess::Own, property::key(property::COLOR), false),
        (ShareAccess::Own, property::key(property::VISIBLE), false),
    ] {
        let change = Property { viewer: None, name: name.clone(), value: Some("new".into()) };
        site.service.update_folder(&site.share(access).await, vec![change]).await.unwrap();
        let bens = site.calendar(&site.ben, site.anna.id).await.folder;
        assert_eq!(bens.property(&name), Some("new"), "{name}");
        let annas = site.annas_calendar().await.folder;
        assert_eq!(annas.property(&name) == Some("new"), is_shared, "{name}");
    }
}

#[tokio::test]
async fn refused_cancellation_stops_a_user_but_not_an_administrator() {
    let site = Fixture::start().await;
    let Fixture { service, anna, node, .. } = &site;
    let view = site.add_calendar().await;
    let blocked = MEETING.replace("ben@example.test", "blocked@far.test");
    site.put(&view, "a", event("a", 9, &blocked)).await.unwrap();
    site.put(&view, "b", event("b", 9, MEETING)).await.unwrap();

    let mut actor = FolderActor::user(anna);
    let refused = service.delete_folder(&actor, &view, NotifyScope::All).await;
    assert!(matches!(refused, Err(CalendarError::SendDenied(_))), "{refused:?}");

    actor.administrator = Some(posthouse_testkit::actor());
    assert_eq!(service.delete_folder(&actor, &view, NotifyScope::All).await.unwrap(), 1);
    let sent = node.spooled_invitations().await;
    assert!(sent.len() == 1 && sent[0].1.contains("UID:b"), "{sent:?}");
    let remaining = service.own_views(anna.id).await.unwrap();
    assert!(remaining.iter().all(|one| one.folder.id != view.folder.id));
}

#[tokio::test]
async fn shared_calendar_is_not_deleted_without_a_quorum() {
    let site = Fixture::start().await;
    let Fixture { service, anna, ben, node } = &site;
    let shared = site.add_calendar().await;
    let unshared = site.add_calendar().await;
    service.share(anna, &shared, &[(ben.id, Some(ShareAccess::Read))]).await.unwrap();
    node.raft().stop_group(GroupId::DOMAIN).await.unwrap();

    for (view, is_deleted) in [(&shared, false), (&unshared, true)] {
        let result = service.delete_folder(&FolderActor::user(anna), view, NotifyScope::All).await;
        assert_eq!(result.is_ok(), is_deleted, "{result:?}");
        let remaining = service.own_views(anna.id).await.unwrap();
        assert_eq!(remaining.iter().all(|one| one.folder.id != view.folder.id), is_deleted);
    }
}
