//! An Exchange server on the loopback interface, behind TLS and IIS's authentication.

use std::{
    collections::{HashMap, VecDeque},
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use posthouse_auth::ServerTls;
use posthouse_ews_source::{EwsAccount, EwsSource};
use posthouse_ews_types::xml::{Element, ElementExt};
use posthouse_import::{FetchResult, ImportSource, SourceFolder};
use posthouse_remote_storage::net::{OlderCiphers, fingerprint};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

pub(crate) const MAILBOX: &str = "anna@example.test";
pub(crate) const PASSWORD: &str = "service secret";
const NAMESPACES: &str = "xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
    xmlns:m='http://schemas.microsoft.com/exchange/services/2006/messages' \
    xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types' \
    xmlns:e='http://schemas.microsoft.com/exchange/services/2006/errors'";
/// If this variable names a directory, every request is saved there for validation against the
/// schema.
const REQUESTS_VARIABLE: &str = "POSTHOUSE_EWS_REQUESTS";
/// Exchange may return fewer entries than a client asks for.
const PAGE_SIZE: usize = 4;

pub(crate) struct Folder {
    pub id: &'static str,
    pub parent: &'static str,
    pub name: &'static str,
    pub class: &'static str,
    /// Further properties for FindFolder.
    pub extra: String,
    pub permissions: String,
}

pub(crate) struct Item {
    pub folder: &'static str,
    pub id: String,
    pub kind: &'static str,
    pub properties: String,
}

/// A response that replaces the next one to an operation. The body of a redirect is its target.
pub(crate) struct Failure {
    pub operation: &'static str,
    pub status: u16,
    pub retry_after: Option<&'static str>,
    pub body: String,
}

#[derive(Default)]
pub(crate) struct State {
    /// The authentication schemes that the server offers.
    pub schemes: Vec<&'static str>,
    /// Whether NTLM also signs in other accounts than the service account.
    pub accepts_any_name: bool,
    pub denies_impersonation: bool,
    pub is_exchange_2010: bool,
    /// Whether the connection is closed after each successful response.
    pub closes: bool,
    pub folders: Vec<Folder>,
    pub items: Vec<Item>,
    /// The elements of attachments and occurrences, and the addresses of X.500 names.
    pub by_id: HashMap<&'static str, String>,
    /// The content of the responses to the operations on settings.
    pub settings: HashMap<&'static str, String>,
    pub failures: VecDeque<Failure>,
    /// The response codes for items. `ErrorServerBusy` applies once and stops the batch, and
    /// `ErrorInternalServerError` fails the whole request.
    pub item_errors: HashMap<String, &'static str>,
    /// Whether the first item is deleted after the next page of FindItem.
    pub deletes_after_page: bool,
    pub changes: usize,
    /// The operation and the whole text of each authenticated request.
    pub requests: Vec<(String, String)>,
    pub rejected_logins: usize,
    pub bytes_sent: usize,
}

pub(crate) struct Exchange {
    state: Arc<Mutex<State>>,
    pub account: EwsAccount,
}

pub(crate) fn envelope(body: &str) -> String {
    format!(
        "<?xml version='1.0' encoding='utf-8'?><s:Envelope {NAMESPACES}><s:Header><t:ServerVersionInfo \
         MajorVersion='15' MinorVersion='2'/></s:Header><s:Body>{body}</s:Body></s:Envelope>"
    )
}

pub(crate) fn fault(code: &str, details: &str) -> String {
    envelope(&format!(
        "<s:Fault><faultcode>t:{code}</faultcode><faultstring xml:lang='en-US'>No.</faultstring><detail>\
         <e:ResponseCode>{code}</e:ResponseCode><e:Message>No.</e:Message>{details}</detail></s:Fault>"
    ))
}

pub(crate) fn back_off(prefix: &str, milliseconds: u64) -> String {
    format!(
        "<{prefix}:MessageXml><t:Value Name='BackOffMilliseconds'>{milliseconds}</t:Value></{prefix}:MessageXml>"
    )
}

fn message(name: &str, result: Result<String, &str>) -> String {
    match result {
        Ok(content) => format!(
            "<m:{name} ResponseClass='Success'><m:ResponseCode>NoError</m:ResponseCode>{content}</m:{name}>"
        ),
        Err(code) => {
            let class = if code == "ErrorBatchProcessingStopped" { "Warning" } else { "Error" };
            let delay = if code == "ErrorServerBusy" { back_off("m", 1) } else { String::new() };
            format!(
                "<m:{name} ResponseClass='{class}'><m:MessageText>No.</m:MessageText><m:ResponseCode>{code}\
                 </m:ResponseCode><m:DescriptiveLinkKey>0</m:DescriptiveLinkKey>{delay}</m:{name}>"
            )
        }
    }
}

pub(crate) fn mailbox(name: &str, address: &str) -> String {
    let routing = if address.starts_with('/') { "EX" } else { "SMTP" };
    format!(
        "<t:Mailbox><t:Name>{name}</t:Name><t:EmailAddress>{address}</t:EmailAddress>\
         <t:RoutingType>{routing}</t:RoutingType></t:Mailbox>"
    )
}

pub(crate) fn folder(
    id: &'static str,
    parent: &'static str,
    name: &'static str,
    class: &'static str,
) -> Folder {
    Folder { id, parent, name, class, extra: String::new(), permissions: String::new() }
}

fn id(element: &Element) -> &str {
    element.attribute_named("Id").unwrap()
}

fn offset(request: &Element, view: &str) -> usize {
    request.child_named(view).unwrap().attribute_named("Offset").unwrap().parse().unwrap()
}

impl Item {
    fn element(&self, properties: &str) -> String {
        let Self { folder, id, kind, .. } = self;
        let key = blake3::hash(self.properties.as_bytes()).to_hex();
        format!(
            "<t:{kind}><t:ItemId Id='{id}' ChangeKey='{key:.16}'/><t:ParentFolderId Id='{folder}'/>\
             {properties}</t:{kind}>"
        )
    }

    /// Omits what Microsoft does not list for `AllProperties`, unless the request names it.
    fn requested_by(&self, request: &Element) -> String {
        let request = request.to_xml();
        let mut properties = self.properties.clone();
        for (kind, uri) in [
            ("Contact", "item:Categories"),
            ("Contact", "contacts:Birthday"),
            ("DistributionList", "distributionlist:Members"),
        ] {
            if kind == self.kind && !request.contains(uri) {
                let name = uri.split_once(':').unwrap().1;
                properties = properties.replace(&format!("t:{name}>"), "t:Omitted>");
            }
        }
        properties
    }

    fn summary(&self) -> String {
        let whole = Element::parse(format!("<x {NAMESPACES}>{}</x>", self.properties).as_bytes());
        let names =
            ["Subject", "Sensitivity", "UID", "DateTimeCreated", "DateTimeReceived", "IsRead"];
        let listed = |it: &&Element| names.contains(&it.local_name());
        let all = whole
            .map(|whole| String::from_iter(whole.children().filter(listed).map(Element::to_xml)));
        self.element(&all.unwrap_or_default())
    }
}

impl State {
    pub(crate) fn add(
        &mut self,
        folder: &'static str,
        id: &str,
        kind: &'static str,
        properties: &str,
    ) {
        let properties =
            format!("{properties}<t:LastModifiedTime>2026-02-01T12:00:00Z</t:LastModifiedTime>");
        self.items.retain(|item| item.id != id);
        self.items.push(Item { folder, id: id.to_owned(), kind, properties });
        self.changes += 1;
    }

    pub(crate) fn folder(&mut self, id: &str) -> &mut Folder {
        self.folders.iter_mut().find(|folder| folder.id == id).unwrap()
    }

    pub(crate) fn count(&self, operation: &str) -> usize {
        self.requests.iter().filter(|(name, _)| name == operation).count()
    }

    fn get_folder(&self, element: &Element) -> Result<String, &'static str> {
        let found = self.folders.iter().find(|folder| folder.id == id(element));
        let Folder { id, permissions, .. } = found.ok_or("ErrorFolderNotFound")?;
        Ok(format!(
            "<m:Folders><t:Folder><t:FolderId Id='{id}'/><t:PermissionSet>{permissions}</t:PermissionSet>\
             </t:Folder></m:Folders>"
        ))
    }

    fn is_within(&self, folder: &Folder, ancestor: &str) -> bool {
        let parent = self.folders.iter().find(|it| it.id == folder.parent);
        folder.parent == ancestor || parent.is_some_and(|it| self.is_within(it, ancestor))
    }

    fn find_folder(&self, request: &Element) -> Result<String, &'static str> {
        let parent = id(request.list("ParentFolderIds").next().unwrap());
        let is_deep = request.attribute_named("Traversal") == Some("Deep");
        if is_deep && parent != "msgfolderroot" {
            return Err("ErrorInvalidOperation");
        }
        let offset = offset(request, "IndexedPageFolderView");
        let all = self
            .folders
            .iter()
            .filter(|it| it.parent == parent || is_deep && self.is_within(it, parent));
        let is_last = all.clone().count() <= offset + PAGE_SIZE;
        let element = |Folder { id, parent, name, class, extra, .. }: &Folder| {
            let items = self.items.iter().filter(|item| item.folder == *id).count();
            let children = self.folders.iter().filter(|it| it.parent == *id).count();
            format!(
                "<t:Folder><t:FolderId Id='{id}'/><t:ParentFolderId Id='{parent}'/><t:FolderClass>{class}\
                 </t:FolderClass><t:DisplayName>{name}</t:DisplayName><t:TotalCount>{items}</t:TotalCount>\
                 <t:ChildFolderCount>{children}</t:ChildFolderCount>{extra}</t:Folder>"
            )
        };
        let page: String = all.skip(offset).take(PAGE_SIZE).map(element).collect();
        Ok(format!(
            "<m:RootFolder IncludesLastItemInRange='{is_last}'><t:Folders>{page}</t:Folders></m:RootFolder>"
        ))
    }

    /// A sync state is the number of changes and an offset.
    fn sync_items(&self, request: &Element) -> String {
        let folder = id(request.list("SyncFolderId").next().unwrap());
        let state = request.text_of("SyncState").unwrap_or_default();
        let offset =
            state.strip_prefix(&format!("{} ", self.changes)).map_or(0, |it| it.parse().unwrap());
        let all: Vec<_> = self.items.iter().filter(|item| item.folder == folder).collect();
        let end = all.len().min(offset + PAGE_SIZE);
        let create = |item: &&Item| format!("<t:Create>{}</t:Create>", item.summary());
        format!(
            "<m:SyncState>{} {end}</m:SyncState><m:IncludesLastItemInRange>{}</m:IncludesLastItemInRange>\
             <m:Changes>{}</m:Changes>",
            self.changes,
            end == all.len(),
            String::from_iter(all[offset..end].iter().map(create))
        )
    }

    fn find_items(&mut self, request: &Element) -> String {
        let folder = id(request.list("ParentFolderIds").next().unwrap());
        let all = self.items.iter().filter(|it| it.folder == folder);
        let total = all.clone().count();
        let page: String = all
            .skip(offset(request, "IndexedPageItemView"))
            .take(PAGE_SIZE)
            .map(Item::summary)
            .collect();
        if std::mem::take(&mut self.deletes_after_page) {
            self.items.remove(0);
        }
        format!("<m:RootFolder TotalItemsInView='{total}'><t:Items>{page}</t:Items></m:RootFolder>")
    }

    fn get_items(&mut self, request: &Element) -> Vec<Result<String, &'static str>> {
        let mut is_stopped = false;
        let get = |element| match self.item_errors.get(id(element)).copied() {
            _ if is_stopped => Err("ErrorBatchProcessingStopped"),
            Some("ErrorServerBusy") => {
                is_stopped = true;
                Err(self.item_errors.remove(id(element)).unwrap())
            }
            Some(code) => Err(code),
            None => {
                let item = self.items.iter().find(|item| item.id == id(element));
                let item = item.map(|item| item.element(&item.requested_by(request)));
                let item =
                    item.or(self.by_id.get(id(element)).cloned()).ok_or("ErrorItemNotFound")?;
                Ok(format!("<m:Items>{item}</m:Items>"))
            }
        };
        request.list("ItemIds").map(get).collect()
    }

    fn execute(&mut self, request: &Element) -> (u16, String) {
        let name = request.local_name();
        let stored = |id: &str, code| self.by_id.get(id).ok_or(code);
        let results = match name {
            "GetFolder" => request.list("FolderIds").map(|id| self.get_folder(id)).collect(),
            "FindFolder" => vec![self.find_folder(request)],
            "SyncFolderItems" => vec![Ok(self.sync_items(request))],
            "FindItem" => vec![Ok(self.find_items(request))],
            "GetAttachment" => {
                let found =
                    stored(id(request.list("AttachmentIds").next().unwrap()), "ErrorItemNotFound");
                vec![found.map(|element| format!("<m:Attachments>{element}</m:Attachments>"))]
            }
            "ResolveNames" => {
                let found = stored(
                    &request.text_of("UnresolvedEntry").unwrap(),
                    "ErrorNameResolutionNoResults",
                );
                let set = |address: &String| {
                    format!(
                        "<m:ResolutionSet><t:Resolution>{}</t:Resolution></m:ResolutionSet>",
                        mailbox("", address)
                    )
                };
                vec![found.map(set)]
            }
            "GetItem" => self.get_items(request),
            "GetInboxRules" | "GetDelegate" | "GetUserOofSettingsRequest" => {
                return (200, self.get_setting(name));
            }
            other => panic!("a migration must not send {other}"),
        };
        if results.contains(&Err("ErrorInternalServerError")) {
            return (500, fault("ErrorInternalServerError", ""));
        }
        let messages: String =
            results.into_iter().map(|it| message(&format!("{name}ResponseMessage"), it)).collect();
        (
            200,
            envelope(&format!(
                "<m:{name}Response><m:ResponseMessages>{messages}</m:ResponseMessages></m:{name}Response>"
            )),
        )
    }

    fn get_setting(&self, name: &str) -> String {
        let content = self.settings.get(name).cloned().unwrap_or_default();
        let result = |content| {
            if self.denies_impersonation { Err("ErrorAccessDenied") } else { Ok(content) }
        };
        envelope(&match name {
            "GetUserOofSettingsRequest" => format!(
                "<m:GetUserOofSettingsResponse>{}{content}</m:GetUserOofSettingsResponse>",
                message("ResponseMessage", result(String::new()))
            ),
            _ => message(&format!("{name}Response"), result(content)),
        })
    }

    fn respond(&mut self, document: &[u8]) -> Response<Full<Bytes>> {
        let text = String::from_utf8_lossy(document).into_owned();
        if let Some(folder) = std::env::var_os(REQUESTS_VARIABLE) {
            let name = format!("{}.xml", blake3::hash(document).to_hex());
            std::fs::write(std::path::Path::new(&folder).join(name), document).unwrap();
        }
        let root = Element::parse(document).unwrap();
        let request = root.list("Body").next().unwrap();
        let mut response = Response::builder();
        let (status, body) =
            match self.failures.pop_front_if(|it| it.operation == request.local_name()) {
                Some(Failure { status, retry_after, body, .. }) => {
                    response = retry_after
                        .into_iter()
                        .fold(response, |it, delay| it.header("retry-after", delay));
                    if status == 302 {
                        response = response.header("location", &body);
                    }
                    (status, body)
                }
                None if self.is_exchange_2010 && !text.contains("Exchange2010") => {
                    (500, fault("ErrorInvalidServerVersion", ""))
                }
                None if self.denies_impersonation && text.contains("ExchangeImpersonation") => {
                    (500, fault("ErrorImpersonateUserDenied", ""))
                }
                None => self.execute(request),
            };
        if self.closes {
            response = response.header("connection", "close");
        }
        self.requests.push((request.local_name().to_owned(), text));
        self.bytes_sent += body.len();
        response.status(status).body(body.into()).unwrap()
    }

    /// Returns the challenges for a request that is not authenticated.
    fn authenticate(&mut self, header: &str, connection: &Connection) -> Option<Vec<String>> {
        let (scheme, token) = header.split_once(' ').unwrap_or_default();
        let token = STANDARD.decode(token).unwrap();
        let has = |text: &str| {
            let wanted = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
            token.windows(wanted.len()).any(|part| part == wanted)
        };
        let is_valid = match (scheme, token.get(8)) {
            ("", _) => connection.is_authenticated.load(Ordering::Relaxed),
            ("Basic", _) => token == format!("EXAMPLE\\migration:{PASSWORD}").as_bytes(),
            (_, Some(1)) => {
                connection.is_challenged.store(true, Ordering::Relaxed);
                return Some(vec![format!("{scheme} {}", STANDARD.encode(ntlm_challenge()))]);
            }
            // The tests of the NTLM client verify the proof itself.
            _ => {
                let is_valid = connection.is_challenged.load(Ordering::Relaxed)
                    && (self.accepts_any_name || has("EXAMPLEmigration"))
                    && has("HTTP/127.0.0.1");
                connection.is_authenticated.store(is_valid, Ordering::Relaxed);
                is_valid
            }
        };
        assert!(scheme.is_empty() || self.schemes.iter().any(|it| it.starts_with(scheme)));
        self.rejected_logins += usize::from(!is_valid && !scheme.is_empty());
        (!is_valid).then(|| self.schemes.iter().map(|it| (*it).to_owned()).collect())
    }
}

/// Returns a CHALLENGE whose target information has only a timestamp.
fn ntlm_challenge() -> Vec<u8> {
    let mut message = b"NTLMSSP\0\x02\0\0\0\0\0\0\0\x38\0\0\0\x05\x82\x89\xa2noncenon".to_vec();
    message.extend(b"\0\0\0\0\0\0\0\0\x10\0\x10\0\x38\0\0\0\0\0\0\0\0\0\0\x0f");
    message.extend(b"\x07\0\x08\0somewhen\0\0\0\0");
    message
}

#[derive(Default)]
struct Connection {
    is_challenged: AtomicBool,
    is_authenticated: AtomicBool,
}

async fn serve(
    state: &Mutex<State>,
    connection: &Connection,
    request: Request<Incoming>,
) -> Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let header = |name| head.headers.get(name).map_or("", |value| value.to_str().unwrap());
    if head.uri.path() != "/EWS/Exchange.asmx" {
        return Response::builder()
            .status(302)
            .header("location", "/owa/")
            .body(Full::default())
            .unwrap();
    }
    assert!(header("x-anchormailbox").contains('@') && !header("content-length").is_empty());
    let mut state = state.lock();
    let Some(challenges) = state.authenticate(header("authorization"), connection) else {
        return state.respond(&body);
    };
    let response =
        challenges.iter().fold(Response::builder(), |it, one| it.header("www-authenticate", one));
    response.status(401).body(Full::default()).unwrap()
}

impl Exchange {
    /// Starts a server with a German mailbox whose folders are empty.
    pub(crate) async fn start() -> Self {
        let folders = vec![
            folder("msgfolderroot", "root", "Oberste Ebene", ""),
            folder("inbox", "msgfolderroot", "Posteingang", "IPF.Note"),
            folder("deleteditems", "msgfolderroot", "Papierkorb", "IPF.Note"),
            folder("calendar", "msgfolderroot", "Termine", "IPF.Appointment"),
            folder("contacts", "msgfolderroot", "Kontakte", "IPF.Contact"),
            folder("tasks", "msgfolderroot", "Aufgaben", "IPF.Task"),
            folder("notes", "msgfolderroot", "Notizen", "IPF.StickyNote"),
        ];
        let state = Arc::new(Mutex::new(State {
            schemes: vec!["Negotiate", "NTLM"],
            folders,
            ..State::default()
        }));
        let generated = rcgen::generate_simple_self_signed(["exchange.test".to_owned()]).unwrap();
        let tls = ServerTls::new(
            generated.cert.pem().as_bytes(),
            generated.signing_key.serialize_pem().as_bytes(),
        );
        let acceptor = TlsAcceptor::from(tls.unwrap().config());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let account = EwsAccount {
            url: format!("https://{}", listener.local_addr().unwrap()),
            fingerprint: Some(fingerprint(generated.cert.der())),
            older_ciphers: OlderCiphers::NotAllowed,
            mailbox: MAILBOX.to_owned(),
            user: "EXAMPLE/migration".to_owned(),
            password: PASSWORD.to_owned().into(),
        };
        let shared = state.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                stream.set_nodelay(true).unwrap();
                let Ok(stream) = acceptor.accept(stream).await else { continue };
                let state = shared.clone();
                tokio::spawn(async move {
                    let connection = Connection::default();
                    let respond = |request| async {
                        Ok::<_, Infallible>(serve(&state, &connection, request).await)
                    };
                    let _ = http1::Builder::new()
                        .serve_connection(TokioIo::new(stream), service_fn(respond))
                        .await;
                });
            }
        });
        Self { state, account }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn source(&self) -> EwsSource {
        EwsSource::new(self.account.clone()).unwrap()
    }

    /// Returns a source that has listed its folders, and the folder with this id.
    pub(crate) async fn open(&self, id: &str) -> (EwsSource, SourceFolder) {
        let mut source = self.source();
        let all = source.folders().await.unwrap().items;
        (source, all.into_iter().find(|folder| folder.key == id).unwrap())
    }

    /// Fetches all items of a folder.
    pub(crate) async fn fetch(&self, id: &str) -> HashMap<String, Fetched> {
        let (mut source, folder) = self.open(id).await;
        let items = source.list(&folder).await.unwrap().items;
        let results = source.fetch(&folder, &items, &[]).await.unwrap();
        let entry = |(key, result): (String, _)| {
            let notes =
                source.take_conversion_notes(&key).into_iter().map(|note| note.reason).collect();
            (key, Fetched { result, notes })
        };
        items.into_iter().map(|item| item.key).zip(results).map(entry).collect()
    }
}

pub(crate) struct Fetched {
    pub result: FetchResult,
    pub notes: Vec<String>,
}

impl Fetched {
    pub(crate) fn bytes(&self) -> &[u8] {
        let FetchResult::Bytes(bytes) = &self.result else { panic!("{:?}", self.result) };
        bytes
    }

    /// Asserts that the unfolded object contains each text.
    #[track_caller]
    pub(crate) fn assert_has(&self, parts: &[&str]) {
        let text = String::from_utf8_lossy(self.bytes()).replace("\r\n ", "");
        parts.iter().for_each(|part| assert!(text.contains(part), "{part} is not in\n{text}"));
    }

    #[track_caller]
    pub(crate) fn assert_notes(&self, parts: &[&str]) {
        assert_each_contains(&self.notes, parts);
    }
}

/// Asserts that there are exactly as many texts as parts, and that each contains its part.
#[track_caller]
pub(crate) fn assert_each_contains(texts: &[String], parts: &[&str]) {
    let is_match = texts.len() == parts.len()
        && texts.iter().zip(parts).all(|(text, part)| text.contains(part));
    assert!(is_match, "{texts:#?} does not match {parts:#?}");
}
