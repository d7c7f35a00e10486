//! Journaling to an external archive.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_directory::Change;
use posthouse_filter::{api::JournalingConfig, rules::is_external};
use posthouse_mta::Journaling;
use posthouse_smtp_proto::Address;
use serde_json::json;
use uuid::Uuid;

use super::relay::apply_audited;
use crate::{Caller, HttpContext, Input, Problem};

/// Returns the journaling configuration.
#[operation(GET "/journaling", Read, tag = "mail")]
async fn get_journaling(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<JournalingConfig>, Problem> {
    let Journaling { address, scopes } = Journaling::load(&context.directory)?;
    Ok(Json(JournalingConfig { address, scopes }))
}

/// Sets the journal address and the mail that is journaled.
#[operation(PUT "/journaling", Full, tag = "mail")]
async fn put_journaling(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(JournalingConfig { address, scopes }): Input<JournalingConfig>,
) -> Result<Json<JournalingConfig>, Problem> {
    let address = match address.trim() {
        "" if scopes.is_empty() => String::new(),
        text => Address::parse(text)
            .map(|path| path.address.to_string())
            .filter(|address| is_external(&context.directory, address))
            .ok_or_else(|| {
                Problem::invalid("address", "enter an email address outside your domains")
            })?,
    };
    let text = match scopes.is_empty() {
        true => "turned journaling off".to_owned(),
        false => format!("set journaling to {address} for the scopes {}", json!(scopes)),
    };
    let stored = Journaling { address: address.clone(), scopes: scopes.clone() };
    apply_audited(&context, caller, Change::put(Uuid::nil(), &stored), text).await?;
    Ok(Json(JournalingConfig { address, scopes }))
}
