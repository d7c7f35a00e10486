//! An in-process DAV router, backed by a real directory and store.

use std::sync::Arc;

use axum::{
    Router,
    body::{Body, to_bytes},
    http::{HeaderMap, Request as Http},
};
use posthouse_auth::{AuthOptions, Authenticator, Identity, Origin as From, Service, Step};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, Timestamp,
    env::{BoxFuture, Clock},
};
use posthouse_directory::{
    Access, Account, AccountId, Actor, Change, Directory, DirectoryOptions, Domain, DomainId, Kind,
    Origin, Share, State, User, fresh_id,
};
use posthouse_groupware::Zones;
use posthouse_store::{
    FolderUse, MailboxId, Quota, Request, Response, SpoolId, Store, StoreOptions, Stores,
};
use tower::ServiceExt;

const PASSWORD: &str = "correct horse battery";
pub const SPACES: &str = "xmlns='DAV:' xmlns:C='urn:ietf:params:xml:ns:caldav' \
     xmlns:S='http://calendarserver.org/ns/' xmlns:A='http://apple.com/ns/ical/' \
     xmlns:V='urn:ietf:params:xml:ns:carddav'";

pub struct Site {
    pub directory: Directory,
    pub stores: Stores,
    pub domain: DomainId,
    pub anna: Person,
    pub ben: Person,
    /// An unauthenticated client.
    pub stranger: Person,
    _node: Node,
    _folder: tempfile::TempDir,
}

#[derive(Clone)]
pub struct Person {
    pub id: AccountId,
    identity: Option<Identity>,
    router: Router,
}

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    pub text: String,
}

impl Answer {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    /// Returns the text of all elements with this local name.
    pub fn all(&self, name: &str) -> Vec<String> {
        fn gather(element: &posthouse_dav::codec::Element, name: &str, found: &mut Vec<String>) {
            if element.name.parts().1 == name {
                found.push(element.text().into_owned());
            }
            element.children().for_each(|child| gather(child, name, found));
        }
        let root = posthouse_dav::codec::Element::read(self.text.as_bytes());
        let mut found = Vec::new();
        gather(&root.unwrap_or_else(|_| panic!("{self:?}")), name, &mut found);
        found
    }

    pub fn has(&self, name: &str) -> bool {
        !self.all(name).is_empty()
    }
}

pub fn account(domain: DomainId, name: &str, kind: Kind, state: State) -> Account {
    Account {
        id: AccountId(fresh_id()),
        domain,
        name: name.into(),
        display_name: name.to_uppercase(),
        addresses: if matches!(kind, Kind::User(_)) { Vec::new() } else { vec![name.into()] },
        origin: Origin::Local,
        state,
        published: true,
        description: String::new(),
        kind,
        created: Timestamp(0),
        changed: Timestamp(0),
    }
}

/// A wall clock that does not advance. Timers and the monotonic clock are real.
struct FixedClock(Arc<dyn Clock>, Timestamp);

impl Clock for FixedClock {
    fn now(&self) -> Timestamp {
        self.1
    }

    fn monotonic(&self) -> std::time::Duration {
        self.0.monotonic()
    }

    fn sleep(&self, duration: std::time::Duration) -> BoxFuture<()> {
        self.0.sleep(duration)
    }
}

impl Site {
    pub async fn new() -> Self {
        Self::with(Environment::real()).await
    }

    /// Returns a server on which everything happens in the same millisecond.
    pub async fn with_fixed_clock() -> Self {
        let env = Environment::real();
        let clock = Arc::new(FixedClock(env.clock.clone(), env.clock.now()));
        Self::with(Environment { clock, ..env }).await
    }

    async fn with(env: Environment) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let node = Node::open(env.clone(), NodeOptions::alone(NodeId(1), at("log"))).await.unwrap();
        let options = DirectoryOptions { folder: at("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: at("store"), bootstrap: true, readers: 2 };
        let stores = Stores::single(Store::open(&node, options).await.unwrap());
        let host = "mail.example.test".to_owned();
        let options = AuthOptions { folder: at("auth"), host: host.clone() };
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        let planner = Arc::new(posthouse_calendar::Planner {
            directory: directory.clone(),
            stores: stores.clone(),
            env,
            host,
            zones: Zones::default(),
            may_write: Box::new(|_, _| Box::pin(async { Ok(()) })),
            memory: posthouse_calendar::Memory::default(),
        });
        let shared = posthouse_dav::Shared::default();
        let router = posthouse_dav::router(Arc::new(posthouse_dav::Context { planner, shared }));
        let stranger = Person { id: AccountId(fresh_id()), identity: None, router };
        let (anna, ben, domain) = (stranger.clone(), stranger.clone(), DomainId(fresh_id()));
        let mut site =
            Self { directory, stores, domain, anna, ben, stranger, _node: node, _folder: folder };
        site.change(Change::PutDomain(Domain {
            id: domain,
            name: "example.test".into(),
            aliases: Vec::new(),
            primary: true,
            description: String::new(),
        }))
        .await;
        let password = Some(auth.hash_password(PASSWORD).await);
        let user = User { password, rights: posthouse_directory::Rights::Full, ..User::default() };
        for name in ["anna", "ben"] {
            let id = site.add(name, Kind::User(user.clone()), State::Enabled).await;
            site.make_mailbox(id, None).await;
            let mut from = From::new(Service::Dav, [127, 0, 0, 1].into());
            from.tls = true;
            let mut exchange = auth.start("Basic", from).unwrap();
            let message = format!("{name}@example.test:{PASSWORD}");
            let Step::Done { identity, .. } = exchange.step(message.as_bytes()).await else {
                panic!("{name} does not get in")
            };
            let person = Person { id, identity: Some(identity), ..site.stranger.clone() };
            *if name == "anna" { &mut site.anna } else { &mut site.ben } = person;
        }
        site
    }

    pub async fn change(&self, change: Change) {
        self.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    pub async fn add(&self, name: &str, kind: Kind, state: State) -> AccountId {
        let account = account(self.domain, name, kind, state);
        let id = account.id;
        self.change(Change::PutAccount(Box::new(account))).await;
        id
    }

    pub async fn make_mailbox(&self, id: AccountId, bytes: Option<u64>) {
        let (mailbox, quota) = (MailboxId(id.0), Quota { bytes, items: None });
        self.stores.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
    }

    /// Returns the ID of a default folder.
    pub async fn folder(&self, owner: AccountId, purpose: FolderUse) -> u64 {
        let all = self.stores.object_folders(MailboxId(owner.0), None).await.unwrap().unwrap();
        all.iter().find(|folder| folder.purpose == purpose).unwrap().id.0
    }

    /// Sets Ben's access to Anna's calendar, and returns its path in Ben's home.
    pub async fn share(&self, access: Option<Access>) -> String {
        let folder = self.folder(self.anna.id, FolderUse::Calendar).await;
        self.change(Share::set(self.anna.id, folder, self.ben.id, access)).await;
        self.ben.path(&format!("shared-{folder}/"))
    }

    /// Returns all queued messages, each as its header section and its unfolded calendar part.
    pub async fn sent(&self) -> Vec<(String, String)> {
        let request = Request::Spool { after: SpoolId(0), limit: 1000, due: None };
        let Ok(Response::Spool(entries)) = self.stores.request_in(GroupId(1), request).await else {
            panic!()
        };
        let mut all = Vec::new();
        for entry in entries {
            let request = Request::SpoolBody { id: entry.id };
            let Ok(Response::Body(body)) = self.stores.request_in(GroupId(1), request).await else {
                panic!()
            };
            let head = String::from_utf8_lossy(&body).split("\r\n\r\n").next().unwrap().to_owned();
            all.push((head, posthouse_mime::calendar(&body).unwrap().replace("\r\n ", "")));
        }
        all
    }
}

impl Person {
    /// Returns a path below the calendar home.
    pub fn path(&self, rest: &str) -> String {
        format!("/dav/cal/{}/{rest}", self.id.0)
    }

    pub fn cards(&self, rest: &str) -> String {
        format!("/dav/card/{}/{rest}", self.id.0)
    }

    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Answer {
        let mut request = Http::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(identity) = &self.identity {
            request = request.extension(identity.clone());
        }
        let request = request.body(Body::from(body.to_owned())).unwrap();
        let (parts, body) = self.router.clone().oneshot(request).await.unwrap().into_parts();
        let text = String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().into()).unwrap();
        Answer { status: parts.status.as_u16(), headers: parts.headers, text }
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.send("GET", path, &[], "").await
    }

    pub async fn put(&self, path: &str, text: &str) -> Answer {
        self.send("PUT", path, &[], text).await
    }

    /// Stores an event in the default calendar.
    pub async fn keep(&self, uid: &str, lines: &str) {
        let answer = self.put(&self.path(&format!("calendar/{uid}.ics")), &event(uid, lines)).await;
        assert!([201, 204].contains(&answer.status), "{answer:?}");
    }

    pub async fn find(&self, path: &str, depth: &str, properties: &str) -> Answer {
        let body = format!("<propfind {SPACES}><prop>{properties}</prop></propfind>");
        self.send("PROPFIND", path, &[("depth", depth), ("brief", "t")], &body).await
    }

    /// Returns the display names of the calendars in the home.
    pub async fn calendars(&self) -> Vec<String> {
        let mut names = self.find(&self.path(""), "1", "<displayname/>").await.all("displayname");
        names.retain(|name| !["anna", "ben", "Inbox", "Outbox"].contains(&name.as_str()));
        names
    }

    pub async fn sync(&self, path: &str, token: &str, properties: &str) -> Answer {
        self.send("REPORT", path, &[], &sync(token, properties)).await
    }
}

pub fn sync(token: &str, properties: &str) -> String {
    format!(
        "<sync-collection {SPACES}><sync-token>{token}</sync-token><sync-level>1</sync-level>\
         <prop>{properties}</prop></sync-collection>"
    )
}

pub fn query(data: &str, filter: &str) -> String {
    format!(
        "<C:calendar-query {SPACES}><prop><getetag/><C:calendar-data>{data}</C:calendar-data></prop>\
         <C:filter><C:comp-filter name='VCALENDAR'><C:comp-filter name='VEVENT'>{filter}\
         </C:comp-filter></C:comp-filter></C:filter></C:calendar-query>"
    )
}

/// Returns a one-hour event, which starts on a morning in 2090 unless `lines` has a DTSTART.
pub fn event(uid: &str, lines: &str) -> String {
    let start = if lines.contains("DTSTART") { "" } else { "DTSTART:20900102T090000Z\r\n" };
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:{uid}\r\nDTSTAMP:20260101T000000Z\r\n\
         {start}DURATION:PT1H\r\n{}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
        lines.replace('\n', "\r\n")
    )
}

/// Returns the properties of a meeting with one attendee.
pub fn meeting(organizer: &str, guest: &str, answer: &str) -> String {
    format!(
        "ORGANIZER:mailto:{organizer}@example.test\nATTENDEE;PARTSTAT={answer}:mailto:{guest}@example.test"
    )
}
