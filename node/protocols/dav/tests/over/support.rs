//! An in-process DAV router, backed by a real directory and store.

use std::{ops::Deref, sync::Arc};

use axum::{body::Body, http::Request as HttpRequest};
use posthouse_auth::Service;
use posthouse_directory::{AccountId, Rights, Share, ShareAccess, User, new_id};
use posthouse_store::{FolderUse, MailboxId};
pub use posthouse_testkit::TestResponse;
use posthouse_testkit::{RouterClient, TestNode, allow_all_recipients};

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
    client: RouterClient,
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
        let anonymous = TestClient {
            id: AccountId(new_id()),
            client: RouterClient { router: router.clone(), identity: None },
        };
        let add_user = async |name| TestClient {
            id: node.add_user(name, User { rights: Rights::Full, ..User::default() }).await,
            client: RouterClient {
                router: router.clone(),
                identity: Some(node.sign_in(name, Service::Dav).await),
            },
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
        let request = HttpRequest::builder().method(method).uri(path);
        let response = self.client.send(request, headers, Body::from(body.to_owned())).await;
        let response = TestResponse::read(response).await;
        assert!(response.body == response.text, "the response is not UTF-8: {response:?}");
        response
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
