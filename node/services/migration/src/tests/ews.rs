//! Migrates from one Posthouse to another over EWS, and compares the two.

use std::sync::atomic::Ordering;

use posthouse_directory::{
    AccountId, AccountKind, AccountState, Delegate, ResourceInfo, ResourceKind, Share, ShareAccess,
    User,
};
use posthouse_exchange::{
    appointment::{Appointment, Context},
    contact::{Contact, group_members},
    note::Note,
    task::Task,
};
use posthouse_filter::rules::{Action, Condition, MatchType, OutOfOffice, UserRule, UserRules};
use posthouse_store::{
    FolderUse, MailboxClient, ObjectKind, ObjectSelector, Precondition, Property,
};

use super::{company::Company, objects::calendar, *};
use crate::entries::{self, ZONES};

const ANNA: &str = "anna@example.test";
/// Posthouse's EWS shows no entry for the default calendar permission.
const DEFAULT_PERMISSION: &str = "Calendar: the permission for anyone (None): it was skipped: the \
    default calendar permission of this server applies";
fn remarks(report: &crate::MigrationReport) -> Vec<String> {
    let mut all = super::company::remarks(report);
    assert_eq!(all.extract_if(.., |it| it.contains("custom form fields")).count(), 1);
    all
}

const SERIES: &str = "BEGIN:VEVENT\nUID:series\nDTSTART;TZID=Europe/Berlin:20300318T090000\nDURATION:PT1H\n\
    RRULE:FREQ=WEEKLY;BYDAY=MO;COUNT=6;WKST=MO\nEXDATE;TZID=Europe/Berlin:20300408T090000\nSUMMARY:Planning\nCLASS:PRIVATE\n\
    DESCRIPTION:Bring figures\\, please\nCATEGORIES:Work\nORGANIZER;CN=ANNA:mailto:anna@example.test\n\
    ATTENDEE;PARTSTAT=ACCEPTED;CN=Guest;RSVP=TRUE:mailto:guest@example.org\n\
    ATTACH;FMTTYPE=text/plain;ENCODING=BASE64;VALUE=BINARY;X-FILENAME=a.txt:aGVsbG8=\n\
    BEGIN:VALARM\nACTION:DISPLAY\nDESCRIPTION:Soon\nTRIGGER:-PT10M\nEND:VALARM\nEND:VEVENT\n\
    BEGIN:VEVENT\nUID:series\nRECURRENCE-ID;TZID=Europe/Berlin:20300401T090000\nDTSTART;TZID=Europe/Berlin:20300402T140000\n\
    DURATION:PT2H\nSUMMARY:Later\nCLASS:PRIVATE\nORGANIZER;CN=ANNA:mailto:anna@example.test\n\
    ATTENDEE;PARTSTAT=DECLINED;CN=Guest;RSVP=TRUE:mailto:guest@example.org\nEND:VEVENT\n";
const INVITATION: &str = "BEGIN:VEVENT\nUID:invitation\nDTSTART:20300101T100000Z\nDTEND:20300101T110000Z\nSUMMARY:Review\n\
    LOCATION:Lund\nSEQUENCE:2\nORGANIZER;CN=Boss:mailto:boss@example.org\n\
    ATTENDEE;PARTSTAT=TENTATIVE;CN=Anna;RSVP=TRUE:mailto:anna@example.test\nEND:VEVENT\n";
const HOLIDAY: &str = "BEGIN:VEVENT\nUID:holiday\nDTSTART;VALUE=DATE:20300701\nDTEND;VALUE=DATE:20300715\n\
    SUMMARY:Away\nTRANSP:TRANSPARENT\nEND:VEVENT\n";
const TASK: &str = "BEGIN:VTODO\nUID:task\nSUMMARY:Taxes\nDUE;VALUE=DATE:20300531\nPRIORITY:1\nSTATUS:IN-PROCESS\n\
    PERCENT-COMPLETE:40\nEND:VTODO\n";
const NOTE: &str =
    "BEGIN:VJOURNAL\nUID:note\nSUMMARY:Gate\nDESCRIPTION:Left\\nthen up\nEND:VJOURNAL\n";
const CARDS: &str = "BEGIN:VCARD\nVERSION:3.0\nUID:ida\nFN:Ida Holm\nN:Holm;Ida;;;\nEMAIL:ida@example.org\nTEL;TYPE=CELL:+46 1\n\
    BDAY:1990-01-01\nNOTE:Tea\nPHOTO;ENCODING=b;TYPE=JPEG:/9j/4AAQ\nEND:VCARD\n\
    BEGIN:VCARD\nVERSION:3.0\nUID:choir\nFN:Choir\nN:Choir;;;;\nX-ADDRESSBOOKSERVER-KIND:group\n\
    X-ADDRESSBOOKSERVER-MEMBER:urn:uuid:ida\nEND:VCARD\n";

fn client(company: &Company, owner: AccountId) -> MailboxClient<'_> {
    company.node.stores.mailbox(MailboxId(owner.0))
}

async fn default_folder(company: &Company, owner: AccountId, purpose: FolderUse) -> FolderId {
    let all = client(company, owner).object_folders_with_defaults(None).await.unwrap();
    all.iter().find(|folder| folder.purpose == purpose).unwrap().id
}

async fn new_folder(
    company: &Company,
    owner: AccountId,
    purpose: FolderUse,
    name: &str,
) -> FolderId {
    let slug = name.to_lowercase();
    let name =
        vec![Property { viewer: None, name: Property::NAME.into(), value: Some(name.into()) }];
    client(company, owner).create_object_folder(purpose, &slug, name).await.unwrap().id
}

/// Stores vCards, or the components of iCalendar objects.
async fn put(company: &Company, owner: AccountId, folder: FolderId, text: &str) {
    let text = text.replace('\n', "\r\n");
    let parsed = match text.starts_with("BEGIN:VCARD") {
        true => entries::parse_contacts(text.as_bytes(), usize::MAX),
        false => entries::parse_calendar(calendar(&text).as_bytes(), usize::MAX),
    };
    let store = |object: entries::ObjectResult| {
        let object = object.unwrap();
        let name = object.metadata.ident.clone();
        client(company, owner).put_object(object.into_put(folder, name, Precondition::None))
    };
    futures_util::future::try_join_all(parsed.unwrap().objects.into_iter().map(store))
        .await
        .unwrap();
}

fn describe(owner_addresses: &[String], kind: ObjectKind, content: &[u8]) -> String {
    let context = Context { zones: &ZONES, now: 1_800_000_000, owner_addresses, owner_name: "" };
    match kind {
        ObjectKind::Event => {
            let mut event =
                Appointment { updated: None, ..Appointment::read(content, context).unwrap() };
            // EWS cannot tell an occurrence without attachments from one with those of its series.
            event
                .exceptions
                .iter_mut()
                .flat_map(|it| &mut it.details)
                .for_each(|it| it.attachments.clear());
            format!("{event:?}")
        }
        ObjectKind::Task => format!("{:?}", Task::read(content, &ZONES).unwrap()),
        ObjectKind::Note => format!("{:?}", Note::read(content, &ZONES).unwrap()),
        ObjectKind::Group => {
            let name = Contact::read(content).unwrap().file_as().to_owned();
            format!("{name} with {} members", group_members(content).unwrap().len())
        }
        _ => format!("{:?}", Contact::read(content).unwrap()),
    }
}

/// Describes all objects of a mailbox and the shares of all its folders, without any ids.
async fn contents(company: &Company, owner: AccountId) -> Vec<String> {
    let directory = &company.node.directory;
    let client = client(company, owner);
    let mut names =
        Vec::from_iter(client.folders().await.unwrap().into_iter().map(|it| (it.id, it.name)));
    let mut all = Vec::new();
    for folder in client.object_folders(None).await.unwrap() {
        let name = folder.property(Property::NAME).unwrap().to_owned();
        for object in client.objects(folder.id, ObjectSelector::All, true).await.unwrap() {
            all.push(format!(
                "{name}: {}",
                describe(
                    &directory.own_addresses(owner),
                    object.row.facts.kind,
                    &object.content.unwrap()
                )
            ));
        }
        names.retain(|(id, _)| *id != folder.id);
        names.push((folder.id, name));
    }
    for (id, name) in names {
        let line =
            |it: Share| format!("{name}: {:?} {:?}", directory.sharee_name(it.grantee), it.access);
        all.extend(directory.folder_shares(owner, id.0).into_iter().map(line));
    }
    all.sort();
    all
}

#[track_caller]
fn assert_same(new: Vec<String>, old: Vec<String>) {
    new.iter().zip(&old).for_each(|(new, old)| assert_eq!(new, old));
    assert_eq!(new.len(), old.len());
}

async fn fill_annas_mailbox(old: &Company) {
    let anna = old.id("anna");
    let calendar = default_folder(old, anna, FolderUse::Calendar).await;
    let contacts = default_folder(old, anna, FolderUse::Contacts).await;
    let trips = new_folder(old, anna, FolderUse::Calendar, "Trips").await;
    put(old, anna, calendar, &[SERIES, INVITATION].concat()).await;
    put(old, anna, trips, HOLIDAY).await;
    put(old, anna, contacts, CARDS).await;
    put(old, anna, default_folder(old, anna, FolderUse::Tasks).await, TASK).await;
    put(old, anna, new_folder(old, anna, FolderUse::Notes, "Notes").await, NOTE).await;
    let inbox = client(old, anna).folder("INBOX").await.unwrap().id;
    for (folder, name, access) in [
        (calendar, "ben", ShareAccess::Write),
        (trips, "chen", ShareAccess::Busy),
        (contacts, "chen", ShareAccess::Read),
        (inbox, "ben", ShareAccess::Read),
    ] {
        old.node.change(Share::set(anna, folder.0, old.id(name), Some(access))).await;
    }
    old.node.change(Delegate { owner: anna, delegate: old.id("ben") }.grant(true)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mailbox_with_every_kind_of_data_arrives_equal() {
    let (old, new) = tokio::join!(Company::new(), Company::new());
    fill_annas_mailbox(&old).await;
    let rule = UserRule {
        name: "Offers".into(),
        conditions: vec![Condition {
            field: "subject".into(),
            how: MatchType::Contains,
            text: "offer".into(),
        }],
        actions: vec![Action::Read, Action::Move("Junk".into())],
        ..UserRule::default()
    };
    let mut away = OutOfOffice {
        enabled: true,
        text: "Ask Ben".into(),
        outside: "Later".into(),
        ..OutOfOffice::default()
    };
    away.set_period(Some(1_900_000_000), Some(1_900_100_000));
    old.put_script(
        old.id("anna"),
        UserRules { rules: vec![rule.clone()], away: away.clone() }.to_script().unwrap(),
    )
    .await;
    let server = old.serve_ews().await;
    let anna = new.id("anna");

    Company::execute(new.run(anna, MigrationJob::DryRun), server.open(ANNA, None)).await;
    assert_eq!((contents(&new, anna).await, new.rules(anna).await), (Vec::new(), None));
    assert!(new.node.directory.delegates_of(anna).is_empty());

    let remarks = remarks(&new.copy(anna, server.open(ANNA, None)).await);
    assert_same(contents(&new, anna).await, contents(&old, old.id("anna")).await);
    assert_eq!(contents(&new, anna).await.len(), 11);
    let is_share = |it: &&String| it.contains("it becomes the access level");
    assert_eq!(Vec::from_iter(remarks.iter().filter(|it| !is_share(it))), [DEFAULT_PERMISSION]);
    let stored = new.rules(anna).await.unwrap();
    assert_eq!(stored.rules, [rule]);
    assert_eq!((stored.away.period(), stored.away.enabled), (away.period(), true));
    assert_eq!((stored.away.text, stored.away.outside), (away.text, away.outside));
    assert_eq!(new.node.directory.private_item_delegates(anna), [new.id("ben")]);
    assert!(new.node.spool().await.is_empty() && old.node.spool().await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_run_resumes_and_later_runs_fetch_only_changes() {
    const COUNT: usize = 300;
    let (old, new) = tokio::join!(Company::new(), Company::new());
    let owner = old.id("anna");
    let folder = default_folder(&old, owner, FolderUse::Calendar).await;
    let event = |number: usize, subject| {
        INVITATION.replace("invitation", &format!("e{number}")).replace("Review", subject)
    };
    put(&old, owner, folder, &String::from_iter((0..COUNT).map(|number| event(number, "First"))))
        .await;
    let server = old.serve_ews().await;
    let anna = new.id("anna");

    server.traffic.item_limit.store(250, Ordering::Relaxed);
    tokio::select! {
        _ = new.copy(anna, server.open(ANNA, None)) => panic!("the run must not end"),
        () = server.traffic.stalled.notified() => server.traffic.item_limit.store(0, Ordering::Relaxed),
    }
    let (interrupted, _) = server.take_traffic();
    assert_eq!(remarks(&new.copy(anna, server.open(ANNA, None)).await), [DEFAULT_PERMISSION]);
    let (resumed, items) = server.take_traffic();
    assert_eq!(items, COUNT - 250);

    let report = new.copy(anna, server.open(ANNA, None)).await;
    let (unchanged, items) = server.take_traffic();
    assert_eq!(
        (items, report.folders.iter().map(|it| it.found.objects).sum::<u64>()),
        (0, COUNT as u64)
    );
    assert!(
        unchanged * 20 < interrupted + resumed,
        "{unchanged} of {} bytes",
        interrupted + resumed
    );

    put(&old, owner, folder, &[event(1, "Second"), event(COUNT, "New")].concat()).await;
    client(&old, owner).remove_object(folder, "e2", Precondition::None, Vec::new()).await.unwrap();
    new.copy(anna, server.open(ANNA, None)).await;
    assert_eq!(server.take_traffic().1, 2);
    assert_same(contents(&new, anna).await, contents(&old, owner).await);
}

async fn add_mailbox(
    company: &Company,
    name: &str,
    kind: AccountKind,
    state: AccountState,
) -> AccountId {
    let id = company.node.add_account(name, kind, state).await;
    company.node.create_mailbox(id, None).await;
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_account_reads_shared_mailboxes_and_rooms() {
    let (old, new) = tokio::join!(Company::new(), Company::new());
    let server = old.serve_ews().await;
    let managers = vec![old.id("chen")];
    let room =
        ResourceInfo { kind: ResourceKind::Room, capacity: None, place: String::new(), managers };
    let shared = AccountState::SharedMailbox;
    for (name, kind, new_kind, state) in [
        ("info", AccountKind::User(User::default()), AccountKind::User(User::default()), shared),
        (
            "room",
            AccountKind::Resource(room.clone()),
            AccountKind::Resource(ResourceInfo { managers: Vec::new(), ..room }),
            AccountState::Enabled,
        ),
    ] {
        let source = add_mailbox(&old, name, kind, state.clone()).await;
        let target = add_mailbox(&new, name, new_kind, state).await;
        old.node.change(Delegate { owner: source, delegate: old.id("chen") }.grant(true)).await;
        let booking = INVITATION.replace("anna@", &format!("{name}@"));
        put(&old, source, default_folder(&old, source, FolderUse::Calendar).await, &booking).await;
        let opened = server.open(&format!("{name}@example.test"), Some("chen@example.test"));
        let remarks = remarks(&new.copy(target, opened).await);
        assert_same(contents(&new, target).await, contents(&old, source).await);
        let mut others = remarks.iter().filter(|it| *it != DEFAULT_PERMISSION);
        assert!(others.all(|it| it.contains("ApplicationImpersonation")), "{remarks:#?}");
    }
    assert!(new.node.spool().await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn public_folders_arrive_with_their_permissions() {
    let (old, new) = tokio::join!(Company::new(), Company::new());
    let add = async |company| {
        let state = AccountState::PublicFolders;
        add_mailbox(company, "public-folders", AccountKind::User(User::default()), state).await
    };
    let (source, target) = tokio::join!(add(&old), add(&new));
    let news = client(&old, source).create_folder("Public/News", FolderUse::None).await.unwrap().id;
    let post = posthouse_store::NewItem {
        message: posthouse_store::Message(message("Welcome").into()),
        flags: posthouse_store::Flags { system: SourceFlags::SEEN, keywords: Vec::new() },
        received: posthouse_cluster::Timestamp(1_000_000_000_000),
    };
    client(&old, source).append("Public/News", vec![post]).await.unwrap();
    let holidays = new_folder(&old, source, FolderUse::Calendar, "Holidays").await;
    put(&old, source, holidays, HOLIDAY).await;
    for folder in [news, holidays] {
        old.node
            .change(Share::set(
                source,
                folder.0,
                Share::domain(old.node.domain),
                Some(ShareAccess::Read),
            ))
            .await;
        old.node.change(Share::set(source, folder.0, old.id("anna"), Some(ShareAccess::Own))).await;
    }
    let server = old.serve_ews().await;
    for _ in 0..2 {
        let remarks = remarks(&new.copy(target, server.open(ANNA, None)).await);
        assert!(
            remarks.iter().all(|it| it.contains("it becomes the access level")),
            "{remarks:#?}"
        );
    }
    assert_same(contents(&new, target).await, contents(&old, source).await);
    assert_eq!(client(&new, target).object_folders(None).await.unwrap().len(), 1);
    let mailbox = new.run(target, MigrationJob::Copy).target;
    let folder = mailbox.client().folder("Public/News").await.unwrap().id;
    let [item] = &*mailbox.items(folder, &UidSet(vec![(1, 9)])).await.unwrap() else { panic!() };
    assert_eq!((item.flags.system, item.received.0), (SourceFlags::SEEN, 1_000_000_000_000));
    assert_eq!(mailbox.client().body(item.body).await.unwrap(), message("Welcome").as_bytes());
}
