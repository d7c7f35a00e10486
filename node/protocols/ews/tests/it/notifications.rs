//! Tests subscriptions, GetEvents and streams.

use std::{sync::Arc, time::Duration};

use axum::body::BodyDataStream;
use futures_util::StreamExt;
use posthouse_calendar::NotifyScope;
use posthouse_cluster::{
    Environment, Timestamp,
    env::{BoxFuture, Clock},
};
use posthouse_directory::{AccountState, Change, SettingChange, Share, ShareAccess, key};
use posthouse_ews::Ews;
use posthouse_items::{Class, ItemService, MailFolder, folders, mail};
use posthouse_net::xml::Element;
use posthouse_store::{FlagChange, Flags, Message, NewItem, ObjectSelector, UidSet};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    support::{Descendants, TestServer, TestUser, envelope, parse_response},
    writing::drafts,
};

const MAIL: &str = "Subject: Hello\r\n\r\nHello\r\n";
const INBOX: &str = "<t:DistinguishedFolderId Id='inbox'/>";
const ALL_EVENTS: &str = "NewMail Created Modified Deleted Moved Copied FreeBusyChanged";
const NOT_FOUND: [&str; 1] = ["ErrorSubscriptionNotFound"];

/// A monotonic clock that only the test advances. Delays of less than a second pass at once.
struct ManualClock(watch::Sender<Duration>);

impl Clock for ManualClock {
    fn now(&self) -> Timestamp {
        Environment::real().clock.now()
    }

    fn monotonic(&self) -> Duration {
        *self.0.borrow()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        let end = self.monotonic() + Duration::from_secs(duration.as_secs());
        let mut time = self.0.subscribe();
        Box::pin(async move { drop(time.wait_for(|now| *now >= end).await) })
    }
}

/// A server whose users reach a second router, which has a manual clock.
struct Site {
    server: TestServer,
    anna: TestUser,
    ben: TestUser,
    clock: Arc<ManualClock>,
    shutdown: CancellationToken,
}

impl Site {
    async fn new() -> Self {
        let server = TestServer::new().await;
        let (clock, shutdown) =
            (Arc::new(ManualClock(Default::default())), CancellationToken::new());
        let first = &server.anna.session.service;
        let service = ItemService {
            directory: first.directory.clone(),
            stores: first.stores.clone(),
            env: Environment { clock: clock.clone(), ..Environment::real() },
            host: first.host.clone(),
            calendar: first.calendar.clone(),
            submission: first.submission.clone(),
            shutdown: shutdown.clone(),
            watchers: Default::default(),
            answered: Default::default(),
        };
        let ews = Ews::new(service.start(), server.devices.clone(), server.auth.clone());
        let router = posthouse_ews::router(Arc::new(ews));
        let [anna, ben] = [&server.anna, &server.ben]
            .map(|user| TestUser { router: router.clone(), ..user.clone() });
        Self { server, anna, ben, clock, shutdown }
    }

    fn advance(&self, minutes: u64) {
        self.clock.0.send_modify(|now| *now += Duration::from_secs(60 * minutes));
    }
}

fn subscribe(kind: &str, folders: &str, events: &str) -> String {
    let event = |name| format!("<t:EventType>{name}Event</t:EventType>");
    format!(
        "<Subscribe><{kind}SubscriptionRequest SubscribeToAllFolders='{}'>\
         <t:FolderIds>{folders}</t:FolderIds><t:EventTypes>{}</t:EventTypes>\
         <t:Timeout>10</t:Timeout></{kind}SubscriptionRequest></Subscribe>",
        folders.is_empty(),
        events.split(' ').map(event).collect::<String>(),
    )
}

fn unsubscribe(id: &str) -> String {
    format!("<Unsubscribe><SubscriptionId>{id}</SubscriptionId></Unsubscribe>")
}

/// Lists the events of a response, each as its type and the kind of its subject.
fn events(response: &Element) -> Vec<String> {
    let describe = |event: &Element| {
        let subject = ["Item", "Folder"].into_iter();
        let mut subject = subject.filter(|one| event.child_named(&format!("{one}Id")).is_some());
        Some(format!("{} {}", event.name.parts().1.strip_suffix("Event")?, subject.next()?))
    };
    response.find("Notification").children().filter_map(describe).collect()
}

pub async fn mail_folder(user: &TestUser, name: &str) -> MailFolder {
    let all = user.session.own_mail_folders().await.unwrap();
    all.into_iter().find(|one| one.folder.name == name).unwrap()
}

pub fn id_of(element: &Element, name: &str) -> String {
    element.find(name).attribute("Id").unwrap().to_owned()
}

struct Pull {
    user: TestUser,
    id: String,
    watermark: String,
}

impl Pull {
    async fn new(user: &TestUser, folders: &str, events: &str) -> Self {
        let response = user.ok(&subscribe("Pull", folders, events)).await;
        let (id, watermark) = (response.get("SubscriptionId"), response.get("Watermark"));
        Self { user: user.clone(), id, watermark }
    }

    fn request(&self) -> String {
        let Self { id, watermark, .. } = self;
        format!(
            "<GetEvents><SubscriptionId>{id}</SubscriptionId><Watermark>{watermark}</Watermark>\
             </GetEvents>"
        )
    }

    async fn next(&mut self) -> Element {
        let response = self.user.ok(&self.request()).await;
        assert_eq!(response.get("PreviousWatermark"), self.watermark);
        self.watermark = response.get("Watermark");
        response
    }
}

struct Stream {
    body: BodyDataStream,
    bytes: usize,
}

impl Stream {
    async fn subscribe(user: &TestUser) -> String {
        user.ok(&subscribe("Streaming", INBOX, ALL_EVENTS)).await.get("SubscriptionId")
    }

    async fn request(user: &TestUser, ids: &[&str], minutes: u32) -> Self {
        let id = |id| format!("<t:SubscriptionId>{id}</t:SubscriptionId>");
        let request = format!(
            "<GetStreamingEvents><SubscriptionIds>{}</SubscriptionIds>\
             <ConnectionTimeout>{minutes}</ConnectionTimeout></GetStreamingEvents>",
            ids.iter().map(id).collect::<String>()
        );
        let response = user.send("POST", "/EWS/Exchange.asmx", envelope("", &request)).await;
        Self { body: response.into_body().into_data_stream(), bytes: 0 }
    }

    async fn open(user: &TestUser, id: &str) -> Self {
        let mut stream = Self::request(user, &[id, id], 30).await;
        assert_eq!(stream.next().await.get("ConnectionStatus"), "OK");
        stream
    }

    async fn next(&mut self) -> Element {
        let chunk = self.body.next().await.unwrap().unwrap();
        // Evolution and ews-javascript-api split a stream at exactly these strings.
        assert!(chunk.starts_with(b"<Envelope ") && chunk.ends_with(b"</Envelope>"));
        self.bytes += chunk.len();
        parse_response(&chunk)
    }

    async fn assert_closed(&mut self) -> Element {
        let last = self.next().await;
        assert_eq!(last.get("ConnectionStatus"), "Closed");
        assert!(self.body.next().await.is_none());
        last
    }
}

#[tokio::test]
async fn message_events_name_the_item_and_its_folder() {
    let site = Site::new().await;
    let (anna, inbox) = (&site.anna, mail_folder(&site.anna, "INBOX").await);
    anna.append("INBOX", MAIL).await;
    let mut pull = Pull::new(anna, INBOX, ALL_EVENTS).await;
    let mut only_new = Pull::new(anna, "", "NewMail").await;
    anna.append("Sent", MAIL).await;
    assert_eq!(pull.next().await.all("StatusEvent").len(), 1);

    let uid = anna.append("INBOX", MAIL).await;
    let response = pull.next().await;
    assert_eq!(events(&response), ["Created Item", "NewMail Item", "Modified Folder"]);
    assert!(anna.message_id("INBOX", uid).await.contains(&id_of(&response, "ItemId")));
    assert_eq!(id_of(&response, "ParentFolderId"), id_of(&response, "FolderId"));
    assert_eq!(response.get("UnreadCount"), "2");
    assert_eq!(events(&only_new.next().await), ["NewMail Item"]);

    let client = anna.session.store_client(inbox.mailbox());
    let uids = UidSet::from_uids([uid]);
    let seen = Flags { system: Flags::SEEN, keywords: Vec::new() };
    client.set_flags(inbox.folder.id, uids, FlagChange::Add, seen, None).await.unwrap();
    assert_eq!(events(&pull.next().await), ["Modified Item", "Modified Folder"]);
    mail::delete(&anna.session, &inbox, &[uid], false).await.unwrap();
    let deleted = pull.next().await;
    assert_eq!(events(&deleted), ["Deleted Item", "Modified Folder"]);
    assert_eq!(id_of(&deleted, "ItemId"), id_of(&response, "ItemId"));
}

#[tokio::test]
async fn all_folders_include_objects_and_the_hierarchy() {
    let site = Site::new().await;
    let (anna, session) = (&site.anna, &site.anna.session);
    let mut pull = Pull::new(anna, "", ALL_EVENTS).await;
    for (name, expected) in [("Jo", "Created Item"), ("Joe", "Modified Item")] {
        let card = format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:a\r\nFN:{name}\r\nEND:VCARD\r\n");
        anna.put_object(Class::Contacts, "a.vcf", &card).await;
        let response = pull.next().await;
        assert_eq!(events(&response), [expected, "Modified Folder"]);
        assert!(
            anna.object_id(Class::Contacts, "a.vcf").await.contains(&id_of(&response, "ItemId"))
        );
    }
    let (book, calendar) = (anna.object_folder(Class::Contacts).await, &session.service.calendar);
    let card = book.objects(session, ObjectSelector::All, true).await.unwrap().remove(0);
    calendar.remove_object(session.account(), &book.view, &card, NotifyScope::All).await.unwrap();
    assert_eq!(events(&pull.next().await), ["Deleted Item", "Modified Folder"]);

    let inbox = mail_folder(anna, "INBOX").await;
    let mut parent = Pull::new(anna, INBOX, ALL_EVENTS).await;
    folders::create_mail(session, &inbox.view, Some(&inbox), "A").await.unwrap();
    assert_eq!(events(&pull.next().await), ["Created Folder"]);
    assert_eq!(events(&parent.next().await), ["Created Folder"]);
    let child = mail_folder(anna, "INBOX/A").await;
    folders::rename_mail(session, &child, "B").await.unwrap();
    assert_eq!(events(&pull.next().await), ["Modified Folder"]);
    folders::delete_mail(session, &child).await.unwrap();
    assert_eq!(events(&pull.next().await), ["Deleted Folder"]);
}

#[tokio::test]
async fn events_of_a_lost_response_are_sent_again() {
    let site = Site::new().await;
    let mut pull = Pull::new(&site.anna, INBOX, "NewMail").await;
    let first = pull.request();
    site.anna.append("INBOX", MAIL).await;
    assert_eq!(events(&site.anna.ok(&first).await), ["NewMail Item"]);
    assert_eq!(events(&pull.next().await), ["NewMail Item"]);
    assert!(events(&pull.next().await).is_empty());
    assert_eq!(site.anna.call(&first).await.codes(), ["ErrorInvalidWatermark"]);
}

#[tokio::test]
async fn bulk_change_gives_bounded_responses_that_name_every_folder() {
    let site = Site::new().await;
    let (session, inbox) = (&site.anna.session, mail_folder(&site.anna, "INBOX").await);
    for name in ["A", "B"] {
        folders::create_mail(session, &inbox.view, None, name).await.unwrap();
    }
    let mut pull = Pull::new(&site.anna, "", ALL_EVENTS).await;
    for name in ["A", "B", "INBOX"] {
        let message = |_| NewItem {
            message: Message(MAIL.into()),
            flags: Flags::default(),
            received: Timestamp(0),
        };
        let messages = (0..210).map(message).collect();
        session.store_client(inbox.mailbox()).append(name, messages).await.unwrap();
    }
    for (folders, more) in [(2, "true"), (1, "false"), (0, "false")] {
        let response = pull.next().await;
        assert_eq!(response.get("MoreEvents"), more);
        assert_eq!(response.all("CreatedEvent").len(), 200 * folders);
        assert_eq!(response.texts("UnreadCount"), vec!["210"; folders]);
    }
}

#[tokio::test]
async fn shared_folder_is_reported_only_while_it_is_shared() {
    let site = Site::new().await;
    let (anna, inbox) = (&site.anna, mail_folder(&site.anna, "INBOX").await);
    let share = |access| Share::set(anna.id, inbox.folder.id.0, site.ben.id, access);
    let of_anna = |name| {
        format!(
            "<t:DistinguishedFolderId Id='{name}'><t:Mailbox><t:EmailAddress>anna@example.test\
             </t:EmailAddress></t:Mailbox></t:DistinguishedFolderId>"
        )
    };
    let refused = site.ben.call(&subscribe("Pull", &of_anna("inbox"), ALL_EVENTS)).await;
    assert_eq!(refused.codes(), ["ErrorFolderNotFound"]);

    site.server.change(share(Some(ShareAccess::Read))).await;
    let mut pull = Pull::new(&site.ben, &of_anna("msgfolderroot"), "Created Deleted").await;
    let id = site.ben.ok(&subscribe("Streaming", &of_anna("inbox"), "Created Deleted")).await;
    let mut stream = Stream::open(&site.ben, &id.get("SubscriptionId")).await;
    anna.append("Sent", MAIL).await;
    anna.append("INBOX", MAIL).await;
    assert_eq!(events(&pull.next().await), ["Created Item"]);
    assert_eq!(events(&stream.next().await), ["Created Item"]);

    site.server.change(share(None)).await;
    anna.append("INBOX", MAIL).await;
    assert_eq!(events(&pull.next().await), ["Deleted Folder"]);
    assert_eq!(events(&stream.next().await), ["Deleted Folder"]);
}

#[tokio::test]
async fn subscriptions_belong_to_a_user_and_a_node_and_expire() {
    let site = Site::new().await;
    let mut pull = Pull::new(&site.anna, INBOX, ALL_EVENTS).await;
    for other in [&site.ben, &site.server.anna] {
        assert_eq!(other.call(&pull.request()).await.codes(), NOT_FOUND);
        assert_eq!(other.call(&unsubscribe(&pull.id)).await.codes(), NOT_FOUND);
    }
    for _ in 0..2 {
        site.advance(10);
        pull.next().await;
    }
    let request = subscribe("Pull", INBOX, ALL_EVENTS);
    for _ in 1..100 {
        site.anna.ok(&request).await;
    }
    assert_eq!(site.anna.call(&request).await.codes(), ["ErrorExceededSubscriptionCount"]);
    site.ben.ok(&request).await;
    site.advance(11);
    assert_eq!(site.anna.call(&pull.request()).await.codes(), NOT_FOUND);
    site.anna.ok(&request).await;
}

#[tokio::test]
async fn subscriptions_that_cannot_be_served_are_refused() {
    let server = TestServer::new().await;
    let resumed = subscribe("Pull", INBOX, ALL_EVENTS)
        .replace("<t:Timeout>", "<t:Watermark>CAE=</t:Watermark><t:Timeout>");
    for (request, code) in [
        (subscribe("Push", INBOX, ALL_EVENTS), "ErrorInvalidSubscriptionRequest"),
        (subscribe("Pull", INBOX, "Moved"), "ErrorInvalidSubscriptionRequest"),
        (resumed, "ErrorInvalidWatermark"),
    ] {
        assert_eq!(server.anna.call(&request).await.codes(), [code]);
    }
}

#[tokio::test]
async fn stream_delivers_changes_and_a_newer_one_continues_it() {
    let site = Site::new().await;
    let id = Stream::subscribe(&site.anna).await;
    let mut stream = Stream::open(&site.anna, &id).await;
    // The clock stands still, so only the change itself can wake the stream for the second message.
    for _ in 0..2 {
        site.anna.append("INBOX", MAIL).await;
        let response = stream.next().await;
        assert_eq!(events(&response), ["Created Item", "NewMail Item", "Modified Folder"]);
        // The EWS Managed API refuses a watermark here.
        assert!(response.get("SubscriptionId") == id && response.all("Watermark").is_empty());
    }
    site.anna.append("INBOX", MAIL).await;
    let mut newer = Stream::open(&site.anna, &id).await;
    stream.assert_closed().await;
    assert_eq!(newer.next().await.all("NewMailEvent").len(), 1);
    site.anna.ok(&unsubscribe(&id)).await;
    newer.assert_closed().await;
}

/// Apple's sync service has fetched gigabytes from one stream of another server.
#[tokio::test]
async fn idle_stream_sends_less_than_a_kilobyte_a_minute_until_its_timeout() {
    let site = Site::new().await;
    let id = Stream::subscribe(&site.anna).await;
    for (requested, minutes) in [(0, 1), (3, 3), (1000, 30), (30, 30)] {
        let mut stream = Stream::request(&site.anna, &[&id], requested).await;
        for _ in 0..minutes {
            assert_eq!(stream.next().await.get("ConnectionStatus"), "OK");
            assert!(std::mem::take(&mut stream.bytes) < 1000);
            assert!(futures_util::poll!(stream.body.next()).is_pending());
            site.advance(1);
        }
        stream.assert_closed().await;
    }
}

/// Outlook for Mac asks for a dead subscription for hours unless the error closes the connection.
#[tokio::test]
async fn unknown_subscription_closes_the_stream() {
    let site = Site::new().await;
    let (own, foreign) = (Stream::subscribe(&site.anna).await, Stream::subscribe(&site.ben).await);
    let last = Stream::request(&site.anna, &[&own, &foreign], 30).await.assert_closed().await;
    assert_eq!(last.codes(), NOT_FOUND);
    assert_eq!(last.find("ErrorSubscriptionIds").texts("SubscriptionId"), [foreign]);
    let last = Stream::request(&site.anna, &[], 30).await.assert_closed().await;
    assert_eq!(last.codes(), ["ErrorInvalidRequest"]);
}

#[tokio::test]
async fn stream_ends_with_the_account_the_switch_and_the_node() {
    let site = Site::new().await;
    let open = async |user| Stream::open(user, &Stream::subscribe(user).await).await;
    let (mut of_anna, mut of_ben) = (open(&site.anna).await, open(&site.ben).await);
    let mut ben = (*site.server.directory.account(site.ben.id).unwrap()).clone();
    ben.state = AccountState::Disabled("disabled by administrator".into());
    site.server.change(Change::PutAccount(Box::new(ben))).await;
    site.advance(1);
    of_ben.assert_closed().await;
    assert_eq!(of_anna.next().await.get("ConnectionStatus"), "OK");

    let switch = |value: &str| {
        Change::Set(SettingChange { name: key::EWS_ENABLED.into(), value: Some(value.into()) })
    };
    site.server.change(switch("false")).await;
    site.advance(1);
    of_anna.assert_closed().await;

    site.server.change(switch("true")).await;
    let mut stream = open(&site.anna).await;
    site.shutdown.cancel();
    stream.assert_closed().await;
}

#[tokio::test]
async fn the_edit_of_a_draft_is_a_modification() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let id = drafts::new_draft(anna).await;
    let mut pull = Pull::new(anna, "<t:DistinguishedFolderId Id='drafts'/>", ALL_EVENTS).await;
    let first = drafts::edit(anna, &id, "Second").await;
    let edited = pull.next().await;
    drafts::delete(anna, &id).await;
    for (response, event) in [(edited, "Modified Item"), (pull.next().await, "Deleted Item")] {
        assert_eq!(events(&response), [event, "Modified Folder"]);
        assert_eq!(id_of(&response, "ItemId"), first);
    }
}
