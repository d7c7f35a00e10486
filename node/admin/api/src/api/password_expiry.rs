//! The expiry of the caller's own password.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use serde::Serialize;
use utoipa::ToSchema;

use crate::{Caller, HttpContext, Problem};

/// The expiry of the caller's password.
#[derive(Serialize, ToSchema)]
pub(crate) struct PasswordExpiryView {
    /// When the password expires, in milliseconds since the Unix epoch; null if it never does, or if
    /// the directory does not say when.
    expires: Option<u64>,
    /// Whether the password has expired or will within 14 days.
    is_near: bool,
}

/// Returns when the caller's password expires. This may query the caller's directory, and then takes
/// up to ten seconds.
#[operation(GET "/session/password/expiry", Authenticated, tag = "session")]
async fn own_password_expiry(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<PasswordExpiryView>, Problem> {
    let account = caller.account.as_deref().ok_or_else(|| Problem::not_found("account"))?;
    let expiry = context.auth.password_expiry(account).await;
    Ok(Json(PasswordExpiryView {
        expires: expiry.map(|expiry| expiry.at.0),
        is_near: expiry.is_some_and(|expiry| expiry.is_near),
    }))
}
