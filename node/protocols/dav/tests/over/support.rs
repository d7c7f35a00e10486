//! An in-process DAV router, backed by a real directory and store.

use std::sync::Arc;

use axum::{
    Router,
    body::{Body, to_bytes},
    http::{HeaderMap, Request as HttpRequest},
};
use posthouse_auth::{
    AuthOptions, Authenticator, Identity, LoginOrigin as AuthOrigin, Service, Step,
};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, Timestamp,
    env::{BoxFuture, Clock},
};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Actor, Change, Directory,
    DirectoryOptions, Domain, DomainId, Share, ShareAccess, User, new_id,
};
use posthouse_groupware::TimeZones;
use posthouse_store::{
    FolderUse, MailboxId, Quota, Request, Response, SpoolId, Store, StoreOptions, Stores,
};
use tower::ServiceExt;

const PASSWORD: &str = "correct horse battery";
pub const NAMESPACES: &str = "xmlns='DAV:' xmlns:C='urn:ietf:params:xml:ns:caldav' \
     xmlns:S='http://calendarserver.org/ns/' xmlns:A='http://apple.com/ns/ical/' \
     xmlns:V='urn:ietf:params:xml:ns:carddav'";

pub struct TestServer {
    pub directory: Directory,
    pub stores: Stores,
    pub domain: DomainId,
    pub anna: TestClient,
    pub ben: TestClient,
    /// An unauthenticated client.
    pub anonymous: TestClient,
    _node: Node,
    _folder: tempfile::TempDir,
}

#[derive(Clone)]
pub struct TestClient {
    pub id: AccountId,
    identity: Option<Identity>,
    router: Router,
}

#[derive(Debug)]
pub struct TestResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub text: String,
}

impl TestResponse {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    /// Returns the text of all elements with this local name.
    pub fn element_texts(&self, name: &str) -> Vec<String> {
        fn gather(element: &posthouse_dav::codec::Element, name: &str, found: &mut Vec<String>) {
            if element.name.parts().1 == name {
                found.push(element.text().into_owned());
            }
            element.children().for_each(|child| gather(child, name, found));
        }
        let root = posthouse_dav::codec::Element::parse(self.text.as_bytes());
        let mut found = Vec::new();
        gather(&root.unwrap_or_else(|_| panic!("{self:?}")), name, &mut found);
        found
    }

    pub fn has_element(&self, name: &str) -> bool {
        !self.element_texts(name).is_empty()
    }
}

pub fn account(domain: DomainId, name: &str, kind: AccountKind, state: AccountState) -> Account {
    Account {
        id: AccountId(new_id()),
        domain,
        name: name.into(),
        display_name: name.to_uppercase(),
        addresses: if matches!(kind, AccountKind::User(_)) {
            Vec::new()
        } else {
            vec![name.into()]
        },
        origin: AccountOrigin::Local,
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

impl TestServer {
    pub async fn new() -> Self {
        Self::with_environment(Environment::real()).await
    }

    /// Returns a server on which everything happens in the same millisecond.
    pub async fn with_fixed_clock() -> Self {
        let env = Environment::real();
        let clock = Arc::new(FixedClock(env.clock.clone(), env.clock.now()));
        Self::with_environment(Environment { clock, ..env }).await
    }

    async fn with_environment(env: Environment) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let node =
            Node::open(env.clone(), NodeOptions::standalone(NodeId(1), at("log"))).await.unwrap();
        let options = DirectoryOptions { folder: at("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: at("store"), bootstrap: true, readers: 2 };
        let stores = Stores::single(Store::open(&node, options).await.unwrap());
        let host = "mail.example.test".to_owned();
        let options = AuthOptions { folder: at("auth"), host: host.clone() };
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        let service = Arc::new(posthouse_calendar::CalendarService {
            directory: directory.clone(),
            stores: stores.clone(),
            env,
            host,
            zones: TimeZones::default(),
            send_policy: Box::new(|_, _| Box::pin(async { Ok(()) })),
            state: posthouse_calendar::CalendarServiceState::default(),
        });
        let shared = posthouse_dav::DavState::default();
        let router = posthouse_dav::router(Arc::new(posthouse_dav::DavContext { service, shared }));
        let anonymous = TestClient { id: AccountId(new_id()), identity: None, router };
        let (anna, ben, domain) = (anonymous.clone(), anonymous.clone(), DomainId(new_id()));
        let mut site =
            Self { directory, stores, domain, anna, ben, anonymous, _node: node, _folder: folder };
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
            let id = site
                .add_account(name, AccountKind::User(user.clone()), AccountState::Enabled)
                .await;
            site.create_mailbox(id, None).await;
            let mut from = AuthOrigin::new(Service::Dav, [127, 0, 0, 1].into());
            from.tls = true;
            let mut exchange = auth.start("Basic", from).unwrap();
            let message = format!("{name}@example.test:{PASSWORD}");
            let Step::Done { identity, .. } = exchange.step(message.as_bytes()).await else {
                panic!("{name} does not get in")
            };
            let client = TestClient { id, identity: Some(identity), ..site.anonymous.clone() };
            *if name == "anna" { &mut site.anna } else { &mut site.ben } = client;
        }
        site
    }

    pub async fn change(&self, change: Change) {
        self.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    pub async fn add_account(
        &self,
        name: &str,
        kind: AccountKind,
        state: AccountState,
    ) -> AccountId {
        let account = account(self.domain, name, kind, state);
        let id = account.id;
        self.change(Change::PutAccount(Box::new(account))).await;
        id
    }

    pub async fn create_mailbox(&self, id: AccountId, bytes: Option<u64>) {
        let (mailbox, quota) = (MailboxId(id.0), Quota { bytes, items: None });
        self.stores.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
    }

    /// Returns the ID of a default folder.
    pub async fn folder_id(&self, owner: AccountId, purpose: FolderUse) -> u64 {
        let all = self.stores.object_folders(MailboxId(owner.0), None).await.unwrap().unwrap();
        all.iter().find(|folder| folder.purpose == purpose).unwrap().id.0
    }

    /// Sets Ben's access to Anna's calendar, and returns its path in Ben's home.
    pub async fn share(&self, access: Option<ShareAccess>) -> String {
        let folder = self.folder_id(self.anna.id, FolderUse::Calendar).await;
        self.change(Share::set(self.anna.id, folder, self.ben.id, access)).await;
        self.ben.path(&format!("shared-{folder}/"))
    }

    /// Returns all queued messages, each as its header section and its unfolded calendar part.
    pub async fn queued_messages(&self) -> Vec<(String, String)> {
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
            all.push((head, posthouse_mime::calendar_part(&body).unwrap().replace("\r\n ", "")));
        }
        all
    }
}

impl TestClient {
    /// Returns a path below the calendar home.
    pub fn path(&self, rest: &str) -> String {
        format!("/dav/cal/{}/{rest}", self.id.0)
    }

    pub fn card_path(&self, rest: &str) -> String {
        format!("/dav/card/{}/{rest}", self.id.0)
    }

    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> TestResponse {
        self.send_bytes(method, path, headers, body.as_bytes()).await
    }

    pub async fn send_bytes(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> TestResponse {
        let mut request = HttpRequest::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(identity) = &self.identity {
            request = request.extension(identity.clone());
        }
        let request = request.body(Body::from(body.to_owned())).unwrap();
        let (parts, body) = self.router.clone().oneshot(request).await.unwrap().into_parts();
        let text = String::from_utf8(to_bytes(body, usize::MAX).await.unwrap().into()).unwrap();
        TestResponse { status: parts.status.as_u16(), headers: parts.headers, text }
    }

    pub async fn get(&self, path: &str) -> TestResponse {
        self.send("GET", path, &[], "").await
    }

    pub async fn put(&self, path: &str, text: &str) -> TestResponse {
        self.send("PUT", path, &[], text).await
    }

    /// Stores an event in the default calendar.
    pub async fn put_event(&self, uid: &str, lines: &str) {
        let response =
            self.put(&self.path(&format!("calendar/{uid}.ics")), &event(uid, lines)).await;
        assert!([201, 204].contains(&response.status), "{response:?}");
    }

    pub async fn propfind(&self, path: &str, depth: &str, properties: &str) -> TestResponse {
        let body = format!("<propfind {NAMESPACES}><prop>{properties}</prop></propfind>");
        self.send("PROPFIND", path, &[("depth", depth), ("brief", "t")], &body).await
    }

    /// Returns the display names of the calendars in the home.
    pub async fn calendar_names(&self) -> Vec<String> {
        let mut names =
            self.propfind(&self.path(""), "1", "<displayname/>").await.element_texts("displayname");
        names.retain(|name| !["anna", "ben", "Inbox", "Outbox"].contains(&name.as_str()));
        names
    }

    pub async fn sync(&self, path: &str, token: &str, properties: &str) -> TestResponse {
        self.send("REPORT", path, &[], &sync(token, properties)).await
    }
}

pub fn sync(token: &str, properties: &str) -> String {
    format!(
        "<sync-collection {NAMESPACES}><sync-token>{token}</sync-token><sync-level>1</sync-level>\
         <prop>{properties}</prop></sync-collection>"
    )
}

pub fn query(data: &str, filter: &str) -> String {
    format!(
        "<C:calendar-query {NAMESPACES}><prop><getetag/><C:calendar-data>{data}</C:calendar-data></prop>\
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
pub fn meeting(organizer: &str, attendee: &str, partstat: &str) -> String {
    format!(
        "ORGANIZER:mailto:{organizer}@example.test\nATTENDEE;PARTSTAT={partstat}:mailto:{attendee}@example.test"
    )
}
