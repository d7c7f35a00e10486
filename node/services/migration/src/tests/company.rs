//! A node with several users, which can be the target of a migration or serve EWS as its source.

use std::{
    convert::Infallible,
    net::{IpAddr, Ipv4Addr},
    sync::atomic::{AtomicUsize, Ordering},
};

use axum::{body::Body, http};
use base64::{Engine, engine::general_purpose::STANDARD};
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use posthouse_auth::{LoginOrigin, Service};
use posthouse_devices::DeviceService;
use posthouse_directory::{AccountId, Change};
use posthouse_documents::MailboxDocuments;
use posthouse_ews::Ews;
use posthouse_filter::rules::{StoredScript, UserRules, WEB_UI_SCRIPT, user_scripts};
use posthouse_remote_storage::net::fingerprint;
use posthouse_testkit::{PASSWORD, STORE, actor};
use tokio::{net::TcpListener, sync::Notify};
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt;

use super::*;
use crate::{MigrationSource, credentials::SourceCredentials};

const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

pub(super) struct Company {
    pub node: posthouse_testkit::TestNode,
}

/// The traffic of an EWS server.
#[derive(Default)]
pub(super) struct Traffic {
    /// The size of all requests and responses.
    pub bytes: AtomicUsize,
    /// The number of items that have been requested.
    pub items: AtomicUsize,
    /// A request that exceeds this number of items is never answered. Zero stands for no limit.
    pub item_limit: AtomicUsize,
    pub stalled: Notify,
}

pub(super) struct EwsServer {
    url: String,
    fingerprint: String,
    pub traffic: Arc<Traffic>,
}

/// Returns each remark, with an exclamation mark if something is missing.
pub(super) fn remarks(report: &MigrationReport) -> Vec<String> {
    let line = |it: &crate::MigrationRemark| {
        format!("{}{}: {}: {}", if it.is_missing { "! " } else { "" }, it.folder, it.what, it.why)
    };
    report.remarks.iter().map(line).collect()
}

impl Company {
    pub(super) async fn new() -> Self {
        let builder = posthouse_testkit::TestNode::builder();
        Self { node: builder.users(&["anna", "ben", "chen"]).start().await }
    }

    pub(super) fn id(&self, name: &str) -> AccountId {
        AccountId(self.node.mailbox(name).0)
    }

    pub(super) fn run(&self, owner: AccountId, job: MigrationJob) -> MigrationRun {
        let posthouse_testkit::TestNode { directory, stores, .. } = &self.node;
        MigrationRun {
            target: TargetMailbox {
                stores: stores.clone(),
                mailbox: MailboxId(owner.0),
                store: None,
            },
            directory: directory.clone(),
            source_logins: Default::default(),
            load_resolver: posthouse_import::ImportTarget::default().load_resolver,
            excluded_folders: Vec::new(),
            ledger_store: LedgerStore::new(stores.clone(), STORE, owner.0.as_bytes()),
            job,
            syncs_changes: true,
            is_final: false,
            max_message_size: 100_000,
            time_unit: Duration::ZERO,
            throttle: Arc::new(Throttle::new(stores, self.node.raft().copy_rate().clone())),
            clock: directory.environment().clock.clone(),
            tracker: ProgressTracker::default(),
        }
    }

    pub(super) async fn execute(
        run: MigrationRun,
        source: Box<dyn ImportSource>,
    ) -> MigrationReport {
        let (id, address) = (Uuid::from_u128(1), "old".into());
        run.execute(vec![OpenedSource { id, address, is_server: true, source: Ok(source) }])
            .await
            .unwrap();
        run.ledger_store.report().await.unwrap()
    }

    pub(super) async fn copy(
        &self,
        owner: AccountId,
        source: Box<dyn ImportSource>,
    ) -> MigrationReport {
        Self::execute(self.run(owner, MigrationJob::Copy), source).await
    }

    fn documents(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.node.directory, &self.node.stores, owner)
    }

    /// Returns the rules of the active script.
    pub(super) async fn rules(&self, owner: AccountId) -> Option<UserRules> {
        let all = user_scripts(self.documents(owner)).await.unwrap();
        UserRules::from_script(&all.iter().find(|script| script.active)?.text)
    }

    pub(super) async fn put_script(&self, owner: AccountId, text: String) {
        let change: Change =
            StoredScript { name: WEB_UI_SCRIPT.into(), text, active: true }.put(owner.0);
        self.documents(owner).change(actor(), change).await.unwrap();
    }

    /// Serves EWS over TLS on the loopback interface, with Basic authentication.
    pub(super) async fn serve_ews(&self) -> EwsServer {
        let node = &self.node;
        let items = node.start_services().await.items;
        let devices = DeviceService::start(
            node.raft(),
            node.directory.clone(),
            node.stores.clone(),
            node.auth.clone(),
        );
        let router = posthouse_ews::router(Arc::new(Ews::new(items, devices, node.auth.clone())));
        let listener = TcpListener::bind((CLIENT, 0)).await.unwrap();
        let server = EwsServer {
            url: format!("https://{}/EWS/Exchange.asmx", listener.local_addr().unwrap()),
            fingerprint: fingerprint(&node.certificate.server.keys()[0].cert[0]),
            traffic: Arc::default(),
        };
        let acceptor = TlsAcceptor::from(node.certificate.server.config());
        let front = FrontEnd { router, auth: node.auth.clone(), traffic: server.traffic.clone() };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                stream.set_nodelay(true).unwrap();
                let stream = TokioIo::new(acceptor.accept(stream).await.unwrap());
                let front = front.clone();
                let service = service_fn(move |request| front.clone().serve(request));
                tokio::spawn(http1::Builder::new().serve_connection(stream, service));
            }
        });
        server
    }
}

#[derive(Clone)]
struct FrontEnd {
    router: axum::Router,
    auth: Authenticator,
    traffic: Arc<Traffic>,
}

impl FrontEnd {
    async fn serve(
        self,
        request: http::Request<hyper::body::Incoming>,
    ) -> Result<http::Response<Body>, Infallible> {
        let (mut head, body) = request.into_parts();
        let body = axum::body::to_bytes(Body::new(body), usize::MAX).await.unwrap();
        head.extensions.insert(CLIENT);
        if let Some(value) = head.headers.get(http::header::AUTHORIZATION) {
            let pair = String::from_utf8(STANDARD.decode(&value.as_bytes()[6..]).unwrap()).unwrap();
            let (name, password) = pair.split_once(':').unwrap();
            let mut origin = LoginOrigin::new(Service::Ews, CLIENT);
            origin.tls = true;
            head.extensions
                .insert(self.auth.verify_password(name, password, &origin).await.unwrap());
        }
        let Traffic { bytes, items, item_limit, stalled } = &*self.traffic;
        let count = String::from_utf8_lossy(&body).matches("<t:ItemId ").count();
        let total = items.fetch_add(count, Ordering::Relaxed) + count;
        if (1..total).contains(&item_limit.load(Ordering::Relaxed)) {
            stalled.notify_one();
            std::future::pending::<()>().await;
        }
        bytes.fetch_add(body.len(), Ordering::Relaxed);
        let response =
            self.router.oneshot(http::Request::from_parts(head, Body::from(body))).await?;
        let (head, body) = response.into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        bytes.fetch_add(body.len(), Ordering::Relaxed);
        Ok(http::Response::from_parts(head, body.into()))
    }
}

impl EwsServer {
    /// Opens a mailbox with a service account, or else with the owner's password.
    pub(super) fn open(&self, login: &str, administrator: Option<&str>) -> Box<dyn ImportSource> {
        let source = MigrationSource::Ews {
            url: self.url.clone(),
            fingerprint: Some(self.fingerprint.clone()),
            allow_older_ciphers: false,
            administrator: administrator.map(str::to_owned),
        };
        source.validate().unwrap();
        let credentials = SourceCredentials {
            login,
            user_password: administrator.is_none().then_some(PASSWORD),
            administrator_password: administrator.map(|_| PASSWORD),
            scratch: std::path::Path::new(""),
            all_logins: &[],
            kerio_route: None,
        };
        source.open(&credentials).unwrap()
    }

    /// Returns the number of bytes and of items since the last call.
    pub(super) fn take_traffic(&self) -> (usize, usize) {
        let take = |counter: &AtomicUsize| counter.swap(0, Ordering::Relaxed);
        (take(&self.traffic.bytes), take(&self.traffic.items))
    }
}
