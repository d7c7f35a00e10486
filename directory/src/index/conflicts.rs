//! Describes the name and address conflicts of synchronised accounts for administrators.

use super::Index;
use crate::{
    AccountId, AccountKindView, AccountOriginView, AccountState, AccountView, Collision, DomainId,
    SourceId, SourceState, name,
};

const INVALID_NAME_REMEDY: &str = "In the directory, give the user an address in a hosted domain, \
    or a login name of ASCII letters and digits.";
const TAKEN_REMEDY: &str = "If both accounts stand for the same person or group, link them under \
    Accounts › Account matches, or with posthouse user link. Otherwise, correct the entry in the \
    directory, or rename or delete the other account.";
const ADDRESS_REMEDY: &str = "Correct the entry in the directory, or take the address from the other \
    account. If both stand for the same person, link them under Accounts › Account matches.";
const OUTRANKED_REMEDY: &str = "Remove the address from one of the entries in the directory.";

/// A current difference between a synchronised account and its entry in the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncConflict {
    pub account: AccountId,
    pub source: SourceId,
    /// Whether the source itself decides the conflict, because it gives another entry a stronger
    /// claim. Mail is then delivered as the source specifies.
    pub decided_by_source: bool,
    /// What the account lacks, and why.
    pub message: String,
    /// How an administrator resolves the conflict.
    pub remedy: String,
}

impl Index {
    /// See [`crate::Directory::conflicts`].
    pub(crate) fn conflicts(&self, source: SourceId) -> Vec<SyncConflict> {
        let ids = self.by_source.get(&source).into_iter().flatten();
        let mut all: Vec<_> = ids.flat_map(|id| self.conflicts_of(*id)).collect();
        all.sort_by_key(|conflict| conflict.decided_by_source);
        all
    }

    /// See [`crate::Directory::conflicts_of`].
    pub(crate) fn conflicts_of(&self, id: AccountId) -> Vec<SyncConflict> {
        let collided = self.collision(id).and_then(|collision| self.describe_collision(collision));
        collided.into_iter().chain(self.describe_outranked(id)).collect()
    }

    pub(crate) fn collision(&self, id: AccountId) -> Option<&Collision> {
        let collisions = &self.configuration.collisions;
        collisions.get(collisions.binary_search_by_key(&id, |collision| collision.account).ok()?)
    }

    /// Returns [`Collision::problems`] of an account, if it has any.
    pub(crate) fn collision_problems(&self, id: AccountId) -> &[String] {
        self.collision(id).map_or(&[], |collision| &collision.problems)
    }

    /// See [`crate::Directory::login_conflict`].
    pub(crate) fn login_conflict(&self, id: AccountId) -> Option<SyncConflict> {
        let account = self.view(id)?;
        let is_relevant = |collision: &&Collision| {
            let holder = || self.former_user_named(account.domain, &collision.name);
            collision.account == id || holder().is_some_and(|holder| holder.id == id)
        };
        let collisions = self.configuration.collisions.iter();
        collisions.filter(is_relevant).find_map(|collision| self.describe_collision(collision))
    }

    /// Returns `None` for an account that is disabled for another reason, because its conflict
    /// affects nobody.
    fn describe_collision(&self, collision: &Collision) -> Option<SyncConflict> {
        let account = self.view(collision.account)?;
        let AccountOriginView::Mapped { source, .. } = account.origin else { return None };
        let is_blocked = account.state.is_disabled_by_conflict(&collision.problems);
        if !is_blocked && !AccountState::from(account.state).is_in_use() {
            return None;
        }
        let name = &collision.name;
        let mut message = match is_blocked {
            true => format!("{name} is disabled as {} because of a conflict", account.name),
            false => format!("{name} has a conflict"),
        };
        // A name that is also listed as an address conflicts twice.
        let mut problems = collision.problems.clone();
        problems.dedup();
        message += &format!(": {}", problems.join("; "));
        let is_user = matches!(account.kind, AccountKindView::User(_));
        let remedy = match self.former_user_named(account.domain, name).filter(|_| is_user) {
            Some(former) => former_user_remedy(&former),
            None if is_user && name::local(name).is_none() => INVALID_NAME_REMEDY.to_owned(),
            None if is_blocked => TAKEN_REMEDY.to_owned(),
            None => ADDRESS_REMEDY.to_owned(),
        };
        Some(SyncConflict {
            account: account.id,
            source,
            decided_by_source: false,
            message,
            remedy,
        })
    }

    fn describe_outranked(&self, id: AccountId) -> Option<SyncConflict> {
        let addresses = &self.source_attributes.get(&id)?.outranked;
        if addresses.is_empty() {
            return None;
        }
        let account = self.view(id).filter(|one| AccountState::from(one.state).is_in_use())?;
        let AccountOriginView::Mapped { source, .. } = account.origin else { return None };
        let describe = |address: &String| {
            let owners = self.entries_by_addresses(std::slice::from_ref(address));
            let owner = owners.first().map_or("another entry", |owner| owner.name_and_id().0);
            format!("the directory assigns {address} to {owner}")
        };
        let problems: Vec<String> = addresses.iter().map(describe).collect();
        Some(SyncConflict {
            account: id,
            source,
            decided_by_source: true,
            message: format!("{} has a conflict: {}", account.name, problems.join("; ")),
            remedy: OUTRANKED_REMEDY.to_owned(),
        })
    }

    /// Returns the user with this name if the user has been removed from the source.
    fn former_user_named(&self, domain: DomainId, name: &str) -> Option<AccountView<'_>> {
        let user = self.user_by_name(domain, name)?;
        // The reason of a local user is free text.
        let is_mapped = user.origin != AccountOriginView::Local;
        (is_mapped && user.state.source_state() == Some(SourceState::Removed)).then_some(user)
    }
}

fn former_user_remedy(former: &AccountView<'_>) -> String {
    // The command must not use `name@domain`, which can be the address of another account.
    let address = Some(former.primary_address()).filter(|address| !address.is_empty());
    let former = address.unwrap_or(former.name);
    format!(
        "The name belongs to the account of a user who was removed from the directory. Decide under \
         Accounts › Account matches. The same person gets the mailbox back with posthouse user link \
         {former}. Another person gets the name with posthouse user dismiss-match {former}, or after \
         posthouse user remove {former}."
    )
}
