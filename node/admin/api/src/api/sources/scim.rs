//! SCIM sources and their bearer tokens.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{ScimCredentials, ScimSourceInput};
use posthouse_directory::{Change, SourceId, SourceKind, SourceSpec, new_id};
use posthouse_scim::{BASE_PATH, TokenHash};
use uuid::Uuid;

use super::{SourceInput, find, mail_domain};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

pub(super) fn tenant_url(context: &HttpContext) -> String {
    context.public_url() + BASE_PATH
}

/// Validates the name of a SCIM source. Commands identify a source by its name, so it is unique.
fn validate_name(context: &HttpContext, id: SourceId, name: &str) -> Result<String, Problem> {
    let name = validate::line("name", name)?;
    if name.is_empty() {
        return Err(Problem::invalid("name", "the name is required"));
    }
    if context.directory.sources().iter().any(|other| other.id != id && other.name == name) {
        return Err(Problem::invalid(
            "name",
            "a directory connection with this name already exists",
        ));
    }
    Ok(name)
}

/// Returns the change that updates a SCIM source. Only its name and its state can change.
pub(super) fn update(
    context: &HttpContext,
    before: &SourceSpec,
    input: &SourceInput,
) -> Result<Change, Problem> {
    if input.domain.is_some_and(|domain| domain != before.domain.0) {
        return Err(Problem::invalid(
            "domain",
            "the domain of a SCIM connection cannot be changed",
        ));
    }
    let name = validate_name(context, before.id, &input.name)?;
    let spec = SourceSpec { name, enabled: input.enabled, ..before.clone() };
    // Restoring an older revision would let a concurrent SCIM request overwrite a newer one.
    let unchanged = Change::IfWatermark { source: spec.id, watermark: spec.watermark.clone() };
    Ok(Change::All(vec![unchanged, Change::PutSource(Box::new(spec))]))
}

/// Stores a new token together with `changes`.
async fn issue_token(
    context: &HttpContext,
    caller: Caller,
    source: SourceId,
    mut changes: Vec<Change>,
) -> Result<Json<ScimCredentials>, Problem> {
    let (token, hash) = TokenHash::generate(&context.directory);
    changes.push(Change::put(source, &hash));
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok(Json(ScimCredentials { id: source.0, tenant_url: tenant_url(context), token }))
}

/// Creates a source whose accounts a SCIM client provisions, and returns its token.
#[operation(POST "/sources/scim", Full, tag = "sources",
    responses((status = 201, body = ScimCredentials)))]
async fn create_scim_source(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ScimSourceInput>,
) -> Result<(StatusCode, Json<ScimCredentials>), Problem> {
    let (id, domain) = (SourceId(new_id()), mail_domain(&context, input.domain)?);
    let spec = SourceSpec {
        directory_domain: domain.name.clone(),
        removal_threshold_percent: 100,
        ..SourceSpec::new(
            id,
            domain.id,
            validate_name(&context, id, &input.name)?,
            SourceKind::Scim,
        )
    };
    let changes = vec![Change::PutSource(Box::new(spec))];
    Ok((StatusCode::CREATED, issue_token(&context, caller, id, changes).await?))
}

/// Replaces the token of a SCIM source. The previous token stops working immediately.
#[operation(POST "/sources/{id}/token", Full, tag = "sources")]
async fn regenerate_scim_token(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<ScimCredentials>, Problem> {
    let source = find(&context, id)?;
    if source.kind != SourceKind::Scim {
        let text = "only a SCIM connection has a token";
        return Err(Problem::new(StatusCode::CONFLICT, "not_scim", text));
    }
    let text = format!("regenerated the token of the directory connection {}", source.name);
    issue_token(&context, caller, source.id, vec![Change::Audit(text)]).await
}
