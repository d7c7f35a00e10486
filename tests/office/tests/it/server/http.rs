//! Assembles the HTTP protocols and the admin API with their authentication, as the binary does.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, LazyLock},
};

use axum::{
    Router,
    body::Bytes,
    http::{Request, Response, StatusCode, Uri},
};
use futures_util::future::BoxFuture;
use posthouse_activesync::ActiveSync;
use posthouse_api::HttpContext;
use posthouse_api_kit::ApiParts;
use posthouse_control::sources::LocalSources;
use posthouse_dav::DavContext;
use posthouse_ews::Ews;
use posthouse_http::{WebUi, with_activesync, with_dav, with_ews};
use posthouse_jmap::{JmapContext, RemoteImageClient};
use posthouse_push::{PushClient, PushService};
use posthouse_testkit::{HOST, Services, TestNode};

static NO_PAGES: LazyLock<WebUi> = LazyLock::new(|| WebUi::new(|_| None));

pub(super) fn router(node: &TestNode, services: &Services) -> Router {
    let TestNode { auth, directory, .. } = node;
    let Services { mta, calendar, items } = services;
    let api = Arc::new(api_context(node, services));
    let jmap = posthouse_jmap::router(Arc::new(JmapContext {
        directory: directory.clone(),
        auth: auth.clone(),
        stores: node.stores.clone(),
        env: node.env.clone(),
        host: HOST.into(),
        calendar_service: calendar.clone(),
        submission_service: mta.clone(),
        shared: Default::default(),
        image_client: Arc::new(Offline),
        push_service: Arc::new(PushService::new(calendar.clone(), auth.clone(), Arc::new(Offline))),
    }));
    let devices = api.devices.clone();
    let dav = Arc::new(DavContext { service: calendar.clone(), shared: Default::default() });
    let ews = Arc::new(Ews::new(items.clone(), devices.clone(), auth.clone()));
    let phones = Arc::new(ActiveSync { items: items.clone(), devices, state: Default::default() });
    let all = posthouse_api::with_jmap(posthouse_api::router(api.clone(), &NO_PAGES), jmap, api);
    let all = with_dav(all, posthouse_dav::router(dav), auth.clone(), directory.clone());
    let all = with_ews(all, posthouse_ews::router(ews), auth.clone(), directory.clone());
    with_activesync(all, posthouse_activesync::router(phones), auth.clone(), directory.clone())
}

fn api_context(node: &TestNode, services: &Services) -> HttpContext {
    let parts = ApiParts {
        raft: node.raft(),
        state: node.state(),
        data_dir: node.data_dir(),
        mta: services.mta.clone(),
        calendar: services.calendar.clone(),
        sources: LocalSources::start(&node.state()),
        cluster: Arc::default(),
    };
    parts.into_context()
}

/// An HTTP client that reaches no host.
struct Offline;

impl RemoteImageClient for Offline {
    fn resolve<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Vec<IpAddr>> {
        Box::pin(async { Vec::new() })
    }

    fn get(&self, _: SocketAddr, _: Uri, _: usize) -> BoxFuture<'_, Option<Response<Bytes>>> {
        Box::pin(async { None })
    }

    fn post_form(
        &self,
        _: SocketAddr,
        _: Uri,
        _: &'static str,
    ) -> BoxFuture<'_, Option<StatusCode>> {
        Box::pin(async { None })
    }
}

impl PushClient for Offline {
    fn resolve(&self, _: String) -> BoxFuture<'_, Vec<IpAddr>> {
        Box::pin(async { Vec::new() })
    }

    fn send(
        &self,
        _: Vec<SocketAddr>,
        _: Request<Vec<u8>>,
    ) -> BoxFuture<'_, Result<Response<()>, String>> {
        Box::pin(async { Err("offline".into()) })
    }
}
