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
mod context;
mod discovery;
mod headers;
mod health;
mod kdc_proxy;
mod peer;
mod places;
mod problem;
mod profile;
mod programs;
mod redirect;
mod serve;
mod stall_limit;
mod sts;
mod token;
mod validate;
mod webmail;

pub use access::{Caller, Need};
#[doc(hidden)]
pub use api::fuzz_table;
pub use api::{
    API_PREFIX, CERTIFICATE_ORDERS, CLIENT_AUTHORITY, CLIENT_CERTIFICATE, Ending, FailureList,
    FailureView, KeyPair, OPERATIONS, Operation, OrderedNames, Ordering, openapi,
};
pub use assets::{HAS_PAGES, MAX_BODY, pages};
pub use context::{
    AuthorityView, BackupBytes, BackupControl, Backups, ClusterControl, ClusterError, ClusterLink,
    ClusterNode, ClusterNodeState, ClusterOrder, ClusterOutcome, ClusterPlan, ClusterReplica,
    ClusterResult, ClusterStatus, ClusterStore, Context, Correction, DnsRecordView,
    DomainGroupView, InstalledRelease, InviteState, InviteView, LastBackup, LogLine, LogLines,
    LogSearch, MailControl, MailCount, MailReport, MembershipChange, MessageEvent, MessageList,
    MessageReason, MessageSearch, MoveState, MoveView, NewInvite, NoBackups, NoCluster, NoMail,
    NoUpdates, NodeUpdate, OfferedUpdate, PeerHealth, PlannedAction, RelayTest, RoundState,
    SilentPort, SourceControl, SourceEntryPreview, SourceFieldPreview, SourceFinding,
    SourcePreview, SourcePreviewEntry, SourceReport, UpdateControl, UpdateRound, UpdateStatus,
    WaitingNode, WantedBackup,
};
pub use discovery::discovery;
pub use headers::REQUEST_HEADER;
pub use peer::Peer;
pub use places::for_administration;
pub use problem::{Input, Problem};
pub use programs::beside;
pub use redirect::redirect_to_https;
pub use serve::{ConnectionLimits, ServeOptions, serve};
pub use token::LocalToken;
pub use webmail::with_jmap;

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::api::templates::Template;
}

use std::sync::Arc;

use axum::Router;

/// Builds the routes of a configured node: the web UI, `/api/v1`, `/metrics`, `/healthz` and
/// `/readyz`.
pub fn router(context: Arc<Context>) -> Router {
    assets::around(
        api::router(context.clone())
            .merge(health::router(context.clone()))
            .merge(sts::router(context.clone()))
            .merge(discovery(&context.host))
            .merge(kdc_proxy::router(context.clone())),
        Some(context),
    )
}
