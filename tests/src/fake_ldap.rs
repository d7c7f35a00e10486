//! A fake LDAP server that can behave correctly, be unavailable, hang, drop connections or return
//! wrong results. It serves LDAPS on a free loopback port.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use anyhow::Result;
use futures_util::{SinkExt, StreamExt};
use ldap3_proto::{
    LdapCodec, LdapResultCode,
    control::LdapControl,
    proto::{
        LdapBindCred, LdapBindResponse, LdapFilter, LdapMsg, LdapOp, LdapPartialAttribute,
        LdapResult, LdapSearchRequest, LdapSearchResultEntry, LdapSearchResultReference,
        LdapSearchScope,
    },
};
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::codec::Framed;

/// How the server responds to searches below the root DSE.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LdapBehaviour {
    /// The server responds correctly.
    #[default]
    Normal,
    /// The server reports success but returns no entries.
    Empty,
    /// The server closes the connection after this many entries.
    CutAfter(usize),
    /// The server returns the result code `unavailable`.
    Unavailable,
    /// The server never responds.
    Silent,
    /// The server answers every search with a referral.
    Referral(String),
    /// The server returns all entries and a continuation reference to another server.
    References(String),
    /// The server returns this many entries and then `sizeLimitExceeded`.
    SizeLimit(usize),
    /// The server sends bytes that are not LDAP.
    Garbage,
}

/// A directory entry.
#[derive(Clone, Debug, Default)]
pub struct FakeEntry {
    /// The distinguished name.
    pub dn: String,
    /// The values of each attribute, keyed by the attribute name as it is sent.
    pub attributes: BTreeMap<String, Vec<String>>,
}

impl FakeEntry {
    /// Creates a user entry in the style of OpenLDAP.
    pub fn user(key: u128, uid: &str, mail: &[&str]) -> Self {
        let key = uuid(key);
        let mut entry = Self { dn: format!("uid={uid},ou=people,{BASE}"), ..Self::default() };
        entry.set("objectClass", &["inetOrgPerson"]);
        entry.set("uid", &[uid]);
        entry.set("cn", &[&format!("User {uid}")]);
        entry.set("entryUUID", &[&key]);
        entry.set("modifyTimestamp", &["20260101000000Z"]);
        entry.set("mail", mail);
        entry
    }

    /// Creates a `groupOfNames` entry.
    pub fn group(key: u128, name: &str, mail: &str, members: &[String]) -> Self {
        let mut entry = Self { dn: format!("cn={name},ou=groups,{BASE}"), ..Self::default() };
        entry.set("objectClass", &["groupOfNames"]);
        entry.set("cn", &[name]);
        entry.set("entryUUID", &[&uuid(key)]);
        entry.set("modifyTimestamp", &["20260101000000Z"]);
        entry.set("mail", &[mail]);
        entry.attributes.insert("member".into(), members.to_vec());
        entry
    }

    /// Replaces an attribute.
    pub fn set(&mut self, name: &str, values: &[&str]) {
        let values = values.iter().map(|value| (*value).to_owned()).collect();
        self.attributes.insert(name.to_owned(), values);
    }

    fn values(&self, name: &str) -> impl Iterator<Item = &str> {
        let found = self.attributes.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.into_iter().flat_map(|(_, values)| values).map(String::as_str)
    }
}

fn uuid(number: u128) -> String {
    let text = format!("{number:032x}");
    format!("{}-{}-{}-{}-{}", &text[..8], &text[8..12], &text[12..16], &text[16..20], &text[20..])
}

/// The suffix of the fake directory.
pub const BASE: &str = "dc=fake,dc=test";
/// The DN of the read-only bind account.
pub const READER: &str = "cn=reader,dc=fake,dc=test";
/// The password of `READER`.
pub const PASSWORD: &str = "Fake-Reader-2026";

/// The contents of the fake directory, and the requests that it has received.
#[derive(Debug, Default)]
pub struct FakeLdapState {
    pub behaviour: LdapBehaviour,
    pub entries: Vec<FakeEntry>,
    /// The passwords of accounts other than the reader, by DN.
    pub passwords: BTreeMap<String, String>,
    /// The names in all bind requests so far.
    pub binds: Vec<String>,
    /// The filters of all searches so far.
    pub filters: Vec<LdapFilter>,
}

/// A running fake LDAP server. Dropping it stops the server.
#[derive(Debug)]
pub struct FakeLdap {
    /// The listen address, in the form used in a source's list of controllers.
    pub controller: String,
    /// The CA certificate for the server's certificate (PEM).
    pub ca: String,
    state: Arc<Mutex<FakeLdapState>>,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for FakeLdap {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A free loopback port with a new certificate.
pub(crate) struct Endpoint {
    pub(crate) listener: TcpListener,
    pub(crate) acceptor: TlsAcceptor,
    pub(crate) controller: String,
    pub(crate) ca: String,
}

impl Endpoint {
    pub(crate) async fn open() -> Result<Self> {
        let certified_key = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()])?;
        let key = PrivatePkcs8KeyDer::from(certified_key.signing_key.serialize_der());
        let provider = Arc::new(posthouse_net::tls::provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certified_key.cert.der().clone()], key.into())?;
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let controller = format!("localhost:{}", listener.local_addr()?.port());
        Ok(Self { listener, acceptor, controller, ca: certified_key.cert.pem() })
    }
}

impl FakeLdap {
    /// Starts a server with these entries.
    pub async fn start(entries: Vec<FakeEntry>) -> Result<Self> {
        let Endpoint { listener, acceptor, controller, ca } = Endpoint::open().await?;
        let state = Arc::new(Mutex::new(FakeLdapState { entries, ..FakeLdapState::default() }));
        let shared = state.clone();
        let task = tokio::spawn(async move {
            let mut open = tokio::task::JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                open.spawn(serve(stream, acceptor.clone(), shared.clone()));
            }
        });
        Ok(Self { controller, ca, state, task })
    }

    /// Returns the file contents with which `posthouse source add` maps accounts from this server.
    pub fn source(&self, name: &str) -> String {
        format!(
            "name = '{name}'\nkind = 'ldap'\ndirectory_domain = 'fake.test'\ncontrollers = ['{}']\n\
             bind_name = '{READER}'\nbind_password = '{PASSWORD}'\nca = '''{}'''\n",
            self.controller, self.ca
        )
    }

    /// Calls `act` with the server's state locked.
    pub fn with<T>(&self, act: impl FnOnce(&mut FakeLdapState) -> T) -> T {
        act(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub fn set_behaviour(&self, behaviour: LdapBehaviour) {
        self.with(|state| state.behaviour = behaviour);
    }
}

pub(crate) type Connection = Framed<tokio_rustls::server::TlsStream<TcpStream>, LdapCodec>;

async fn serve(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    state: Arc<Mutex<FakeLdapState>>,
) -> Option<()> {
    let tls = acceptor.accept(stream).await.ok()?;
    let mut connection = Framed::new(tls, LdapCodec::default());
    loop {
        let message: LdapMsg = connection.next().await?.ok()?;
        match message.op.clone() {
            LdapOp::BindRequest(request) => {
                let good = {
                    let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
                    state.binds.push(request.dn.clone());
                    match &request.cred {
                        LdapBindCred::Simple(password) => {
                            (request.dn == READER && password == PASSWORD)
                                || state.passwords.get(&request.dn) == Some(password)
                        }
                        _ => false,
                    }
                };
                let code = match good {
                    true => LdapResultCode::Success,
                    false => LdapResultCode::InvalidCredentials,
                };
                let op = LdapOp::BindResponse(LdapBindResponse {
                    res: result(code, &[]),
                    saslcreds: None,
                });
                send(&mut connection, message.msgid, op, Vec::new()).await?;
            }
            LdapOp::SearchRequest(request) => {
                search(&mut connection, &message, &request, &state).await?;
            }
            LdapOp::UnbindRequest => return None,
            _ => {}
        }
    }
}

pub(crate) fn result(code: LdapResultCode, referral: &[String]) -> LdapResult {
    LdapResult {
        code,
        matcheddn: String::new(),
        message: String::new(),
        referral: referral.to_vec(),
    }
}

pub(crate) async fn send(
    connection: &mut Connection,
    msgid: i32,
    op: LdapOp,
    ctrl: Vec<LdapControl>,
) -> Option<()> {
    connection.send(LdapMsg { msgid, op, ctrl }).await.ok()
}

async fn search(
    connection: &mut Connection,
    message: &LdapMsg,
    request: &LdapSearchRequest,
    state: &Arc<Mutex<FakeLdapState>>,
) -> Option<()> {
    let id = message.msgid;
    if request.base.is_empty() {
        let mut root = FakeEntry::default();
        root.set("namingContexts", &[BASE]);
        root.set("supportedControl", &["1.2.840.113556.1.4.319"]);
        send(connection, id, search_result_entry(&root, request), Vec::new()).await?;
        let done = LdapOp::SearchResultDone(result(LdapResultCode::Success, &[]));
        return send(connection, id, done, Vec::new()).await;
    }
    let paging = message.ctrl.iter().find_map(|control| match control {
        LdapControl::SimplePagedResults { size, cookie } => Some((*size, cookie.clone())),
        _ => None,
    });
    let (size, start) = match &paging {
        Some((size, cookie)) => (
            usize::try_from(*size).ok()?,
            std::str::from_utf8(cookie).ok()?.parse::<usize>().unwrap_or(0),
        ),
        None => (usize::MAX, 0),
    };
    let (behaviour, page, more) = {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        if start == 0 {
            state.filters.push(request.filter.clone());
        }
        let is_match = |entry: &&FakeEntry| {
            let inside = match request.scope {
                LdapSearchScope::Base => entry.dn.eq_ignore_ascii_case(&request.base),
                _ => entry.dn.to_lowercase().ends_with(&request.base.to_lowercase()),
            };
            inside && matches(&request.filter, entry)
        };
        // A page ends when it is full. The cookie holds the number of directory entries scanned so
        // far.
        let (mut page, mut scanned) = (Vec::new(), start);
        for entry in state.entries.iter().skip(start) {
            if page.len() >= size {
                break;
            }
            scanned += 1;
            if is_match(&entry) {
                page.push(search_result_entry(entry, request));
            }
        }
        (state.behaviour.clone(), page, (scanned < state.entries.len()).then_some(scanned))
    };
    let mut code = LdapResultCode::Success;
    let mut referral = Vec::new();
    let mut rest = page.len();
    match behaviour {
        LdapBehaviour::Normal => {}
        LdapBehaviour::Empty => rest = 0,
        LdapBehaviour::Silent => std::future::pending().await,
        LdapBehaviour::Unavailable => (rest, code) = (0, LdapResultCode::Unavailable),
        LdapBehaviour::Referral(url) => {
            (rest, code) = (0, LdapResultCode::Referral);
            referral.push(url);
        }
        LdapBehaviour::References(url) => {
            let reference = LdapSearchResultReference { uris: vec![url] };
            send(connection, id, LdapOp::SearchResultReference(reference), Vec::new()).await?;
        }
        LdapBehaviour::SizeLimit(limit) => {
            (rest, code) = (limit, LdapResultCode::SizeLimitExceeded)
        }
        LdapBehaviour::Garbage => {
            use tokio::io::AsyncWriteExt;
            connection.get_mut().write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.ok()?;
            return None;
        }
        LdapBehaviour::CutAfter(count) => {
            for op in page.into_iter().take(count) {
                send(connection, id, op, Vec::new()).await?;
            }
            return None;
        }
    }
    let nothing = rest == 0;
    for op in page.into_iter().take(rest) {
        connection.feed(LdapMsg { msgid: id, op, ctrl: Vec::new() }).await.ok()?;
    }
    let cookie = match more {
        Some(scanned) if !nothing => scanned.to_string().into_bytes(),
        _ => Vec::new(),
    };
    let controls = paging.map(|_| LdapControl::SimplePagedResults { size: 0, cookie });
    let done = LdapOp::SearchResultDone(result(code, &referral));
    send(connection, id, done, controls.into_iter().collect()).await
}

fn search_result_entry(entry: &FakeEntry, request: &LdapSearchRequest) -> LdapOp {
    let wanted = |name: &String| {
        request.attrs.is_empty() || request.attrs.iter().any(|attr| attr.eq_ignore_ascii_case(name))
    };
    let attributes =
        entry.attributes.iter().filter(|(name, values)| wanted(name) && !values.is_empty());
    LdapOp::SearchResultEntry(LdapSearchResultEntry {
        dn: entry.dn.clone(),
        attributes: attributes
            .map(|(name, values)| LdapPartialAttribute {
                atype: name.clone(),
                vals: values.iter().map(|value| value.clone().into_bytes()).collect(),
            })
            .collect(),
    })
}

fn matches(filter: &LdapFilter, entry: &FakeEntry) -> bool {
    match filter {
        LdapFilter::And(all) => all.iter().all(|filter| matches(filter, entry)),
        LdapFilter::Or(any) => any.iter().any(|filter| matches(filter, entry)),
        LdapFilter::Not(not) => !matches(not, entry),
        LdapFilter::Equality(name, wanted) => {
            entry.values(name).any(|value| value.eq_ignore_ascii_case(wanted))
        }
        LdapFilter::Present(name) => entry.values(name).next().is_some(),
        LdapFilter::GreaterOrEqual(name, min) => {
            entry.values(name).any(|value| value >= min.as_str())
        }
        LdapFilter::LessOrEqual(name, max) => entry.values(name).any(|value| value <= max.as_str()),
        LdapFilter::Substring(name, parts) => entry.values(name).any(|value| {
            let start = parts.initial.as_ref().is_none_or(|text| value.starts_with(text.as_str()));
            let end = parts.final_.as_ref().is_none_or(|text| value.ends_with(text.as_str()));
            start && end && parts.any.iter().all(|text| value.contains(text.as_str()))
        }),
        LdapFilter::Approx(..) | LdapFilter::Extensible(_) => false,
    }
}
