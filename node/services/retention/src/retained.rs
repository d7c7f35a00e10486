//! Retained mailboxes of removed users: retaining them, finding orphaned ones and erasing them.

mod addresses;
mod browse;
mod empty;

use posthouse_archive::MailboxHolds;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Actor, Change, Directory, RetainedMailbox,
    Rights, StoreId,
};
use posthouse_store::{CallError, MailboxId, Refusal, Stores, Usage};
use uuid::Uuid;

use crate::RetentionError;
pub use addresses::{FormerAddresses, UndeliverableAddress};
pub use browse::{
    RetainedFolder, RetainedMailboxReader, RetainedMessage, RetainedMessagePage,
    RetainedMessageSummary,
};
pub use empty::discard_if_empty;

/// Returns the change that removes an account and retains its mailbox.
pub fn removal_change(directory: &Directory, account: &Account, rights: Rights) -> Change {
    record(directory, account, rights).remove_user(account.id)
}

/// Returns the record of the mailbox of an account that is about to be removed.
pub fn record(directory: &Directory, account: &Account, rights: Rights) -> RetainedMailbox {
    let mut addresses: Vec<String> = directory.address_of(account).into_iter().collect();
    for address in directory.addresses_of(account.id) {
        if !addresses.iter().any(|known| known.eq_ignore_ascii_case(&address)) {
            addresses.push(address);
        }
    }
    RetainedMailbox {
        name: account.name.clone(),
        display_name: account.display_name.clone(),
        domain: Some(account.domain),
        addresses: addresses.iter().map(|address| address.to_lowercase()).collect(),
        rights,
        removed: Some(directory.environment().clock.now()),
        guess: String::new(),
        assigned_addresses: account.addresses.clone(),
        groups: local_groups_of(directory, account.id),
        person: account.user().map(|user| user.person.clone()).unwrap_or_default(),
        is_shared_mailbox: account.is_shared_mailbox(),
    }
}

/// Returns the local static groups that list the account as a member.
fn local_groups_of(directory: &Directory, member: AccountId) -> Vec<AccountId> {
    let lists_member = |group: &Account| match &group.kind {
        AccountKind::Group(info) => info.members.contains(&member),
        _ => false,
    };
    let mut groups = directory.memberships(member);
    groups.retain(|id| !directory.is_dynamic_group(*id));
    groups.retain(|id| {
        let group = directory.account(*id);
        group.is_some_and(|group| group.origin == AccountOrigin::Local && lists_member(&group))
    });
    groups
}

/// Fails if a mailbox is on hold. A hold blocks a transfer as well as erasure, because the transfer
/// target could delete the mail.
pub fn check_not_held(
    directory: &Directory,
    id: AccountId,
    name: &str,
) -> Result<(), RetentionError> {
    match MailboxHolds::for_account(directory, id).any() {
        true => Err(RetentionError::OnHold(name.to_owned())),
        false => Ok(()),
    }
}

/// Fails if a mailbox is being transferred.
pub fn check_no_transfer(
    directory: &Directory,
    id: AccountId,
    name: &str,
) -> Result<(), RetentionError> {
    directory
        .mailbox_transfer(id)?
        .map_or(Ok(()), |_| Err(RetentionError::TransferInProgress(name.to_owned())))
}

/// Returns the usage of a mailbox, or zero if it does not exist.
pub async fn usage(stores: &Stores, id: AccountId) -> Result<Usage, RetentionError> {
    match stores.mailbox(MailboxId(id.0)).quota().await {
        Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(Usage::default()),
        result => Ok(result?.usage),
    }
}

/// Permanently erases a retained mailbox. The directory entry is removed last, so after an
/// interruption the mailbox is still listed and can be erased again.
pub async fn erase(
    directory: &Directory,
    stores: &Stores,
    actor: Actor,
    id: AccountId,
) -> Result<(), RetentionError> {
    let mailbox = MailboxId(id.0);
    let name = directory.retained_mailbox(id)?.ok_or(Refusal::NoSuchMailbox(mailbox))?.label(id);
    check_not_held(directory, id, &name)?;
    // Once this audit entry is written, this node has applied all earlier directory changes, so the
    // second check below sees every hold.
    directory
        .change(
            actor.clone(),
            Change::Audit(format!("requested the deletion of the retained mailbox of {name}")),
        )
        .await?;
    check_not_held(directory, id, &name)?;
    directory.retained_mailbox(id)?.ok_or(Refusal::NoSuchMailbox(mailbox))?;
    match stores.mailbox(mailbox).remove_mailbox().await {
        Ok(()) | Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(directory.change(actor, RetainedMailbox::release(id)).await?)
}

/// Returns the changes that accompany a new account with the id, and thus the mailbox, of a removed
/// one. The rights granted to the old account are revoked, because the new account may belong to a
/// different person.
pub fn reattach_changes(directory: &Directory, id: AccountId, name: &str) -> Vec<Change> {
    let mut changes = vec![RetainedMailbox::release(id)];
    changes.extend(directory.revoke_grants(id));
    changes
        .push(Change::Audit(format!("assigned the retained mailbox of {name} to a new account")));
    changes
}

/// Registers the mailboxes that exist in the stores but not in the directory, as older releases
/// left them, and returns their number. An unavailable store does not prevent the others from being
/// scanned.
pub async fn find_orphans(directory: &Directory, stores: &Stores) -> Result<usize, RetentionError> {
    let (mut found, mut failure) = (0, None);
    for store in stores.all().into_iter().map(|store| StoreId(store.0)) {
        if directory.is_lost(store) {
            continue;
        }
        match find_orphans_in(directory, stores, store).await {
            Ok(number) => found += number,
            Err(error) => failure = Some(error),
        }
    }
    failure.map_or(Ok(found), Err)
}

async fn find_orphans_in(
    directory: &Directory,
    stores: &Stores,
    store: StoreId,
) -> Result<usize, RetentionError> {
    let group = posthouse_cluster::GroupId(store.0);
    let is_unknown = |id: &MailboxId| directory.store_of(AccountId(id.0)).is_none();
    let (mut after, mut found) = (MailboxId(Uuid::nil()), 0);
    loop {
        let ids = stores.in_store(group).mailboxes(after).await?;
        let Some(last) = ids.last() else { return Ok(found) };
        after = *last;
        for mailbox in ids
            .into_iter()
            .filter(|id| !id.is_archive() && !id.is_migration_state())
            .filter(is_unknown)
        {
            // Empty mailboxes are skipped. A new user's mailbox is created before the account, so
            // an empty one may belong to an account that is being created.
            match stores.in_store(group).mailbox(mailbox).quota().await {
                Ok(found) if found.usage.items > 0 => {}
                // A refusal means that the mailbox has left this store since it was listed.
                Ok(_) | Err(CallError::Refused(_)) => continue,
                Err(error) => return Err(error.into()),
            }
            let guess = RetainedMailboxReader::in_store(stores, mailbox, group)
                .guess_owner()
                .await
                .unwrap_or_default();
            let retained = RetainedMailbox { guess, ..RetainedMailbox::default() };
            let id = AccountId(mailbox.0);
            // Writing the audit entry brings this node's directory up to date, so the second check
            // below sees any account that was created in the meantime.
            let actor = || Actor::System("orphaned mailbox scan".into());
            let text =
                format!("store {} has a mailbox without a user: {}", store.0, retained.label(id));
            directory.change(actor(), Change::Audit(text)).await?;
            if is_unknown(&mailbox) {
                directory.change(actor(), retained.register_orphan(id, store)).await?;
                found += 1;
            }
        }
    }
}
