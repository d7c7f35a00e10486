//! Retained mailboxes of removed users: retaining them, finding orphaned ones and erasing them.

mod names;
mod reading;

use posthouse_archive::Held;
use posthouse_directory::{
    Account, AccountId, Actor, Change, Directory, KeptMailbox, Rights, Space, StoreId,
};
use posthouse_store::{Export, Exported, MailboxId, Refusal, Request, Response, Stores, Usage};
use uuid::Uuid;

use crate::Error;
pub use names::{DeadEnd, Former};
pub use reading::{KeptFolder, KeptLetter, KeptLine, KeptLines, Opened};

/// Returns the change that removes an account and retains its mailbox. Below the required cluster
/// level, [`find_orphans`] discovers the mailbox later.
pub fn removal(directory: &Directory, account: &Account, rights: Rights) -> Change {
    if !directory.reaches(KeptMailbox::LEVEL) {
        return Change::RemoveAccount(account.id);
    }
    let mut addresses: Vec<String> = directory.address_of(account).into_iter().collect();
    for address in directory.addresses_of(account.id) {
        if !addresses.iter().any(|known| known.eq_ignore_ascii_case(&address)) {
            addresses.push(address);
        }
    }
    let kept = KeptMailbox {
        name: account.name.clone(),
        display_name: account.display_name.clone(),
        domain: Some(account.domain),
        addresses: addresses.iter().map(|address| address.to_lowercase()).collect(),
        rights,
        removed: Some(directory.environment().clock.now()),
        guess: String::new(),
    };
    kept.remove_user(account.id)
}

/// Fails if a mailbox is on hold. A hold blocks a transfer as well as erasure, because the transfer
/// target could delete the mail.
pub fn check_not_held(directory: &Directory, id: AccountId, name: &str) -> Result<(), Error> {
    match Held::of(directory, id).any() {
        true => Err(Error::Held(name.to_owned())),
        false => Ok(()),
    }
}

/// Fails if a mailbox is being transferred.
pub fn check_not_given(directory: &Directory, id: AccountId, name: &str) -> Result<(), Error> {
    directory.succession(id).map_or(Ok(()), |_| Err(Error::BeingGiven(name.to_owned())))
}

/// Returns the usage of a mailbox, or zero if it does not exist.
pub async fn usage(stores: &Stores, id: AccountId) -> Result<Usage, Error> {
    match stores.request(Request::Quota { mailbox: MailboxId(id.0) }).await? {
        Response::Quota { usage, .. } => Ok(usage),
        Response::Refused(Refusal::NoSuchMailbox(_)) => Ok(Usage::default()),
        other => Err(Error::of(other)),
    }
}

/// Permanently erases a retained mailbox. The directory entry is removed last, so after an
/// interruption the mailbox is still listed and can be erased again.
pub async fn erase(
    directory: &Directory,
    stores: &Stores,
    actor: Actor,
    id: AccountId,
) -> Result<(), Error> {
    let mailbox = MailboxId(id.0);
    let name = directory.kept_mailbox(id).ok_or(Refusal::NoSuchMailbox(mailbox))?.shown(id);
    check_not_held(directory, id, &name)?;
    // A lagging node cannot complete this write, so the following check does not use stale holds.
    directory
        .change(actor.clone(), Change::Audit(format!("erases the kept mailbox of {name}")))
        .await?;
    check_not_held(directory, id, &name)?;
    directory.kept_mailbox(id).ok_or(Refusal::NoSuchMailbox(mailbox))?;
    match stores.request(Request::RemoveMailbox { mailbox }).await? {
        Response::Done | Response::Refused(Refusal::NoSuchMailbox(_)) => {}
        other => return Err(Error::of(other)),
    }
    Ok(directory.change(actor, KeptMailbox::forget(id)).await?)
}

/// Returns the changes that accompany a new account with the id, and thus the mailbox, of a removed
/// one. Shares and delegations granted to the old account are revoked, because the new account may
/// belong to a different person.
pub fn revival(directory: &Directory, id: AccountId, name: &str) -> Vec<Change> {
    let mut changes = vec![KeptMailbox::forget(id)];
    for space in [Space::Share, Space::Deputy] {
        let keys = directory.documents(space, &[]).into_iter().map(|(key, _)| key);
        let given = keys.filter(|key| key.ends_with(id.0.as_bytes()));
        changes.extend(given.map(|key| Change::PutDocument { space, key, value: None }));
    }
    changes.push(Change::Audit(format!("gave the kept mailbox of {name} to a new account")));
    changes
}

/// Registers the mailboxes that exist in the stores but not in the directory, as older releases
/// left them, and returns their number. An unavailable store does not prevent the others from being
/// scanned.
pub async fn find(directory: &Directory, stores: &Stores) -> Result<usize, Error> {
    if stores.level() < KeptMailbox::LEVEL {
        return Ok(0);
    }
    let (mut found, mut failure) = (0, None);
    for store in stores.all().into_iter().map(|store| StoreId(store.0)) {
        if directory.is_lost(store) {
            continue;
        }
        match find_in(directory, stores, store).await {
            Ok(number) => found += number,
            Err(error) => failure = Some(error),
        }
    }
    failure.map_or(Ok(found), Err)
}

async fn find_in(directory: &Directory, stores: &Stores, store: StoreId) -> Result<usize, Error> {
    let group = posthouse_cluster::GroupId(store.0);
    let is_unknown = |id: &MailboxId| directory.store_of(AccountId(id.0)).is_none();
    let (mut after, mut found) = (MailboxId(Uuid::nil()), 0);
    loop {
        let ids =
            match stores.request_in(group, Request::Export(Export::Mailboxes { after })).await? {
                Response::Exported(Exported::Mailboxes(ids)) => ids,
                other => return Err(Error::of(other)),
            };
        let Some(last) = ids.last() else { return Ok(found) };
        after = *last;
        for mailbox in
            ids.into_iter().filter(|id| !id.is_archive() && !id.is_ledger()).filter(is_unknown)
        {
            // A new user's mailbox is created before the account, and is empty until the account
            // exists.
            match stores.request_in(group, Request::Quota { mailbox }).await? {
                Response::Quota { usage, .. } if usage.items > 0 => {}
                _ => continue,
            }
            let guess = Opened::in_store(stores, mailbox, group).guess().await.unwrap_or_default();
            let kept = KeptMailbox { guess, ..KeptMailbox::default() };
            let id = AccountId(mailbox.0);
            // After a write, this node is up to date with all accounts.
            let actor = || Actor::System("mailboxes without a user".into());
            let text =
                format!("store {} has a mailbox without a user: {}", store.0, kept.shown(id));
            directory.change(actor(), Change::Audit(text)).await?;
            if is_unknown(&mailbox) {
                directory.change(actor(), kept.found(id, store)).await?;
                found += 1;
            }
        }
    }
}
