//! Links accounts to other directory entries, merges accounts, and makes them local.
//!
//! A link hands a mailbox to whoever controls the entry, so all of this needs a full administrator.

mod candidates;
mod caveats;
mod dismissal;
mod former_entries;
mod local;
mod matches;
mod merge;
mod rule_values;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use posthouse_api_types::{LinkAccountView, LinkPair};
use posthouse_directory::{Account, AccountOrigin, Directory, Feature, Rights, SourceId};

pub use self::{
    candidates::Acquisition,
    dismissal::dismiss,
    former_entries::{Relink, former_entries},
    local::make_local,
    matches::{link_reconnected, matches, waiting_matches},
    merge::link,
};
use crate::{AccountError, AdminContext, account};

/// The accounts of a [`LinkPair`].
#[derive(Clone)]
struct Pair {
    keep: Arc<Account>,
    other: Arc<Account>,
    takes_entry: bool,
}

impl Pair {
    fn ids(&self) -> LinkPair {
        LinkPair { keep: self.keep.id.0, other: self.other.id.0, takes_entry: self.takes_entry }
    }
}

fn check_permitted(context: &AdminContext) -> Result<(), AccountError> {
    if context.caller.rights != Rights::Full || context.caller.domain_scope.is_some() {
        return Err(AccountError::forbidden("only a full administrator can link accounts"));
    }
    if !context.directory.supports(Feature::AccountLinks) {
        return Err(AccountError::conflict(
            crate::Conflict::Mapped,
            "accounts cannot be linked or made local until the cluster has been updated",
            "Update all nodes.",
        ));
    }
    Ok(())
}

/// Refuses an account whose block is not yet replicated, because that would be lost with its entry.
fn check_not_blocked(context: &AdminContext, account: &Account) -> Result<(), AccountError> {
    let blocks = context.auth.blocks().of(account.id);
    if blocks.iter().all(|block| block.disable_reason().is_none()) {
        return Ok(());
    }
    let name = account::qualified_name(&context.directory, account);
    let text = format!("{name} has a block that the cluster has not yet stored; try again later");
    Err(posthouse_directory::ChangeRefusedError::Invalid(text).into())
}

fn source_of(account: &Account) -> Option<SourceId> {
    match account.origin {
        AccountOrigin::Mapped { source, .. } => Some(source),
        AccountOrigin::Local => None,
    }
}

/// Returns whether a conflict has left the account without a name of its own.
fn has_placeholder_name(account: &Account) -> bool {
    account.name.contains('~')
}

/// Returns the name of a source, or `None` if it has been removed.
fn source_name(directory: &Directory, id: SourceId) -> Option<String> {
    directory.sources().iter().find(|source| source.id == id).map(|source| source.name.clone())
}

/// Returns whether two accounts were mapped from the same entry of the same directory.
fn is_same_entry(one: &Account, other: &Account) -> bool {
    match (&one.origin, &other.origin) {
        (
            AccountOrigin::Mapped { key, dn, .. },
            AccountOrigin::Mapped { key: other_key, dn: other_dn, .. },
        ) => key == other_key && posthouse_sources::plan::is_same_entry(key, dn, other_dn),
        _ => false,
    }
}

fn view(directory: &Directory, account: &Account) -> LinkAccountView {
    LinkAccountView {
        id: account.id.0,
        kind: account::kind_name(&account.kind).to_owned(),
        name: account::qualified_name(directory, account),
        display_name: account.display_name.clone(),
        mail: directory.address_of(account).unwrap_or_default(),
        connection: source_of(account)
            .and_then(|id| source_name(directory, id))
            .unwrap_or_default(),
        dn: match &account.origin {
            AccountOrigin::Mapped { dn, .. } => dn.clone(),
            AccountOrigin::Local => String::new(),
        },
        disabled_because: match account.state.is_in_use() {
            true => String::new(),
            false => account.state.reason().unwrap_or_default().to_owned(),
        },
    }
}
