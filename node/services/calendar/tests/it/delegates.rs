//! Ben acts as Anna's delegate.

use posthouse_calendar::CalendarError;
use posthouse_directory::{Account, AccountKind, Delegate, GroupInfo, ShareAccess};
use posthouse_testkit::account;

use crate::support::{Fixture, event, text};

const INVITATION: &str = "ORGANIZER:mailto:olga@far.test\nATTENDEE:mailto:anna@example.test";

fn delegation(fixture: &Fixture) -> Delegate {
    Delegate { owner: fixture.anna.id, delegate: fixture.ben.id }
}

/// Returns an iTIP message. The participants are local names, separated by spaces.
fn message(method: &str, uid: &str, organizer: &str, attendees: &str) -> String {
    let organizer = organizer.split_whitespace().map(|name| ("ORGANIZER", name));
    let all = organizer.chain(attendees.split_whitespace().map(|name| ("ATTENDEE", name)));
    let lines: Vec<_> =
        all.map(|(role, name)| format!("{role}:mailto:{name}@example.test")).collect();
    event(uid, 9, &lines.join("\n")).replace("VERSION", &format!("METHOD:{method}\r\nVERSION"))
}

#[tokio::test]
async fn copy_is_for_the_owner_unless_it_addresses_the_delegate() {
    let fixture = Fixture::start().await;
    let Fixture { node, service, anna, ben } = &fixture;
    for (name, members) in [("board", vec![anna.id]), ("staff", vec![anna.id, ben.id])] {
        let kind = AccountKind::Group(GroupInfo { members, ..GroupInfo::default() });
        node.put_account(Account {
            addresses: vec![name.into()],
            ..account(anna.domain, name, kind)
        })
        .await;
    }
    let hers = fixture.annas_calendar().await;
    let his = fixture.calendar(ben, ben.id).await;
    for (view, uid) in [(&hers, "hers"), (&hers, "both"), (&his, "both")] {
        fixture.put(view, &format!("{uid}.ics"), event(uid, 9, "SUMMARY:Tea")).await.unwrap();
    }
    fixture.share(ShareAccess::Write).await;
    for is_delegate in [true, false] {
        node.change(delegation(&fixture).set(is_delegate)).await;
        for (method, uid, organizer, attendees, is_for_anna) in [
            ("REQUEST", "new", "olga", "anna", true),
            ("REQUEST", "new", "olga", "board", true),
            ("REQUEST", "new", "ben", "ben anna", true),
            ("CANCEL", "both", "olga", "anna", true),
            ("DECLINECOUNTER", "new", "olga", "anna", true),
            ("REPLY", "new", "anna", "olga", true),
            ("COUNTER", "hers", "", "olga", true),
            ("COUNTER", "both", "", "olga", false),
            ("REQUEST", "new", "olga", "anna ben", false),
            ("REQUEST", "new", "olga", "anna staff", false),
            ("REQUEST", "new", "olga", "otto", false),
            ("REQUEST", "hers", "anna", "anna otto", false),
            ("REPLY", "hers", "ben", "anna", false),
            ("PUBLISH", "hers", "olga", "anna", false),
        ] {
            let text = message(method, uid, organizer, attendees);
            let owner = service.received_for(ben.id, ben, text.as_bytes()).await.unwrap();
            assert_eq!(
                owner.map(|one| one.id),
                (is_delegate && is_for_anna).then_some(anna.id),
                "{text}"
            );
        }
        // The copy in Anna's mailbox is hers even if Ben is invited too.
        let text = message("REQUEST", "new", "olga", "anna ben");
        let owner = service.received_for(ben.id, anna, text.as_bytes()).await.unwrap();
        assert_eq!(owner.map(|one| one.id), is_delegate.then_some(anna.id));
    }
}

#[tokio::test]
async fn only_a_delegate_who_can_edit_sees_and_sets_alarms() {
    let fixture = Fixture::start().await;
    let hers = fixture.annas_calendar().await;
    let with_alarm = |uid: &str, minutes: u32| {
        event(uid, 9, &format!("BEGIN:VALARM\nACTION:AUDIO\nTRIGGER:-PT{minutes}M\nEND:VALARM"))
    };
    let mut tokens = Vec::new();
    for is_delegate in [false, true] {
        fixture.node.change(delegation(&fixture).set(is_delegate)).await;
        let object = fixture.put(&hers, "a.ics", with_alarm("a", 5)).await.unwrap();
        let reader = fixture.share(ShareAccess::Read).await;
        let editor = fixture.share(ShareAccess::Write).await;
        let sees = [&reader, &editor]
            .map(|view| String::from_utf8_lossy(&view.visible_content(&object)).contains("-PT5M"));
        assert_eq!(sees, [false, is_delegate]);
        for uid in ["a".to_owned(), format!("new-{is_delegate}")] {
            let stored = fixture.put(&editor, &format!("{uid}.ics"), with_alarm(&uid, 30)).await;
            assert_eq!(text(&stored.unwrap()).contains("-PT30M"), is_delegate, "{uid}");
        }
        tokens.push(editor.sync_token_prefix());
    }
    assert_ne!(tokens[0], tokens[1]);
}

#[tokio::test]
async fn private_invitation_is_stored_only_with_the_owners_permission() {
    let fixture = Fixture::start().await;
    for is_permitted in [false, true] {
        fixture.node.change(delegation(&fixture).grant(is_permitted)).await;
        let view = fixture.share(ShareAccess::Write).await;
        let result = fixture
            .put(&view, "p.ics", event("p", 9, &format!("CLASS:PRIVATE\n{INVITATION}")))
            .await;
        assert_eq!(matches!(result, Err(CalendarError::AccessDenied(_))), !is_permitted);
        assert_eq!(fixture.get(&view, "p.ics").await.is_some(), is_permitted);
    }
}

#[tokio::test]
async fn mailed_reply_of_a_delegate_is_recorded_in_the_owners_calendar() {
    let fixture = Fixture::start().await;
    let hers = fixture.annas_calendar().await;
    for (is_delegate, access, class, is_recorded) in [
        (false, ShareAccess::Write, "PUBLIC", false),
        (true, ShareAccess::Read, "PUBLIC", false),
        (true, ShareAccess::Write, "PRIVATE", false),
        (true, ShareAccess::Write, "PUBLIC", true),
    ] {
        fixture.node.change(delegation(&fixture).set(is_delegate)).await;
        fixture.share(access).await;
        let stored = event("m", 9, &format!("CLASS:{class}\n{INVITATION}"));
        fixture.put(&hers, "m.ics", stored).await.unwrap();
        let reply = event("m", 9, &INVITATION.replace("ATTENDEE", "ATTENDEE;PARTSTAT=ACCEPTED"));
        let reply = reply.replace("VERSION", "METHOD:REPLY\r\nVERSION");
        let email = format!("Content-Type: text/calendar; method=REPLY\r\n\r\n{reply}");
        fixture.service.record_outgoing(&fixture.ben, email.into()).await.unwrap();
        let stored = text(&fixture.get(&hers, "m.ics").await.unwrap());
        assert_eq!(stored.contains("ACCEPTED"), is_recorded, "{is_delegate} {access:?} {class}");
    }
}
