//! Removes a user. The mailbox is retained, deleted or transferred into a folder of another user.

use std::sync::Arc;

use posthouse_api_types::{MailboxTransferView, RemovalView};
use posthouse_calendar::{CalendarError, CalendarService};
use posthouse_directory::{
    Account, AccountId, AccountOrigin, AccountState, Change, Directory, Feature, MailboxTransfer,
    SourceState,
};
use posthouse_retention::retained;
use posthouse_store::{CallError, MailboxId, Quota, Refusal, StoreError, Usage};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{AccountError, AdminContext, Conflict, account, aliases, rights::effective_rights};

/// The maximum length of a folder name in bytes; see `posthouse_store`.
const MAX_FOLDER_NAME_BYTES: usize = 240;

/// How the mailbox of a removed user is handled. By default it is retained; see
/// `/retained-mailboxes`.
/// A mailbox under a hold can only be retained.
#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RemovalParams {
    /// Deletes the mailbox too.
    #[serde(default)]
    pub remove_mailbox: bool,
    /// The user who receives the mailbox as a folder with subfolders. The account is removed once
    /// all messages have been transferred.
    pub mail_to: Option<Uuid>,
    /// With `mail_to`, turns the user's addresses into aliases of that recipient. An address that
    /// an alias or a group already has is left as it is.
    #[serde(default)]
    pub keep_addresses: bool,
    /// Validates the request and reports what would be done, without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

pub fn transfer_view(directory: &Directory, transfer: MailboxTransfer) -> MailboxTransferView {
    let account = directory.account(transfer.to);
    MailboxTransferView {
        id: transfer.to.0,
        name: account.map(|account| address_or_name(directory, &account)).unwrap_or_default(),
        folder: transfer.folder,
        messages: transfer.messages,
        problem: transfer.problem,
    }
}

/// Returns the transfer in progress for an account that is being removed.
pub fn ongoing_transfer(directory: &Directory, account: AccountId) -> Option<MailboxTransferView> {
    Some(transfer_view(directory, directory.mailbox_transfer(account).ok()??))
}

pub fn address_or_name(directory: &Directory, account: &Account) -> String {
    directory.address_of(account).unwrap_or_else(|| account.name.clone())
}

/// Fails if the account's mailbox is being transferred. Such an account must not be enabled again.
pub(crate) fn check_not_being_removed(
    context: &AdminContext,
    account: AccountId,
) -> Result<(), AccountError> {
    if context.directory.mailbox_transfer(account)?.is_none() {
        return Ok(());
    }
    let text = "the user is being deleted, and the mailbox is being transferred to another user"
        .to_owned();
    Err(AccountError::conflict(
        Conflict::BeingRemoved,
        text,
        "Add a new user, and move the messages back with a mail client.",
    ))
}

/// Removes a user, and returns `None` if the account is gone. Otherwise, the result describes a dry
/// run, a transfer that has started, or a user who was only disabled because the next sync would
/// recreate the account.
pub async fn remove_user(
    context: &AdminContext,
    calendar: &Arc<CalendarService>,
    id: Uuid,
    removal: &RemovalParams,
) -> Result<Option<RemovalView>, AccountError> {
    let account = account::find_modifiable(context, "user", id)?;
    let stays = exists_in_source(&context.directory, &account);
    check(context, &account, removal, stays)?;
    let mut view =
        RemovalView { stays, messages: 0, bytes: 0, successor: None, aliases: Vec::new() };
    let mut transfer = None;
    if removal.dry_run || removal.mail_to.is_some() {
        let (_, used) = usage(context, account.id).await?;
        (view.messages, view.bytes) = (used.items, used.bytes);
        if let Some(target) = removal.mail_to {
            let target = account::find(context, "user", target)
                .map_err(|_| AccountError::unknown("user", "mail_to"))?;
            let found = plan_transfer(
                context,
                (account.id, &address_or_name(&context.directory, &account)),
                &target,
                used,
            )
            .await?;
            view.successor = Some(transfer_view(&context.directory, found.clone()));
            transfer = Some(found);
            if removal.keep_addresses {
                view.aliases = aliases::plan_redirection(context, &account, &target)?
                    .iter()
                    .map(|alias| account::qualified_name(&context.directory, alias))
                    .collect();
            }
        }
    }
    if removal.dry_run {
        return Ok(Some(view));
    }
    if !stays {
        cancel_meetings(context, calendar, &account).await?;
        aliases::remove_external_forwards(context, &account).await?;
    }
    if let Some(transfer) = transfer {
        let mut new_aliases = Vec::new();
        if removal.keep_addresses {
            // The removal of a forward may have freed an address.
            let target = account::find(context, "user", transfer.to.0)?;
            new_aliases = aliases::plan_redirection(context, &account, &target)?;
        }
        start_transfer(context, &account, &transfer, new_aliases).await?;
        return Ok(Some(view));
    }
    if stays {
        let state = AccountState::Disabled("removed by an administrator".to_owned());
        let change = Change::SetState { account: account.id, state };
        context.directory.change(context.caller.actor.clone(), change).await?;
        return Ok(Some(view));
    }
    remove(context, &account, removal.remove_mailbox).await?;
    Ok(None)
}

/// Nobody could change or cancel a meeting after its organiser is gone.
async fn cancel_meetings(
    context: &AdminContext,
    calendar: &Arc<CalendarService>,
    account: &Arc<Account>,
) -> Result<(), AccountError> {
    match calendar.cancel_future_meetings(account).await {
        Ok(()) => Ok(()),
        // A sending restriction must not prevent the removal. Rooms ignore the remaining bookings.
        Err(CalendarError::SendDenied(reason)) => {
            let name = address_or_name(&context.directory, account);
            let entry = Change::Audit(format!("could not cancel all meetings of {name}: {reason}"));
            Ok(context.directory.change(context.caller.actor.clone(), entry).await?)
        }
        Err(CalendarError::Failed(error)) => Err(CallError::Failed(error).into()),
        Err(error) => {
            let text = format!("the user's meetings cannot be cancelled now: {error}");
            Err(CallError::Failed(StoreError::Unavailable(text)).into())
        }
    }
}

/// Returns whether the account would be recreated by the next change in its external directory.
pub fn exists_in_source(directory: &Directory, account: &Account) -> bool {
    let AccountOrigin::Mapped { source, .. } = &account.origin else { return false };
    let is_gone = account.state.source_state() == Some(SourceState::Removed);
    // A removal that has already started must be able to continue.
    let ongoing = directory.contains::<MailboxTransfer>(account.id);
    !is_gone && !ongoing && directory.sources().iter().any(|known| known.id == *source)
}

fn check(
    context: &AdminContext,
    account: &Account,
    removal: &RemovalParams,
    stays: bool,
) -> Result<(), AccountError> {
    let name = address_or_name(&context.directory, account);
    let with_mailbox = removal.remove_mailbox || removal.mail_to.is_some();
    if removal.remove_mailbox && removal.mail_to.is_some() {
        return Err(AccountError::invalid(
            "mail_to",
            "a mailbox can be either deleted or transferred to another user, not both",
        ));
    }
    if removal.keep_addresses && removal.mail_to.is_none() {
        let text = "addresses can be kept only if the mailbox is transferred to another user";
        return Err(AccountError::invalid("keep_addresses", text));
    }
    if stays && with_mailbox {
        let text = format!(
            "{name} still exists in the external directory, so the mailbox is still required"
        );
        return Err(AccountError::conflict(
            Conflict::Mapped,
            text,
            "Delete the user in the directory first. To block access immediately, disable the \
             user here.",
        ));
    }
    if with_mailbox {
        retained::check_not_held(&context.directory, account.id, &name)?;
    }
    if !with_mailbox && let Some(ongoing) = context.directory.mailbox_transfer(account.id)? {
        let to = transfer_view(&context.directory, ongoing).name;
        let text = format!("{name} is being deleted: the mailbox is being transferred to {to}");
        return Err(AccountError::conflict(
            Conflict::BeingRemoved,
            text,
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
            .map(|owner| address_or_name(&context.directory, &owner))
            .or(retained);
        let text =
            format!("the mailbox of {} is being transferred to {name}", owner.unwrap_or_default());
        return Err(AccountError::conflict(
            Conflict::TransferTarget,
            text,
            "Wait until the transfer is complete.",
        ));
    }
    Ok(())
}

async fn usage(context: &AdminContext, account: AccountId) -> Result<(Quota, Usage), AccountError> {
    match context.stores.mailbox(MailboxId(account.0)).quota().await {
        Ok(found) => Ok((found.quota, found.usage)),
        Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(Default::default()),
        Err(error) => Err(error.into()),
    }
}

/// Plans the transfer of a mailbox to `target`. The target's quota is checked here and not during
/// the transfer, so that a transfer that has started always completes.
pub async fn plan_transfer(
    context: &AdminContext,
    (id, owner_name): (AccountId, &str),
    target: &Account,
    used: Usage,
) -> Result<MailboxTransfer, AccountError> {
    let name = address_or_name(&context.directory, target);
    let bad = |text: String| AccountError::invalid("mail_to", text);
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
        return Err(AccountError::conflict(
            Conflict::OverQuota,
            text,
            format!(
                "Increase the quota of {name} to at least {} MiB and {} messages, or choose \
                 another user.",
                mib(current.bytes + used.bytes),
                current.items + used.items
            ),
        ));
    }
    let folder = unused_folder_name(context, (id, owner_name), target.id).await?;
    Ok(MailboxTransfer { to: target.id, folder, messages: used.items, problem: String::new() })
}

/// Returns `Deleted mailbox - user@domain`, with a number appended if the target already has that
/// folder. A transfer in progress keeps its folder.
async fn unused_folder_name(
    context: &AdminContext,
    (id, owner_name): (AccountId, &str),
    target: AccountId,
) -> Result<String, AccountError> {
    let ongoing = context.directory.mailbox_transfer(id).ok().flatten();
    if let Some(ongoing) = ongoing.filter(|ongoing| ongoing.to == target) {
        return Ok(ongoing.folder);
    }
    let name = transfer_folder_name("Deleted mailbox", owner_name);
    let folders = context.stores.mailbox(MailboxId(target.0)).folders().await?;
    let is_free = |name: &String| folders.iter().all(|folder| folder.name != *name);
    let numbered = (2..).map(|number| format!("{name} ({number})"));
    let mut names = std::iter::once(name.clone()).chain(numbered);
    Ok(names.find(is_free).unwrap_or(name))
}

async fn start_transfer(
    context: &AdminContext,
    account: &Account,
    transfer: &MailboxTransfer,
    new_aliases: Vec<Account>,
) -> Result<(), AccountError> {
    let (name, to) = (
        address_or_name(&context.directory, account),
        transfer_view(&context.directory, transfer.clone()).name,
    );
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
    for alias in new_aliases {
        // Below that level, the alias takes precedence over the user who still has the address.
        if context.directory.supports(Feature::AddressOwners) {
            let address = (alias.domain, alias.name.clone()).into();
            changes.push(Change::ReleaseAddress { account: account.id, address });
        }
        changes.push(Change::PutAccount(Box::new(alias)));
    }
    context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    Ok(())
}

async fn remove(
    context: &AdminContext,
    account: &Account,
    with_mailbox: bool,
) -> Result<(), AccountError> {
    if !with_mailbox {
        return remove_and_retain(context, account).await;
    }
    posthouse_retention::catch_up(&context.directory).await?;
    retained::check_not_held(
        &context.directory,
        account.id,
        &address_or_name(&context.directory, account),
    )?;
    let mailbox = MailboxId(account.id.0);
    let store = context.stores.store_of(mailbox);
    account::remove(context, account).await?;
    // Use the store that was looked up above, because removing the account also removed the
    // mailbox's location from the directory.
    match context.stores.in_store(store).mailbox(mailbox).remove_mailbox().await {
        Ok(()) | Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Removes an account and retains its mailbox.
pub async fn remove_and_retain(
    context: &AdminContext,
    account: &Account,
) -> Result<(), AccountError> {
    let rights = effective_rights(context, account);
    let change = retained::removal_change(&context.directory, account, rights);
    Ok(context.directory.change(context.caller.actor.clone(), change).await?)
}

/// Returns a valid name for the folder that receives a mailbox.
pub(crate) fn transfer_folder_name(prefix: &str, owner_name: &str) -> String {
    let mut name = format!("{prefix} - {}", owner_name.replace('/', "-"));
    name.truncate(name.floor_char_boundary(MAX_FOLDER_NAME_BYTES));
    name
}
