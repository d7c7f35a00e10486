//! The steps that follow when a directory disables or removes a user (decision 65).
//!
//! A job records each [`Departure`] and starts its steps. Access, routing and the reply are derived
//! from that record when they are used, so they end as soon as the user is back.

use std::{collections::BTreeMap, time::Duration};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    AccountId, Directory, Document, DocumentSpace, DomainId, Feature, FormerEntry, Rights,
    UnreadableDocument,
};

/// A step of the leaver policy. Steps that are due together run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaverStep {
    /// Senders receive an automatic reply.
    Reply,
    /// The manager can read the mailbox, except for private items.
    ManagerAccess,
    /// The manager receives a copy of new mail.
    ManagerForward,
    /// The user's shares and published calendars have no effect.
    EndShares,
    /// New mail is rejected.
    Reject,
    /// The future meetings that the user organises are cancelled.
    CancelMeetings,
    /// The account is wiped from the user's devices.
    WipeDevices,
    /// The account is removed, and its mailbox is retained.
    Remove,
}

impl LeaverStep {
    /// The steps whose effect does not end by itself.
    pub const LASTING: [Self; 3] = [Self::CancelMeetings, Self::WipeDevices, Self::Remove];

    pub fn is_lasting(self) -> bool {
        Self::LASTING.contains(&self)
    }
}

/// Steps, each with the number of days from the departure until it starts.
pub type LeaverSchedule = BTreeMap<LeaverStep, u16>;

/// The steps for the leavers of a domain. By default there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LeaverSteps {
    pub days: LeaverSchedule,
    /// The template of the automatic reply. If it is empty, the standard text is sent.
    pub reply_text: String,
}

impl Document for LeaverSteps {
    const SPACE: DocumentSpace = DocumentSpace::LeaverSteps;
    type Key = DomainId;
}

/// Marks a user to whom neither the steps nor the domain's action for mail apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaverExemption {
    pub since: Timestamp,
}

impl Document for LeaverExemption {
    const SPACE: DocumentSpace = DocumentSpace::LeaverExemption;
    type Key = AccountId;
}

/// How a departure was classified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DepartureState {
    /// The steps have started without a confirmation.
    Started,
    /// It is part of a mass change. Until it is confirmed, the mail stays in the mailbox.
    Waiting,
    /// An administrator has confirmed it.
    Confirmed,
    /// The user had left long before it was recorded.
    Earlier,
    /// The account was disabled when it was created, so nobody has left.
    NeverActive,
}

/// The record of a user who has left. It outlives a removal by [`LeaverStep::Remove`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    /// When it was recorded. All periods count from this time.
    pub since: Timestamp,
    pub state: DepartureState,
    /// The last manager that the entry has named.
    pub manager: Option<AccountId>,
    /// The user's rights at the departure, because leaver scripts clear the groups.
    pub rights: Rights,
    /// The steps that applied at the departure, or have been confirmed since.
    pub agreed: LeaverSchedule,
    /// The steps that have started, each with its time.
    pub done: BTreeMap<LeaverStep, Timestamp>,
    pub removal: Option<LeaverRemoval>,
}

impl Document for Departure {
    const SPACE: DocumentSpace = DocumentSpace::Departure;
    type Key = AccountId;
}

/// What is needed to recognise and restore a removed leaver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaverRemoval {
    pub entry: FormerEntry,
    /// Whether the directory still had the entry.
    pub entry_existed: bool,
    /// The addresses that the entry did not list.
    pub addresses: Vec<String>,
    /// The local groups of which the user was a direct member.
    pub groups: Vec<AccountId>,
}

impl Departure {
    /// Returns the steps that apply. A policy can drop or postpone a step, but adding or advancing
    /// one needs a confirmation.
    pub fn schedule(&self, policy: &LeaverSteps) -> LeaverSchedule {
        let later =
            |(step, days): (&LeaverStep, &u16)| Some((*step, *days.max(policy.days.get(step)?)));
        self.agreed.iter().filter_map(later).collect()
    }

    /// Returns the period for a number of days in a [`LeaverSchedule`].
    pub fn period(days: u16) -> Duration {
        Duration::from_hours(24 * u64::from(days))
    }
}

/// What the directory says about a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// The entry is in use, or the account is local.
    Present,
    /// The entry is disabled, expired or deleted.
    Left,
    /// The entry is no longer selected. That neither starts nor ends a departure.
    Deselected,
    /// The connection has been removed, or the entry has not been read yet.
    Unknown,
}

impl Directory {
    pub fn leaver_steps(&self, domain: DomainId) -> Result<LeaverSteps, UnreadableDocument> {
        Ok(self.get(domain)?.unwrap_or_default())
    }

    /// Returns the presence of an account at `now`, or `None` if it does not exist.
    pub fn presence(&self, account: AccountId, now: Timestamp) -> Option<Presence> {
        self.read(|index| Some(index.presence(&index.view(account)?, now)))
    }

    /// Returns whether a user has left by `now`, and the [`Departure`] is yet to be recorded.
    pub fn is_new_leaver(&self, account: AccountId, now: Timestamp) -> bool {
        self.supports(Feature::LeaverSteps) && self.read(|index| index.is_new_leaver(account, now))
    }

    /// Returns whether the action for a leaver's mail is suspended, because the departure is part of
    /// an unconfirmed mass change or the connection has been removed.
    pub fn is_leaver_paused(&self, account: AccountId) -> bool {
        self.read(|index| index.view(account).is_some_and(|view| index.is_leaver_paused(&view)))
    }

    /// Returns whether nothing may be done automatically because an account is disabled or expired.
    pub fn defers_leaver_actions(&self, account: AccountId) -> bool {
        self.is_leaver_paused(account)
            || self.contains::<LeaverExemption>(account)
            || self.is_new_leaver(account, self.environment().clock.now())
    }

    /// Returns the started and waiting departures whose [`Departure::since`] passes a test.
    pub fn unconfirmed_departures(&self, is_wanted: impl Fn(Timestamp) -> bool) -> Vec<AccountId> {
        self.read(|index| index.unconfirmed_departures(is_wanted))
    }

    pub fn is_leaver_step_in_force(&self, account: AccountId, step: LeaverStep) -> bool {
        self.read(|index| index.is_step_in_force(account, step))
    }

    /// Returns the leavers for whom a step is in force.
    pub fn leavers_with_step(&self, step: LeaverStep) -> Vec<AccountId> {
        self.read(|index| index.leavers_with_step(step))
    }

    /// Returns what happens to the new mail of a user who has left, or `None` if the account does
    /// not exist or a policy is unreadable.
    pub fn leaver_action(&self, account: AccountId) -> Option<crate::LeaverAction> {
        let now = self.environment().clock.now();
        self.read(|index| index.leaver_action(&index.view(account)?, now).ok())
    }

    /// Returns the manager who may stand in for a user, whether or not that user has left.
    pub fn leaver_manager(&self, account: AccountId) -> Option<AccountId> {
        let now = self.environment().clock.now();
        self.read(|index| index.leaver_manager(account, now))
    }
}
