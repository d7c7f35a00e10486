//! Tests which mail is archived, and that mailbox operations cannot remove it.

use posthouse_store::{
    Direction::{In, Out},
    Facts, FlagChange, Flags, Holding, Message, ObjectChange, ObjectKind, Only, Reached, Refusal,
    Report, SubmissionChange, UidSet,
};

use super::*;
use crate::Scope;

impl Site {
    /// Returns the directions under which a message would be archived.
    fn ways(&self, sender: &str, user: Option<AccountId>, to: &[&str]) -> Vec<String> {
        let signed_on = user.map(|user| MailboxId(user.0)).into_iter().collect();
        let provenance = &Provenance { signed_on, ..stranger(to) };
        let arriving = Arriving { delivery: DeliveryId(1), sender, provenance, message: b"\r\n" };
        let ways =
            crate::entry(&self.archive.directory, &arriving).into_iter().flat_map(|e| e.ways);
        ways.map(|(domain, way)| format!("{} {way:?}", domain.map_or(0, |id| id.as_u128())))
            .collect()
    }
}

#[tokio::test]
async fn directions_are_switched_for_all_and_by_domain() {
    let site = Site::off().await;
    site.receive(0, ANNA, "before").await;
    assert_eq!(site.volumes().await, [], "it is off at first");
    site.change(Rules::everything().set()).await;
    let (anna, far) = ("anna@one.test", "pal@far.test");
    for (sender, user, to, ways) in [
        (far, None, &[anna][..], &["1 In"][..]),
        ("chen@two.test", None, &[anna], &["1 In"]),
        (far, None, &["sales@one.test"], &["1 In", "1 Relayed"]),
        (far, None, &["other@far.test"], &["0 Relayed"]),
        ("scanner@two.test", None, &[far], &["2 Relayed"]),
        (anna, Some(ANNA), &[far], &["1 Out"]),
        ("", Some(ANNA), &[far], &["1 Out"]),
        (anna, Some(ANNA), &["chen@two.test", far], &["1 Out", "1 Internal", "2 Internal"]),
    ] {
        assert_eq!(site.ways(sender, user, to), ways, "{sender} to {to:?}");
    }
    let scopes = vec![
        Scope { domain: None, directions: vec![In, Out] },
        Scope { domain: Some(TWO), directions: Vec::new() },
    ];
    site.change(Rules { scopes, retention: Vec::new() }.set()).await;
    assert_eq!(site.ways(anna, Some(ANNA), &["bob@one.test"]), [""; 0]);
    site.receive(0, CHEN, "not of this domain").await;
    site.receive(0, ANNA, "after").await;
    assert_eq!(site.subjects().await, ["after"]);
    site.end().await;
}

#[tokio::test]
async fn what_is_repeated_handed_on_or_refused_is_not_archived_again() {
    let site = Site::on().await;
    let request = site.delivery("pal@far.test", ANNA, &text("once"));
    let stores = site.stores.accepting(|| stranger(&["sales@one.test", "chen@two.test"]));
    for _ in 0..2 {
        stores.request(request.clone()).await.unwrap();
    }
    let handed_on = site.delivery("pal@far.test", CHEN, &text("once"));
    site.stores.passing_on().request(handed_on).await.unwrap();
    let (mailbox, quota) = (MailboxId(BOB.0), Quota { bytes: Some(1), items: None });
    site.stores.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
    let full = stores.request(site.delivery("pal@far.test", BOB, &text("refused"))).await;
    assert!(matches!(full, Ok(Response::Refused(Refusal::OverQuota(_)))));

    let [found] = &site.find(Question::default()).await[..] else { panic!() };
    let reached = found.recipients.iter().map(|to| format!("{} {:?}", to.address, to.reached));
    let wanted = [
        r#"sales@one.test ["anna@one.test", "agent@far.test"]"#,
        r#"chen@two.test ["chen@two.test"]"#,
    ];
    assert_eq!(reached.collect::<Vec<_>>(), wanted);
    assert_eq!((&*found.sender, &*found.author), ("pal@far.test", "writer@far.test"));
    site.end().await;
}

#[tokio::test]
async fn many_addresses_of_the_same_people_do_not_make_a_delivery_fail() {
    let site = Site::on().await;
    let member = |number| format!("member{number}@{}.test", "far".repeat(60));
    let members: Vec<_> = (0..500).map(|number| Reached::Address(member(number))).collect();
    let list =
        |number| Addressed { address: format!("list{number}@one.test"), reached: members.clone() };
    let mut provenance = Provenance { recipients: (0..100).map(list).collect(), ..stranger(&[]) };
    provenance.recipients[99].reached.push(Reached::Mailbox(MailboxId(ANNA.0)));
    let request = site.delivery("pal@far.test", ANNA, &text("to all"));
    let answer = site.stores.accepting(|| provenance).request(request).await;
    assert!(matches!(answer, Ok(Response::Accepted { .. })), "{answer:?}");
    let [found] = &site.find(Question::default()).await[..] else { panic!() };
    assert_eq!((found.recipients.len(), found.recipients[1].reached.len()), (100, 500));
    assert_eq!(found.recipients[99].reached, ["anna@one.test"]);
    site.end().await;
}

#[tokio::test]
async fn held_mail_is_archived_when_it_goes_and_reports_as_they_are_made() {
    let site = Site::on().await;
    let signed_on = vec![MailboxId(ANNA.0), MailboxId(BOB.0)];
    let stores = site.stores.accepting(|| Provenance { signed_on, ..stranger(&["pal@far.test"]) });
    let ask = async |change| {
        stores.request_in(GroupId(1), Request::ChangeSubmission(change)).await.unwrap()
    };
    let letter = |id, subject| {
        Outgoing::new(id, "anna@one.test", &["pal@far.test".into()], text(subject).into())
    };
    for (id, key, subject, until) in [
        (1, 1, "at once", None),
        (2, 1, "again", None),
        (3, 3, "later", Some(0)),
        (4, 4, "never", Some(0)),
    ] {
        let Outgoing { delivery: id, envelope, recipients, message } = letter(id, subject);
        let (owner, until) = (MailboxId(ANNA.0), until.map(Timestamp));
        let holding =
            Box::new(Holding { owner, key, known: Vec::new(), until, note: String::new() });
        let deed = String::new();
        ask(SubmissionChange::Add { id, holding, deed, envelope, recipients, message }).await;
    }
    assert_eq!(site.subjects().await, ["at once"]);
    ask(SubmissionChange::Cancel(DeliveryId(4))).await;
    ask(SubmissionChange::Release(DeliveryId(3))).await;
    assert_eq!(
        site.find(Question::default()).await[0].signed_on,
        ["anna@one.test", "bob@one.test"]
    );

    let local =
        vec![LocalRecipient { mailbox: MailboxId(ANNA.0), address: "anna@one.test".into() }];
    let report =
        Some(Box::new(Report { local, relay: Vec::new(), message: letter(5, "report").message }));
    let (id, due) = (posthouse_store::SpoolId(1), Timestamp(0));
    let update = Request::SpoolUpdate { id, outcomes: Vec::new(), due, report };
    assert_eq!(site.stores.request_in(GroupId(1), update).await.unwrap(), Response::Done);
    assert_eq!(site.subjects().await, ["at once", "later", "report"]);
    assert_eq!(site.problems().await, [""; 0]);
    site.end().await;
}

#[tokio::test]
async fn an_invitation_is_archived_with_who_has_changed_the_event() {
    let site = Site::on().await;
    let mailbox = MailboxId(ANNA.0);
    let folders = site.stores.object_folders(mailbox, None).await.unwrap().unwrap();
    let change = ObjectChange::Put {
        folder: folders.iter().find(|folder| folder.slug == "calendar").unwrap().id,
        facts: Facts { ident: "1".into(), kind: ObjectKind::Event, first: 0, last: 1, flags: 0 },
        name: "1.ics".into(),
        object: Message("the event".into()),
        quiet: false,
        by: None,
        only: Only::Always,
        mail: vec![Outgoing::new(
            9,
            "anna@one.test",
            &["pal@far.test".into()],
            text("come").into(),
        )],
    };
    let bob = posthouse_store::Actor::client(
        MailboxId(BOB.0),
        "bob".into(),
        "DAV",
        [192, 0, 2, 9].into(),
    );
    bob.does(site.stores.request(Request::ChangeObjects { mailbox, change })).await.unwrap();
    let [found] = &site.find(Question::default()).await[..] else { panic!() };
    assert_eq!((&*found.signed_on[0], &*found.directions[0]), ("bob@one.test", "out"));
    assert_eq!(site.bob().read(&found.id).await.unwrap().1, text("come"));
    site.end().await;
}

#[tokio::test]
async fn a_message_is_stored_once_and_outlives_its_mailbox() {
    let site = Site::on().await;
    let (small, large) =
        (text("small") + &"x".repeat(10_000), text("large") + &"y".repeat(500_000));
    for message in [&small, &large] {
        site.receive_at(0, ("pal@far.test", ANNA), message).await;
    }
    let stored = site.count(1, "SELECT sum(size) FROM bodies") as usize;
    assert!(stored - small.len() - large.len() < 2 * 400, "{stored} bytes: more than two records");
    let mailbox = MailboxId(ANNA.0);
    let Ok(Response::Quota { usage, .. }) = site.stores.request(Request::Quota { mailbox }).await
    else {
        panic!()
    };
    assert_eq!(usage.bytes as usize, small.len() + large.len());
    site.stores.request(Request::RemoveMailbox { mailbox }).await.unwrap();
    while site.stores.request_in(GroupId(1), Request::Sweep).await.unwrap() == Response::More(true)
    {
    }

    let volume = site.volumes().await[0];
    let (mailbox, folder, uids) = (volume.id, volume.folder, UidSet(vec![(1, 9)]));
    let (change, flags) = (FlagChange::Add, Flags { system: Flags::DELETED, keywords: Vec::new() });
    for request in [
        Request::Remove { mailbox, folder, uids: uids.clone() },
        Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since: None },
        Request::RemoveFolder { mailbox, name: "Records".into() },
        Request::HandOver { mailbox, to: MailboxId(BOB.0), under: "Taken".into() },
        Request::RemoveMailbox { mailbox },
    ] {
        let answer = site.stores.request_in(volume.store, request).await.unwrap();
        assert_eq!(answer, Response::Refused(Refusal::NoSuchMailbox(mailbox)));
    }
    for (found, message) in site.find(Question::default()).await.iter().zip([&large, &small]) {
        assert_eq!(site.bob().read(&found.id).await.unwrap().1, message.as_bytes());
    }
    assert_eq!((site.volumes().await[0].messages, site.problems().await), (2, Vec::new()));
    site.end().await;
}
