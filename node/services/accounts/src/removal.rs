//! Removes a user. The mailbox is retained, deleted or transferred into a folder of another user.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_api_types::{MailboxTransferView, RemovalView};
use posthouse_directory::{
    Account, AccountId, AccountOrigin, AccountState, Change, MailboxTransfer,
};
use posthouse_retention::retained;
use posthouse_store::{MailboxId, Quota, Refusal, Request, Response as StoreResponse, Usage};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{accounts, aliases, rights::effective_rights};
use crate::{
    Caller, HttpContext, Problem,
    problem::{Params, PathParams},
};

/// The maximum length of a folder name in bytes; see `posthouse_store`.
const MAX_FOLDER_NAME_BYTES: usize = 240;

/// How the mailbox of a removed user is handled. By default it is retained; see
/// `/retained-mailboxes`.
/// A mailbox under a hold can only be retained.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RemovalParams {
    /// Deletes the mailbox too.
    #[serde(default)]
    remove_mailbox: bool,
    /// The user who receives the mailbox as a folder with subfolders. The account is removed once
    /// all messages have been transferred.
    mail_to: Option<Uuid>,
    /// With `mail_to`, turns the user's addresses into aliases of that recipient. An address that
    /// an alias or a group already has is left as it is.
    #[serde(default)]
    keep_addresses: bool,
    /// Validates the request and reports what would be done, without changing anything.
    #[serde(default)]
    dry_run: bool,
}

pub(super) fn transfer_view(
    context: &HttpContext,
    transfer: MailboxTransfer,
) -> MailboxTransferView {
    let account = context.directory.account(transfer.to);
    MailboxTransferView {
        id: transfer.to.0,
        name: account.map(|account| address_or_name(context, &account)).unwrap_or_default(),
        folder: transfer.folder,
        messages: transfer.messages,
        problem: transfer.problem,
    }
}

/// Returns the transfer in progress for an account that is being removed.
pub(super) fn ongoing_transfer(
    context: &HttpContext,
    account: AccountId,
) -> Option<MailboxTransferView> {
    Some(transfer_view(context, context.directory.mailbox_transfer(account).ok()??))
}

pub(super) fn address_or_name(context: &HttpContext, account: &Account) -> String {
    context.directory.address_of(account).unwrap_or_else(|| account.name.clone())
}

/// Fails if the account's mailbox is being transferred. Such an account must not be enabled again.
pub(super) fn check_not_being_removed(
    context: &HttpContext,
    account: AccountId,
) -> Result<(), Problem> {
    if context.directory.mailbox_transfer(account)?.is_none() {
        return Ok(());
    }
    let text = "the user is being deleted, and the mailbox is being transferred to another user"
        .to_owned();
    Err(conflict("being_removed", text)
        .remedy("Add a new user, and move the messages back with a mail client."))
}

fn conflict(code: &str, message: String) -> Problem {
    Problem::new(StatusCode::CONFLICT, code, message)
}

/// Removes a user. A user who still exists in an external directory is only disabled, because the
/// next sync would recreate the account.
///
/// With `mail_to`, the account is disabled immediately and removed once the target user has all
/// messages. The user's `successor` field shows the progress. If the request is repeated with a
/// different `mail_to`, that user receives the remainder.
#[operation(DELETE "/users/{id}", ChangeAccounts, tag = "users",
    responses((status = 200, body = RemovalView, description = "The result of `dry_run`, or the \
        account has not been deleted yet"), (status = 204, description = "Removed")))]
async fn remove_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(removal): Params<RemovalParams>,
) -> Result<Response, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    let stays = exists_in_source(&context, &account);
    check(&context, &account, &removal, stays)?;
    let mut view =
        RemovalView { stays, messages: 0, bytes: 0, successor: None, aliases: Vec::new() };
    let mut transfer = None;
    let mut new_aliases = Vec::new();
    if removal.dry_run || removal.mail_to.is_some() {
        let (_, used) = usage(&context, account.id).await?;
        (view.messages, view.bytes) = (used.items, used.bytes);
        if let Some(target) = removal.mail_to {
            let target = accounts::find(&context, &caller, "user", target)
                .map_err(|problem| problem.field("mail_to"))?;
            let found = plan_transfer(
                &context,
                (account.id, &address_or_name(&context, &account)),
                &target,
                used,
            )
            .await?;
            view.successor = Some(transfer_view(&context, found.clone()));
            transfer = Some(found);
            if removal.keep_addresses {
                new_aliases = aliases::plan_redirection(&context, &caller, &account, &target)?;
                view.aliases = new_aliases
                    .iter()
                    .map(|alias| accounts::qualified_name(&context, alias))
                    .collect();
            }
        }
    }
    if removal.dry_run {
        return Ok(Json(view).into_response());
    }
    if let Some(transfer) = transfer {
        start_transfer(&context, &caller, &account, &transfer, new_aliases).await?;
        return Ok(Json(view).into_response());
    }
    if stays {
        let state = AccountState::Disabled("removed by an administrator".to_owned());
        let change = Change::SetState { account: account.id, state };
        context.directory.change(caller.actor, change).await?;
        return Ok(Json(view).into_response());
    }
    remove(&context, &caller, &account, removal.remove_mailbox).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns whether the account would be recreated by the next change in its external directory.
pub(super) fn exists_in_source(context: &HttpContext, account: &Account) -> bool {
    let AccountOrigin::Mapped { source, .. } = &account.origin else { return false };
    let is_gone =
        account.state == AccountState::Disabled(AccountState::REMOVED_FROM_SOURCE.to_owned());
    // A removal that has already started must be able to continue.
    let ongoing = context.directory.contains::<MailboxTransfer>(account.id);
    !is_gone && !ongoing && context.directory.sources().iter().any(|known| known.id == *source)
}

fn check(
    context: &HttpContext,
    account: &Account,
    removal: &RemovalParams,
    stays: bool,
) -> Result<(), Problem> {
    let name = address_or_name(context, account);
    let with_mailbox = removal.remove_mailbox || removal.mail_to.is_some();
    if removal.remove_mailbox && removal.mail_to.is_some() {
        return Err(Problem::invalid(
            "mail_to",
            "a mailbox can be either deleted or transferred to another user, not both",
        ));
    }
    if removal.keep_addresses && removal.mail_to.is_none() {
        let text = "addresses can be kept only if the mailbox is transferred to another user";
        return Err(Problem::invalid("keep_addresses", text));
    }
    if stays && with_mailbox {
        let text = format!(
            "{name} still exists in the external directory, so the mailbox is still required"
        );
        return Err(conflict("mapped", text).remedy(
            "Delete the user in the directory first. To block access immediately, disable the \
             user here.",
        ));
    }
    if with_mailbox {
        retained::check_not_held(&context.directory, account.id, &name)?;
    }
    if !with_mailbox && let Some(ongoing) = context.directory.mailbox_transfer(account.id)? {
        let to = transfer_view(context, ongoing).name;
        let text = format!("{name} is being deleted: the mailbox is being transferred to {to}");
        return Err(conflict("being_removed", text).remedy(
            "Wait until the transfer is complete, or specify what to do with the \
                remaining messages.",
        ));
    }
    let all = context.directory.mailbox_transfers();
    if let Some((owner, _)) = all.iter().find(|(_, transfer)| transfer.to == account.id) {
        let retained =
            context.directory.retained_mailbox(*owner)?.map(|retained| retained.label(*owner));
        let owner = context
            .directory
            .account(*owner)
            .map(|owner| address_or_name(context, &owner))
            .or(retained);
        let text =
            format!("the mailbox of {} is being transferred to {name}", owner.unwrap_or_default());
        return Err(conflict("is_successor", text).remedy("Wait until the transfer is complete."));
    }
    Ok(())
}

async fn usage(context: &HttpContext, account: AccountId) -> Result<(Quota, Usage), Problem> {
    match context.stores.request(Request::Quota { mailbox: MailboxId(account.0) }).await? {
        StoreResponse::Quota { quota, usage } => Ok((quota, usage)),
        StoreResponse::Refused(Refusal::NoSuchMailbox(_)) => Ok(Default::default()),
        StoreResponse::Refused(refusal) => Err(refusal.into()),
        _ => Err(Problem::internal("the store returned an unexpected response")),
    }
}

/// Plans the transfer of a mailbox to `target`. The target's quota is checked here and not during
/// the transfer, so that a transfer that has started always completes.
pub(super) async fn plan_transfer(
    context: &HttpContext,
    (id, owner_name): (AccountId, &str),
    target: &Account,
    used: Usage,
) -> Result<MailboxTransfer, Problem> {
    let name = address_or_name(context, target);
    let bad = |text: String| Problem::invalid("mail_to", text);
    if target.id == id {
        return Err(bad(
            "a mailbox cannot be transferred to the user who is being deleted".to_owned()
        ));
    }
    if context.directory.mailbox_transfer(target.id)?.is_some() {
        return Err(bad(format!("{name} is also being deleted")));
    }
    let (quota, current) = usage(context, target.id).await?;
    let exceeds = |limit: Option<u64>, current: u64, more: u64| {
        limit.is_some_and(|limit| current + more > limit)
    };
    if exceeds(quota.bytes, current.bytes, used.bytes)
        || exceeds(quota.items, current.items, used.items)
    {
        let mib = |bytes: u64| bytes.div_ceil(1 << 20);
        let text = format!(
            "the quota of {name} is too small for another {} messages ({} MiB)",
            used.items,
            mib(used.bytes)
        );
        return Err(conflict("over_quota", text).field("mail_to").remedy(format!(
            "Increase the quota of {name} to at least {} MiB and {} messages, or choose another \
             user.",
            mib(current.bytes + used.bytes),
            current.items + used.items
        )));
    }
    let folder = unused_folder_name(context, (id, owner_name), target.id).await?;
    Ok(MailboxTransfer { to: target.id, folder, messages: used.items, problem: String::new() })
}

/// Returns `Deleted mailbox - user@domain`, with a number appended if the target already has that
/// folder. A transfer in progress keeps its folder.
async fn unused_folder_name(
    context: &HttpContext,
    (id, owner_name): (AccountId, &str),
    target: AccountId,
) -> Result<String, Problem> {
    let ongoing = context.directory.mailbox_transfer(id).ok().flatten();
    if let Some(ongoing) = ongoing.filter(|ongoing| ongoing.to == target) {
        return Ok(ongoing.folder);
    }
    let mut name = format!("Deleted mailbox - {}", owner_name.replace('/', "-"));
    name.truncate(name.floor_char_boundary(MAX_FOLDER_NAME_BYTES));
    let request = Request::Folders { mailbox: MailboxId(target.0) };
    let folders = match context.stores.request(request).await? {
        StoreResponse::Folders(folders) => folders,
        StoreResponse::Refused(refusal) => return Err(refusal.into()),
        _ => return Err(Problem::internal("the store returned an unexpected response")),
    };
    let is_free = |name: &String| folders.iter().all(|folder| folder.name != *name);
    let numbered = (2..).map(|number| format!("{name} ({number})"));
    let mut names = std::iter::once(name.clone()).chain(numbered);
    Ok(names.find(is_free).unwrap_or(name))
}

async fn start_transfer(
    context: &HttpContext,
    caller: &Caller,
    account: &Account,
    transfer: &MailboxTransfer,
    new_aliases: Vec<Account>,
) -> Result<(), Problem> {
    let (name, to) =
        (address_or_name(context, account), transfer_view(context, transfer.clone()).name);
    let text = format!(
        "started deleting {name}; the mailbox is transferred to {to} as \"{}\"",
        transfer.folder
    );
    let state = AccountState::Disabled("being removed".to_owned());
    let mut changes = vec![
        Change::SetState { account: account.id, state },
        transfer.set(account.id),
        Change::Audit(text),
    ];
    // An alias takes precedence over a user, so the addresses work throughout the transfer.
    changes.extend(new_aliases.into_iter().map(|alias| Change::PutAccount(Box::new(alias))));
    context.directory.change(caller.actor.clone(), Change::All(changes)).await?;
    Ok(())
}

async fn remove(
    context: &HttpContext,
    caller: &Caller,
    account: &Account,
    with_mailbox: bool,
) -> Result<(), Problem> {
    if !with_mailbox {
        return remove_and_retain(context, caller, account).await;
    }
    posthouse_retention::catch_up(&context.directory).await?;
    retained::check_not_held(&context.directory, account.id, &address_or_name(context, account))?;
    let mailbox = MailboxId(account.id.0);
    let store = context.stores.store_of(mailbox);
    accounts::remove(context, caller, account).await?;
    // Use the store that was looked up above, because removing the account also removed the
    // mailbox's location from the directory.
    match context.stores.request_in(store, Request::RemoveMailbox { mailbox }).await? {
        StoreResponse::Refused(Refusal::NoSuchMailbox(_)) => Ok(()),
        StoreResponse::Refused(refusal) => Err(refusal.into()),
        _ => Ok(()),
    }
}

/// Removes an account and retains its mailbox.
pub(super) async fn remove_and_retain(
    context: &HttpContext,
    caller: &Caller,
    account: &Account,
) -> Result<(), Problem> {
    let rights = effective_rights(context, account);
    let change = retained::removal_change(&context.directory, account, rights);
    Ok(context.directory.change(caller.actor.clone(), change).await?)
}
