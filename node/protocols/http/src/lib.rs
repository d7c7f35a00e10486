//! The HTTP listener: authentication, the admin API and the web UI.
//!
//! [`router`] builds all routes of a configured node, and [`serve`] serves any router on a socket
//! with TLS. [`with_web_ui`] gives another API (the set-up API) the same web UI, headers and
//! limits. The API is declared in one table, [`OPERATIONS`], from which the routes, the access
//! checks and the OpenAPI document are derived.
#![forbid(unsafe_code)]

mod access;
mod api;
mod assets;
mod autodiscover;
mod context;
mod dav;
mod headers;
mod health;
mod idle_timeout;
mod jmap;
mod kdc_proxy;
mod mta_sts;
mod peer;
mod problem;
mod profile;
mod redirect;
mod serve;
mod ui_routing;
mod validate;

pub use access::{Caller, Permission};
#[doc(hidden)]
pub use api::fuzz_table;
pub use api::{
    ACME_STATE_SECRET, AcmeNames, AcmeState, ExpiryWarning, FailureList, FailureView,
    INTERNAL_CA_SECRET, KeyPair, OPERATIONS, Operation, SERVER_CERTIFICATE_SECRET, openapi,
};
pub use assets::{StaticFile, WebUi, with_web_ui};
pub use autodiscover::autodiscover_router;
pub use context::{
    BackupBytes, BackupControl, BackupRequest, Backups, ClusterControl, ClusterError,
    ClusterResult, HttpContext, MailControl, NoBackups, NoCluster, NoMail, NoUpdates, PeerHealth,
    SourceControl, UnboundPort, UpdateControl,
};
pub use dav::with_dav;
pub use jmap::with_jmap;
pub use peer::Peer;
pub use problem::{Input, Problem};
pub use redirect::redirect_to_https;
pub use serve::{ConnectionLimits, ServeOptions, serve};
pub use ui_routing::for_admin_port;

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::api::templates::Template;
}

use std::sync::Arc;

use axum::Router;

/// Builds the routes of a configured node: the web UI, `/api/v1`, `/metrics`, `/healthz` and
/// `/readyz`.
pub fn router(context: Arc<HttpContext>, ui: &'static WebUi) -> Router {
    assets::with_common_layers(
        api::router(context.clone())
            .merge(health::router(context.clone()))
            .merge(mta_sts::router(context.clone()))
            .merge(autodiscover_router(&context.host))
            .merge(kdc_proxy::router(context.clone())),
        ui,
        Some(context),
    )
}
