//! Retained mailboxes of removed users: listing, browsing, transferring and erasing them.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use futures_util::{StreamExt, stream};
use posthouse_accounts::{permissions, removal, restoration};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    MailboxTransferView, RetainedMailboxPage, RetainedMailboxView, TransferTargetInput, UserInput,
    UserView,
};
use posthouse_archive::MailboxHolds;
use posthouse_directory::{AccountId, Change, RetainedMailbox, name};
use posthouse_mta::ScheduledMail;
use posthouse_retention::retained::{
    self, RetainedFolder, RetainedMailboxReader, RetainedMessage, RetainedMessagePage,
    RetainedMessageSummary,
};
use posthouse_store::{FolderId, MailboxId};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{accounts, users::user_view};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
    validate,
};

/// The number of mailboxes per page.
const PAGE_SIZE: usize = 200;
/// How long a listing waits for the size of one mailbox.
const USAGE_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of mailbox sizes that are requested concurrently.
const MAX_CONCURRENT_USAGE_REQUESTS: usize = 32;

/// The part of a list to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListParams {
    /// Matches items that contain this text.
    #[serde(default)]
    search: String,
    /// The number of items to skip.
    #[serde(default)]
    offset: usize,
}

/// Returns whether the caller can see a retained mailbox. One without a domain is visible only to
/// callers who can see all domains.
fn is_visible(caller: &Caller, retained: &RetainedMailbox) -> bool {
    caller.domain_scope().is_none_or(|own| retained.domain == Some(own))
}

fn find(context: &HttpContext, caller: &Caller, id: Uuid) -> Result<RetainedMailbox, Problem> {
    let retained = context
        .directory
        .retained_mailbox(AccountId(id))?
        .filter(|retained| is_visible(caller, retained));
    retained.ok_or_else(|| Problem::not_found("retained mailbox"))
}

/// Checks that the caller may open and dispose of a retained mailbox, and returns its name. Fails
/// if its user had higher rights than the caller.
pub(super) fn authorize_access(
    context: &HttpContext,
    caller: &Caller,
    id: Uuid,
) -> Result<String, Problem> {
    let retained = find(context, caller, id)?;
    permissions::check_can_open_retained(&caller.administrator(), &retained)?;
    Ok(retained.label(AccountId(id)))
}

async fn view(
    context: &HttpContext,
    caller: &Caller,
    id: AccountId,
    retained: RetainedMailbox,
) -> RetainedMailboxView {
    let usage = retained::usage(&context.stores.with_timeout(USAGE_TIMEOUT), id).await.ok();
    RetainedMailboxView {
        id: id.0,
        mail: retained.label(id),
        changeable: permissions::check_can_open_retained(&caller.administrator(), &retained)
            .is_ok(),
        shared_mailbox: retained.is_shared_mailbox,
        name: retained.name,
        display_name: retained.display_name,
        domain: retained.domain.map(|domain| domain.0),
        removed: retained.removed.map(|at| at.0),
        messages: usage.map(|usage| usage.items),
        bytes: usage.map(|usage| usage.bytes),
        held: MailboxHolds::for_account(&context.directory, id).any(),
        successor: removal::ongoing_transfer(&context.directory, id),
    }
}

/// Writes an audit entry. No content may be returned unless this succeeds.
async fn audit(context: &HttpContext, caller: &Caller, text: String) -> Result<(), Problem> {
    Ok(context.directory.change(caller.actor.clone(), Change::Audit(text)).await?)
}

/// Lists the retained mailboxes of removed users, 200 per page.
#[operation(GET "/retained-mailboxes", SeeAccounts, tag = "retention")]
async fn list_retained_mailboxes(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<ListParams>,
) -> Json<RetainedMailboxPage> {
    let query = name::search_form(&name::search_text(params.search.trim()));
    let mut all = context.directory.retained_mailboxes();
    all.retain(|(id, retained)| {
        let own = [
            retained.name.clone(),
            retained.display_name.clone(),
            retained.guess.clone(),
            id.0.to_string(),
        ];
        is_visible(&caller, retained)
            && own
                .iter()
                .chain(&retained.addresses)
                .any(|text| name::search_form(text).contains(&query))
    });
    all.sort_by_key(|(_, retained)| std::cmp::Reverse(retained.removed));
    let total = all.len();
    let page = all.into_iter().skip(params.offset).take(PAGE_SIZE);
    let views: Vec<_> = page.map(|(id, retained)| view(&context, &caller, id, retained)).collect();
    Json(RetainedMailboxPage {
        items: stream::iter(views).buffered(MAX_CONCURRENT_USAGE_REQUESTS).collect().await,
        total,
    })
}

/// Returns a retained mailbox.
#[operation(GET "/retained-mailboxes/{id}", SeeAccounts, tag = "retention")]
async fn get_retained_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<RetainedMailboxView>, Problem> {
    let retained = find(&context, &caller, id)?;
    Ok(Json(view(&context, &caller, AccountId(id), retained).await))
}

/// Permanently erases a retained mailbox, including its recoverable items. The request is rejected
/// while a hold covers the mailbox.
#[operation(DELETE "/retained-mailboxes/{id}", ChangeAccounts, tag = "retention",
    responses((status = 204, description = "Deleted")))]
async fn erase_retained_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    authorize_access(&context, &caller, id)?;
    retained::erase(&context.directory, &context.stores, caller.actor, AccountId(id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Transfers a retained mailbox into a folder of another user's mailbox, with all its folders as
/// subfolders. It leaves the list once all messages have been transferred. If the request is
/// repeated before then with a different user, that user receives the remainder. The request is
/// rejected while a hold covers the mailbox.
#[operation(POST "/retained-mailboxes/{id}/transfer", ChangeAccounts, tag = "retention")]
async fn transfer_retained_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<TransferTargetInput>,
) -> Result<Json<MailboxTransferView>, Problem> {
    // A lagging node may still list the mailbox as retained after it has been reconnected to a
    // user, and the transfer would then remove that user.
    posthouse_retention::catch_up(&context.directory).await?;
    let (name, id) = (authorize_access(&context, &caller, id)?, AccountId(id));
    retained::check_not_held(&context.directory, id, &name)?;
    let target = accounts::find(&context, &caller, "user", input.mail_to)
        .map_err(|problem| problem.field("mail_to"))?;
    let used = retained::usage(&context.stores, id).await?;
    let transfer =
        removal::plan_transfer(&context.admin(&caller), (id, &name), &target, used).await?;
    let to = removal::address_or_name(&context.directory, &target);
    let text = format!(
        "started transferring the retained mailbox of {name} to {to} as \"{}\"",
        transfer.folder
    );
    let changes = vec![transfer.set(id), Change::Audit(text)];
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok(Json(removal::transfer_view(&context.directory, transfer)))
}

/// What a user gets in addition to the retained mailbox.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RestoreParams {
    /// Whether the former addresses, local groups and contact details are restored. The default is
    /// true if the name and the domain stay the same.
    same_person: Option<bool>,
}

/// Creates a local user and reconnects the retained mailbox to it, with its folders, calendars and
/// contacts. A former shared mailbox becomes a shared mailbox without members.
#[operation(POST "/retained-mailboxes/{id}/user", ChangeAccounts, tag = "retention",
    responses((status = 201, body = UserView)))]
async fn reconnect_retained_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<RestoreParams>,
    Input(input): Input<UserInput>,
) -> Result<(StatusCode, Json<UserView>), Problem> {
    // Catch up first, so that a user who has been reconnected to the mailbox in the meantime is not
    // overwritten.
    posthouse_retention::catch_up(&context.directory).await?;
    authorize_access(&context, &caller, id)?;
    let former = (AccountId(id), &find(&context, &caller, id)?);
    // The deletion has ended the right to send, which must not return with the account.
    ScheduledMail::new(context.mta.clone()).cancel_all(MailboxId(id)).await?;
    let (account, not_restored) =
        restoration::restore(&context.admin(&caller), former, input, params.same_person).await?;
    Ok((StatusCode::CREATED, Json(UserView { not_restored, ..user_view(&context, &account) })))
}

/// Lists the mail folders of a retained mailbox. The access is recorded in the audit log.
#[operation(GET "/retained-mailboxes/{id}/folders", ChangeAccounts, tag = "retention")]
async fn list_retained_folders(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<Vec<RetainedFolder>>, Problem> {
    let name = authorize_access(&context, &caller, id)?;
    let folders = RetainedMailboxReader::new(&context.stores, MailboxId(id)).folders().await?;
    audit(&context, &caller, format!("opened the retained mailbox of {name}")).await?;
    Ok(Json(folders))
}

/// Checks the caller's access and describes a folder for the audit log.
async fn describe_folder(
    context: &HttpContext,
    caller: &Caller,
    id: Uuid,
    folder: u64,
) -> Result<String, Problem> {
    let name = authorize_access(context, caller, id)?;
    let folders = RetainedMailboxReader::new(&context.stores, MailboxId(id)).folders().await?;
    let folder = folders.into_iter().find(|one| one.id == folder);
    let folder = folder.ok_or_else(|| Problem::not_found("folder"))?;
    Ok(format!("{:?} in the retained mailbox of {name}", folder.name))
}

/// Lists the messages in a folder of a retained mailbox, 50 per page. `search` matches the subject,
/// sender and recipients. The access is recorded in the audit log.
#[operation(GET "/retained-mailboxes/{id}/folders/{folder}", ChangeAccounts, tag = "retention")]
async fn list_retained_messages(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, folder)): PathParams<(Uuid, u64)>,
    Params(params): Params<ListParams>,
) -> Result<Json<RetainedMessagePage>, Problem> {
    let location = describe_folder(&context, &caller, id, folder).await?;
    let query = validate::line("search", &params.search)?;
    let opened = RetainedMailboxReader::new(&context.stores, MailboxId(id));
    let lines = opened.list_messages(FolderId(folder), &query, params.offset).await?;
    let search = if query.is_empty() { query } else { format!(", searching for {query:?}") };
    audit(&context, &caller, format!("listed the messages of {location}{search}")).await?;
    Ok(Json(lines))
}

async fn read(
    context: &HttpContext,
    caller: &Caller,
    (id, folder, uid): (Uuid, u64, u32),
) -> Result<(RetainedMessageSummary, axum::body::Bytes), Problem> {
    let location = describe_folder(context, caller, id, folder).await?;
    let found = RetainedMailboxReader::new(&context.stores, MailboxId(id))
        .message(FolderId(folder), uid)
        .await?;
    audit(context, caller, format!("read message {uid} of {location}")).await?;
    Ok(found)
}

/// Returns a message of a retained mailbox as text. The access is recorded in the audit log.
#[operation(GET "/retained-mailboxes/{id}/folders/{folder}/{uid}", ChangeAccounts, tag = "retention")]
async fn get_retained_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(ids): PathParams<(Uuid, u64, u32)>,
) -> Result<Json<RetainedMessage>, Problem> {
    let (line, bytes) = read(&context, &caller, ids).await?;
    let message = context.env.blocking(move || RetainedMessage::parse(line, &bytes)).await;
    message.map(Json).map_err(|error| Problem::internal(&error.to_string()))
}

/// Downloads a message of a retained mailbox as a file, with its attachments. The access is
/// recorded in the audit log.
#[operation(GET "/retained-mailboxes/{id}/folders/{folder}/{uid}/file", ChangeAccounts, tag = "retention",
    responses((status = 200, description = "The message", content_type = "application/octet-stream")))]
async fn download_retained_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(ids): PathParams<(Uuid, u64, u32)>,
) -> Result<Response, Problem> {
    let (line, bytes) = read(&context, &caller, ids).await?;
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"message-{}.eml\"", line.uid)),
    ];
    Ok((headers, bytes).into_response())
}
