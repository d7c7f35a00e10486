//! The global and per-domain Sieve scripts, which run before users' scripts.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_directory::Change;
use posthouse_filter::{
    api::ScriptText,
    rules::{SieveScript, StoredScript, WEB_UI_SCRIPT, active_script, admin_scripts},
};
use uuid::Uuid;

use super::{domains, relay::apply_audited};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

fn read(context: &HttpContext, owner: Uuid) -> Json<ScriptText> {
    let scripts = admin_scripts(&context.directory, owner);
    Json(ScriptText { text: active_script(&scripts).cloned().unwrap_or_default().text })
}

async fn write(
    context: &HttpContext,
    caller: Caller,
    (owner, owner_name): (Uuid, &str),
    text: String,
) -> Result<Json<ScriptText>, Problem> {
    let is_empty = text.trim().is_empty();
    if !is_empty {
        SieveScript::compile(&text).map_err(|error| Problem::invalid("text", &error))?;
    }
    let stored = admin_scripts(&context.directory, owner).into_iter();
    let others = stored.filter(|script| is_empty || script.name != WEB_UI_SCRIPT);
    let mut changes: Vec<Change> = others.map(|script| script.remove(owner)).collect();
    if !is_empty {
        changes
            .push(StoredScript { name: WEB_UI_SCRIPT.to_owned(), text, active: true }.put(owner));
    }
    let what = if is_empty { "was deleted" } else { "was changed" };
    apply_audited(
        context,
        caller,
        Change::All(changes),
        format!("the Sieve script of {owner_name} {what}"),
    )
    .await?;
    Ok(read(context, owner))
}

/// Returns the global Sieve script, which runs before the scripts of domains and users.
#[operation(GET "/script", Read, tag = "mail")]
async fn get_script(State(context): State<Arc<HttpContext>>) -> Json<ScriptText> {
    read(&context, Uuid::nil())
}

/// Sets the global Sieve script.
#[operation(PUT "/script", Full, tag = "mail")]
async fn put_script(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(ScriptText { text }): Input<ScriptText>,
) -> Result<Json<ScriptText>, Problem> {
    write(&context, caller, (Uuid::nil(), "everybody"), text).await
}

/// Returns a domain's Sieve script, which runs before the scripts of its users.
#[operation(GET "/domains/{id}/script", SeeAccounts, tag = "domains")]
async fn get_domain_script(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<ScriptText>, Problem> {
    Ok(read(&context, domains::find(&context, &caller, id)?.id.0))
}

/// Sets a domain's Sieve script.
#[operation(PUT "/domains/{id}/script", Full, tag = "domains")]
async fn put_domain_script(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(ScriptText { text }): Input<ScriptText>,
) -> Result<Json<ScriptText>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    write(&context, caller, (domain.id.0, &domain.name), text).await
}
