//! Tests what other users see of private contacts, room bookings and meetings that become private.

use posthouse_calendar::{CalendarError, CollectionView};
use posthouse_directory::{AccountKind, AccountState, Delegate, ResourceInfo, Share, ShareAccess};
use posthouse_groupware::Card;
use posthouse_store::{Message, ObjectMetadata, ObjectPut, ObjectSelector, Precondition};

use crate::support::{Fixture, MEETING, event, text};

fn card(uid: &str, class: &str) -> String {
    format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{uid}\r\nFN:{uid}\r\nCLASS:{class}\r\nEND:VCARD\r\n")
}

async fn annas_contacts(site: &Fixture) -> CollectionView {
    let views = site.service.own_views(site.anna.id).await.unwrap();
    views.into_iter().find(CollectionView::is_address_book).unwrap()
}

async fn bens_view(site: &Fixture, book: &CollectionView) -> CollectionView {
    let access = site.node.directory.mailbox_access(site.ben.id, site.anna.id).unwrap();
    site.service.mount_view(&site.ben, (&site.anna, &access), &book.folder, &[]).unwrap()
}

/// Stores a private card without its flag, as earlier releases did.
async fn put_unflagged(site: &Fixture, book: &CollectionView, uid: &str) {
    let text = card(uid, "PRIVATE");
    let facts = Card::parse(text.as_bytes()).unwrap().metadata().unwrap();
    let put = ObjectPut {
        folder: book.folder.id,
        name: uid.to_owned(),
        object: Message(text.into()),
        facts: ObjectMetadata { flags: 0, ..facts },
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::NotExists,
        mail: Vec::new(),
    };
    site.node.stores.mailbox(book.mailbox()).put_object(put).await.unwrap();
}

#[tokio::test]
async fn private_contacts_exist_only_for_permitted_delegates() {
    let site = Fixture::start().await;
    let (anna, ben) = (site.anna.id, site.ben.id);
    let book = annas_contacts(&site).await;
    site.put(&book, "open", card("open", "PUBLIC")).await.unwrap();
    site.put(&book, "new", card("new", "PRIVATE")).await.unwrap();
    put_unflagged(&site, &book, "old").await;
    site.node.change(Share::set(anna, book.folder.id.0, ben, Some(ShareAccess::Own))).await;
    let book = annas_contacts(&site).await;
    let mut states = Vec::new();
    for (is_permitted, expected) in [(false, "open"), (true, "new old open"), (false, "open")] {
        site.node.change(Delegate { owner: anna, delegate: ben }.grant(is_permitted)).await;
        let view = bens_view(&site, &book).await;
        for with_content in [false, true] {
            let which = (ObjectSelector::All, with_content);
            let (found, _) = site.service.fetch_batch(&view, which, String::new()).await.unwrap();
            let names = Vec::from_iter(found.into_iter().map(|object| object.row.name));
            assert_eq!(names.join(" "), expected);
        }
        let index = site.service.card_index(&view).await.unwrap();
        assert_eq!(index.len(), expected.split(' ').count());
        states.push((view.sync_token_prefix(), view.sync_validity()));
    }
    assert!(states[0].0 != states[1].0 && states[0].1 != states[1].1);

    let view = bens_view(&site, &book).await;
    for (uid, class) in [("old", "PUBLIC"), ("new", "PUBLIC"), ("open", "PRIVATE")] {
        let refused = site.put(&view, uid, card(uid, class)).await;
        assert!(matches!(refused, Err(CalendarError::Private(_))), "{uid}");
    }
}

#[tokio::test]
async fn subscriber_of_a_room_sees_only_times_and_organizers() {
    let site = Fixture::start().await;
    let kind = AccountKind::Resource(ResourceInfo::default());
    let room = site.node.add_account("room", kind, AccountState::Enabled).await;
    site.node.change(Share::subscribe(site.ben.id, room, Share::ALL, Some(true))).await;
    let view = site.calendar(&site.ben, room).await;
    let own = CollectionView::for_owner(room, &view.folder, &[]);
    for (hour, class, title) in [(9, "PUBLIC", "anna@example.test"), (10, "PRIVATE", "Busy")] {
        let lines = format!("SUMMARY:Merger\nDESCRIPTION:Merger\nCLASS:{class}\n{MEETING}");
        let booking = event(&format!("Merger{hour}"), hour, &lines);
        let booking = site.put(&own, class, booking).await.unwrap();
        let seen = String::from_utf8(view.visible_content(&booking).to_vec()).unwrap();
        assert!(seen.contains(&format!("SUMMARY:{title}\r")), "{seen}");
        assert!(!seen.contains("Merger") && !seen.contains("ben@"), "{seen}");
        assert_eq!(seen.contains("ORGANIZER"), class == "PUBLIC", "{seen}");
    }
}

#[tokio::test]
async fn copies_become_private_with_their_meeting_even_without_a_message() {
    let site = Fixture::start().await;
    let (hers, his) = (site.annas_calendar().await, site.calendar(&site.ben, site.ben.id).await);
    let private = format!("CLASS:PRIVATE\n{MEETING}");
    let is_hidden = async |name: &str| {
        let copy = site.get(&his, name).await.unwrap();
        copy.row.facts.flags & ObjectMetadata::PRIVATE != 0 && text(&copy).contains("CLASS:PRIVATE")
    };
    for uid in ["changed", "earlier"] {
        site.put(&his, uid, event(uid, 9, MEETING)).await.unwrap();
    }
    let foreign = MEETING.replace("anna@example.test", "olga@far.test");
    site.put(&his, "foreign", event("foreign", 9, &foreign)).await.unwrap();
    site.put(&hers, "changed", event("changed", 9, MEETING)).await.unwrap();
    for uid in ["changed", "earlier", "foreign"] {
        site.put(&hers, uid, event(uid, 9, &private)).await.unwrap();
    }
    assert!(is_hidden("changed").await && !is_hidden("earlier").await);

    site.service.hide_copies_of_private_meetings(site.anna.id).await.unwrap();
    assert!(is_hidden("earlier").await && !is_hidden("foreign").await);
}

#[tokio::test]
async fn events_from_readpst_become_private_once() {
    let site = Fixture::start().await;
    let hers = site.annas_calendar().await;
    let is_private = async |name: &str| {
        site.get(&hers, name).await.unwrap().row.facts.flags & ObjectMetadata::PRIVATE != 0
    };
    let events = [
        ("a", "LibPST v0.6.76", "", true),
        ("b", "LibPST v0.6.76", "CLASS:PUBLIC\r\n", false),
        ("c", "Other", "", false),
    ];
    for (name, product, class, _) in events {
        let text = format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:{product}\r\nBEGIN:VEVENT\r\nUID:{}\r\n\
             DTSTAMP:20260101T000000Z\r\nDTSTART:20260302T090000Z\r\n{class}END:VEVENT\r\nEND:VCALENDAR\r\n",
            name.repeat(32)
        );
        site.put(&hers, name, text).await.unwrap();
    }
    site.service.hide_readpst_events(&site.anna).await.unwrap();
    for (name, .., expected) in events {
        assert_eq!(is_private(name).await, expected, "{name}");
    }
    let public = text(&site.get(&hers, "a").await.unwrap()).replace("CLASS:PRIVATE\r\n", "");
    site.put(&hers, "a", public).await.unwrap();
    site.service.hide_readpst_events(&site.anna).await.unwrap();
    assert!(!is_private("a").await);
}
