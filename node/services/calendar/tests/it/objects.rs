//! Tests rights, privacy and concurrent changes. A write that starts from an outdated object is in
//! the same position as one that a concurrent write has overtaken.

use std::future::{Ready, ready};

use posthouse_calendar::{
    CalendarError, CollectionView, NewContent, NotifyScope, OnCollision, PutRequest, Transfer,
    Update, WriteTarget,
};
use posthouse_directory::{AccountKind, AccountState, ResourceInfo, Share, ShareAccess};
use posthouse_store::{Object, Precondition, Refusal};

use crate::support::{Fixture, MEETING, event, text};

fn add_location(object: Object) -> Ready<Result<Update, CalendarError>> {
    let changed = text(&object).replace("END:VEVENT", "LOCATION:Hall\r\nEND:VEVENT");
    ready(Ok(Update::Store(NewContent::new(changed, true))))
}

fn transfer<'a>(
    from: &'a CollectionView,
    object: &'a Object,
    to: &'a CollectionView,
) -> Transfer<'a> {
    Transfer { from, object, to, name: &object.row.name, on_collision: OnCollision::Rename }
}

fn is_conflict<T>(result: &Result<T, CalendarError>) -> bool {
    matches!(result, Err(CalendarError::Refused(Refusal::PreconditionFailed)))
}

#[tokio::test]
async fn every_write_checks_rights_and_privacy() {
    let site = Fixture::start().await;
    let Fixture { service, ben, .. } = &site;
    let own = site.annas_calendar().await;
    let bens = site.calendar(ben, ben.id).await;
    for (access, class) in [
        (ShareAccess::Busy, "PUBLIC"),
        (ShareAccess::Read, "PUBLIC"),
        (ShareAccess::Write, "PRIVATE"),
        (ShareAccess::Own, "PRIVATE"),
    ] {
        let object = site.put(&own, "a", event("a", 9, &format!("CLASS:{class}"))).await.unwrap();
        let bens_version = site.put(&bens, "a", event("a", 10, "SUMMARY:Ben")).await.unwrap();
        let view = site.share(access).await;
        let within = transfer(&view, &object, &view);
        let outward = transfer(&view, &object, &bens);
        let inward = Transfer {
            on_collision: OnCollision::Replace,
            ..transfer(&bens, &bens_version, &view)
        };
        for (name, error) in [
            ("put", site.put(&view, "a", text(&bens_version)).await.err()),
            ("update", service.update(ben, &view, object.clone(), add_location).await.err()),
            ("remove", service.remove_object(ben, &view, &object, NotifyScope::All).await.err()),
            ("move", service.move_to(within, Precondition::None).await.err()),
            ("move out", service.move_by_copy(ben, outward, NotifyScope::All).await.err()),
            ("copy in", service.copy_to(ben, inward).await.err()),
        ] {
            let is_expected = match class {
                "PRIVATE" => matches!(error, Some(CalendarError::Private(_))),
                _ => matches!(error, Some(CalendarError::AccessDenied(ShareAccess::Write))),
            };
            assert!(is_expected, "{name} with {access:?}: {error:?}");
        }
        assert_eq!(site.get(&own, "a").await, Some(object));
    }
}

#[tokio::test]
async fn update_and_removal_apply_to_the_current_version_and_send_once() {
    let site = Fixture::start().await;
    let Fixture { service, anna, node, .. } = &site;
    let view = site.annas_calendar().await;
    let outdated = site.put(&view, "a", event("a", 9, MEETING)).await.unwrap();
    site.put(&view, "a", event("a", 9, &format!("SUMMARY:Tea\n{MEETING}"))).await.unwrap();

    service.update(anna, &view, outdated.clone(), add_location).await.unwrap();
    let stored = text(&site.get(&view, "a").await.unwrap());
    assert!(stored.contains("SUMMARY:Tea") && stored.contains("LOCATION:Hall"), "{stored}");
    assert_eq!(node.spool().await.len(), 1);

    service.remove_object(anna, &view, &outdated, NotifyScope::All).await.unwrap();
    assert_eq!(node.spool().await.len(), 2);
    let revived = service.update(anna, &view, outdated, add_location).await;
    assert!(matches!(revived, Err(CalendarError::Refused(Refusal::NotFound))));
}

#[tokio::test]
async fn object_that_has_become_private_is_not_changed_by_a_retry() {
    let site = Fixture::start().await;
    let own = site.annas_calendar().await;
    let outdated = site.put(&own, "a", event("a", 9, "CLASS:PUBLIC")).await.unwrap();
    site.put(&own, "a", event("a", 9, "CLASS:PRIVATE")).await.unwrap();
    let view = site.share(ShareAccess::Write).await;
    let updated = site.service.update(&site.ben, &view, outdated, add_location).await;
    assert!(matches!(updated, Err(CalendarError::Private(_))));
}

#[tokio::test]
async fn write_can_continue_with_the_object_that_has_the_same_uid() {
    let site = Fixture::start().await;
    let view = site.annas_calendar().await;
    let delivered = site.put(&view, "a", event("a", 9, "SUMMARY:Tea")).await.unwrap();
    let edit = |current: Option<Object>| {
        let content = NewContent::new(event("a", 9, "SUMMARY:Cake"), false);
        ready(Ok::<_, CalendarError>((Update::Store(content), current)))
    };
    let target = WriteTarget::new_or_same_uid(&view);
    let (written, seen) = site.service.write(&site.anna, &view, target, edit).await.unwrap();
    assert_eq!(written.id, delivered.row.id);
    assert_eq!(seen, Some(delivered));
}

/// ActiveSync and EWS use one view for all items of a request.
#[tokio::test]
async fn one_view_of_a_room_serves_several_bookings() {
    let site = Fixture::start().await;
    let room = ResourceInfo { managers: vec![site.ben.id], ..ResourceInfo::default() };
    let room =
        site.node.add_account("room", AccountKind::Resource(room), AccountState::Enabled).await;
    let view = site.calendar(&site.ben, room).await;
    let outdated = site.put(&view, "a", event("a", 9, "SUMMARY:a")).await.unwrap();
    site.put(&view, "b", event("b", 11, "SUMMARY:b")).await.unwrap();
    let twice = site.put(&view, "c", event("c", 11, "SUMMARY:c")).await;
    assert!(matches!(twice, Err(CalendarError::BookingConflict(_))), "{twice:?}");

    site.put(&view, "a", event("a", 13, "SUMMARY:a")).await.unwrap();
    let text = event("a", 15, "SUMMARY:a").into();
    let put = PutRequest { name: "a".into(), existing: Some(outdated), text, send_messages: false };
    assert!(is_conflict(&site.service.put_object(&site.ben, &view, put).await));
}

#[tokio::test]
async fn moved_object_gets_another_name_if_its_own_is_taken() {
    let site = Fixture::start().await;
    let to = site.add_calendar().await;
    let from = site.annas_calendar().await;
    let object = site.put(&from, "1.ics", event("a", 9, "SUMMARY:a")).await.unwrap();
    let other = site.put(&to, "1.ics", event("b", 9, "SUMMARY:b")).await.unwrap();
    let renaming = transfer(&from, &object, &to);
    let refusing = Transfer { on_collision: OnCollision::Refuse, ..renaming };
    assert!(is_conflict(&site.service.move_to(refusing, Precondition::None).await));
    assert!(site.service.move_to(renaming, Precondition::None).await.unwrap());
    assert_eq!(site.get(&from, "1.ics").await, None);
    assert_eq!(site.get(&to, "1.ics").await, Some(other));
}

#[tokio::test]
async fn move_to_another_account_leaves_exactly_one_object() {
    let site = Fixture::start().await;
    let Fixture { service, ben, .. } = &site;
    let from = site.calendar(ben, ben.id).await;
    let to = site.share(ShareAccess::Write).await;
    let outdated = site.put(&from, "a", event("a", 9, "SUMMARY:Tea")).await.unwrap();
    let current = site.put(&from, "a", event("a", 9, "SUMMARY:Cake")).await.unwrap();

    let moved = service.move_by_copy(ben, transfer(&from, &outdated, &to), NotifyScope::All).await;
    assert!(is_conflict(&moved), "{moved:?}");
    assert_eq!(site.get(&to, "a").await, None);

    service.move_by_copy(ben, transfer(&from, &current, &to), NotifyScope::All).await.unwrap();
    assert_eq!(site.get(&from, "a").await, None);
    assert!(text(&site.get(&to, "a").await.unwrap()).contains("SUMMARY:Cake"));
}

#[tokio::test]
async fn personal_reminder_follows_a_copy_or_a_move() {
    let site = Fixture::start().await;
    let Fixture { service, anna, ben, node } = &site;
    let (first, second) = (site.annas_calendar().await, site.add_calendar().await);
    let bens = site.calendar(ben, ben.id).await;
    for view in [&first, &second] {
        node.change(Share::set(anna.id, view.folder.id.0, ben.id, Some(ShareAccess::Write))).await;
    }
    let with_alarm = |uid: &str, trigger: &str| {
        event(uid, 9, &format!("BEGIN:VALARM\nACTION:DISPLAY\nTRIGGER:{trigger}\nEND:VALARM"))
    };
    for (uid, from, to, is_copy) in [
        ("copy-out", &first, &bens, true),
        ("move-out", &first, &bens, false),
        ("copy-within", &first, &second, true),
        ("move-within", &first, &second, false),
        ("copy-in", &bens, &first, true),
        ("move-in", &bens, &first, false),
    ] {
        site.put(from, uid, with_alarm(uid, "-PT5M")).await.unwrap();
        let source = site.view(ben, from.owner, &from.slug).await;
        let object = site.put(&source, uid, with_alarm(uid, "-PT9M")).await.unwrap();
        service.set_personal_alarms(&source, with_alarm(uid, "-PT9M").into()).await.unwrap();

        let source = site.view(ben, from.owner, &from.slug).await;
        let target = site.view(ben, to.owner, &to.slug).await;
        let transfer = transfer(&source, &object, &target);
        let done = match (is_copy, service.can_move(&source, &target)) {
            (true, _) => service.copy_to(ben, transfer).await,
            (false, true) => service.move_to(transfer, Precondition::None).await,
            (false, false) => service.move_by_copy(ben, transfer, NotifyScope::All).await,
        };
        done.unwrap();

        let stored = site.get(to, uid).await.unwrap();
        assert_eq!(text(&stored).contains("-PT9M"), to.owner == ben.id, "{uid}");
        let target = site.view(ben, to.owner, &to.slug).await;
        let seen = target.content_with_personal_alarms(&stored, &service.time_zones(&target));
        let seen = String::from_utf8_lossy(&seen);
        assert!(seen.contains("-PT9M") && !seen.contains("-PT5M"), "{uid}: {seen}");
    }
}
