//! The context, effects and errors of one command in the state machine.

use std::collections::BTreeSet;

use posthouse_cluster::{MachineError, Timestamp};
use rusqlite::Connection;

use super::{metadata, references::AddressChanges};
use crate::{
    AccountId, Actor, AuditDraft, ChangeRefusedError, Collision, DocumentSpace, Feature, JoinedNode,
};

/// The reason why a command handler failed.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// The command is refused. Its effects are rolled back, and the refusal becomes the response.
    Refused(ChangeRefusedError),
    /// The state machine cannot continue.
    Fatal(MachineError),
}

pub(crate) type CommandResult<T> = Result<T, CommandError>;

impl From<ChangeRefusedError> for CommandError {
    fn from(refusal: ChangeRefusedError) -> Self {
        Self::Refused(refusal)
    }
}

impl From<MachineError> for CommandError {
    fn from(error: MachineError) -> Self {
        Self::Fatal(error)
    }
}

impl From<rusqlite::Error> for CommandError {
    fn from(error: rusqlite::Error) -> Self {
        Self::Fatal(error.into())
    }
}

/// The objects that commands changed, from which the index is updated.
#[derive(Debug, Default)]
pub(crate) struct CommandEffect {
    pub(crate) accounts: BTreeSet<AccountId>,
    pub(crate) domains: bool,
    pub(crate) configuration: bool,
    /// Whether a source's watermark changed. It does with every sync, so the subscribers, some of
    /// which examine all users when the configuration changes, are not told.
    pub(crate) watermark: bool,
    /// The mailbox moves that were changed or pruned.
    pub(crate) moves: BTreeSet<u128>,
    /// The ids assigned to a node that joined.
    pub(crate) joined: Option<JoinedNode>,
    pub(crate) ephemerals: BTreeSet<(String, Vec<u8>)>,
    pub(crate) documents: BTreeSet<(DocumentSpace, Vec<u8>)>,
    pub(crate) collisions: Vec<Collision>,
    /// Whether a name or address became free. If so, the degraded accounts (mapped accounts that
    /// were stored without a conflicting name or address) are retried.
    pub(crate) claims_released: bool,
    /// Whether something other than `accounts` and `ephemerals` differs from what was stored. Only
    /// the changes that [`crate::Change::IfAltered`] can follow maintain it.
    pub(crate) is_altered: bool,
    pub(crate) addresses: AddressChanges,
    pub(crate) events: super::events::EventNotes,
    pub(crate) audit_entries: Vec<AuditDraft>,
}

impl CommandEffect {
    /// Adds the effects of a later command.
    pub(crate) fn merge(&mut self, other: Self) {
        self.accounts.extend(other.accounts);
        self.ephemerals.extend(other.ephemerals);
        self.documents.extend(other.documents);
        self.domains |= other.domains;
        self.configuration |= other.configuration;
        self.watermark |= other.watermark;
        self.moves.extend(other.moves);
    }
}

/// The state that is passed to a command handler.
pub(crate) struct CommandContext<'a> {
    pub(crate) db: &'a Connection,
    /// The proposal's random id.
    pub(crate) proposal: u128,
    pub(crate) at: Timestamp,
    pub(crate) actor: &'a Actor,
    pub(crate) effect: &'a mut CommandEffect,
}

impl CommandContext<'_> {
    /// Returns whether the cluster had `feature` when the command was committed.
    pub(crate) fn supports(&self, feature: Feature) -> CommandResult<bool> {
        Ok(feature.is_enabled_at(metadata::level(self.db)?))
    }

    /// Adds an entry to the audit log.
    pub(crate) fn audit(&mut self, text: impl Into<String>) {
        self.effect.audit_entries.push(AuditDraft::note(text.into()));
    }
}
