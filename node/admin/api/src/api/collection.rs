//! Collection of mail from mailboxes at a provider.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::collection::{
    CollectionAccountInput, CollectionAccountView, CollectionRun, CollectionTestInput,
};
use posthouse_collection::{
    CollectionAccount, CollectionResult, CollectionTest, Collector, validate_settings,
};
use posthouse_directory::Change;
use uuid::Uuid;

use super::relay::apply_audited;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

fn view(context: &HttpContext, id: Uuid, account: CollectionAccount) -> CollectionAccountView {
    let last_result = context.directory.get::<CollectionResult>(id).ok().flatten();
    CollectionAccountView { id, settings: account.settings, last_result }
}

fn accounts(context: &HttpContext) -> Vec<CollectionAccountView> {
    let all = context.directory.get_all::<CollectionAccount>().into_iter();
    all.map(|(id, account)| view(context, id, account)).collect()
}

fn not_found() -> Problem {
    Problem::not_found("collection account")
}

fn validate(
    context: &HttpContext,
    id: Option<Uuid>,
    CollectionAccountInput { settings, password }: CollectionAccountInput,
) -> Result<CollectionAccount, Problem> {
    let checked = validate_settings(&settings, &context.directory, password.as_deref());
    checked.map_err(|invalid| Problem::invalid(invalid.field, invalid.message))?;
    // The stored password must not be sent to another server, or with less protection.
    let stored = id.and_then(|id| context.directory.get::<CollectionAccount>(id).ok()?);
    let sealed_password = match (password, stored) {
        (Some(new), stored) => {
            let stored = stored.map(|stored| stored.sealed_password).unwrap_or_default();
            context.reseal(CollectionAccount::SECRET_CONTEXT, &new, &stored)
        }
        (None, Some(stored)) if stored.settings.has_same_login(&settings) => stored.sealed_password,
        (None, _) => {
            let text = "a password is required for a new server, user name or TLS setting";
            return Err(Problem::invalid("password", text));
        }
    };
    Ok(CollectionAccount { settings, sealed_password })
}

async fn put(
    context: &HttpContext,
    caller: Caller,
    id: Uuid,
    input: CollectionAccountInput,
) -> Result<Json<CollectionAccountView>, Problem> {
    let account = validate(context, Some(id), input)?;
    let (label, to) = (account.settings.label(), &account.settings.deliver_to);
    let text = format!("set mail collection from {label} for {to}");
    apply_audited(context, caller, Change::put(id, &account), text).await?;
    Ok(Json(view(context, id, account)))
}

/// Lists the provider mailboxes from which mail is collected, with their last results.
#[operation(GET "/collection", Read, tag = "mail")]
async fn list_collection_accounts(
    State(context): State<Arc<HttpContext>>,
) -> Json<Vec<CollectionAccountView>> {
    Json(accounts(&context))
}

/// Adds a provider mailbox. Unless it is disabled, collection starts within seconds.
#[operation(POST "/collection", Full, tag = "mail",
    responses((status = 201, body = CollectionAccountView)))]
async fn create_collection_account(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<CollectionAccountInput>,
) -> Result<(StatusCode, Json<CollectionAccountView>), Problem> {
    Ok((StatusCode::CREATED, put(&context, caller, posthouse_directory::new_id(), input).await?))
}

/// Replaces the settings of a provider mailbox.
#[operation(PUT "/collection/{id}", Full, tag = "mail")]
async fn update_collection_account(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<CollectionAccountInput>,
) -> Result<Json<CollectionAccountView>, Problem> {
    // An account that cannot be decoded can still be replaced.
    if !context.directory.contains::<CollectionAccount>(id) {
        return Err(not_found());
    }
    put(&context, caller, id, input).await
}

/// Stops collecting from a provider mailbox. The record of its collected messages is kept for 90 days.
#[operation(DELETE "/collection/{id}", Full, tag = "mail", responses((status = 204)))]
async fn remove_collection_account(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let settings = match context.directory.get::<CollectionAccount>(id) {
        Ok(account) => Some(account.ok_or_else(not_found)?.settings),
        Err(_) => None,
    };
    let name = settings.as_ref().map_or_else(|| id.to_string(), |settings| settings.label());
    let text = format!("removed mail collection from {name}");
    apply_audited(&context, caller, Change::remove::<CollectionAccount>(id), text).await?;
    Collector::retire(&context.directory, id, settings.as_ref()).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Collects the mail of a provider mailbox now, regardless of its schedule.
#[operation(POST "/collection/{id}/run", Full, tag = "mail")]
async fn run_collection(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<CollectionRun>, Problem> {
    let account = context.directory.get(id)?.ok_or_else(not_found)?;
    Ok(Json(CollectionRun { result: context.collector.collect_now(id, account).await }))
}

/// Logs in to a provider mailbox and examines it. Nothing is saved, delivered or deleted.
#[operation(POST "/collection/test", Full, without_quorum, tag = "mail")]
async fn test_collection_account(
    State(context): State<Arc<HttpContext>>,
    Input(input): Input<CollectionTestInput>,
) -> Result<Json<CollectionTest>, Problem> {
    let account = validate(&context, input.id, input.account)?;
    Ok(Json(context.collector.test(&account).await))
}

/// Names the accounts that use a schedule.
pub(super) fn users_of_schedule(context: &HttpContext, name: &str) -> Vec<String> {
    let all = accounts(context).into_iter().map(|account| account.settings);
    let users = all.filter(|settings| settings.during.to_lowercase() == name.to_lowercase());
    users.map(|settings| format!("mail collection from {}", settings.label())).collect()
}
