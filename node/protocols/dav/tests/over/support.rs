//! An in-process DAV router, backed by a real directory and store.

use std::{ops::Deref, sync::Arc};

use axum::{
    Router,
    body::{Body, to_bytes},
    http::{HeaderMap, Request as HttpRequest},
};
use posthouse_auth::{Identity, Service};
use posthouse_directory::{AccountId, Rights, Share, ShareAccess, User, new_id};
use posthouse_store::{FolderUse, MailboxId};
use posthouse_testkit::{TestNode, allow_all_recipients};
use tower::ServiceExt;

pub const NAMESPACES: &str = "xmlns='DAV:' xmlns:C='urn:ietf:params:xml:ns:caldav' \
     xmlns:S='http://calendarserver.org/ns/' xmlns:A='http://apple.com/ns/ical/' \
     xmlns:V='urn:ietf:params:xml:ns:carddav'";

pub struct TestServer {
    node: TestNode,
    pub anna: TestClient,
    pub ben: TestClient,
    /// An unauthenticated client.
    pub anonymous: TestClient,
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

impl Deref for TestServer {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.node
    }
}

impl TestServer {
    pub async fn new() -> Self {
        Self::on(TestNode::builder().start().await).await
    }

    /// Returns a server on which everything happens in the same millisecond.
    pub async fn with_fixed_clock() -> Self {
        Self::on(TestNode::builder().fixed_clock().start().await).await
    }

    async fn on(node: TestNode) -> Self {
        let service = node.calendar_service(allow_all_recipients());
        let shared = posthouse_dav::DavState::default();
        let router = posthouse_dav::router(Arc::new(posthouse_dav::DavContext { service, shared }));
        let anonymous = TestClient { id: AccountId(new_id()), identity: None, router };
        let add_user = async |name| TestClient {
            id: node.add_user(name, User { rights: Rights::Full, ..User::default() }).await,
            identity: Some(node.sign_in(name, Service::Dav).await),
            ..anonymous.clone()
        };
        let anna = add_user("anna").await;
        let ben = add_user("ben").await;
        Self { node, anna, ben, anonymous }
    }

    /// Returns the ID of a default folder.
    pub async fn folder_id(&self, owner: AccountId, purpose: FolderUse) -> u64 {
        let all = self
            .stores
            .mailbox(MailboxId(owner.0))
            .object_folders_with_defaults(None)
            .await
            .unwrap();
        all.iter().find(|folder| folder.purpose == purpose).unwrap().id.0
    }

    /// Sets Ben's access to Anna's calendar, and returns its path in Ben's home.
    pub async fn share(&self, access: Option<ShareAccess>) -> String {
        let folder = self.folder_id(self.anna.id, FolderUse::Calendar).await;
        self.change(Share::set(self.anna.id, folder, self.ben.id, access)).await;
        self.ben.path(&format!("shared-{folder}/"))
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
