//! An in-process EWS router with a real directory and store.

use std::{net::IpAddr, ops::Deref, sync::Arc};

use axum::{
    Router,
    body::{Body, to_bytes},
    http::Request as HttpRequest,
    response::Response as HttpResponse,
};
use posthouse_auth::Service;
use posthouse_calendar::PutRequest;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_devices::DeviceService;
use posthouse_directory::AccountId;
use posthouse_ews::Ews;
use posthouse_items::{Class, ItemService, ItemSession, ObjectFolder};
use posthouse_net::xml::Element;
use posthouse_store::{
    DeliveryId, Flags, MailboxId, Message, NewItem, ObjectSelector, OutgoingMessage, Request,
    Response, Stores, Submission, SubmissionChange, SubmissionError, SubmissionRequest,
    SubmissionService, Uid,
};
pub use posthouse_testkit::account;
use posthouse_testkit::{STORE, TestNode, allow_all_recipients};
use tower::ServiceExt;

const CLIENT_IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
/// If this variable names a directory, every response is saved there for validation against the
/// schema.
const RESPONSES_VARIABLE: &str = "POSTHOUSE_EWS_RESPONSES";

pub struct TestServer {
    node: TestNode,
    pub devices: Arc<DeviceService>,
    pub anna: TestUser,
    pub ben: TestUser,
}

#[derive(Clone)]
pub struct TestUser {
    pub id: AccountId,
    pub session: ItemSession,
    pub router: Router,
}

/// Spools a message for its recipients, unless one of them is called `nobody`.
struct Spooler(Stores);

impl SubmissionService for Spooler {
    fn submit(
        &self,
        request: SubmissionRequest,
    ) -> futures_util::future::BoxFuture<'_, Result<Submission, SubmissionError>> {
        Box::pin(async move {
            let to: Vec<_> = request.to.into_iter().map(|one| one.address).collect();
            if let Some(unknown) = to.iter().find(|one| one.starts_with("nobody@")) {
                return Err(SubmissionError::Recipients(vec![(unknown.clone(), "unknown".into())]));
            }
            let id = DeliveryId(Environment::real().random.u128());
            let OutgoingMessage { envelope, recipients, message, .. } =
                OutgoingMessage::new(id.0, &request.from.address, &to, request.message.to_vec());
            let (options, audit_entry) = (request.options.into(), String::new());
            let add =
                SubmissionChange::Add { id, options, audit_entry, envelope, recipients, message };
            match self.0.request(Request::ChangeSubmission(add)).await.unwrap() {
                Response::Submissions(mut accepted) => Ok(accepted.remove(0)),
                other => panic!("{other:?}"),
            }
        })
    }

    fn record_cancellation(&self, _: &Submission) {}

    fn report_cancellation_by<'a>(
        &'a self,
        _: &'a Submission,
        _: posthouse_store::MailboxId,
    ) -> futures_util::future::BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

fn item_service(node: &TestNode) -> Arc<ItemService> {
    let calendar = node.calendar_service(allow_all_recipients());
    node.item_service(calendar, Arc::new(Spooler(node.stores.clone())))
}

impl Deref for TestServer {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.node
    }
}

impl TestServer {
    /// Starts a server with the users Anna and Ben in the domain `example.test`.
    pub async fn new() -> Self {
        let node = TestNode::builder().users(&["anna", "ben"]).start().await;
        let service = item_service(&node);
        let devices = DeviceService::start(
            node.raft(),
            node.directory.clone(),
            node.stores.clone(),
            node.auth.clone(),
        );
        let ews = Ews::new(service.clone(), devices.clone(), node.auth.clone());
        let router = posthouse_ews::router(Arc::new(ews));
        let sign_in = async |name| {
            let session = ItemSession {
                service: service.clone(),
                identity: node.sign_in(name, Service::Ews).await,
                client: CLIENT_IP,
                salt: Default::default(),
            };
            TestUser { id: session.identity.account.id, session, router: router.clone() }
        };
        let anna = sign_in("anna").await;
        let ben = sign_in("ben").await;
        Self { node, devices, anna, ben }
    }

    /// Stops the store, and returns Anna with a router that does not wait for it.
    pub async fn stop_store(&mut self) -> TestUser {
        self.raft().stop_group(STORE).await.unwrap();
        self.node.stores = self.stores.with_timeout(std::time::Duration::ZERO);
        let ews = Ews::new(item_service(self), self.devices.clone(), self.auth.clone());
        TestUser { router: posthouse_ews::router(Arc::new(ews)), ..self.anna.clone() }
    }

    /// Returns the recipients and the text of each message that has been sent.
    pub async fn spool(&self) -> Vec<(Vec<String>, String)> {
        let mut all = Vec::new();
        for entry in self.node.spool().await {
            let to = entry.recipients.into_iter().map(|one| one.recipient.address).collect();
            all.push((to, self.spooled_message(entry.id).await));
        }
        all
    }
}

/// Wraps an operation in an envelope. Its elements are in the namespace of messages unless they
/// have the prefix `t`.
pub fn envelope(header: &str, operation: &str) -> String {
    format!(
        "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
         xmlns='http://schemas.microsoft.com/exchange/services/2006/messages' \
         xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types'>\
         <s:Header>{header}</s:Header><s:Body>{operation}</s:Body></s:Envelope>"
    )
}

/// Parses an envelope, and returns the content of its body.
pub fn parse_response(bytes: &[u8]) -> Element {
    if let Some(folder) = std::env::var_os(RESPONSES_VARIABLE) {
        let name = format!("{}.xml", blake3::hash(bytes).to_hex());
        std::fs::write(std::path::Path::new(&folder).join(name), bytes).unwrap();
    }
    let root = Element::parse_up_to(bytes, usize::MAX).unwrap();
    root.child_named("Body").unwrap().children().next().unwrap().clone()
}

impl TestUser {
    /// Sends a request and returns the response without reading its body.
    pub async fn send(&self, method: &str, path: &str, body: impl Into<Body>) -> HttpResponse {
        let request = HttpRequest::builder().method(method).uri(path).extension(CLIENT_IP);
        let request = request.extension(self.session.identity.clone()).body(body.into());
        self.router.clone().oneshot(request.unwrap()).await.unwrap()
    }

    /// Posts a document, and returns the HTTP status and the content of the response's body.
    pub async fn post(&self, document: String) -> (u16, Element) {
        let response = self.send("POST", "/EWS/Exchange.asmx", document).await;
        let status = response.status().as_u16();
        (status, parse_response(&to_bytes(response.into_body(), usize::MAX).await.unwrap()))
    }

    /// Executes an operation and returns its response, which may report errors.
    pub async fn call(&self, operation: &str) -> Element {
        let (status, response) = self.post(envelope("", operation)).await;
        assert_eq!(status, 200, "{}", response.to_xml());
        response
    }

    /// Executes an operation that must succeed.
    pub async fn ok(&self, operation: &str) -> Element {
        let response = self.call(operation).await;
        let codes = response.codes();
        let is_success = !codes.is_empty() && codes.iter().all(|code| code == "NoError");
        assert!(is_success, "{operation}\n{}", response.to_xml());
        response
    }

    /// Returns the item with all its properties and those in `additional`.
    pub async fn get_item(&self, id: &str, additional: &str) -> Element {
        let request = format!(
            "<GetItem><ItemShape><t:BaseShape>AllProperties</t:BaseShape>\
             <t:AdditionalProperties>{additional}</t:AdditionalProperties></ItemShape>\
             <ItemIds>{id}</ItemIds></GetItem>"
        );
        self.ok(&request).await.find("Items").children().next().unwrap().clone()
    }

    /// Stores a message without EWS.
    pub async fn append(&self, folder: &str, message: &str) -> Uid {
        let (message, received) =
            (Message(message.to_owned().into()), Timestamp(1_800_000_000_000));
        let messages = vec![NewItem { message, flags: Flags::default(), received }];
        let mailbox = MailboxId(self.id.0);
        self.session.store_client(mailbox).append(folder, messages).await.unwrap().uids[0]
    }

    /// Returns the user's default folder of a class.
    pub async fn object_folder(&self, class: Class) -> ObjectFolder {
        let all = self.session.own_object_folders().await.unwrap();
        all.into_iter().find(|one| one.class() == class).unwrap()
    }

    /// Stores or replaces an object as a DAV client does.
    pub async fn put_object(&self, class: Class, name: &str, text: &str) {
        let (folder, session) = (self.object_folder(class).await, &self.session);
        let selector = ObjectSelector::Names(vec![name.into()]);
        let existing = folder.objects_with_groups(session, selector, true).await.unwrap().pop();
        let (name, text) = (name.into(), text.to_owned().into());
        let put = PutRequest { name, existing, text, send_messages: false };
        session.service.calendar.put_object(session.account(), &folder.view, put).await.unwrap();
    }

    /// Returns the stored text of each object in the default folder of a class, unfolded.
    pub async fn objects(&self, class: Class) -> Vec<String> {
        let folder = self.object_folder(class).await;
        let all = folder.objects_with_groups(&self.session, ObjectSelector::All, true).await;
        let text = |content: &[u8]| String::from_utf8_lossy(content).replace("\r\n ", "");
        all.unwrap().iter().map(|one| text(one.content.as_deref().unwrap())).collect()
    }

    /// Returns the `ItemId` of a message in the user's own mailbox.
    pub async fn message_id(&self, folder: &str, uid: Uid) -> String {
        let all = self.session.own_mail_folders().await.unwrap();
        let folder = &all.iter().find(|one| one.folder.name == folder).unwrap().folder;
        item_id(&(2_u8, 0_u8, self.id, folder.id, folder.uid_validity, uid))
    }

    /// Returns the `ItemId` of an object in the default folder of a class.
    pub async fn object_id(&self, class: Class, name: &str) -> String {
        let folder = self.object_folder(class).await.view.folder.id;
        item_id(&(2_u8, 1_u8, self.id, folder, name, None::<i64>))
    }
}

/// Encodes an id independently of the server, so the tests fail if its stored form changes.
fn item_id(fields: &impl serde::Serialize) -> String {
    use base64::{Engine, engine::general_purpose::STANDARD};
    format!("<t:ItemId Id='{}'/>", STANDARD.encode(postcard::to_vec(fields).unwrap()))
}

/// Searches the descendants of an element by local name.
pub trait Descendants {
    fn all(&self, name: &str) -> Vec<&Element>;

    fn find(&self, name: &str) -> &Element;

    /// Returns the text of the first descendant with this name.
    fn get(&self, name: &str) -> String {
        self.find(name).text().into_owned()
    }

    fn texts(&self, name: &str) -> Vec<String> {
        self.all(name).iter().map(|one| one.text().into_owned()).collect()
    }

    fn codes(&self) -> Vec<String> {
        self.texts("ResponseCode")
    }

    /// Returns the first descendant with this name as XML for a request.
    fn id(&self, name: &str) -> String {
        self.find(name).to_xml()
    }
}

impl Descendants for Element {
    fn all(&self, name: &str) -> Vec<&Element> {
        let mut found = Vec::new();
        for child in self.children() {
            found.extend((child.name.parts().1 == name).then_some(child));
            found.extend(child.all(name));
        }
        found
    }

    fn find(&self, name: &str) -> &Element {
        self.all(name).first().unwrap_or_else(|| panic!("no {name} in {}", self.to_xml()))
    }
}
