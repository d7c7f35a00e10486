//! Mailboxes of users who were removed: listing, opening, giving away, erasing.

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

/// Mailboxes in one answer.
const MAX_PAGE: usize = 200;
/// How long a list waits for the size of one.
const PATIENCE: Duration = Duration::from_secs(1);
/// Sizes that are asked for together.
const AT_ONCE: usize = 32;

/// The mailbox of a user who was removed.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeptView {
    /// The id that the user had.
    id: Uuid,
    /// The address that the user had. Where `removed` is missing, what the messages suggest, or else the id.
    mail: String,
    /// The name in the domain; empty if it is not known.
    name: String,
    /// The full name.
    display_name: String,
    /// The domain, if it is known.
    domain: Option<Uuid>,
    /// When the user was removed, in milliseconds since the Unix epoch; missing for a mailbox that was found in a store.
    removed: Option<u64>,
    /// Items in it; missing while its store does not answer.
    messages: Option<u64>,
    /// Their size.
    bytes: Option<u64>,
    /// Whether a hold keeps it from being erased or given to another user.
    held: bool,
    /// Who is getting it.
    successor: Option<SuccessorView>,
}

/// A page of kept mailboxes, of those who were removed last first.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeptPage {
    /// The page.
    items: Vec<KeptView>,
    /// How many there are in all.
    total: usize,
}

/// Which part of a list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Part {
    /// Only what has this in it.
    #[serde(default)]
    search: String,
    /// Skip so many.
    #[serde(default)]
    offset: usize,
}

/// Who gets a kept mailbox.
#[derive(Deserialize, ToSchema)]
pub(crate) struct KeptHeir {
    /// The user.
    mail_to: Uuid,
}

/// One without a domain is seen only by those who see all domains.
fn is_seen(caller: &Caller, kept: &KeptMailbox) -> bool {
    caller.only_domain().is_none_or(|own| kept.domain == Some(own))
}

fn find(context: &Context, caller: &Caller, id: Uuid) -> Result<KeptMailbox, Problem> {
    let kept = context.directory.kept_mailbox(AccountId(id)).filter(|kept| is_seen(caller, kept));
    kept.ok_or_else(|| Problem::not_found("kept mailbox"))
}

/// The name of a kept mailbox that the caller may open and dispose of: not that of an administrator above the caller.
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

/// Nothing is shown that the audit log does not have.
async fn audit(context: &Context, caller: &Caller, text: String) -> Result<(), Problem> {
    Ok(context.directory.change(caller.actor.clone(), Change::Audit(text)).await?)
}

/// Lists the mailboxes of removed users, 200 at a time.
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

/// One kept mailbox.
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

/// Erases a kept mailbox for good, with its bin. Refused under a hold.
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

/// Gives a kept mailbox to a user, as a folder with all folders below it. It leaves the list when all messages are there; asked again
/// before that, the other user gets what is left. Refused under a hold.
#[utoipa::path(post, path = "/kept-mailboxes/{id}/give", tag = "keeping", params(("id" = Uuid, Path)),
    request_body = KeptHeir, responses((status = 200, body = SuccessorView)))]
pub(crate) async fn give_kept(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<KeptHeir>,
) -> Result<Json<SuccessorView>, Problem> {
    // on a node that is behind it may still look kept when a user has it again, who would be removed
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

/// Makes a local user who has the kept mailbox as it is, with its folders, calendars and contacts.
#[utoipa::path(post, path = "/kept-mailboxes/{id}/user", tag = "keeping", params(("id" = Uuid, Path)),
    request_body = UserInput, responses((status = 201, body = UserView)))]
pub(crate) async fn revive_kept(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<UserInput>,
) -> Result<(StatusCode, Json<UserView>), Problem> {
    // nobody who has got it meanwhile is overwritten
    posthouse_retention::catch_up(&context.directory).await?;
    let (name, id) = (find_to_open(&context, &caller, id)?, AccountId(id));
    kept::check_not_given(&context.directory, id, &name)?;
    let changes = kept::revival(&context.directory, id, &name);
    let account = users::make_again(&context, &caller, input, id, changes).await?;
    Ok((StatusCode::CREATED, Json(UserView::of(&context, &account))))
}

/// The folders of mail of a kept mailbox. Stands in the audit log.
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

/// Where a folder is, for the audit log.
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

/// Messages of a folder of a kept mailbox, 50 at a time; `search` looks at subject, sender and recipients. Stands in the audit log.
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

/// One message of a kept mailbox as text. Stands in the audit log.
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

/// The same as a file, with its attachments.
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
