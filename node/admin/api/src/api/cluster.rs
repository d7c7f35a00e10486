//! Cluster endpoints: status, invites, mailbox moves and cluster commands.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    ClusterOperation, ClusterOperationInput, ClusterOutcome, ClusterStatus, InviteInput,
    InviteView, MoveView, NewInvite, NodeApprovalInput,
};
use posthouse_directory::{AccountId, Change, key};
use serde::Serialize;
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{
    Caller, ClusterError, HttpContext, Input, Problem, admin_factor, problem::PathParams, validate,
};

const SECONDS_PER_MINUTE: u64 = 60;

/// Whether settings can currently be changed on this node.
#[derive(Serialize, ToSchema)]
#[schema(as = WriteAvailability)]
pub(crate) struct Writable {
    /// Whether settings are writable.
    settings_writable: bool,
    /// The reason why settings are read-only, as a sentence fragment; empty if they are writable.
    reason: String,
    /// Whether the cluster was restored from a backup and has not been taken over.
    standby: bool,
}

impl From<ClusterError> for Problem {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Refused(text) => refused(text),
            ClusterError::Unavailable(text) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Check the cluster status, and try again when the nodes are reachable.")
            }
            ClusterError::NotFound(what) => Self::not_found(&what),
        }
    }
}

fn refused(text: String) -> Problem {
    Problem::new(StatusCode::CONFLICT, "refused", text).remedy("Nothing was changed.")
}

/// Rejects a settings change while this node is cut off from the quorum or its replica has failed.
/// The request fails immediately with the reason instead of timing out.
pub(crate) fn check_writable(context: &HttpContext) -> Result<(), Problem> {
    context.cluster.writable().map_err(|reason| {
        let message = format!("settings are read-only at the moment: {reason}");
        let status = context.directory.status();
        let remedy = if status.failed_entry.is_some() {
            "Nothing was changed. See the failed log entry under System › Cluster."
        } else if status.failed.is_some() {
            "Nothing was changed. Free up space or replace the disk, or make the change on another \
             node. See the node's error log for details."
        } else {
            "Nothing was changed. Make the change on a node that is part of the quorum, or wait \
             until this node can reach the other nodes again."
        };
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "read_only", message).remedy(remedy)
    })
}

/// Records an action in the audit log. Writing to the audit log needs a quorum, so without one the
/// action is recorded only in the node's log. Otherwise a command that restores a lost quorum could
/// never run.
pub(super) async fn audit(context: &HttpContext, caller: &Caller, text: String) {
    let who = posthouse_accounts::account::actor_name(&context.directory, &caller.actor);
    tracing::info!(target: "operation", %who, what = ?text, "cluster operation");
    if context.cluster.writable().is_err() {
        return;
    }
    if let Err(error) = context.directory.change(caller.actor.clone(), Change::Audit(text)).await {
        tracing::warn!(target: "warning", %error, "cannot write to the audit log");
    }
}

/// Returns the cluster status, as this node observes it and the other nodes report it.
#[operation(GET "/cluster", Read, tag = "cluster")]
async fn cluster_status(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<ClusterStatus>, Problem> {
    Ok(Json(context.cluster.status().await?))
}

/// Returns whether settings can currently be changed on this node.
#[operation(GET "/cluster/writable", Authenticated, tag = "cluster")]
async fn cluster_writable(State(context): State<Arc<HttpContext>>) -> Json<Writable> {
    let result = context.cluster.writable();
    let settings_writable = result.is_ok();
    let standby = context.directory.is_on_standby();
    Json(Writable { settings_writable, reason: result.err().unwrap_or_default(), standby })
}

/// Lists invites. An invite's code is shown only when the invite is created.
#[operation(GET "/cluster/invites", Read, tag = "cluster")]
async fn list_invites(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<Vec<InviteView>>, Problem> {
    Ok(Json(context.cluster.invites().await?))
}

/// Creates an invite for one node. The code appears only in this response.
#[operation(POST "/cluster/invites", Full, tag = "cluster",
    responses((status = 201, body = NewInvite)))]
async fn create_invite(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<InviteInput>,
) -> Result<(StatusCode, Json<NewInvite>), Problem> {
    let host = validate::line("host", &input.host)?.trim().to_ascii_lowercase();
    let default_minutes = || context.directory.integer(key::CLUSTER_INVITE_MINUTES);
    let lifetime = Duration::from_secs(
        input.minutes.map_or_else(default_minutes, u64::from) * SECONDS_PER_MINUTE,
    );
    if lifetime.is_zero() || lifetime > NewInvite::MAX_LIFETIME {
        let days = NewInvite::MAX_LIFETIME.as_secs() / (24 * 60 * SECONDS_PER_MINUTE);
        let text = format!("an invite must be valid for between one minute and {days} days");
        return Err(Problem::invalid("minutes", text));
    }
    let required_host = (!host.is_empty()).then(|| host.clone());
    let invite = context
        .cluster
        .invite(caller.actor.clone(), required_host, lifetime, input.independent)
        .await?;
    let whom = if host.is_empty() { "any node".to_owned() } else { host };
    audit(&context, &caller, format!("created the invite {} for {whom}", invite.id)).await;
    Ok((StatusCode::CREATED, Json(invite)))
}

/// Revokes an invite.
#[operation(DELETE "/cluster/invites/{id}", Full, tag = "cluster",
    responses((status = 204, description = "Revoked")))]
async fn revoke_invite(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    context.cluster.revoke_invite(caller.actor.clone(), id).await?;
    audit(&context, &caller, format!("revoked the invite {id}")).await;
    Ok(StatusCode::NO_CONTENT)
}

/// Approves the node that is waiting to join with this invite.
///
/// The node joins when it next retries its join request, which it does within seconds.
#[operation(POST "/cluster/invites/{id}/admit", Full, tag = "cluster",
    responses((status = 204, description = "Approved")))]
async fn admit_node(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<NodeApprovalInput>,
) -> Result<StatusCode, Problem> {
    let fingerprint = validate::line("fingerprint", &input.fingerprint)?.to_owned();
    context.cluster.admit(caller.actor.clone(), id, fingerprint.clone()).await?;
    audit(&context, &caller, format!("approved the node {fingerprint} for the invite {id}")).await;
    Ok(StatusCode::NO_CONTENT)
}

/// Lists mailbox moves: first the running and waiting ones, then those that ended most recently.
#[operation(GET "/cluster/moves", Read, tag = "cluster")]
async fn list_moves(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<Vec<MoveView>>, Problem> {
    Ok(Json(context.cluster.moves().await?))
}

/// Runs a cluster command, or returns its plan in a dry run. Long-running work has started, but not
/// necessarily finished, when the response is sent.
#[operation(POST "/cluster/orders", Full, without_quorum, tag = "cluster")]
async fn give_order(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ClusterOperationInput>,
) -> Result<Json<ClusterOutcome>, Problem> {
    let ClusterOperationInput { order, dry_run } = input;
    admin_factor::check_order(&caller, &order)?;
    let order = validate(&context, order)?;
    if !dry_run {
        audit(&context, &caller, format!("requested to {}", describe(&context, &order))).await;
    }
    let outcome = context.cluster.order(caller.actor.clone(), order, dry_run).await?;
    if !dry_run && !outcome.plan.refuses.is_empty() {
        return Err(refused(outcome.plan.refuses.join(" ")));
    }
    Ok(Json(outcome))
}

fn site_name(site: &str) -> Result<String, Problem> {
    let site = validate::line("site", site.trim())?;
    if site.is_empty() {
        return Err(Problem::invalid("site", "a site name is required"));
    }
    Ok(site)
}

fn validate(context: &HttpContext, order: ClusterOperation) -> Result<ClusterOperation, Problem> {
    match order {
        ClusterOperation::SetSite { node, site } => {
            Ok(ClusterOperation::SetSite { node, site: site_name(&site)? })
        }
        ClusterOperation::SetStoreSite { store, site } => {
            Ok(ClusterOperation::SetStoreSite { store, site: site_name(&site)? })
        }
        ClusterOperation::SetBranch { site, independent } => {
            Ok(ClusterOperation::SetBranch { site: site_name(&site)?, independent })
        }
        ClusterOperation::MoveMailbox { account, .. }
            if context.directory.account(AccountId(account)).is_none() =>
        {
            Err(Problem::not_found("user"))
        }
        order => Ok(order),
    }
}

fn describe(context: &HttpContext, order: &ClusterOperation) -> String {
    match order {
        ClusterOperation::MoveMailbox { account, store } => {
            let account = context.directory.account(AccountId(*account));
            let name = account.map(|account| account.name.clone()).unwrap_or_default();
            format!("move the mailbox of {name} to store {store}")
        }
        order => order.to_string(),
    }
}
