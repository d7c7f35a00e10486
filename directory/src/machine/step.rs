//! The context, effects and errors of one command in the state machine.

use std::collections::BTreeSet;

use posthouse_cluster::{MachineError, Timestamp};
use rusqlite::Connection;

use crate::{AccountId, Actor, ChangeRefusal, Collision, Joined, Space};

/// The reason why a command handler failed.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The command is refused. Its effects are rolled back, and the refusal becomes the response.
    Refused(ChangeRefusal),
    /// The state machine cannot continue.
    Broken(MachineError),
}

pub(crate) type Res<T> = Result<T, Stop>;

impl From<ChangeRefusal> for Stop {
    fn from(refusal: ChangeRefusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<MachineError> for Stop {
    fn from(error: MachineError) -> Self {
        Self::Broken(error)
    }
}

impl From<rusqlite::Error> for Stop {
    fn from(error: rusqlite::Error) -> Self {
        Self::Broken(error.into())
    }
}

/// The objects that commands changed, from which the index is updated.
#[derive(Debug, Default)]
pub(crate) struct Effect {
    pub(crate) accounts: BTreeSet<AccountId>,
    pub(crate) domains: bool,
    pub(crate) configuration: bool,
    /// The mailbox moves that were changed or pruned.
    pub(crate) moves: BTreeSet<u128>,
    /// The ids assigned to a node that joined.
    pub(crate) joined: Option<Joined>,
    pub(crate) ephemerals: BTreeSet<(String, Vec<u8>)>,
    pub(crate) documents: BTreeSet<(Space, Vec<u8>)>,
    pub(crate) collisions: Vec<Collision>,
    /// Whether a name or address became free, so that degraded accounts should be retried.
    pub(crate) freed: bool,
    pub(crate) lines: Vec<String>,
}

impl Effect {
    /// Adds the effects of a later command.
    pub(crate) fn merge(&mut self, other: Self) {
        self.accounts.extend(other.accounts);
        self.ephemerals.extend(other.ephemerals);
        self.documents.extend(other.documents);
        self.domains |= other.domains;
        self.configuration |= other.configuration;
        self.moves.extend(other.moves);
    }
}

/// The state that is passed to a command handler.
pub(crate) struct Step<'a> {
    pub(crate) db: &'a Connection,
    /// The proposal's random id.
    pub(crate) proposal: u128,
    pub(crate) at: Timestamp,
    pub(crate) actor: &'a Actor,
    pub(crate) effect: &'a mut Effect,
}

impl Step<'_> {
    /// Adds an entry to the audit log.
    pub(crate) fn say(&mut self, text: impl Into<String>) {
        self.effect.lines.push(text.into());
    }
}
