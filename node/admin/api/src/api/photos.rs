//! Address book photos of local users. The photos of mapped users come from their directory.

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_accounts::account;
use posthouse_api_macros::operation;
use posthouse_directory::{AccountKind, AccountOrigin, Change, Person};
use uuid::Uuid;

use super::accounts;
use crate::{Caller, HttpContext, Problem, problem::PathParams};

/// The first bytes of every JPEG file.
pub(super) const JPEG_MAGIC: &[u8] = &[0xff, 0xd8, 0xff];

/// Returns a user's photo.
#[operation(GET "/users/{id}/photo", SeeAccounts, tag = "users",
    responses((status = 200, content_type = "image/jpeg", body = Vec<u8>)))]
async fn get_photo(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Response, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    let photo = context.directory.photo(account.id).await;
    let photo = photo.map_err(|error| Problem::internal(&error.to_string()))?;
    let photo = photo.ok_or_else(|| Problem::not_found("photo"))?;
    Ok(([(header::CONTENT_TYPE, "image/jpeg")], photo).into_response())
}

/// Sets the photo of a local user: a JPEG of at most 100 KiB.
#[operation(PUT "/users/{id}/photo", ChangeAccounts, tag = "users",
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 204, description = "Set")))]
async fn put_photo(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    body: Bytes,
) -> Result<StatusCode, Problem> {
    if !body.starts_with(JPEG_MAGIC) {
        return Err(Problem::invalid("photo", "the file is not a JPEG image")
            .remedy("Save the photo as JPEG."));
    }
    if body.len() > Person::MAX_PHOTO {
        let text = format!("the photo is larger than {} KiB", Person::MAX_PHOTO / 1024);
        return Err(Problem::invalid("photo", text)
            .remedy("Use a smaller image: 400 by 400 pixels is sufficient."));
    }
    put(&context, &caller, id, body.to_vec()).await
}

/// Removes the photo of a local user.
#[operation(DELETE "/users/{id}/photo", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Removed")))]
async fn remove_photo(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    put(&context, &caller, id, Vec::new()).await
}

/// Stores a photo. An empty photo removes the current one.
async fn put(
    context: &HttpContext,
    caller: &Caller,
    id: Uuid,
    photo: Vec<u8>,
) -> Result<StatusCode, Problem> {
    let before = accounts::find_modifiable(context, caller, "user", id)?;
    if before.origin != AccountOrigin::Local {
        return Err(account::mapped_error("the photo").into());
    }
    let (mut account, removes) = (before.as_ref().clone(), photo.is_empty());
    if let AccountKind::User(user) = &mut account.kind {
        user.person.photo = Some(photo);
    }
    account.changed = context.env.clock.now();
    let what = if removes { "removed" } else { "set" };
    let whom = context.directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    // Photos are stored separately from accounts, so the account change alone would not record the
    // photo in the audit log.
    let audit = vec![Change::Audit(format!("{what} the photo of {whom}"))];
    account::replace_with(&context.admin(caller), &before, account, audit).await?;
    Ok(StatusCode::NO_CONTENT)
}
