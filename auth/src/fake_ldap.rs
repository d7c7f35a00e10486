//! A minimal LDAPS server for tests, on a free loopback port. Users can read fewer of their own
//! attributes than the source's bind account can.

use std::{collections::BTreeMap, sync::Arc};

use futures_util::{SinkExt, StreamExt};
use ldap3_proto::{
    LdapCodec, LdapResultCode,
    proto::{
        LdapBindCred, LdapBindResponse, LdapFilter, LdapMsg, LdapOp, LdapPartialAttribute,
        LdapResult, LdapSearchRequest, LdapSearchResultEntry, LdapSearchScope,
    },
};
use parking_lot::Mutex;
use posthouse_directory::{DomainId, SourceId, SourceKind, SourceSpec, new_id};
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_util::codec::Framed;

use crate::Authenticator;

const READER: &str = "cn=reader,dc=ad,dc=example,dc=test";
const READER_PASSWORD: &str = "of the reader";

/// An entry that can be bound as.
#[derive(Clone, Default)]
pub(crate) struct FakeEntry {
    pub(crate) dn: String,
    /// The Active Directory GUID.
    pub(crate) guid: Vec<u8>,
    /// Additional bind names.
    pub(crate) names: Vec<String>,
    pub(crate) password: String,
    /// The attributes, all of which the source's bind account can read.
    pub(crate) attributes: BTreeMap<&'static str, String>,
    /// The attributes that are hidden from all other users.
    pub(crate) hidden: Vec<&'static str>,
}

#[derive(Default)]
pub(crate) struct FakeLdapState {
    pub(crate) entries: Vec<FakeEntry>,
    /// If set, user binds fail with this result regardless of the password.
    pub(crate) refusal: Option<(LdapResultCode, String)>,
    /// The names used in bind requests.
    pub(crate) binds: Vec<String>,
}

/// A fake LDAP server that runs until the test's runtime shuts down.
#[derive(Clone)]
pub(crate) struct FakeLdapServer {
    state: Arc<Mutex<FakeLdapState>>,
    controller: String,
    ca: String,
}

impl FakeLdapServer {
    pub(crate) async fn new(entries: Vec<FakeEntry>) -> Self {
        let generated = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
        let key = PrivatePkcs8KeyDer::from(generated.signing_key.serialize_der());
        let provider = Arc::new(posthouse_net::tls::provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![generated.cert.der().clone()], key.into())
            .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let controller = format!("localhost:{}", listener.local_addr().unwrap().port());
        let state = Arc::new(Mutex::new(FakeLdapState { entries, ..FakeLdapState::default() }));
        let shared = state.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, acceptor.clone(), shared.clone()));
            }
        });
        Self { state, controller, ca: generated.cert.pem() }
    }

    /// Returns a source configuration that points to this server.
    pub(crate) fn source(&self, auth: &Authenticator, kind: SourceKind) -> SourceSpec {
        SourceSpec {
            directory_domain: "ad.example.test".to_owned(),
            controllers: vec![self.controller.clone()],
            ca: self.ca.clone(),
            bind_name: READER.to_owned(),
            bind_secret: auth.seal(SourceSpec::SECRET_CONTEXT, READER_PASSWORD.as_bytes()),
            base: "dc=ad,dc=example,dc=test".to_owned(),
            ..SourceSpec::new(SourceId(new_id()), DomainId(new_id()), "office", kind)
        }
    }

    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut FakeLdapState) -> T) -> T {
        act(&mut self.state.lock())
    }

    /// Returns the bind names used since the last call. The source's bind account appears as
    /// `reader`.
    pub(crate) fn binds(&self) -> Vec<String> {
        let binds = self.with(|state| std::mem::take(&mut state.binds));
        let short = |name: String| if name == READER { "reader".to_owned() } else { name };
        binds.into_iter().map(short).collect()
    }
}

async fn serve(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    state: Arc<Mutex<FakeLdapState>>,
) -> Option<()> {
    let mut connection = Framed::new(acceptor.accept(stream).await.ok()?, LdapCodec::default());
    let mut reads_all = false;
    loop {
        let LdapMsg { msgid, op, .. } = connection.next().await?.ok()?;
        let responses = match op {
            LdapOp::BindRequest(request) => {
                let LdapBindCred::Simple(password) = request.cred else { return None };
                reads_all = request.dn == READER && password == READER_PASSWORD;
                let (code, text) = bind(&mut state.lock(), &request.dn, &password, reads_all);
                let res = result(code, text);
                vec![LdapOp::BindResponse(LdapBindResponse { res, saslcreds: None })]
            }
            LdapOp::SearchRequest(request) => search(&state.lock(), &request, reads_all),
            _ => return None,
        };
        for op in responses {
            connection.send(LdapMsg { msgid, op, ctrl: Vec::new() }).await.ok()?;
        }
    }
}

fn bind(
    state: &mut FakeLdapState,
    name: &str,
    password: &str,
    reader: bool,
) -> (LdapResultCode, String) {
    state.binds.push(name.to_owned());
    let same = |other: &String| other.eq_ignore_ascii_case(name);
    let found = state.entries.iter().find(|one| same(&one.dn) || one.names.iter().any(same));
    match &state.refusal {
        _ if reader => (LdapResultCode::Success, String::new()),
        Some(refusal) => refusal.clone(),
        None if found.is_some_and(|one| one.password == password) => {
            (LdapResultCode::Success, String::new())
        }
        None => (LdapResultCode::InvalidCredentials, String::new()),
    }
}

fn search(state: &FakeLdapState, request: &LdapSearchRequest, reads_all: bool) -> Vec<LdapOp> {
    let base = request.base.to_lowercase();
    let in_scope = |one: &&FakeEntry| match request.scope {
        LdapSearchScope::Base => {
            let guid: String = one.guid.iter().map(|byte| format!("{byte:02x}")).collect();
            one.dn.to_lowercase() == base || base == format!("<guid={guid}>")
        }
        _ => one.dn.to_lowercase().ends_with(&base) && matches_filter(&request.filter, one),
    };
    let to_result = |one: &FakeEntry| {
        let wanted = one.attributes.iter().filter(|(name, _)| {
            let hidden = !reads_all && one.hidden.contains(name);
            !hidden && request.attrs.iter().any(|wanted| wanted.eq_ignore_ascii_case(name))
        });
        let attributes = wanted.map(|(name, value)| LdapPartialAttribute {
            atype: (*name).to_owned(),
            vals: vec![value.clone().into_bytes()],
        });
        let entry = LdapSearchResultEntry { dn: one.dn.clone(), attributes: attributes.collect() };
        LdapOp::SearchResultEntry(entry)
    };
    let mut found: Vec<_> = state.entries.iter().filter(in_scope).map(to_result).collect();
    let code = match found.is_empty() {
        true => LdapResultCode::NoSuchObject,
        false => LdapResultCode::Success,
    };
    found.push(LdapOp::SearchResultDone(result(code, String::new())));
    found
}

fn matches_filter(filter: &LdapFilter, entry: &FakeEntry) -> bool {
    match filter {
        LdapFilter::Or(any) => any.iter().any(|filter| matches_filter(filter, entry)),
        LdapFilter::Equality(name, wanted) => {
            let named = entry.attributes.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            named.is_some_and(|(_, value)| value.eq_ignore_ascii_case(wanted))
        }
        _ => false,
    }
}

fn result(code: LdapResultCode, message: String) -> LdapResult {
    LdapResult { code, matcheddn: String::new(), message, referral: Vec::new() }
}
