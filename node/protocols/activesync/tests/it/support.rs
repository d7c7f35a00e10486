//! A node with the users Anna and Ben, and their phones.

use std::{collections::HashMap, net::IpAddr, sync::Arc};

use axum::{
    Router,
    body::{Body, to_bytes},
    http::Request,
    response::Response,
};
use posthouse_activesync::{
    ActiveSync,
    wbxml::{
        self, Element, Tag,
        tags::{air_sync, compose, folders, provision, settings},
    },
};
use posthouse_auth::{Identity, Service};
use posthouse_calendar::{CalendarService, CollectionView, PutRequest};
use posthouse_devices::DeviceService;
use posthouse_items::{ItemSession, MailFolder};
use posthouse_store::{FolderUse, ObjectSelector};
use posthouse_testkit::{Services, TestNode, allow_all_recipients};
use tower::ServiceExt;

/// The types of the default folders.
pub const INBOX: u8 = 2;
pub const DRAFTS: u8 = 3;
pub const TRASH: u8 = 4;
pub const TASKS: u8 = 7;
pub const CALENDAR: u8 = 8;
pub const CONTACTS: u8 = 9;
pub const NOTES: u8 = 10;

pub struct Server {
    pub node: TestNode,
    services: Services,
    devices: Arc<DeviceService>,
}

impl Server {
    pub async fn start() -> Self {
        let node = TestNode::builder().users(&["anna", "ben"]).recovery_days(30).start().await;
        let services = node.start_services().await;
        let devices = DeviceService::start(
            node.raft(),
            node.directory.clone(),
            node.stores.clone(),
            node.auth.clone(),
        );
        Self { node, services, devices }
    }

    pub async fn phone(&self, user: &str, version: &'static str) -> Phone {
        self.device(user, version, "iPhone", "").await
    }

    pub async fn android(&self, user: &str, version: &'static str) -> Phone {
        self.device(user, version, "Android", "Android-Mail/8").await
    }

    async fn device(
        &self,
        user: &str,
        version: &'static str,
        device_type: &'static str,
        user_agent: &'static str,
    ) -> Phone {
        let mut phone = Phone {
            router: self.router(self.services.calendar.clone()),
            identity: self.node.sign_in(user, Service::ActiveSync).await,
            version,
            device_type,
            user_agent,
            policy_key: "0".into(),
            hierarchy: folders::Changes.empty(),
            sync_keys: HashMap::new(),
        };
        phone.set_up().await;
        phone
    }

    /// Sends the further requests of a phone to services that share only the stores with these.
    pub fn fail_over(&self, phone: &mut Phone) {
        phone.router = self.router(self.node.calendar_service(allow_all_recipients()));
    }

    fn router(&self, calendar: Arc<CalendarService>) -> Router {
        let items = self.node.item_service(calendar, self.services.mta.clone());
        let server = ActiveSync { items, devices: self.devices.clone(), state: Default::default() };
        posthouse_activesync::router(Arc::new(server))
    }

    /// Returns a session that acts as another of the user's clients, and the Inbox.
    pub async fn other_client(&self, user: &str) -> (ItemSession, MailFolder) {
        let session = ItemSession {
            service: self.services.items.clone(),
            identity: self.node.sign_in(user, Service::ActiveSync).await,
            client: IpAddr::from([127, 0, 0, 1]),
            salt: uuid::Uuid::nil(),
        };
        let folders = session.own_mail_folders().await.unwrap();
        (session, folders.into_iter().find(|one| one.folder.purpose == FolderUse::Inbox).unwrap())
    }

    async fn calendar(&self, user: &str) -> CollectionView {
        let account = self.node.directory.user_by_login(user).unwrap();
        let views = self.services.calendar.own_views(account.id).await.unwrap();
        views.into_iter().find(|view| view.slug == "calendar").unwrap()
    }

    /// Stores the user's only event as a CalDAV client does, and waits for the resulting mail.
    pub async fn put_event(&self, user: &str, text: &str) {
        let account = self.node.directory.user_by_login(user).unwrap();
        let view = self.calendar(user).await;
        let service = &self.services.calendar;
        let existing = service.object_named(&view, "a.ics").await.unwrap();
        let put = PutRequest {
            name: "a.ics".into(),
            existing,
            text: text.to_owned().into(),
            send_messages: true,
        };
        service.put_object(&account, &view, put).await.unwrap();
        self.node.settle().await;
    }

    /// Returns the user's only event, unfolded, once all mail has been delivered.
    pub async fn event(&self, user: &str) -> String {
        self.node.settle().await;
        let view = self.calendar(user).await;
        let all = self
            .services
            .calendar
            .fetch_batch(&view, (ObjectSelector::All, true), String::new())
            .await;
        let [event] = &all.unwrap().0[..] else { panic!("{user} has not one event") };
        String::from_utf8_lossy(event.content.as_deref().unwrap()).replace("\r\n ", "")
    }

    /// Returns the messages in the user's Inbox, once all mail has been delivered.
    pub async fn inbox(&self, user: &str) -> Vec<String> {
        self.node.settle().await;
        self.node.inbox(user).await
    }
}

pub struct Phone {
    router: Router,
    identity: Identity,
    version: &'static str,
    device_type: &'static str,
    user_agent: &'static str,
    policy_key: String,
    hierarchy: Element,
    pub sync_keys: HashMap<u8, String>,
}

impl Phone {
    async fn set_up(&mut self) {
        let policy =
            provision::Policy.of([provision::PolicyType.text("MS-EAS-Provisioning-WBXML")]);
        let model =
            settings::DeviceInformation.of([settings::Set.of([settings::Model.text("Test")])]);
        let offer = self
            .call(provision::Provision.of([model, provision::Policies.of([policy.clone()])]))
            .await;
        let policy =
            policy.with(find(&offer, provision::PolicyKey).clone()).with(provision::Status.text(1));
        let granted = self.call(provision::Provision.of([provision::Policies.of([policy])])).await;
        self.policy_key = find(&granted, provision::PolicyKey).as_text().into();
        let listed = self.call(folders::FolderSync.of([folders::SyncKey.text(0)])).await;
        self.hierarchy = find(&listed, folders::Changes).clone();
    }

    pub async fn http(&self, method: &str, command: &str, body: Vec<u8>) -> Response {
        let device = self.version.replace('.', "");
        let request = Request::builder()
            .method(method)
            .uri(format!("/?Cmd={command}&DeviceId={device}&DeviceType={}", self.device_type))
            .header("user-agent", self.user_agent)
            .header("ms-asprotocolversion", self.version)
            .header("x-ms-policykey", &self.policy_key)
            .extension(IpAddr::from([127, 0, 0, 1]))
            .extension(self.identity.clone());
        self.router.clone().oneshot(request.body(Body::from(body)).unwrap()).await.unwrap()
    }

    /// Executes a command. An empty response is returned as an empty element.
    pub async fn call(&self, request: Element) -> Element {
        let name = format!("{:?}", request.tag);
        let response =
            self.http("POST", name.rsplit(':').next().unwrap(), wbxml::encode(&request)).await;
        assert_eq!(response.status(), 200, "{request:?}");
        let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        if body.is_empty() { request.tag.empty() } else { wbxml::decode(body).unwrap() }
    }

    /// Returns the id of a default folder.
    pub fn folder(&self, kind: u8) -> &str {
        let found =
            self.hierarchy.all(folders::Add).find(|one| one.parse(folders::Type) == Some(kind));
        found.unwrap().text_of(folders::ServerId).unwrap()
    }

    /// Synchronises a default folder, and returns the `Collection` of the response.
    pub async fn sync(&mut self, kind: u8, commands: impl IntoIterator<Item = Element>) -> Element {
        if !self.sync_keys.contains_key(&kind) {
            self.exchange(kind, None).await;
        }
        self.exchange(kind, Some(air_sync::Commands.of(commands))).await
    }

    async fn exchange(&mut self, kind: u8, commands: Option<Element>) -> Element {
        let key = self.sync_keys.get(&kind).map_or("0", String::as_str);
        let collection = air_sync::Collection
            .of([air_sync::SyncKey.text(key), air_sync::CollectionId.text(self.folder(kind))])
            .with_all(commands);
        let response = self.call(air_sync::Sync.of([air_sync::Collections.of([collection])])).await;
        let collection = find(&response, air_sync::Collection).clone();
        assert_eq!(collection.parse(air_sync::Status), Some(1), "{response:?}");
        self.sync_keys.insert(kind, collection.text_of(air_sync::SyncKey).unwrap().into());
        collection
    }

    /// Synchronises a default folder, and returns the id of the first item that the server sends.
    pub async fn first_item(&mut self, kind: u8) -> String {
        find(&self.sync(kind, []).await, air_sync::ServerId).as_text().into()
    }

    /// Sends a message, which must be accepted. `id` is the `ClientId`.
    pub async fn send_mail(&self, id: &str, message: &str) {
        let fields = [
            compose::ClientId.text(id),
            compose::SaveInSentItems.empty(),
            compose::Mime.opaque(message.to_owned()),
        ];
        assert_eq!(self.call(compose::SendMail.of(fields)).await, compose::SendMail.empty());
    }
}

pub fn add(fields: impl IntoIterator<Item = Element>) -> Element {
    air_sync::Add.of([air_sync::ClientId.text(1), air_sync::ApplicationData.of(fields)])
}

pub fn change(id: &str, fields: impl IntoIterator<Item = Element>) -> Element {
    air_sync::Change.of([air_sync::ServerId.text(id), air_sync::ApplicationData.of(fields)])
}

/// Returns the descendants with this tag.
pub fn all(element: &Element, tag: Tag) -> Vec<&Element> {
    let below = element.children().iter();
    below.flat_map(|one| if one.tag == tag { vec![one] } else { all(one, tag) }).collect()
}

pub fn find(element: &Element, tag: Tag) -> &Element {
    all(element, tag).first().unwrap_or_else(|| panic!("no {tag:?} in {element:?}"))
}

pub fn texts(element: &Element, tag: Tag) -> Vec<&str> {
    all(element, tag).into_iter().map(Element::as_text).collect()
}

/// Returns a meeting of one hour to which Anna invites Ben.
pub fn meeting(hour: u32, lines: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:budget\nDTSTAMP:20200101T000000Z\n\
         DTSTART:20900102T{hour:02}0000Z\nDURATION:PT1H\nORGANIZER:mailto:anna@example.test\n\
         ATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:ben@example.test\n{lines}\nEND:VEVENT\nEND:VCALENDAR\n"
    )
    .replace('\n', "\r\n")
}
