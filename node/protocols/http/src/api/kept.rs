//! Retained mailboxes of removed users: listing, browsing, transferring and erasing them.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::State,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use futures_util::{StreamExt, stream};
use posthouse_archive::Held;
use posthouse_directory::{AccountId, Change, KeptMailbox, Rights};
use posthouse_retention::kept::{self, KeptFolder, KeptLetter, KeptLine, KeptLines, Opened};
use posthouse_store::{FolderId, MailboxId};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{
    accounts,
    removal::{self, SuccessorView},
    users::{self, UserInput, UserView},
};
use crate::{
    Caller, Context, Input, Problem,
    problem::{At, Params},
    validate,
};

/// The number of mailboxes per page.
const MAX_PAGE: usize = 200;
/// How long a listing waits for the size of one mailbox.
const PATIENCE: Duration = Duration::from_secs(1);
/// The number of mailbox sizes that are requested concurrently.
const AT_ONCE: usize = 32;

/// The retained mailbox of a removed user.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeptView {
    /// The ID of the removed user.
    id: Uuid,
    /// The address of the removed user. If `removed` is null, this is inferred from the messages,
    /// or else it is the ID.
    mail: String,
    /// The name within the domain; empty if it is not known.
    name: String,
    /// The full name.
    display_name: String,
    /// The domain, if it is known.
    domain: Option<Uuid>,
    /// When the user was removed, in milliseconds since the Unix epoch; missing for a mailbox that was found in a store.
    removed: Option<u64>,
    /// The number of items; null while the store is not responding.
    messages: Option<u64>,
    /// The total size of the items.
    bytes: Option<u64>,
    /// Whether a hold prevents the mailbox from being erased or transferred.
    held: bool,
    /// The transfer in progress, if any.
    successor: Option<SuccessorView>,
}

/// A page of retained mailboxes, most recently removed first.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeptPage {
    /// The mailboxes on this page.
    items: Vec<KeptView>,
    /// The total number of retained mailboxes.
    total: usize,
}

/// The part of a list to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Part {
    /// Matches items that contain this text.
    #[serde(default)]
    search: String,
    /// The number of items to skip.
    #[serde(default)]
    offset: usize,
}

/// The target of a mailbox transfer.
#[derive(Deserialize, ToSchema)]
pub(crate) struct KeptHeir {
    /// The user who receives the mailbox.
    mail_to: Uuid,
}

/// Returns whether the caller can see a retained mailbox. One without a domain is visible only to
/// callers who can see all domains.
fn is_seen(caller: &Caller, kept: &KeptMailbox) -> bool {
    caller.only_domain().is_none_or(|own| kept.domain == Some(own))
}

fn find(context: &Context, caller: &Caller, id: Uuid) -> Result<KeptMailbox, Problem> {
    let kept = context.directory.kept_mailbox(AccountId(id)).filter(|kept| is_seen(caller, kept));
    kept.ok_or_else(|| Problem::not_found("kept mailbox"))
}

/// Checks that the caller may open and dispose of a retained mailbox, and returns its name. Fails
/// if its user had higher rights than the caller.
pub(super) fn find_to_open(
    context: &Context,
    caller: &Caller,
    id: Uuid,
) -> Result<String, Problem> {
    let kept = find(context, caller, id)?;
    caller.may_grant(if kept.domain.is_some() { kept.rights } else { Rights::Full })?;
    Ok(kept.shown(AccountId(id)))
}

async fn view(context: &Context, id: AccountId, kept: KeptMailbox) -> KeptView {
    let usage = kept::usage(&context.stores.patient(PATIENCE), id).await.ok();
    KeptView {
        id: id.0,
        mail: kept.shown(id),
        name: kept.name,
        display_name: kept.display_name,
        domain: kept.domain.map(|domain| domain.0),
        removed: kept.removed.map(|at| at.0),
        messages: usage.map(|usage| usage.items),
        bytes: usage.map(|usage| usage.bytes),
        held: Held::of(&context.directory, id).any(),
        successor: SuccessorView::of(context, id),
    }
}

/// Writes an audit entry. No content may be returned unless this succeeds.
async fn audit(context: &Context, caller: &Caller, text: String) -> Result<(), Problem> {
    Ok(context.directory.change(caller.actor.clone(), Change::Audit(text)).await?)
}

/// Lists the retained mailboxes of removed users, 200 per page.
#[utoipa::path(get, path = "/kept-mailboxes", tag = "keeping", params(Part), responses((status = 200, body = KeptPage)))]
pub(crate) async fn list_kept(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Params(part): Params<Part>,
) -> Json<KeptPage> {
    let words = part.search.trim().to_lowercase();
    let mut all = context.directory.kept_mailboxes();
    all.retain(|(id, kept)| {
        let own = [
            kept.name.clone(),
            kept.display_name.to_lowercase(),
            kept.guess.clone(),
            id.0.to_string(),
        ];
        is_seen(&caller, kept)
            && own.iter().chain(&kept.addresses).any(|text| text.contains(&words))
    });
    all.sort_by_key(|(_, kept)| std::cmp::Reverse(kept.removed));
    let total = all.len();
    let page = all.into_iter().skip(part.offset).take(MAX_PAGE);
    let views: Vec<_> = page.map(|(id, kept)| view(&context, id, kept)).collect();
    Json(KeptPage { items: stream::iter(views).buffered(AT_ONCE).collect().await, total })
}

/// Returns a retained mailbox.
#[utoipa::path(get, path = "/kept-mailboxes/{id}", tag = "keeping", params(("id" = Uuid, Path)),
    responses((status = 200, body = KeptView)))]
pub(crate) async fn get_kept(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<KeptView>, Problem> {
    let kept = find(&context, &caller, id)?;
    Ok(Json(view(&context, AccountId(id), kept).await))
}

/// Permanently erases a retained mailbox, including its recoverable items. The request is rejected
/// while a hold covers the mailbox.
#[utoipa::path(delete, path = "/kept-mailboxes/{id}", tag = "keeping", params(("id" = Uuid, Path)),
    responses((status = 204, description = "Erased")))]
pub(crate) async fn erase_kept(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    find_to_open(&context, &caller, id)?;
    kept::erase(&context.directory, &context.stores, caller.actor, AccountId(id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Transfers a retained mailbox into a folder of another user's mailbox, with all its folders as
/// subfolders. It leaves the list once all messages have been transferred. If the request is
/// repeated before then with a different user, that user receives the remainder. The request is
/// rejected while a hold covers the mailbox.
#[utoipa::path(post, path = "/kept-mailboxes/{id}/give", tag = "keeping", params(("id" = Uuid, Path)),
    request_body = KeptHeir, responses((status = 200, body = SuccessorView)))]
pub(crate) async fn give_kept(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<KeptHeir>,
) -> Result<Json<SuccessorView>, Problem> {
    // A lagging node may still list the mailbox as retained after it has been reconnected to a
    // user, and the transfer would then remove that user.
    posthouse_retention::catch_up(&context.directory).await?;
    let (name, id) = (find_to_open(&context, &caller, id)?, AccountId(id));
    kept::check_not_held(&context.directory, id, &name)?;
    let heir = accounts::find(&context, &caller, "user", input.mail_to)
        .map_err(|problem| problem.field("mail_to"))?;
    let used = kept::usage(&context.stores, id).await?;
    let succession = removal::successor(&context, (id, &name), &heir, used).await?;
    let to = removal::shown(&context, &heir);
    let text = format!("{to} gets the kept mailbox of {name} as \"{}\"", succession.folder);
    let changes = vec![succession.set(id), Change::Audit(text)];
    context.directory.change(caller.actor, Change::All(changes)).await?;
    Ok(Json(SuccessorView::new(&context, succession)))
}

/// Creates a local user and reconnects the retained mailbox to it, with its folders, calendars and
/// contacts.
#[utoipa::path(post, path = "/kept-mailboxes/{id}/user", tag = "keeping", params(("id" = Uuid, Path)),
    request_body = UserInput, responses((status = 201, body = UserView)))]
pub(crate) async fn revive_kept(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<UserInput>,
) -> Result<(StatusCode, Json<UserView>), Problem> {
    // Catch up first, so that a user who has been reconnected to the mailbox in the meantime is not
    // overwritten.
    posthouse_retention::catch_up(&context.directory).await?;
    let (name, id) = (find_to_open(&context, &caller, id)?, AccountId(id));
    kept::check_not_given(&context.directory, id, &name)?;
    let changes = kept::revival(&context.directory, id, &name);
    let account = users::make_again(&context, &caller, input, id, changes).await?;
    Ok((StatusCode::CREATED, Json(UserView::of(&context, &account))))
}

/// Lists the mail folders of a retained mailbox. The access is recorded in the audit log.
#[utoipa::path(get, path = "/kept-mailboxes/{id}/folders", tag = "keeping", params(("id" = Uuid, Path)),
    responses((status = 200, body = [KeptFolder])))]
pub(crate) async fn kept_folders(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<Vec<KeptFolder>>, Problem> {
    let name = find_to_open(&context, &caller, id)?;
    let folders = Opened::new(&context.stores, MailboxId(id)).folders().await?;
    audit(&context, &caller, format!("opened the kept mailbox of {name}")).await?;
    Ok(Json(folders))
}

/// Checks the caller's access and describes a folder for the audit log.
async fn place(
    context: &Context,
    caller: &Caller,
    id: Uuid,
    folder: u64,
) -> Result<String, Problem> {
    let name = find_to_open(context, caller, id)?;
    let folders = Opened::new(&context.stores, MailboxId(id)).folders().await?;
    let folder = folders.into_iter().find(|one| one.id == folder);
    let folder = folder.ok_or_else(|| Problem::not_found("folder"))?;
    Ok(format!("{:?} in the kept mailbox of {name}", folder.name))
}

/// Lists the messages in a folder of a retained mailbox, 50 per page. `search` matches the subject,
/// sender and recipients. The access is recorded in the audit log.
#[utoipa::path(get, path = "/kept-mailboxes/{id}/folders/{folder}", tag = "keeping",
    params(("id" = Uuid, Path), ("folder" = u64, Path), Part), responses((status = 200, body = KeptLines)))]
pub(crate) async fn kept_messages(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At((id, folder)): At<(Uuid, u64)>,
    Params(part): Params<Part>,
) -> Result<Json<KeptLines>, Problem> {
    let place = place(&context, &caller, id, folder).await?;
    let words = validate::line("search", &part.search)?;
    let opened = Opened::new(&context.stores, MailboxId(id));
    let lines = opened.lines(FolderId(folder), &words, part.offset).await?;
    let search = if words.is_empty() { words } else { format!(", searching for {words:?}") };
    audit(&context, &caller, format!("listed the messages of {place}{search}")).await?;
    Ok(Json(lines))
}

async fn read(
    context: &Context,
    caller: &Caller,
    (id, folder, uid): (Uuid, u64, u32),
) -> Result<(KeptLine, axum::body::Bytes), Problem> {
    let place = place(context, caller, id, folder).await?;
    let found = Opened::new(&context.stores, MailboxId(id)).message(FolderId(folder), uid).await?;
    audit(context, caller, format!("read message {uid} of {place}")).await?;
    Ok(found)
}

/// Returns a message of a retained mailbox as text. The access is recorded in the audit log.
#[utoipa::path(get, path = "/kept-mailboxes/{id}/folders/{folder}/{uid}", tag = "keeping",
    params(("id" = Uuid, Path), ("folder" = u64, Path), ("uid" = u32, Path)), responses((status = 200, body = KeptLetter)))]
pub(crate) async fn kept_message(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(which): At<(Uuid, u64, u32)>,
) -> Result<Json<KeptLetter>, Problem> {
    let (line, bytes) = read(&context, &caller, which).await?;
    let letter = context.env.blocking(move || KeptLetter::read(line, &bytes)).await;
    letter.map(Json).map_err(|error| Problem::internal(&error.to_string()))
}

/// Downloads a message of a retained mailbox as a file, with its attachments. The access is
/// recorded in the audit log.
#[utoipa::path(get, path = "/kept-mailboxes/{id}/folders/{folder}/{uid}/file", tag = "keeping",
    params(("id" = Uuid, Path), ("folder" = u64, Path), ("uid" = u32, Path)),
    responses((status = 200, description = "The message", content_type = "application/octet-stream")))]
pub(crate) async fn kept_file(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(which): At<(Uuid, u64, u32)>,
) -> Result<Response, Problem> {
    let (line, bytes) = read(&context, &caller, which).await?;
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"message-{}.eml\"", line.uid)),
    ];
    Ok((headers, bytes).into_response())
}
