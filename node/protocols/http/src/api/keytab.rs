//! The keytab: the keys that Kerberos tickets for this domain are made with.

use std::sync::Arc;

use axum::{Json, body::Bytes, extract::State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{join, sources};
use crate::{Caller, Context, Input, Problem, problem::At};

/// Entries of the keytab: never the keys.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeytabView {
    /// Principal, key version and encryption type of each entry, in words.
    entries: Vec<String>,
}

/// Lists the entries of the present keytab.
#[utoipa::path(get, path = "/keytab", tag = "kerberos", responses((status = 200, body = KeytabView)))]
pub(crate) async fn list_keytab(State(context): State<Arc<Context>>) -> Json<KeytabView> {
    Json(KeytabView { entries: context.auth.keytab() })
}

/// Takes a keytab into use: the file as it is.
#[utoipa::path(put, path = "/keytab", tag = "kerberos",
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 200, body = KeytabView)))]
pub(crate) async fn put_keytab(
    State(context): State<Arc<Context>>,
    caller: Caller,
    body: Bytes,
) -> Result<Json<KeytabView>, Problem> {
    let entries = join::of(&context).put_keytab(caller.actor, &body).await;
    let entries = entries.map_err(join::problem)?;
    Ok(Json(KeytabView { entries }))
}

/// Who makes keys, and for which hosts. Deliberately without Debug.
#[derive(Deserialize, ToSchema)]
pub(crate) struct KeysInput {
    #[serde(flatten)]
    by: join::AdministratorInput,
    /// Host names that clients use besides those of the nodes.
    #[serde(default)]
    names: Vec<String>,
    /// Whether keys that are there already get replaced; tickets with the former ones are refused then.
    #[serde(default)]
    replace: bool,
}

/// Has an administrator of the realm of an Open Directory make keys for the services of this cluster, and takes them into use. In an Active Directory: makes the keys of the user's account that has their names.
#[utoipa::path(post, path = "/sources/{id}/keys", tag = "kerberos", params(("id" = Uuid, Path)),
    request_body = KeysInput, responses((status = 200, body = KeytabView)))]
pub(crate) async fn make_keys(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<KeysInput>,
) -> Result<Json<KeytabView>, Problem> {
    let source = sources::find(&context, id)?.id;
    let (by, names) = (input.by.administrator()?, join::hosts("names", &input.names)?);
    let made = join::of(&context).make_keys(caller.actor, source, by, names, input.replace).await;
    Ok(Json(KeytabView { entries: made.map_err(join::problem)? }))
}
