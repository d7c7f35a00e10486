//! Derives from the [`Departure`] of a leaver which steps are in force.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use posthouse_cluster::Timestamp;
use uuid::Uuid;

use super::Index;
use crate::{
    AccountId, AccountOriginView, AccountStateView, AccountStates, AccountView, Departure,
    DepartureState, DocumentKey, DocumentSpace, LeaverStep, LeaverSteps, MailboxAccess, Presence,
    Share, ShareAccess, SourceState,
};

#[derive(Default)]
pub(super) struct DepartureIndex {
    /// The readable documents of [`DocumentSpace::Departure`].
    all: HashMap<AccountId, Departure>,
    /// Pairs of manager and leaver.
    managed: BTreeSet<(AccountId, AccountId)>,
}

impl Index {
    pub(super) fn set_departure(&mut self, key: &[u8], text: Option<&Arc<str>>) {
        let Some(id) = AccountId::decode(key) else { return };
        let new: Option<Departure> = text.and_then(|text| self.decode(key, text).ok());
        let DepartureIndex { all, managed } = &mut self.departures;
        if let Some(manager) = all.remove(&id).and_then(|old| old.manager) {
            managed.remove(&(manager, id));
        }
        if let Some(new) = new {
            managed.extend(new.manager.map(|manager| (manager, id)));
            all.insert(id, new);
        }
    }

    pub(crate) fn presence(&self, account: &AccountView<'_>, now: Timestamp) -> Presence {
        if account.origin == AccountOriginView::Local || !account.has_left(now) {
            return Presence::Present;
        }
        let states = self.get::<AccountStates>(account.id).ok().flatten().unwrap_or_else(|| {
            AccountStates::decode(&account.state.into(), self.collision_problems(account.id))
        });
        let has_expired = account.user().and_then(|user| user.expires).is_some_and(|at| at <= now);
        match states.source {
            SourceState::Disabled | SourceState::Removed => Presence::Left,
            SourceState::Enabled if has_expired => Presence::Left,
            SourceState::Enabled | SourceState::Shared | SourceState::Linked => Presence::Present,
            SourceState::NotSelected => Presence::Deselected,
            SourceState::Unknown | SourceState::Disconnected => Presence::Unknown,
        }
    }

    fn has_record(&self, space: DocumentSpace, account: AccountId) -> bool {
        self.document(space, account.0.as_bytes()).is_some()
    }

    pub(super) fn is_exempt_leaver(&self, account: AccountId) -> bool {
        self.has_record(DocumentSpace::LeaverExemption, account)
    }

    /// See [`crate::Directory::is_new_leaver`].
    pub(crate) fn is_new_leaver(&self, id: AccountId, now: Timestamp) -> bool {
        let has_left = |account: AccountView<'_>| {
            self.presence(&account, now) == Presence::Left
                && !account.state.is_disabled_by_conflict(self.collision_problems(id))
        };
        !self.has_record(DocumentSpace::Departure, id)
            && !self.is_exempt_leaver(id)
            && !self.is_without_mailbox(id)
            && self.view(id).is_some_and(has_left)
    }

    /// See [`crate::Directory::is_leaver_paused`]. An unreadable record may be a waiting one.
    pub(crate) fn is_leaver_paused(&self, account: &AccountView<'_>) -> bool {
        let is_waiting = match self.departures.all.get(&account.id) {
            Some(departure) => departure.state == DepartureState::Waiting,
            None => self.has_record(DocumentSpace::Departure, account.id),
        };
        is_waiting || account.state.source_state() == Some(SourceState::Disconnected)
    }

    /// Returns whether a step has started and still applies. This does not wait for the job to
    /// notice a return or a new policy.
    pub(crate) fn is_step_in_force(&self, id: AccountId, step: LeaverStep) -> bool {
        let departure = self.departures.all.get(&id).filter(|one| one.done.contains_key(&step));
        departure.is_some_and(|departure| {
            let Some(account) = self.view(id) else { return false };
            let policy = self.get::<LeaverSteps>(account.domain).ok().flatten();
            departure.removal.is_none()
                && self.presence(&account, departure.since) != Presence::Present
                && !self.is_exempt_leaver(id)
                && policy.is_some_and(|policy| departure.schedule(&policy).contains_key(&step))
        })
    }

    /// See [`crate::Directory::unconfirmed_departures`].
    pub(crate) fn unconfirmed_departures(
        &self,
        is_wanted: impl Fn(Timestamp) -> bool,
    ) -> Vec<AccountId> {
        let found = self.departures.all.iter().filter(|(id, departure)| {
            let is_away =
                |view: AccountView<'_>| self.presence(&view, departure.since) != Presence::Present;
            matches!(departure.state, DepartureState::Started | DepartureState::Waiting)
                && is_wanted(departure.since)
                && self.view(**id).is_some_and(is_away)
        });
        found.map(|(id, _)| *id).collect()
    }

    pub(crate) fn leavers_with_step(&self, step: LeaverStep) -> Vec<AccountId> {
        let all = self.departures.all.keys().copied();
        all.filter(|id| self.is_step_in_force(*id, step)).collect()
    }

    /// See [`crate::Directory::leaver_manager`]. Whoever can edit an entry chooses its manager, who
    /// must therefore reach neither another domain nor the mail of a higher administrator.
    pub(crate) fn leaver_manager(&self, id: AccountId, now: Timestamp) -> Option<AccountId> {
        let departure = self.departures.all.get(&id);
        let manager = match departure {
            Some(departure) => departure.manager,
            None => self.source_attributes(id)?.manager,
        };
        let (leaver, manager) = (self.view(id)?, self.view(manager?)?);
        let rights = self.rights(manager.id);
        let is_eligible = manager.id != id
            && manager.domain == leaver.domain
            && manager.user().is_some()
            && matches!(manager.state, AccountStateView::Enabled | AccountStateView::LinkedMailbox)
            && !manager.has_left(now)
            && !self.is_without_mailbox(manager.id)
            && rights.includes(self.rights(id))
            && departure.is_none_or(|departure| rights.includes(departure.rights));
        is_eligible.then_some(manager.id)
    }

    fn has_manager_access(&self, user: AccountId, leaver: AccountId) -> bool {
        // An expired manager cannot sign in, so the time need not be the present one.
        self.departures.all.get(&leaver).is_some_and(|departure| {
            departure.manager == Some(user)
                && self.is_step_in_force(leaver, LeaverStep::ManagerAccess)
                && self.leaver_manager(leaver, departure.since).is_some()
        })
    }

    /// Returns whether a permission to see the private items of `owner` is suspended. It would
    /// otherwise extend to all the folders that the manager has gained.
    pub(crate) fn hides_private_items(&self, user: AccountId, owner: AccountId) -> bool {
        self.is_step_in_force(owner, LeaverStep::EndShares) || self.has_manager_access(user, owner)
    }

    /// Drops the suspended shares from the mailboxes that `user` can open, and adds those of the
    /// leavers whose manager the user is.
    pub(super) fn apply_departures(
        &self,
        (user, only): (AccountId, Option<AccountId>),
        found: &mut BTreeMap<AccountId, MailboxAccess>,
    ) {
        found.retain(|owner, _| !self.is_step_in_force(*owner, LeaverStep::EndShares));
        let first = only.unwrap_or(AccountId(Uuid::nil()));
        let last = only.unwrap_or(AccountId(Uuid::max()));
        for &(_, owner) in self.departures.managed.range((user, first)..=(user, last)) {
            if self.has_manager_access(user, owner) {
                let new = || MailboxAccess { owner, ..MailboxAccess::default() };
                found.entry(owner).or_insert_with(new).grant(Share::ALL, ShareAccess::Read);
            }
        }
    }
}
