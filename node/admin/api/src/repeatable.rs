//! Lets a client repeat a request that creates an object, if it is [`Repeatable`]. The
//! same object again is answered with the existing one and status 200. A different one of that name
//! is refused with the fields that differ.
//!
//! This module only words the answer. The directory keeps names unique, with or without the header.

mod comparison;
mod kinds;
mod lookup;

use std::sync::Arc;

use axum::{
    Json,
    body::{Body, Bytes},
    extract::{FromRequest, Request, State},
    http::{StatusCode, request::Parts},
    middleware::Next,
    response::{IntoResponse, Response},
};
use posthouse_directory::{Writes, note_write};
use serde_json::Value;

use self::{kinds::Kind, lookup::Lookup};
use crate::{HttpContext, Operation, Problem, changes::Repeatable};

pub(crate) async fn answer_existing(
    State(context): State<Arc<HttpContext>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let kind = Operation::of(&request).and_then(Kind::created_by);
    let Some(kind) = kind.filter(|_| request.extensions().get::<Repeatable>().is_some()) else {
        return Ok(next.run(request).await);
    };
    let (parts, body) = request.into_parts();
    let body = Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await?;
    // The handler reports a syntax error.
    let wanted: Value = serde_json::from_slice(&body).unwrap_or_default();
    if let Some(response) = existing(&context, kind, &parts, &wanted).await? {
        return Ok(response);
    }
    let response = next.run(Request::from_parts(parts.clone(), Body::from(body))).await;
    if !matches!(response.status(), StatusCode::CONFLICT | StatusCode::UNPROCESSABLE_ENTITY) {
        return Ok(response);
    }
    // A simultaneous request may have created the object.
    if let Some(response) = existing(&context, kind, &parts, &wanted).await? {
        return Ok(response);
    }
    let lookup = Lookup::new(&context, kind, &parts, &wanted);
    if response.status() == StatusCode::CONFLICT && lookup.repeats_hold_of_former_owner().await {
        // The usual remedy, to remove the existing object, would release mail that is held.
        let message = "the legal hold with this address and reason does not cover the mailbox \
            that has the address now";
        let problem = Problem::new(StatusCode::CONFLICT, "name_taken", message);
        let remedy = "Keep the existing hold, and place another one with a different reason.";
        return Err(problem.remedy(remedy).field("reason"));
    }
    Ok(response)
}

/// Returns the answer to the request if an object has its name.
async fn existing(
    context: &Arc<HttpContext>,
    kind: &'static Kind,
    parts: &Parts,
    wanted: &Value,
) -> Result<Option<Response>, Problem> {
    let lookup = Lookup::new(context, kind, parts, wanted);
    let Some(found) = lookup.find().await else { return Ok(None) };
    let mut fields = comparison::differences(kind, wanted, &found.object);
    fields.extend(lookup.differing_secrets(&found.object).await);
    if fields.is_empty() {
        note_write(Writes::Unchanged);
        return Ok(Some(Json(found.list.unwrap_or(found.object)).into_response()));
    }
    if wanted["take_over"] == true {
        return Ok(None);
    }
    let message =
        format!("this {} already exists, but differs in: {}", kind.noun, fields.join(", "));
    let problem = Problem::new(StatusCode::CONFLICT, "name_taken", message);
    Err(problem.remedy(Problem::NAME_TAKEN_REMEDY).field("name"))
}
