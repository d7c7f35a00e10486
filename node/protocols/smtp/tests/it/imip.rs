//! Tests for iMIP: which invitations update a calendar, how rooms reply, and what message tracking
//! records.

use std::{sync::LazyLock, time::Duration};

use futures_util::future::join_all;
use posthouse_directory::{
    AccountId, AccountKind, BookingPolicy, Change, Delegate, DelegateOptions, GroupInfo,
    MeetingDelivery, ResourceInfo, Share, ShareAccess, key, new_id,
};
use posthouse_groupware::{Calendar, TimeZones, extract_metadata};
use posthouse_mta::tracking::{EventKind, TrackingQuery};
use posthouse_store::{
    CallError, FolderUse, MailboxId, Message, ObjectChange, ObjectSelector, Precondition, Request,
    Response,
};
use posthouse_testkit::eventually;

use crate::support::{NextHop, TestServer, enqueue_message, next_hop::WELL_BEHAVED};

fn id(site: &TestServer, name: &str) -> AccountId {
    AccountId(site.mailbox(name).0)
}

/// Creates an account that is a copy of Ben's.
async fn add(site: &TestServer, name: &str, kind: Option<AccountKind>) -> AccountId {
    let mut account = (*site.directory.user_by_login("ben").unwrap()).clone();
    (account.id, account.name) = (AccountId(new_id()), name.into());
    if let Some(kind) = kind {
        if matches!(kind, AccountKind::Resource(_)) {
            account.display_name = "Room Elbe".into();
        }
        (account.kind, account.addresses) = (kind, vec![name.into()]);
    }
    let id = account.id;
    site.change(Change::PutAccount(Box::new(account))).await;
    id
}

/// Returns a DTSTART line for the morning `days` days from now.
fn day(days: i64) -> String {
    // The date is fixed for the whole run, even if it crosses midnight.
    static TODAY: LazyLock<time::Date> = LazyLock::new(|| time::OffsetDateTime::now_utc().date());
    let day = *TODAY + time::Duration::days(days);
    format!("DTSTART:{}T090000Z", day.to_string().replace('-', ""))
}

fn mail(from: &str, method: &str, uid: &str, lines: &str) -> String {
    format!(
        "From: {from}\r\nSubject: {uid}\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <{}@x>\r\n\
         Content-Type: text/calendar; method={method}\r\n\r\nBEGIN:VCALENDAR\r\nVERSION:2.0\r\nMETHOD:{method}\r\n\
         BEGIN:VEVENT\r\nUID:{uid}\r\nDURATION:PT1H\r\n{}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
        new_id(),
        lines.replace('\n', "\r\n")
    )
}

/// Submits a message as a local user and waits until the spool is empty.
async fn submit(site: &TestServer, who: &str, to: &str, message: &str) {
    let (from, to) = (format!("{who}@example.test"), format!("{to}@example.test"));
    let reply = site.authenticated(who).await.transaction(&from, &[&to], message).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
}

/// Returns the unfolded event from the owner's calendar, or an empty string if there is none.
async fn stored_event(site: &TestServer, owner: AccountId, uid: &str) -> String {
    let mailbox = MailboxId(owner.0);
    let folders = match site.stores.mailbox(mailbox).object_folders_with_defaults(None).await {
        Err(CallError::Refused(_)) => return String::new(),
        result => result.unwrap(),
    };
    let folder = folders.iter().find(|one| one.purpose == FolderUse::Calendar).unwrap().id;
    let (selector, after) = (ObjectSelector::Uid(uid.into()), String::new());
    let request = Request::Objects { mailbox, folder, selector, after, content: true };
    let Ok(Response::Objects { objects, .. }) = site.stores.request(request).await else {
        panic!()
    };
    let text = objects.into_iter().find_map(|object| object.content).unwrap_or_default();
    String::from_utf8_lossy(&text).replace("\r\n ", "")
}

/// Waits until the delivery events in message tracking contain all of `texts`.
async fn wait_for_notes(site: &TestServer, texts: &[&str]) {
    let notes = async || {
        let events =
            site.tracker.find(&TrackingQuery { limit: 100, ..TrackingQuery::default() }).unwrap();
        let events = events.into_iter().filter(|event| event.what == EventKind::Delivered);
        events.map(|event| event.text).collect::<Vec<_>>().join("\n")
    };
    eventually("delivery notes", notes, |all| texts.iter().all(|text| all.contains(text))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_internal_or_authenticated_known_senders_update_calendars() {
    let site = TestServer::new().await;
    site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    site.dns.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
    site.dns.text("_dmarc.good.test", "v=DMARC1; p=reject");
    site.dns.text("_dmarc.shop.test", "v=DMARC1; p=quarantine");
    let _hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    site.dns.domain("good.test", "127.0.0.6");
    site.dns.domain("plain.test", "127.0.0.6");
    let known = ["pal@good.test", "pal@plain.test"];
    let hello = "From: anna@example.test\r\nSubject: hello\r\n\r\nx\r\n";
    site.authenticated("anna").await.transaction("anna@example.test", &known, hello).await;
    let is_known =
        |one| posthouse_filter::bayes_training::is_known_correspondent(&site.directory, one);
    eventually("known correspondents", async || known.map(is_known), |all| *all == [true; 2]).await;
    let receive = async |message: String| {
        let hop =
            "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP\r\n";
        let (to, message) = (["anna@example.test"], format!("{hop}{message}"));
        let reply = site.transfer().await.mail("pal@good.test", &to, &message).await;
        assert!(reply.starts_with("250"), "{reply}");
        site.wait_for_spool(<[_]>::is_empty).await;
    };
    let by_pal = "ORGANIZER;SENT-BY=\"mailto:pal@good.test\":mailto:boss";
    for (uid, from, organizer, is_stored) in [
        ("known", "pal@good.test", "ORGANIZER:mailto:pal@good.test".to_owned(), true),
        ("unknown", "new@good.test", "ORGANIZER:mailto:new@good.test".to_owned(), false),
        ("unproven", "pal@plain.test", "ORGANIZER:mailto:pal@plain.test".to_owned(), false),
        ("junk", "pal@shop.test", "ORGANIZER:mailto:pal@shop.test".to_owned(), false),
        ("assistant", "pal@good.test", format!("{by_pal}@good.test"), true),
        ("pretender", "pal@good.test", format!("{by_pal}@bank.test"), false),
    ] {
        let lines = format!("{}\n{organizer}\nATTENDEE:mailto:anna@example.test", day(3));
        receive(mail(from, "REQUEST", uid, &lines)).await;
        assert_eq!(
            !stored_event(&site, id(&site, "anna"), uid).await.is_empty(),
            is_stored,
            "{uid}"
        );
    }
    // The sender of an invitation may update it, but cannot act for a local organizer.
    let anna = id(&site, "anna");
    for (uid, organizer, is_applied) in
        [("project", "c_1@calendar.test", true), ("local", "ben@example.test", false)]
    {
        let people = format!("ORGANIZER:mailto:{organizer}\nATTENDEE:mailto:anna@example.test");
        let lines = |sequence: i64| format!("{}\nSEQUENCE:{sequence}\n{people}", day(3 + sequence));
        receive(mail("pal@good.test", "REQUEST", uid, &lines(0))).await;
        receive(mail("pal@good.test", "REQUEST", uid, &lines(1))).await;
        receive(mail("new@good.test", "REQUEST", uid, &lines(2))).await;
        assert_eq!(stored_event(&site, anna, uid).await.contains(&day(4)), is_applied, "{uid}");
    }
    // The data is the TNEF signature followed by the message class of a meeting request.
    let winmail = "eJ8+IgAAAQiABwAfAAAASVBNLk1pY3Jvc29mdCBTY2hlZHVsZS5NdGdSZXEA";
    let head = "From: pal@good.test\r\nContent-Type: application/ms-tnef\r\nContent-Transfer-Encoding: base64";
    receive(format!("{head}\r\n\r\n{winmail}\r\n")).await;
    let reasons = [
        "The calendar was updated.",
        "No local user has sent mail to this sender.",
        "The sender is not authenticated",
        "The message is in the Junk folder.",
        "The message was not sent by the organiser",
        "inside winmail.dat",
    ];
    wait_for_notes(&site, &reasons).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_of_an_invitation_that_the_user_has_added_can_update_it() {
    const SERVICE: &str = "noreply@good.test";
    const OTHER: &str = "other@good.test";
    let site = TestServer::new().await;
    site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    site.dns.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
    let anna = id(&site, "anna");
    let lines = |organizer: &str, sequence: i64| {
        let people = format!("ORGANIZER:mailto:{organizer}\nATTENDEE:mailto:anna@example.test");
        format!("{}\nSEQUENCE:{sequence}\n{people}", day(3 + sequence))
    };
    let receive = async |client: &str, from: &str, method: &str, uid: &str, lines: String| {
        let hop = format!("Received: from mx.good.test ([{client}]) by relay.test\r\n");
        let message = hop + &mail(from, method, uid, &lines);
        let reply = site.transfer().await.mail(from, &["anna@example.test"], &message).await;
        assert!(reply.starts_with("250"), "{reply}");
        site.wait_for_spool(<[_]>::is_empty).await;
    };
    let (good, host) = ("192.0.2.1", "host@salon.test");
    for (uid, client, organizer, invited_by, is_applied) in [
        ("booking", good, host, host, true),
        ("unproven", "192.0.2.2", host, host, false),
        ("other-organizer", good, host, "boss@salon.test", false),
        ("local", good, "ben@example.test", "ben@example.test", false),
    ] {
        receive(client, SERVICE, "REQUEST", uid, lines(invited_by, 0)).await;
        assert_eq!(stored_event(&site, anna, uid).await, "", "{uid}");
        store_event(&site, anna, uid, &lines(organizer, 0)).await;
        // A copy of the invitation that arrives after the event has been added proves nothing.
        for sequence in [0, 2] {
            receive(good, OTHER, "REQUEST", uid, lines(organizer, sequence)).await;
        }
        receive(good, SERVICE, "REQUEST", uid, lines(organizer, 1)).await;
        let moved = stored_event(&site, anna, uid).await;
        assert!(moved.contains(&day(3 + i64::from(is_applied))), "{uid}: {moved}");
        receive(good, SERVICE, "CANCEL", uid, lines(organizer, 2)).await;
        assert_eq!(stored_event(&site, anna, uid).await.contains("CANCELLED"), is_applied, "{uid}");
    }
    // A cancellation can be the first update, and the user may have filed the invitation by then.
    receive(good, SERVICE, "REQUEST", "filed", lines(host, 0)).await;
    store_event(&site, anna, "filed", &lines(host, 0)).await;
    let store = site.stores.mailbox(site.mailbox("anna"));
    let inbox = store.folder("INBOX").await.unwrap().id;
    store.move_items(inbox, store.uids(inbox).await.unwrap().uids, "Trash").await.unwrap();
    receive(good, SERVICE, "CANCEL", "filed", lines(host, 1)).await;
    assert!(stored_event(&site, anna, "filed").await.contains("CANCELLED"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delegates_get_copies_and_only_they_can_act_for_the_owner() {
    let site = TestServer::new().await;
    let (anna, ben, chen) = (id(&site, "anna"), id(&site, "ben"), add(&site, "chen", None).await);
    let people = "ORGANIZER;SENT-BY=\"mailto:ben@example.test\":mailto:anna@example.test\n\
                  ATTENDEE:mailto:chen@example.test";
    let for_anna = || mail("ben@example.test", "REQUEST", "a", &format!("{}\n{people}", day(3)));
    submit(&site, "ben", "chen", &for_anna()).await;
    assert_eq!(stored_event(&site, chen, "a").await, "");
    site.change(Delegate { owner: anna, delegate: ben }.set(true)).await;
    site.change(Delegate { owner: anna, delegate: id(&site, "full") }.set(true)).await;
    submit(&site, "ben", "chen", &for_anna()).await;
    assert!(stored_event(&site, chen, "a").await.contains("NEEDS-ACTION"));

    let people = "ORGANIZER:mailto:chen@example.test\nATTENDEE:mailto:anna@example.test";
    for (uid, class) in [("open", "PUBLIC"), ("private", "PRIVATE")] {
        let lines = format!("{}\nCLASS:{class}\n{people}", day(3));
        submit(&site, "chen", "anna", &mail("chen@example.test", "REQUEST", uid, &lines)).await;
        assert!(
            !stored_event(&site, anna, uid).await.is_empty()
                && stored_event(&site, ben, uid).await.is_empty()
        );
    }
    // Delegates get no copy of a plain calendar file, of an event that only the calendar marks as
    // private, or of an unauthenticated message.
    let lines = format!("{}\nSEQUENCE:1\n{people}", day(3));
    let of_chen = |method: &str, uid: &str| mail("chen@example.test", method, uid, &lines);
    submit(&site, "chen", "anna", &of_chen("PUBLISH", "file")).await;
    submit(&site, "chen", "anna", &of_chen("CANCEL", "private")).await;
    assert!(stored_event(&site, anna, "private").await.contains("CANCELLED"));
    let mut marked = site.inbox("anna").await;
    marked.retain(|message| message.contains("\r\nX-Posthouse-Private: event\r\n"));
    assert!(marked.len() == 1 && marked[0].contains("METHOD:CANCEL"), "{marked:?}");
    let resent = "Resent-From: ben@example.test\r\nX-Posthouse-Proven: example.test\r\n";
    submit(&site, "ben", "anna", &format!("{resent}{}", of_chen("CANCEL", "open"))).await;
    assert!(!stored_event(&site, anna, "open").await.contains("CANCELLED"));
    let copies = site.inbox("ben").await;
    assert!(copies.len() == 1 && copies[0].contains("UID:open"), "{copies:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delegate_gets_every_method_and_private_meetings_only_with_permission() {
    let site = TestServer::new().await;
    add(&site, "chen", None).await;
    let delegation = Delegate { owner: id(&site, "anna"), delegate: id(&site, "ben") };
    for (method, class, is_permitted, copies) in [
        ("COUNTER", "PUBLIC", false, 1),
        ("REFRESH", "PUBLIC", false, 2),
        ("DECLINECOUNTER", "PUBLIC", false, 3),
        ("COUNTER", "PRIVATE", false, 3),
        ("REQUEST", "PRIVATE", true, 4),
    ] {
        site.change(delegation.grant(is_permitted)).await;
        let people = match method {
            "COUNTER" | "REFRESH" => {
                "ORGANIZER:mailto:anna@example.test\nATTENDEE:mailto:chen@example.test"
            }
            _ => "ORGANIZER:mailto:chen@example.test\nATTENDEE:mailto:anna@example.test",
        };
        let lines = format!("{}\nCLASS:{class}\n{people}", day(3));
        submit(&site, "chen", "anna", &mail("chen@example.test", method, "m", &lines)).await;
        assert_eq!(site.inbox("ben").await.len(), copies, "{method} {class}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_chooses_who_receives_meeting_messages() {
    use MeetingDelivery::{Both, DelegateOnly, OwnerOnly};
    use ShareAccess::{Read, Write};
    let site = TestServer::new().await;
    add(&site, "chen", None).await;
    let (anna, ben, dora) = (id(&site, "anna"), id(&site, "ben"), add(&site, "dora", None).await);
    submit(&site, "chen", "anna", "From: chen@example.test\r\nSubject: Hello\r\n\r\nx\r\n").await;
    // The last column says whether Anna's Inbox, Anna's Trash and Ben's Inbox get the message.
    for (uid, of_ben, of_dora, access, class, expected) in [
        ("both", Both, OwnerOnly, Write, "PUBLIC", [true, false, true]),
        ("owner", OwnerOnly, OwnerOnly, Write, "PUBLIC", [true, false, false]),
        ("delegate", DelegateOnly, OwnerOnly, Write, "PUBLIC", [false, true, true]),
        ("mixed", DelegateOnly, Both, Write, "PUBLIC", [true, false, true]),
        ("reader", DelegateOnly, OwnerOnly, Read, "PUBLIC", [true, false, true]),
        ("private", DelegateOnly, OwnerOnly, Write, "PRIVATE", [true, false, false]),
        ("invited", DelegateOnly, OwnerOnly, Write, "PUBLIC", [true, false, true]),
    ] {
        for (delegate, meeting_delivery) in [(ben, of_ben), (dora, of_dora)] {
            let options = DelegateOptions { meeting_delivery, private_items: false };
            site.change(Delegate { owner: anna, delegate }.grant_with(options)).await;
        }
        site.change(Share::set(anna, Share::ALL, ben, Some(access))).await;
        let to = ["anna@example.test", "ben@example.test"];
        let to = if uid == "invited" { &to[..] } else { &to[..1] };
        let attendees: String = to.iter().map(|one| format!("\nATTENDEE:mailto:{one}")).collect();
        let lines =
            format!("{}\nCLASS:{class}\nORGANIZER:mailto:chen@example.test{attendees}", day(3));
        let message = mail("chen@example.test", "REQUEST", uid, &lines);
        let mut client = site.authenticated("chen").await;
        assert!(client.transaction("chen@example.test", to, &message).await.starts_with("250"));
        site.wait_for_spool(<[_]>::is_empty).await;
        let folders =
            [site.inbox("anna").await, site.folder("anna", "Trash").await, site.inbox("ben").await];
        let subject = format!("Subject: {uid}\r\n");
        let found = folders.map(|all| all.iter().any(|message| message.contains(&subject)));
        assert_eq!(found, expected, "{uid}");
        assert!(stored_event(&site, anna, uid).await.contains("NEEDS-ACTION"), "{uid}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_client_replies_for_the_owner_only_as_a_delegate() {
    let site = TestServer::new().await;
    let organizer = id(&site, "anna");
    let delegation = Delegate { owner: add(&site, "chen", None).await, delegate: id(&site, "ben") };
    let lines = |status: &str| {
        let attendee = format!("ATTENDEE;PARTSTAT={status}:mailto:chen@example.test");
        format!("{}\nORGANIZER:mailto:anna@example.test\n{attendee}", day(3))
    };
    store_event(&site, organizer, "m", &lines("NEEDS-ACTION")).await;
    for is_delegate in [false, true] {
        site.change(delegation.set(is_delegate)).await;
        submit(&site, "ben", "anna", &mail("ben@example.test", "REPLY", "m", &lines("ACCEPTED")))
            .await;
        assert_eq!(stored_event(&site, organizer, "m").await.contains("ACCEPTED"), is_delegate);
    }
}

/// Stores an event in a user's calendar without sending messages.
async fn store_event(site: &TestServer, owner: AccountId, uid: &str, lines: &str) {
    let (mailbox, message) = (MailboxId(owner.0), mail("", "", uid, lines));
    let text = message.split_once("\r\n\r\n").unwrap().1.replace("METHOD:\r\n", "");
    let calendar = Calendar::parse(text.as_bytes()).unwrap();
    site.stores.mailbox(mailbox).create(posthouse_store::Quota::default()).await.unwrap();
    let folders = site.stores.mailbox(mailbox).object_folders_with_defaults(None).await.unwrap();
    let change = ObjectChange::Put {
        folder: folders.iter().find(|one| one.purpose == FolderUse::Calendar).unwrap().id,
        name: format!("{uid}.ics"),
        facts: extract_metadata(&calendar, &TimeZones::default()).unwrap(),
        object: Message(text.clone().into_bytes().into()),
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::NotExists,
        mail: Vec::new(),
    };
    site.stores.request(Request::ChangeObjects { mailbox, change }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replies_of_group_members_and_aliases_reach_all_copies() {
    let site = TestServer::new().await;
    let (anna, ben, chen) = (id(&site, "anna"), id(&site, "ben"), add(&site, "chen", None).await);
    let group = GroupInfo { members: vec![ben, chen], ..GroupInfo::default() };
    add(&site, "crew", Some(AccountKind::Group(group))).await;
    // The first delivery creates the organizer's mailbox.
    submit(&site, "ben", "anna", "From: ben@example.test\r\n\r\nx\r\n").await;
    let people =
        |attendees: &str| format!("{}\nORGANIZER:mailto:anna@example.test\n{attendees}", day(3));
    let has_accepted = async |owner: AccountId, uid: &str, address: &str| {
        let text = stored_event(&site, owner, uid).await;
        text.lines().any(|line| line.contains("=ACCEPTED") && line.contains(address))
    };
    let yes = people("ATTENDEE;PARTSTAT=ACCEPTED:mailto:ben@example.test");
    for (uid, invited, recorded) in [
        ("group", "ATTENDEE;CUTYPE=GROUP:mailto:crew@example.test", Some(":ben@")),
        (
            "alias",
            "ATTENDEE:mailto:ben+x@example.test\nATTENDEE:mailto:chen@example.test",
            Some(":ben+x@"),
        ),
        ("uninvited", "ATTENDEE:mailto:chen@example.test", None),
    ] {
        store_event(&site, anna, uid, &people(invited)).await;
        submit(&site, "anna", "crew", &mail("anna@example.test", "REQUEST", uid, &people(invited)))
            .await;
        assert!(stored_event(&site, chen, uid).await.contains(":chen@"), "{uid}");
        submit(&site, "ben", "anna", &mail("ben@example.test", "REPLY", uid, &yes)).await;
        for owner in [anna, chen] {
            let is_recorded = has_accepted(owner, uid, recorded.unwrap_or(":ben")).await;
            assert_eq!(is_recorded, recorded.is_some(), "{uid}");
        }
    }
    assert_eq!(site.inbox("chen").await.len(), 3, "a refresh sends no message");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn organizer_gets_no_copy_of_messages_to_an_own_group() {
    let site = TestServer::new().await;
    let members = vec![id(&site, "anna"), id(&site, "ben")];
    let group = GroupInfo { members, ..GroupInfo::default() };
    add(&site, "crew", Some(AccountKind::Group(group))).await;
    let people = "ORGANIZER:mailto:anna@example.test\nATTENDEE:mailto:crew@example.test";
    let message = |from: &str, method: &str| {
        mail(&format!("{from}@example.test"), method, "a", &format!("{}\n{people}", day(3)))
    };
    submit(&site, "anna", "crew", &message("anna", "REQUEST")).await;
    submit(&site, "anna", "crew", &message("anna", "CANCEL")).await;
    // She does receive a message to her own address, and an invitation that a member forwards.
    submit(&site, "anna", "anna", &message("anna", "REQUEST")).await;
    submit(&site, "ben", "crew", &message("ben", "REQUEST")).await;
    assert_eq!((site.inbox("anna").await.len(), site.inbox("ben").await.len()), (2, 3));
}

/// Sends a booking request and returns the room's reply.
async fn book(site: &TestServer, who: &str, uid: &str, lines: &str) -> String {
    let from = format!("{who}@example.test");
    let organizer = if lines.contains("ORGANIZER") {
        String::new()
    } else {
        format!("\nORGANIZER:mailto:{from}")
    };
    let lines = format!("{lines}{organizer}\nATTENDEE:mailto:room@example.test");
    let answers = async || {
        let all = [site.inbox("anna").await, site.inbox("ben").await].concat();
        all.into_iter().filter(|one| one.contains("From: <room@")).collect::<Vec<_>>()
    };
    let before = answers().await;
    submit(site, who, "room", &mail(&from, "REQUEST", uid, &lines)).await;
    let new = answers().await.into_iter().find(|one| !before.contains(one));
    let event = new.and_then(|one| posthouse_mime::calendar_part(one.as_bytes()));
    event.unwrap_or_default().replace("\r\n ", "")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_follows_booking_policy_and_is_never_double_booked() {
    let site = TestServer::new().await;
    let room = add(&site, "room", Some(AccountKind::Resource(ResourceInfo::default()))).await;
    let (anna, ben) = (id(&site, "anna"), id(&site, "ben"));
    let every = |first, days| format!("{}\nRRULE:FREQ=DAILY;INTERVAL={days}", day(first));
    assert!(book(&site, "anna", "a", &every(2, 100)).await.contains("ACCEPTED"));
    // The two recurrence sets collide on day 202.
    let answer = book(&site, "ben", "b", &every(4, 99)).await;
    assert!(answer.contains("DECLINED") && answer.contains("is already booked on"), "{answer}");
    assert_eq!(stored_event(&site, room, "b").await, "");

    let policy = BookingPolicy {
        window_days: Some(10),
        bookers: Some(vec![anna]),
        ..BookingPolicy::default()
    };
    site.change(policy.set(room)).await;
    assert!(book(&site, "anna", "c", &day(20)).await.contains("10 days in advance"));
    assert!(book(&site, "ben", "d", &day(5)).await.contains("Booking is restricted"));
    site.change(Delegate { owner: anna, delegate: ben }.set(true)).await;
    let for_anna = format!("{}\nORGANIZER:mailto:anna@example.test", day(5));
    let first = book(&site, "ben", "e", &for_anna).await;
    assert!(first.contains("ACCEPTED"));

    // The holder of a booking may rename it under any later policy, but may not move it.
    site.change(BookingPolicy { bookers: Some(Vec::new()), ..policy }.set(room)).await;
    let renamed = book(&site, "anna", "e", &format!("{}\nSEQUENCE:1\nSUMMARY:Other", day(5))).await;
    let text = stored_event(&site, room, "e").await;
    assert!(text.contains("Other") && text.contains("ACCEPTED"), "{text}");
    let moved = book(&site, "anna", "e", &format!("{}\nSEQUENCE:2", day(6))).await;
    assert!(moved.contains("DECLINED"));
    let lines = [&first, &renamed, &moved].into_iter().flat_map(|reply| reply.lines());
    let stamps: Vec<_> = lines.filter(|line| line.starts_with("DTSTAMP")).collect();
    assert!(stamps.len() >= 2 && stamps.is_sorted_by(|a, b| a < b), "{stamps:?}");
    assert!(stored_event(&site, room, "e").await.contains("CANCELLED"));
    wait_for_notes(
        &site,
        &[
            "to the room. The room accepted the booking.",
            "to the room. The room declined the booking. Room Elbe is already booked on",
        ],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_declines_the_allowed_conflicts_of_a_series_individually() {
    let site = TestServer::new().await;
    let room = add(&site, "room", Some(AccountKind::Resource(ResourceInfo::default()))).await;
    let allow =
        |max_conflicts| BookingPolicy { max_conflicts, ..BookingPolicy::default() }.set(room);
    let daily = |first, count| format!("{}\nRRULE:FREQ=DAILY;COUNT={count}", day(first));
    let is_refused = |reply: &str| reply.contains("DECLINED") && !reply.contains("ACCEPTED");
    assert!(book(&site, "ben", "existing", &daily(4, 2)).await.contains("ACCEPTED"));
    let existing = stored_event(&site, room, "existing").await;
    for (limit, lines) in [(0, daily(2, 3)), (1, daily(2, 6)), (2, daily(4, 2)), (2, day(4))] {
        site.change(allow(limit)).await;
        assert!(is_refused(&book(&site, "anna", "refused", &lines).await), "{limit} {lines}");
        assert_eq!(stored_event(&site, room, "refused").await, "");
    }

    let reply = book(&site, "anna", "a", &daily(2, 6)).await;
    assert_eq!((reply.matches("=ACCEPTED").count(), reply.matches("=DECLINED").count()), (1, 2));
    for days in [4, 5] {
        assert!(reply.contains(&day(days).replace("DTSTART", "RECURRENCE-ID")), "{reply}");
    }
    assert!(reply.contains("Room Elbe has declined these dates"), "{reply}");
    assert!(is_refused(&book(&site, "ben", "late", &day(6)).await));

    // A stricter policy does not affect the series until it is moved.
    site.change(allow(0)).await;
    book(&site, "anna", "a", &format!("{}\nSEQUENCE:1\nSUMMARY:Other", daily(2, 6))).await;
    let text = stored_event(&site, room, "a").await;
    assert!(text.contains("Other") && !text.contains("CANCELLED"), "{text}");
    assert_eq!(text.matches("=DECLINED").count(), 2, "{text}");

    let cancel = format!("{}\nSEQUENCE:2\nORGANIZER:mailto:anna@example.test", day(2));
    submit(&site, "anna", "room", &mail("anna@example.test", "CANCEL", "a", &cancel)).await;
    assert!(book(&site, "ben", "freed", &day(6)).await.contains("ACCEPTED"));
    assert_eq!(stored_event(&site, room, "existing").await, existing);

    // These series collide four times in the compared ten years, and for ever after that.
    site.change(allow(50)).await;
    let every = |days| format!("{}\nRRULE:FREQ=DAILY;INTERVAL={days}", day(20));
    assert!(book(&site, "ben", "endless", &every(1_000)).await.contains("ACCEPTED"));
    assert!(is_refused(&book(&site, "anna", "also", &every(500)).await));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unavailable_room_declines_new_bookings_and_keeps_existing_ones() {
    let site = TestServer::new().await;
    let room = add(&site, "room", Some(AccountKind::Resource(ResourceInfo::default()))).await;
    assert!(book(&site, "anna", "a", &day(2)).await.contains("ACCEPTED"));
    let unavailable_reason = "Repairs".to_owned();
    let policy =
        BookingPolicy { is_unavailable: true, unavailable_reason, ..BookingPolicy::default() };
    site.change(policy.set(room)).await;
    let answer = book(&site, "ben", "b", &day(3)).await;
    assert!(answer.contains("DECLINED") && answer.contains("not available. Repairs"), "{answer}");
    assert_eq!(stored_event(&site, room, "b").await, "");
    book(&site, "anna", "a", &format!("{}\nSEQUENCE:1\nSUMMARY:Other", day(2))).await;
    let text = stored_event(&site, room, "a").await;
    assert!(text.contains("Other") && text.contains("ACCEPTED"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn out_of_policy_booking_is_tentative_and_goes_to_managers() {
    let site = TestServer::new().await;
    let chen = add(&site, "chen", None).await;
    let room = ResourceInfo { managers: vec![chen], ..ResourceInfo::default() };
    let room = add(&site, "room", Some(AccountKind::Resource(room))).await;
    let bookers = Some(vec![id(&site, "anna")]);
    site.change(
        BookingPolicy {
            window_days: Some(10),
            bookers,
            ask_managers: true,
            ..BookingPolicy::default()
        }
        .set(room),
    )
    .await;
    for (who, uid, days) in [("ben", "other", 3), ("anna", "far", 20)] {
        assert!(book(&site, who, uid, &day(days)).await.contains("PARTSTAT=TENTATIVE"));
        let held = stored_event(&site, room, uid).await;
        assert!(held.contains("PARTSTAT=TENTATIVE") && !held.contains("COMMENT"), "{held}");
        assert!(site.inbox("chen").await.pop().unwrap().contains(&format!("UID:{uid}")));
        assert_eq!(stored_event(&site, chen, uid).await, "", "he is no guest");
    }
    assert!(book(&site, "anna", "late", &day(3)).await.contains("already booked"));
    assert!(book(&site, "anna", "free", &day(4)).await.contains("ACCEPTED"));
    assert_eq!(site.inbox("chen").await.len(), 2);
    wait_for_notes(&site, &["to the managers of the room. The booking is tentative"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parts_of_an_invitation_become_attachments_of_the_event() {
    let site = TestServer::new().await;
    let people = "ORGANIZER:mailto:ben@example.test\nATTENDEE:mailto:anna@example.test";
    let lines = format!("{}\n{people}\nATTACH:CID:1@x", day(3));
    let parts = "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\
        Content-Type: text/plain; name=a.txt\r\nContent-ID: <1@x>\r\n\r\nagenda\r\n--b\r\nContent-Type";
    let message = mail("ben@example.test", "REQUEST", "a", &lines).replace("Content-Type", parts);
    submit(&site, "ben", "anna", &format!("{message}\r\n--b--\r\n")).await;
    let event = stored_event(&site, id(&site, "anna"), "a").await;
    assert!(event.contains("FILENAME=a.txt:YWdlbmRh\r\n"), "{event}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_room_inherits_no_queued_booking() {
    let site = TestServer::new().await;
    let kind = || Some(AccountKind::Resource(ResourceInfo::default()));
    let former = add(&site, "room", kind()).await;
    // Ben's copy has the fields by which the queue recognises a local submission.
    let people = "ORGANIZER:mailto:anna@example.test\nATTENDEE:mailto:room@example.test";
    let invitation = mail("anna@example.test", "REQUEST", "a", &format!("{}\n{people}", day(3)));
    submit(&site, "anna", "ben", &invitation).await;
    let submitted = site.inbox("ben").await.remove(0);
    let accepted = site.env.clock.now();
    site.advance_clock(Duration::from_secs(1));
    site.change(Change::RemoveAccount(former)).await;
    let room = add(&site, "room", kind()).await;

    for (at, is_booked) in [(accepted, false), (site.env.clock.now(), true)] {
        enqueue_message(&site.stores, "room@example.test".into(), at, submitted.clone()).await;
        site.wait_for_spool(<[_]>::is_empty).await;
        assert_eq!(stored_event(&site, room, "a").await.contains("ACCEPTED"), is_booked);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delegates_copy_of_a_reply_to_a_private_meeting_is_private() {
    let site = TestServer::new().await;
    add(&site, "chen", None).await;
    let owner = id(&site, "anna");
    site.change(Delegate { owner, delegate: id(&site, "ben") }.grant(true)).await;
    let attendee = "ATTENDEE;PARTSTAT=ACCEPTED:mailto:chen@example.test";
    let lines = format!("{}\nORGANIZER:mailto:anna@example.test\n{attendee}", day(3));
    store_event(&site, owner, "m", &format!("{lines}\nCLASS:PRIVATE")).await;
    submit(&site, "chen", "anna", &mail("chen@example.test", "REPLY", "m", &lines)).await;
    assert!(posthouse_mime::privacy::is_private(site.inbox("ben").await[0].as_bytes()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn all_replies_that_arrive_together_are_recorded() {
    let site = TestServer::new().await;
    let names: Vec<_> = (0..50).map(|number| format!("guest{number}")).collect();
    let attendee =
        |name: &str, status| format!("\nATTENDEE;PARTSTAT={status}:mailto:{name}@example.test");
    let meeting = format!("{}\nORGANIZER:mailto:anna@example.test", day(3));
    let invited: String = names.iter().map(|name| attendee(name, "NEEDS-ACTION")).collect();
    let anna = id(&site, "anna");
    store_event(&site, anna, "party", &format!("{meeting}{invited}")).await;
    for name in &names {
        add(&site, name, None).await;
    }
    site.set(key::SESSIONS_PER_ADDRESS, "100").await;
    let clients = join_all(names.iter().map(|name| site.authenticated(name))).await;
    let replies = names.iter().zip(clients).map(async |(name, mut client)| {
        let from = format!("{name}@example.test");
        let reply = mail(&from, "REPLY", "party", &(meeting.clone() + &attendee(name, "ACCEPTED")));
        client.transaction(&from, &["anna@example.test"], &reply).await
    });
    assert!(join_all(replies).await.iter().all(|reply| reply.starts_with("250")));
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(stored_event(&site, anna, "party").await.matches("ACCEPTED").count(), 50);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn room_releases_the_old_part_of_a_split_series_before_it_books_the_new_one() {
    let site = TestServer::new().await;
    let room = add(&site, "room", Some(AccountKind::Resource(ResourceInfo::default()))).await;
    let people = "ORGANIZER:mailto:anna@example.test\nATTENDEE:mailto:room@example.test";
    let mut client = site.authenticated("anna").await;
    for round in 0..10_i64 {
        let series = |from: i64, count| {
            format!("{}\nRRULE:FREQ=DAILY;COUNT={count}", day(2 + round * 6 + from))
        };
        let (old, new) = (format!("old{round}"), format!("new{round}"));
        assert!(book(&site, "anna", &old, &series(0, 5)).await.contains("ACCEPTED"));
        for (uid, lines) in [(&old, series(0, 2) + "\nSEQUENCE:1"), (&new, series(2, 3))] {
            let request = mail("anna@example.test", "REQUEST", uid, &format!("{lines}\n{people}"));
            client.transaction("anna@example.test", &["room@example.test"], &request).await;
        }
        site.wait_for_spool(<[_]>::is_empty).await;
        assert!(stored_event(&site, room, &new).await.contains("ACCEPTED"), "{round}");
    }
}
