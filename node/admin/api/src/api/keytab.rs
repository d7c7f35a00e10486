//! The keytab, which holds the Kerberos service keys of this domain.

use std::sync::Arc;

use axum::{Json, body::Bytes, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::ServiceKeysInput;
use serde::Serialize;
use utoipa::ToSchema;
use uuid::Uuid;

use super::{domain_join, sources};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// The keytab entries, without their keys.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeytabView {
    /// The principal, key version and encryption type of each entry.
    entries: Vec<String>,
}

/// Lists the entries of the current keytab.
#[operation(GET "/keytab", Read, tag = "kerberos")]
async fn list_keytab(State(context): State<Arc<HttpContext>>) -> Json<KeytabView> {
    Json(KeytabView { entries: context.auth.keytab() })
}

/// Installs a keytab. The request body is the keytab file.
#[operation(PUT "/keytab", Full, tag = "kerberos",
    request_body(content_type = "application/octet-stream", content = Vec<u8>))]
async fn put_keytab(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    body: Bytes,
) -> Result<Json<KeytabView>, Problem> {
    let entries = domain_join::open_membership(&context).put_keytab(caller.actor, &body).await;
    let entries = entries.map_err(domain_join::problem)?;
    Ok(Json(KeytabView { entries }))
}

/// Creates and installs keys for the services of this cluster. For Open Directory, give the
/// credentials of a realm administrator. For Active Directory, give those of the user account that
/// holds the service principal names, whose keys are then used.
#[operation(POST "/sources/{id}/keys", Full, tag = "kerberos")]
async fn make_keys(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ServiceKeysInput>,
) -> Result<Json<KeytabView>, Problem> {
    let source = sources::find_ldap(&context, id)?.id;
    let (by, names) =
        (domain_join::credentials(input.by)?, domain_join::hosts("names", &input.names)?);
    let created = domain_join::open_membership(&context)
        .create_service_keys(caller.actor, source, by, names, input.replace)
        .await;
    Ok(Json(KeytabView { entries: created.map_err(domain_join::problem)? }))
}
