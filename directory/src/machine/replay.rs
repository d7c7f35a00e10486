//! What only old data needs: the commands and results of earlier levels, and the migrations.
//!
//! A log entry must have the result that it had when it was committed, so nothing here may change.

mod audit_text;
mod duplicates;
mod first_bayes_model;
mod migrations;

use posthouse_cluster::binary;
use std::collections::BTreeSet;

pub(super) use audit_text::describe_changes;
pub(super) use first_bayes_model::FIRST_MODEL;
pub(super) use migrations::backfill;

use super::{
    ProposalResult,
    context::{CommandContext, CommandResult},
    metadata, rows,
};
use crate::{
    Account, AccountKind, ChangeOutcome, ChangeRefusedError, Collision, Feature, NodeInfo,
    NodeInfoV1,
    claim::{Claim, ClaimSpace, assigned_addresses, claims, is_mapped, mail_key},
    name,
};

/// The number of expired entries that each write purged before [`Rule::ExplicitPurge`].
const PURGED_PER_WRITE: usize = 256;

/// A rule of the state machine that old log entries predate. Every new entry has all of them.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rule {
    /// A new user is assigned to the least loaded store.
    StorePlacement,
    /// A sync preserves a local decision to disable, enable or hide an account.
    LocalOverrides,
    /// Writing an ephemeral entry purges no others.
    ExplicitPurge,
    /// The mailboxes of a lost store go to the stores in which a move left a copy.
    FallbackStores,
    /// Alias names may contain special characters.
    SpecialCharacters,
    /// User names are claimed separately from addresses.
    NameClaims,
    /// Rooms have a store.
    RoomStores,
    /// Stored addresses follow their accounts.
    AddressHistory,
    /// Accounts have a site.
    AccountSites,
    /// Stores keep their site.
    StoreSites,
    /// Audit entries have objects and values.
    AuditDetails,
    /// Training also updates the linear spam model.
    LinearModel,
}

impl Rule {
    /// Returns the cluster level that introduced the rule.
    pub(super) const fn level(self) -> u32 {
        match self {
            Self::StorePlacement => 2,
            Self::LocalOverrides => 5,
            Self::ExplicitPurge | Self::FallbackStores => 6,
            Self::SpecialCharacters => 7,
            Self::NameClaims => 8,
            Self::RoomStores => 10,
            Self::AddressHistory => 40,
            Self::AccountSites => 45,
            Self::StoreSites => 46,
            Self::AuditDetails => 52,
            Self::LinearModel => 67,
        }
    }
}

impl CommandContext<'_> {
    /// Returns true, unless the command is replayed from before `rule`.
    pub(super) fn has_rule(&self, rule: Rule) -> CommandResult<bool> {
        Ok(metadata::level(self.db)? >= rule.level())
    }

    /// Returns the claims of an account. Before [`Rule::NameClaims`], a name was an address.
    pub(super) fn wanted_claims(&self, account: &Account) -> CommandResult<BTreeSet<Claim>> {
        let mut wanted = claims(account, self.db);
        if matches!(account.kind, AccountKind::Alias(_))
            && !self.supports(Feature::AddressOwners)?
        {
            wanted.clear();
        }
        if self.has_rule(Rule::NameClaims)? {
            return Ok(wanted);
        }
        let as_address = |claim: Claim| match claim.space {
            ClaimSpace::UserName => Claim { space: ClaimSpace::Mail, ..claim },
            _ => claim,
        };
        Ok(wanted.into_iter().map(as_address).collect())
    }

    /// Checks a local edit before [`Feature::AddressOwners`], when aliases and local groups could
    /// have the address of a user.
    pub(super) fn check_old_implicit_addresses(
        &self,
        before: Option<&Account>,
        account: &Account,
    ) -> CommandResult<()> {
        let is_local_group = matches!(account.kind, AccountKind::Group(_)) && !is_mapped(account);
        if is_local_group || !self.has_rule(Rule::NameClaims)? {
            return Ok(());
        }
        let previous = before.map(|before| assigned_addresses(before, self.db)).unwrap_or_default();
        for address in assigned_addresses(account, self.db) {
            let claim = Claim { space: ClaimSpace::UserName, key: mail_key(address.0, &address.1) };
            let owner =
                if previous.contains(&address) { None } else { rows::claimant(self.db, &claim)? };
            if let Some(owner) = owner.filter(|owner| *owner != account.id) {
                return Err(self.conflict_error(account, &claim, owner)?.into());
            }
        }
        Ok(())
    }

    pub(super) fn check_old_alias_name(&self, account: &Account) -> CommandResult<()> {
        if !matches!(account.kind, AccountKind::Alias(_)) {
            return Ok(());
        }
        let folded = name::fold(account.name.trim());
        if (name::has_special_chars(&folded) && !self.has_rule(Rule::SpecialCharacters)?)
            || (!folded.is_ascii() && !self.supports(Feature::InternationalAliases)?)
        {
            return Err(ChangeRefusedError::BadName(account.name.clone()).into());
        }
        Ok(())
    }

    pub(super) fn purge_on_old_write(&mut self) -> CommandResult<()> {
        match self.has_rule(Rule::ExplicitPurge)? {
            true => Ok(()),
            false => self.purge_expired(self.at, PURGED_PER_WRITE),
        }
    }

    /// Applies [`crate::Change::PutNodeV1`].
    pub(super) fn put_node_v1(&mut self, old: NodeInfoV1) -> CommandResult<()> {
        let node = match rows::node(self.db, old.id)? {
            Some(before) => NodeInfo { host: old.host, site: old.site, ..before },
            None => NodeInfo::from(old),
        };
        self.put_node(node)
    }
}

/// Decodes the response to a proposal, in the current format or in that of level 1.
pub(crate) fn decode_response(bytes: &[u8]) -> Result<ProposalResult, binary::DecodeError> {
    postcard::from_bytes(bytes).or_else(|error| {
        let old: Result<Vec<Collision>, ChangeRefusedError> =
            postcard::from_bytes(bytes).map_err(|_| error)?;
        Ok(old.map(|collisions| ChangeOutcome { collisions, joined: None }))
    })
}
