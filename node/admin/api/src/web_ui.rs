//! Combines an API with the web UI and the common middleware.

use std::sync::Arc;

use axum::{
    Router,
    http::request::Parts,
    middleware,
    response::{IntoResponse, Response},
};
use posthouse_api_types::{API_PREFIX, MAX_BODY};
use posthouse_http::{Peer, WebUi, headers, with_request_limits, with_response_layers};

use crate::{Caller, HttpContext, Problem, api::BootstrapData, problem};

/// Wraps an API with the set-up UI, the security headers and the request limits. Requests outside
/// the API receive a static file or else the start page, which does its own routing in the browser.
pub fn with_web_ui(api: Router, ui: &'static WebUi) -> Router {
    with_common_layers(api, ui, None)
}

/// Works like [`with_web_ui`], but serves the admin console and webmail instead of the set-up UI if
/// `context` is given, which means that the node is configured.
pub(crate) fn with_common_layers(
    api: Router,
    ui: &'static WebUi,
    context: Option<Arc<HttpContext>>,
) -> Router {
    let router = api.fallback(move |request: Parts| fallback(ui, context.clone(), request));
    let limited = with_request_limits(router, MAX_BODY);
    with_response_layers(limited.layer(middleware::from_fn(problem::wrap_errors)))
}

async fn fallback(
    ui: &'static WebUi,
    context: Option<Arc<HttpContext>>,
    request: Parts,
) -> Response {
    if request.uri.path().starts_with(API_PREFIX) {
        let remedy = "See the OpenAPI document. The change log lists renamed paths.";
        return Problem::not_found("operation").remedy(remedy).into_response();
    }
    let page = async {
        match &context {
            Some(context) => app_page(ui, context, &request).await,
            None => ui.setup_page(),
        }
    };
    ui.serve(&request, page).await
}

async fn app_page(ui: &WebUi, context: &HttpContext, request: &Parts) -> Response {
    let host = headers::host(&request.uri, &request.headers);
    ui.app_page(request, host.as_deref().unwrap_or(&context.host), async {
        let peer = request.extensions.get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
        let caller = Caller::from_cookie(context, &peer, &request.headers);
        let data = BootstrapData::new(context, caller.as_ref(), &peer, host.as_deref()).await;
        serde_json::to_string(&data).unwrap_or_default()
    })
    .await
}
