//! Tests which mail is archived, and that mailbox operations cannot remove it.

use posthouse_store::{
    Direction::{In, Out},
    DsnMessage, FlagChange, Flags, FolderChange, Message, ObjectChange, ObjectKind, ObjectMetadata,
    Precondition, RecipientTarget, Refusal, SubmissionChange, SubmissionOptions, UidSet,
};

use super::*;
use crate::DomainScope;

impl ArchiveFixture {
    /// Returns the directions under which a message would be archived.
    fn directions(&self, sender: &str, user: Option<AccountId>, to: &[&str]) -> Vec<String> {
        let authenticated = user.map(|user| MailboxId(user.0)).into_iter().collect();
        let provenance = &Provenance { authenticated, ..external_provenance(to) };
        let arriving =
            IncomingMessage { delivery: DeliveryId(1), sender, provenance, message: b"\r\n" };
        let directions = crate::build_entry(&self.archive.directory, &arriving)
            .into_iter()
            .flat_map(|e| e.matched_scopes);
        directions
            .map(|(domain, direction)| {
                format!("{} {direction:?}", domain.map_or(0, |id| id.as_u128()))
            })
            .collect()
    }
}

#[tokio::test]
async fn directions_are_configured_globally_and_per_domain() {
    let fixture = ArchiveFixture::disabled().await;
    fixture.receive(0, ANNA, "before").await;
    assert_eq!(fixture.volumes().await, [], "it is off at first");
    fixture.change(ArchivePolicy::everything().set()).await;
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
        assert_eq!(fixture.directions(sender, user, to), ways, "{sender} to {to:?}");
    }
    let scopes = vec![
        DomainScope { domain: None, directions: vec![In, Out] },
        DomainScope { domain: Some(TWO), directions: Vec::new() },
    ];
    fixture.change(ArchivePolicy { scopes, retention: Vec::new() }.set()).await;
    assert_eq!(fixture.directions(anna, Some(ANNA), &["bob@one.test"]), [""; 0]);
    fixture.receive(0, CHEN, "not of this domain").await;
    fixture.receive(0, ANNA, "after").await;
    assert_eq!(fixture.subjects().await, ["after"]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn retried_forwarded_and_rejected_deliveries_add_no_entries() {
    let fixture = ArchiveFixture::enabled().await;
    let request = fixture.delivery("pal@far.test", ANNA, &text("once"));
    let stores = fixture
        .stores
        .with_provenance(|| external_provenance(&["sales@one.test", "chen@two.test"]));
    for _ in 0..2 {
        stores.request(request.clone()).await.unwrap();
    }
    let forwarded = fixture.delivery("pal@far.test", CHEN, &text("once"));
    fixture.stores.without_archiving().request(forwarded).await.unwrap();
    let (mailbox, quota) = (MailboxId(BOB.0), Quota { bytes: Some(1), items: None });
    fixture.stores.request(Request::BeginMailbox { mailbox, quota }).await.unwrap();
    let full = stores.request(fixture.delivery("pal@far.test", BOB, &text("refused"))).await;
    assert!(matches!(full, Ok(Response::Refused(Refusal::OverQuota(_)))));

    let [found] = &fixture.find(SearchQuery::default()).await[..] else { panic!() };
    let reached = found.recipients.iter().map(|to| format!("{} {:?}", to.address, to.reached));
    let wanted = [
        r#"sales@one.test ["anna@one.test", "agent@far.test"]"#,
        r#"chen@two.test ["chen@two.test"]"#,
    ];
    assert_eq!(reached.collect::<Vec<_>>(), wanted);
    assert_eq!((&*found.sender, &*found.author), ("pal@far.test", "writer@far.test"));
    fixture.shutdown().await;
}

#[tokio::test]
async fn overlapping_recipient_expansions_do_not_fail_delivery() {
    let fixture = ArchiveFixture::enabled().await;
    let member = |number| format!("member{number}@{}.test", "far".repeat(60));
    let members: Vec<_> = (0..500).map(|number| RecipientTarget::Address(member(number))).collect();
    let list = |number| ResolvedRecipient {
        address: format!("list{number}@one.test"),
        targets: members.clone(),
    };
    let mut provenance =
        Provenance { recipients: (0..100).map(list).collect(), ..external_provenance(&[]) };
    provenance.recipients[99].targets.push(RecipientTarget::Mailbox(MailboxId(ANNA.0)));
    let request = fixture.delivery("pal@far.test", ANNA, &text("to all"));
    let response = fixture.stores.with_provenance(|| provenance).request(request).await;
    assert!(matches!(response, Ok(Response::Accepted { .. })), "{response:?}");
    let [found] = &fixture.find(SearchQuery::default()).await[..] else { panic!() };
    assert_eq!((found.recipients.len(), found.recipients[1].reached.len()), (100, 500));
    assert_eq!(found.recipients[99].reached, ["anna@one.test"]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn held_mail_is_archived_on_release_and_dsns_on_creation() {
    let fixture = ArchiveFixture::enabled().await;
    let authenticated = vec![MailboxId(ANNA.0), MailboxId(BOB.0)];
    let stores = fixture
        .stores
        .with_provenance(|| Provenance { authenticated, ..external_provenance(&["pal@far.test"]) });
    let submit = async |change| {
        stores.request_in(GroupId(1), Request::ChangeSubmission(change)).await.unwrap()
    };
    let outgoing = |id, subject| {
        OutgoingMessage::new(id, "anna@one.test", &["pal@far.test".into()], text(subject).into())
    };
    for (id, key, subject, hold_until) in [
        (1, 1, "at once", None),
        (2, 1, "again", None),
        (3, 3, "later", Some(0)),
        (4, 4, "never", Some(0)),
    ] {
        let OutgoingMessage { delivery: id, envelope, recipients, message } = outgoing(id, subject);
        let (owner, hold_until) = (MailboxId(ANNA.0), hold_until.map(Timestamp));
        let options = Box::new(SubmissionOptions {
            owner,
            key,
            known: Vec::new(),
            hold_until,
            note: String::new(),
        });
        let journal_entry = String::new();
        submit(SubmissionChange::Add {
            id,
            options,
            audit_entry: journal_entry,
            envelope,
            recipients,
            message,
        })
        .await;
    }
    assert_eq!(fixture.subjects().await, ["at once"]);
    submit(SubmissionChange::Cancel(DeliveryId(4))).await;
    submit(SubmissionChange::Release(DeliveryId(3))).await;
    assert_eq!(
        fixture.find(SearchQuery::default()).await[0].authenticated,
        ["anna@one.test", "bob@one.test"]
    );

    let local =
        vec![LocalRecipient { mailbox: MailboxId(ANNA.0), address: "anna@one.test".into() }];
    let dsn = Some(Box::new(DsnMessage {
        local,
        relay: Vec::new(),
        message: outgoing(5, "report").message,
    }));
    let (id, due) = (posthouse_store::SpoolId(1), Timestamp(0));
    let update = Request::SpoolUpdate { id, outcomes: Vec::new(), due, dsn };
    assert_eq!(fixture.stores.request_in(GroupId(1), update).await.unwrap(), Response::Done);
    assert_eq!(fixture.subjects().await, ["at once", "later", "report"]);
    assert_eq!(fixture.problems().await, [""; 0]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn invitation_is_archived_with_the_user_who_changed_the_event() {
    let fixture = ArchiveFixture::enabled().await;
    let mailbox = MailboxId(ANNA.0);
    let folders = fixture.stores.mailbox(mailbox).object_folders_with_defaults(None).await.unwrap();
    let change = ObjectChange::Put {
        folder: folders.iter().find(|folder| folder.slug == "calendar").unwrap().id,
        facts: ObjectMetadata {
            ident: "1".into(),
            kind: ObjectKind::Event,
            first: 0,
            last: 1,
            flags: 0,
        },
        name: "1.ics".into(),
        object: Message("the event".into()),
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::None,
        mail: vec![OutgoingMessage::new(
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
    bob.scope(fixture.stores.request(Request::ChangeObjects { mailbox, change })).await.unwrap();
    let [found] = &fixture.find(SearchQuery::default()).await[..] else { panic!() };
    assert_eq!((&*found.authenticated[0], &*found.directions[0]), ("bob@one.test", "out"));
    assert_eq!(fixture.bob().read(&found.id).await.unwrap().1, text("come"));
    fixture.shutdown().await;
}

#[tokio::test]
async fn a_message_is_stored_once_and_outlives_its_mailbox() {
    let fixture = ArchiveFixture::enabled().await;
    let (small, large) =
        (text("small") + &"x".repeat(10_000), text("large") + &"y".repeat(500_000));
    for message in [&small, &large] {
        fixture.receive_at(0, ("pal@far.test", ANNA), message).await;
    }
    let stored = fixture.count(1, "SELECT sum(size) FROM bodies") as usize;
    assert!(stored - small.len() - large.len() < 2 * 400, "{stored} bytes: more than two records");
    let mailbox = MailboxId(ANNA.0);
    let Ok(Response::Quota { usage, .. }) =
        fixture.stores.request(Request::Quota { mailbox }).await
    else {
        panic!()
    };
    assert_eq!(usage.bytes as usize, small.len() + large.len());
    fixture.stores.request(Request::DiscardMailbox { mailbox }).await.unwrap();
    while fixture.stores.request_in(GroupId(1), Request::Sweep).await.unwrap()
        == Response::More(true)
    {}

    let volume = fixture.volumes().await[0];
    let (mailbox, folder, uids) = (volume.id, volume.folder, UidSet(vec![(1, 9)]));
    let (change, flags) = (FlagChange::Add, Flags { system: Flags::DELETED, keywords: Vec::new() });
    for request in [
        Request::Remove { mailbox, folder, uids: uids.clone() },
        Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since: None },
        Request::ChangeFolder { mailbox, change: FolderChange::Discard { name: "Records".into() } },
        Request::TransferMailbox { mailbox, to: MailboxId(BOB.0), under: "Taken".into() },
        Request::DiscardMailbox { mailbox },
    ] {
        let response = fixture.stores.request_in(volume.store, request).await.unwrap();
        assert_eq!(response, Response::Refused(Refusal::NoSuchMailbox(mailbox)));
    }
    for (found, message) in fixture.find(SearchQuery::default()).await.iter().zip([&large, &small])
    {
        assert_eq!(fixture.bob().read(&found.id).await.unwrap().1, message.as_bytes());
    }
    assert_eq!((fixture.volumes().await[0].messages, fixture.problems().await), (2, Vec::new()));
    fixture.shutdown().await;
}
