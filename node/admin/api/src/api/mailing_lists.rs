//! Mailing lists for administrators: their options and their held posts.

mod import;
pub(crate) mod links;
mod members;

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::{account, aliases};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    HeldMessageList, HeldMessagePreview, MailingListInput, MailingListPage, MailingListView,
    ModerationInput,
};
use posthouse_directory::{Account, Change, MailingList, MemberStatus, ReplyToMode, name};
use posthouse_mta::{List, ListError, MailingLists, Requester};
use posthouse_store::HeldMessage;
use uuid::Uuid;

use super::{accounts, quarantine::views};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

/// The maximum length of a name, which leaves room for a suffix and a token in 64 bytes.
const MAX_NAME: usize = 31;
const MAX_MODERATORS: usize = 50;

impl From<ListError> for Problem {
    fn from(error: ListError) -> Self {
        let (status, code) = match error {
            ListError::Unreadable(error) => return error.into(),
            ListError::Directory(error) => return error.into(),
            ListError::Quarantine(error) => return error.into(),
            ListError::Store(error) => return error.into(),
            ListError::NoList | ListError::NoRequest | ListError::NoFolder => {
                (StatusCode::NOT_FOUND, "not_found")
            }
            ListError::Full | ListError::Denied(_) | ListError::Ignored(_) => {
                (StatusCode::FORBIDDEN, "forbidden")
            }
        };
        Self::new(status, code, error.to_string())
    }
}

fn find(context: &HttpContext, caller: &Caller, id: Uuid) -> Result<List, Problem> {
    Ok(List::load(&context.directory, accounts::find(context, caller, "group", id)?.id)?)
}

fn find_modifiable(context: &HttpContext, caller: &Caller, id: Uuid) -> Result<List, Problem> {
    accounts::find_modifiable(context, caller, "group", id)?;
    find(context, caller, id)
}

fn view(context: &HttpContext, group: &Account) -> Result<MailingListView, Problem> {
    let list = List::load(&context.directory, group.id)?;
    let members = list.members()?;
    Ok(MailingListView {
        account: accounts::account_view(context, group),
        member_count: members.iter().filter(|one| one.status == MemberStatus::Subscribed).count(),
        subscription_url: format!("{}/list-link#{}", context.public_url(), list.address),
        options: list.options,
    })
}

/// Validates an address to which a list will send mail, and returns it in lower case.
fn recipient(
    context: &HttpContext,
    caller: &Caller,
    field: &str,
    text: &str,
) -> Result<String, Problem> {
    let text = validate::line(field, text)?;
    let address = List::parse_address(&text)
        .ok_or_else(|| Problem::invalid(field, format!("{text:?} is not a valid address")))?;
    if aliases::is_restricted_list_in_other_domain(&context.admin(caller), &address) {
        return Err(Problem::forbidden(&format!(
            "{address} does not accept mail from all senders"
        )));
    }
    Ok(address)
}

fn validate_options(
    context: &HttpContext,
    caller: &Caller,
    options: MailingList,
) -> Result<MailingList, Problem> {
    let moderators = validate::lines("moderators", &options.moderators)?;
    if moderators.len() > MAX_MODERATORS {
        let text = format!("at most {MAX_MODERATORS} moderators are allowed: use a group");
        return Err(Problem::invalid("moderators", text));
    }
    let moderators = moderators.iter().map(|one| recipient(context, caller, "moderators", one));
    let mut moderators = moderators.collect::<Result<Vec<_>, _>>()?;
    moderators.sort_unstable();
    moderators.dedup();
    let reply_address = match (options.reply_to, options.reply_address.trim()) {
        (mode, "") if mode != ReplyToMode::Address => String::new(),
        (_, address) => recipient(context, caller, "reply_address", address)?,
    };
    Ok(MailingList {
        moderators,
        reply_address,
        subject_prefix: validate::bounded("subject_prefix", &options.subject_prefix, 64, false)?,
        footer: validate::text("footer", &options.footer)?,
        welcome_text: validate::text("welcome_text", &options.welcome_text)?,
        language: validate::bounded("language", &options.language, 35, false)?,
        ..options
    })
}

fn check_name(local: &str) -> Result<(), Problem> {
    if name::local(local).is_none() || local.contains('.') || local.len() > MAX_NAME {
        let text = format!("use at most {MAX_NAME} letters, digits, hyphens and underscores");
        return Err(Problem::invalid("name", text));
    }
    if name::is_role(local) {
        return Err(Problem::invalid("name", format!("the name {local} is reserved")));
    }
    Ok(())
}

/// Lists the mailing lists.
#[operation(GET "/mailing-lists", SeeAccounts, tag = "groups")]
async fn list_mailing_lists(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<MailingListPage>, Problem> {
    let ids = context.directory.get_all::<MailingList>().into_iter().map(|(id, _)| id);
    let groups = ids.filter_map(|id| accounts::find(&context, &caller, "group", id.0).ok());
    let mut items = groups.map(|group| view(&context, &group)).collect::<Result<Vec<_>, _>>()?;
    items.sort_by(|a, b| a.account.mail.cmp(&b.account.mail));
    Ok(Json(MailingListPage { total: items.len(), items }))
}

/// Returns a mailing list.
#[operation(GET "/mailing-lists/{id}", SeeAccounts, tag = "groups")]
async fn get_mailing_list(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<MailingListView>, Problem> {
    let group = accounts::find(&context, &caller, "group", id)?;
    view(&context, &group).map(Json)
}

/// Creates a mailing list without members.
#[operation(POST "/mailing-lists", ChangeAccounts, tag = "groups",
    responses((status = 201, body = MailingListView)))]
async fn create_mailing_list(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<MailingListInput>,
) -> Result<(StatusCode, Json<MailingListView>), Problem> {
    check_name(&input.account.name.trim().to_lowercase())?;
    let group = account::build_mailing_list(&context.admin(&caller), &input.account)?;
    let options = validate_options(&context, &caller, input.options)?;
    let options = Change::put(group.account.id, &options);
    let group = account::put_with(&context.admin(&caller), group, vec![options]).await?;
    Ok((StatusCode::CREATED, Json(view(&context, &group)?)))
}

/// Updates a mailing list. Its name and addresses stay as they are.
#[operation(PUT "/mailing-lists/{id}", ChangeAccounts, tag = "groups")]
async fn update_mailing_list(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(mut input): Input<MailingListInput>,
) -> Result<Json<MailingListView>, Problem> {
    let before = accounts::find_modifiable(&context, &caller, "group", id)?;
    if !context.directory.contains::<MailingList>(before.id) {
        return Err(ListError::NoList.into());
    }
    if input.account.name != before.name {
        return Err(Problem::invalid("name", "the name of a mailing list cannot be changed"));
    }
    input.account.addresses.clone_from(&before.addresses);
    input.account.primary_address = None;
    let kind = before.kind.clone();
    let group = account::build(&context.admin(&caller), Some(&before), &input.account, kind)?;
    let options = Change::put(before.id, &validate_options(&context, &caller, input.options)?);
    let group =
        account::replace_with(&context.admin(&caller), &before, group, vec![options]).await?;
    view(&context, &group).map(Json)
}

/// Lists the posts that await moderation, oldest first.
#[operation(GET "/mailing-lists/{id}/posts", ChangeAccounts, tag = "groups")]
async fn list_held_posts(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<HeldMessageList>, Problem> {
    let (list, lists) = (find_modifiable(&context, &caller, id)?, &context.lists);
    let (posts, quarantine) = (lists.held_posts(&list).await?, lists.quarantine());
    let items: Vec<_> = posts.iter().map(|held| views::view(&quarantine, held)).collect();
    Ok(Json(HeldMessageList { total: items.len(), items, incomplete: false }))
}

/// Finds a held post of a list that the caller manages, and records `action` in the audit log.
async fn find_post(
    context: &HttpContext,
    caller: &Caller,
    (id, post): (Uuid, String),
    action: &str,
) -> Result<(MailingLists, List, HeldMessage), Problem> {
    let (list, lists) = (find_modifiable(context, caller, id)?, context.lists.clone());
    let (mailbox, uid) = views::parse_id(&post)?;
    let held = Some(lists.quarantine().get(mailbox, uid).await?).filter(|held| list.holds(held));
    let held = held.ok_or(ListError::NoRequest)?;
    let message = posthouse_mta::message::log_id(held.record.release);
    let entry = format!("mailing list {}: {action} of the post {message}", list.address);
    context.directory.change(caller.actor.clone(), Change::Audit(entry)).await?;
    Ok((lists, list, held))
}

/// Returns a held post as plain text. The access is recorded in the audit log.
#[operation(GET "/mailing-lists/{id}/posts/{post}", ChangeAccounts, tag = "groups")]
async fn preview_held_post(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, post)): PathParams<(Uuid, String)>,
) -> Result<Json<HeldMessagePreview>, Problem> {
    let (lists, _, held) = find_post(&context, &caller, (id, post), "preview").await?;
    views::preview(&lists.quarantine(), &held, &Requester::Administrator(String::new())).await
}

/// Distributes or rejects a held post.
#[operation(POST "/mailing-lists/{id}/posts/{post}", ChangeAccounts, tag = "groups",
    responses((status = 204)))]
async fn moderate_held_post(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, post)): PathParams<(Uuid, String)>,
    Input(ModerationInput { approve }): Input<ModerationInput>,
) -> Result<StatusCode, Problem> {
    let action = if approve { "approval" } else { "rejection" };
    let (lists, list, held) = find_post(&context, &caller, (id, post), action).await?;
    let name = caller.account.as_ref().map(|account| accounts::qualified_name(&context, account));
    let name = name.unwrap_or_else(|| "an administrator on the command line".to_owned());
    lists.moderate(&list, &held, approve, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}
