//! Serves the web UI and the API of a temporary node on a local port, with a fake three-node
//! cluster. It is used for web UI development and for the browser tests: `cargo run -p
//! posthouse-api --example serve -- 4040`. The administrator is `admin`, and the password is
//! printed at start-up.

#![allow(clippy::unwrap_used)] // This is a development tool.

#[path = "../tests/it"]
mod it {
    pub(crate) mod support;
}

use std::{
    fs,
    net::Ipv4Addr,
    sync::{Arc, LazyLock},
};

use it::support;
use posthouse_auth::{ConnectionLimiter, ServerTls};
use posthouse_directory::Rights;
use posthouse_http::{ConnectionLimits, ServeOptions, StaticFile, WebUi, serve};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

const DIST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../web/dist");

static WEB_UI: LazyLock<WebUi> = LazyLock::new(|| WebUi::new(built_file));

/// Reads a file that `make web` has built.
fn built_file(name: &str) -> Option<StaticFile> {
    if name.contains("..") {
        return None;
    }
    fs::read(format!("{DIST}/{name}")).ok().map(support::web_ui::static_file)
}

#[tokio::main]
async fn main() {
    let port = std::env::args().nth(1).and_then(|text| text.parse().ok()).unwrap_or(4040);
    let node = support::TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    *node.cluster.responses.lock() = support::three_nodes::responses();
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(vec!["localhost".to_owned()])
        .and_then(|params| params.self_signed(&key))
        .unwrap();
    let tls = ServerTls::new(certificate.pem().as_bytes(), key.serialize_pem().as_bytes()).unwrap();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await.unwrap();
    println!(
        "https://localhost:{}/ admin {}",
        listener.local_addr().unwrap().port(),
        support::PASSWORD
    );
    let options = ServeOptions {
        tls: Some(tls),
        limiter: ConnectionLimiter::new(),
        limits: Arc::new(|| ConnectionLimits { total: 1000, per_address: 1000 }),
        is_reverse_proxy: Arc::new(|_| false),
    };
    let stop = CancellationToken::new();
    let signal = stop.clone();
    tokio::spawn(async move {
        let _ = tokio::signal::ctrl_c().await;
        signal.cancel();
    });
    let router = posthouse_api::router(node.context.clone(), &WEB_UI);
    serve(listener.into(), options, router, stop).await.unwrap();
    node.node.shutdown().await.unwrap();
}
