//! Removes a leaver into a retained mailbox, and restores what a returning user had.
//!
//! The synchronisation recognises the entry by the [`LeaverRemoval`], and creates the account under
//! its former id.

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, ChangeError, ChangeRefusedError,
    FormerEntry, LeaverRemoval, RetainedMailbox, Rights, SourceState,
};
use posthouse_retention::retained;

use super::record::{Record, commit};
use crate::{
    AccountError, AdminContext, aliases, removal::address_or_name, rights::effective_rights,
};

/// Returns the change that removes the account and keeps its record.
pub(super) async fn prepare(
    context: &AdminContext,
    account: &Account,
    mut record: Record,
) -> Result<Change, AccountError> {
    let directory = &context.directory;
    let AccountOrigin::Mapped { source, key, dn } = account.origin.clone() else {
        return Err(ChangeRefusedError::ConcurrentModification.into());
    };
    aliases::remove_external_forwards(context, account).await?;
    let listed = directory.entry_addresses(account);
    let extra = account.addresses.iter().filter(|address| !listed.contains(address));
    let mut groups = directory.memberships(account.id);
    groups.retain(|id| local_members(context, *id).is_some_and(|all| all.contains(&account.id)));
    record.departure.removal = Some(LeaverRemoval {
        entry: FormerEntry { source, key, dn },
        entry_existed: account.state.source_state() != Some(SourceState::Removed),
        addresses: extra.cloned().collect(),
        groups,
    });
    let entry =
        format!("started the removal of the leaver {}", address_or_name(directory, account));
    let removal = retained::removal_change(directory, account, effective_rights(context, account));
    Ok(Change::All(vec![record.save(vec![entry]), removal]))
}

/// Returns the members of a local, static group that confers no administrative rights.
fn local_members(context: &AdminContext, id: AccountId) -> Option<Vec<AccountId>> {
    let group = context.directory.account(id)?;
    let AccountKind::Group(info) = &group.kind else { return None };
    let is_plain = group.origin == AccountOrigin::Local
        && !context.directory.is_dynamic_group(id)
        && effective_rights(context, &group) == Rights::None;
    is_plain.then(|| info.members.clone())
}

/// Gives a returned user the former local groups, and the former addresses that are still free.
pub(super) async fn restore(
    context: &AdminContext,
    account: &Account,
    removal: &LeaverRemoval,
) -> Result<(), AccountError> {
    let (directory, id) = (&context.directory, account.id);
    let lacks_user = |group: &AccountId| {
        local_members(context, *group).is_some_and(|members| !members.contains(&id))
    };
    let rejoin = |group| Change::EditMembers { group, add: vec![id], remove: Vec::new() };
    let changes = removal.groups.iter().copied().filter(lacks_user).map(rejoin).collect();
    commit(context, changes).await?;
    for address in &removal.addresses {
        let Some(mut user) = directory.replicated_account(id) else { break };
        if user.addresses.contains(address) {
            continue;
        }
        user.addresses.push(address.clone());
        let guard = Change::IfUnchanged { account: id, changed: user.changed };
        match commit(context, vec![guard, Change::PutAccount(Box::new(user))]).await {
            Err(AccountError::Directory(ChangeError::Refused(refusal)))
                if refusal != ChangeRefusedError::ConcurrentModification =>
            {
                let name = address_or_name(directory, account);
                let entry = format!("could not give {address} back to {name}: {refusal}");
                commit(context, vec![Change::Audit(entry)]).await?;
            }
            result => result?,
        }
    }
    Ok(())
}

/// Deletes the record of an account that no longer exists, unless the synchronisation needs it.
pub(super) async fn forget_if_obsolete(
    context: &AdminContext,
    record: Record,
) -> Result<(), AccountError> {
    let directory = &context.directory;
    let is_needed = record.departure.removal.as_ref().is_some_and(|removal| {
        let FormerEntry { source, key, .. } = &removal.entry;
        directory.mapped_account(*source, key).is_none_or(|account| account.id == record.id)
            && (removal.entry_existed || directory.contains::<RetainedMailbox>(record.id))
    });
    if is_needed {
        return Ok(());
    }
    let entry = format!("ended the leaver policy for the deleted account {}", record.id.0);
    commit(context, vec![record.delete(entry)]).await
}
