//! The monitoring endpoints `/metrics`, `/healthz` and `/readyz`.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Request, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use posthouse_cluster::GroupStatus;
use posthouse_http::Peer;

use crate::{HttpContext, PeerHealth, Permission, Problem, access, gauges};

/// Builds the monitoring routes, which are outside the API.
pub(crate) fn router(context: Arc<HttpContext>) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route("/metrics", get(metrics))
        .with_state(context)
}

/// Describes the effect of a full disk on this node; `None` if the disk is not full.
pub(crate) fn disk_full(context: &HttpContext) -> Option<&'static str> {
    let is_full = (context.groups)().iter().any(GroupStatus::is_disk_full);
    is_full.then(|| match context.directory.is_single_node() {
        true => "the disk is full: new mail is being rejected",
        false => {
            "the disk of this node is full: new mail is being rejected unless another node \
            can store it"
        }
    })
}

/// Reports whether the node is ready. Local clients receive all reasons for a failure, which also
/// appear in the log and the status. Remote clients learn only what they could observe anyway:
/// which ports are closed, and that a single-node installation rejects mail because its disk is
/// full.
///
/// `?exclude=disk` skips the check for a full disk, for callers that test the software and not the
/// capacity of its host.
async fn ready(State(context): State<Arc<HttpContext>>, request: Request) -> (StatusCode, String) {
    let (ready, mut unbound) = ((context.ready)(), (context.unbound_ports)());
    unbound.retain(crate::UnboundPort::is_essential);
    let checks_disk = request.uri().query() != Some("exclude=disk");
    let disk_full = disk_full(&context).filter(|_| checks_disk);
    if ready.is_ok() && unbound.is_empty() && disk_full.is_none() {
        return (StatusCode::OK, "ready\n".to_owned());
    }
    let mut text = "not ready\n".to_owned();
    if let Some(reason) =
        disk_full.filter(|_| is_local(&request) || context.directory.is_single_node())
    {
        text += &format!("{reason}\n");
    }
    if !is_local(&request) {
        for port in unbound {
            text += &format!("{} is not listening on port {}\n", port.service, port.address.port());
        }
        return (StatusCode::SERVICE_UNAVAILABLE, text);
    }
    let reasons = ready.err().into_iter().chain(unbound.iter().map(ToString::to_string));
    reasons.for_each(|reason| text += &format!("{reason}\n"));
    (StatusCode::SERVICE_UNAVAILABLE, text)
}

fn is_local(request: &Request) -> bool {
    request.extensions().get::<Peer>().is_some_and(Peer::is_local)
}

/// Serves the metrics to local processes and to administrators with read access to everything.
async fn metrics(
    State(context): State<Arc<HttpContext>>,
    request: Request,
) -> Result<Response, Problem> {
    if !is_local(&request) {
        let (parts, _) = request.into_parts();
        let caller = access::authenticate(&context, &parts).await?;
        let mut caller = caller.ok_or_else(Problem::unauthenticated)?;
        // An app password has no role elsewhere, but a scraper cannot provide a second factor.
        if let Some(account) = &caller.account
            && caller.uses_app_password
            && !caller.outside_admin_networks
        {
            caller.rights = context.directory.rights(account.id);
        }
        caller.require(Permission::Read)?;
    }
    let kind = [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")];
    let (gauges, alerts) =
        (gauges::render(&context).await, crate::api::alert_gauge(&context).await);
    Ok((kind, (context.metrics)() + &health_metrics(&context) + &gauges + &alerts).into_response())
}

/// Renders the gauges for a full disk, undecodable directory documents and the health of other
/// nodes. These gauges bypass the metrics recorder, which would keep the time series of a removed
/// node forever.
fn health_metrics(context: &HttpContext) -> String {
    let own = u8::from(disk_full(context).is_some());
    let mut text = format!("# TYPE posthouse_disk_full gauge\nposthouse_disk_full {own}\n");
    let unreadable = context.directory.unreadable_documents().len();
    text += &format!(
        "# TYPE posthouse_unreadable_documents gauge\nposthouse_unreadable_documents {unreadable}\n"
    );
    let peers = context.cluster.peers();
    let mut gauge = |name: &str, value: fn(&PeerHealth) -> Option<bool>| {
        text += &format!("# TYPE {name} gauge\n");
        for peer in &peers {
            if let Some(value) = value(peer).map(u8::from) {
                text += &format!("{name}{{node=\"{}\",host={:?}}} {value}\n", peer.id, peer.host);
            }
        }
    };
    gauge("posthouse_peer_reachable", |peer| Some(peer.reachable));
    gauge("posthouse_peer_disk_full", |peer| peer.disk_full);
    text
}
