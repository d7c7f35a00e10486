//! The admin API, which the web UI and the command line use.
//!
//! Each handler declares its [`Operation`] in one attribute, from which the route, the access check
//! and the OpenAPI description are derived. [`router`] combines them with the web UI and the monitoring
//! endpoints, and [`with_web_ui`] gives another API (the set-up API) the same web UI, headers and
//! limits. [`with_jmap`] is here because webmail authenticates with the API's session cookie.
#![forbid(unsafe_code)]

mod access;
mod admin_factor;
mod admin_networks;
mod api;
mod caller;
mod changes;
mod config_history;
mod configuration;
mod context;
mod cookie;
mod csrf;
mod health;
mod help_desk;
mod jmap;
mod openapi;
mod operation;
mod path_params;
mod problem;
mod repeatable;
mod repetition;
mod schemas;
mod unknown_fields;
mod versions;
mod web_ui;

pub use caller::{Caller, Permission};
pub use config_history::watch_configuration;
pub use context::{
    BackupBytes, BackupControl, BackupRequest, Backups, ClusterControl, ClusterError,
    ClusterResult, HttpContext, PeerHealth, SourceControl, UnboundPort, UpdateControl, UsageCache,
};
pub use jmap::with_jmap;
pub use openapi::openapi;
pub use operation::{Operation, operations};
pub use problem::{Input, Problem};
pub use web_ui::with_web_ui;

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use posthouse_api_types::Template;

    pub use crate::config_history::{Batch, Head, Part};
}

/// The operations behind the configuration file, which are exported only for the tests.
#[doc(hidden)]
pub mod in_process {
    pub use crate::configuration::{Operations, model, rehearsal::REHEARSED};
}

use std::sync::Arc;

use axum::Router;
use posthouse_api_types::validate;
use posthouse_auth::Service;
use posthouse_cluster::env::BoxFuture;
use posthouse_http::{
    WebUi, autodiscover_router, kdc_proxy_router, mta_sts_router, negotiate::with_negotiate,
};

/// Builds the routes of a configured node: the web UI, `/api/v1`, `/metrics`, `/healthz` and
/// `/readyz`.
pub fn router(context: Arc<HttpContext>, ui: &'static WebUi) -> Router {
    let mta = context.mta.clone();
    let lookup_mx = move |domain: String| -> BoxFuture<Option<Vec<String>>> {
        let mta = mta.clone();
        Box::pin(async move { mta.mx_hosts(&domain).await })
    };
    let node = context.clone();
    // Autodiscover needs no login, but it completes the exchange of a client that sends a token.
    let autodiscover = autodiscover_router(move || node.client_settings());
    web_ui::with_common_layers(
        api::router(context.clone())
            .merge(health::router(context.clone()))
            .merge(api::one_click_router(context.clone()))
            .merge(mta_sts_router(context.directory.clone(), context.host.clone(), lookup_mx))
            .merge(with_negotiate(autodiscover, context.auth.clone(), Service::Http, |_| true))
            .merge(kdc_proxy_router(context.directory.clone(), context.env.clone())),
        ui,
        Some(context),
    )
}
