//! The monitoring endpoints `/metrics`, `/healthz` and `/readyz`.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Request, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use posthouse_health::gauges;
use posthouse_http::Peer;

use crate::{HttpContext, Permission, Problem, access};

/// Builds the monitoring routes, which are outside the API.
pub(crate) fn router(context: Arc<HttpContext>) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route("/metrics", get(metrics))
        .with_state(context)
}

/// Reports whether the node is ready. Local clients receive all reasons for a failure, which also
/// appear in the log and the status. Remote clients learn only what they could observe anyway:
/// which ports are closed, and that a single-node installation rejects mail because its disk is
/// full.
///
/// `?exclude=disk` skips the check for a full disk, for callers that test the software and not the
/// capacity of its host.
async fn ready(State(context): State<Arc<HttpContext>>, request: Request) -> (StatusCode, String) {
    let (ready, mut unbound) = ((context.health.ready)(), (context.health.unbound_ports)());
    unbound.retain(crate::UnboundPort::is_essential);
    let checks_disk = request.uri().query() != Some("exclude=disk");
    let disk_full = context.health.disk_full().filter(|_| checks_disk);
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
        // A password has no role elsewhere, but a scraper cannot provide a second factor.
        if let Some(account) = &caller.account
            && (caller.uses_app_password || caller.needs_second_factor)
            && !caller.outside_admin_networks
            && !caller.admin_rights_expired
        {
            caller.rights = context.directory.rights(account.id);
        }
        caller.require(Permission::Read)?;
    }
    let kind = [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")];
    let gauges = gauges::render(&context.health).await;
    Ok((kind, (context.metrics)() + &gauges).into_response())
}
