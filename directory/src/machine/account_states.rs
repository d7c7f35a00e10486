//! Keeps the source's state and the local state of mapped accounts apart.

use serde::Deserialize;

use super::{
    context::{CommandContext, CommandResult},
    metadata, rows,
};
use crate::{
    Account, AccountState, AccountStates, DocumentSpace, LocalState, SourceKind, SourceSpec,
    SourceState, claim::is_mapped,
};

impl CommandContext<'_> {
    /// Returns the states of a stored account, or `None` if it has only [`Account::state`].
    pub(super) fn states_of(&self, account: &Account) -> CommandResult<Option<AccountStates>> {
        if !is_mapped(account) || metadata::level(self.db)? < AccountStates::LEVEL {
            return Ok(None);
        }
        Ok(Some(match self.load_document(account.id)? {
            Some(states) => states,
            None => AccountStates::decode(&account.state, &self.known_problems(account.id)?),
        }))
    }

    /// Stores the states of an account, and returns the state that results from them.
    pub(super) fn save_states(
        &mut self,
        account: &Account,
        states: &AccountStates,
    ) -> CommandResult<AccountState> {
        let document = Some(states).filter(|states| **states != AccountStates::default());
        if self.load_document::<AccountStates>(account.id)?.as_ref() != document {
            self.save_document(account.id, document)?;
        }
        Ok(states.combined())
    }

    /// Returns the state of an account after a local change has asked for `wanted`.
    pub(super) fn switch_state(
        &mut self,
        before: &Account,
        wanted: AccountState,
    ) -> CommandResult<AccountState> {
        let Some(mut states) = self.states_of(before)? else { return Ok(wanted) };
        let previous = states.local.clone();
        states.set(&wanted);
        let state = self.save_states(before, &states)?;
        // The account's own audit entry is missing if the source keeps it disabled.
        if state == before.state && states.local != previous {
            self.audit(match &states.local {
                LocalState::Enabled => format!("enabled {} locally", before.name),
                LocalState::Disabled(why) => format!("disabled {} locally ({why})", before.name),
            });
        }
        Ok(state)
    }

    /// Settles the accounts of removed sources, whose state in the source can never be read again.
    pub(super) fn migrate_disconnected_states(&mut self) -> CommandResult<()> {
        let sql = "select id from account where source is not null \
            and source not in (select id from source) order by id";
        for id in rows::query_ids(self.db, sql, [])? {
            let account = self.require_account(id)?;
            let states = self.states_of(&account)?;
            if let Some(mut states) = states.filter(|states| states.source == SourceState::Unknown)
            {
                states.report(SourceState::Disconnected);
                self.save_states(&account, &states)?;
            }
        }
        Ok(())
    }

    /// Restores the states that SCIM clients have sent, which a local decision could overwrite
    /// below [`AccountStates::LEVEL`]. Other sources are read again instead.
    pub(super) fn migrate_scim_states(&mut self) -> CommandResult<()> {
        let sources: Vec<SourceSpec> = rows::all(self.db, "source")?;
        for source in sources.iter().filter(|source| source.kind == SourceKind::Scim) {
            let sql = "select id from account where source = ? and kind = 1 order by id";
            for id in rows::query_ids(self.db, sql, [source.id.0.as_bytes()])? {
                let before = self.require_account(id)?;
                let Some(known) = self.states_of(&before)? else { continue };
                let text = rows::document(self.db, DocumentSpace::ScimResource, id.0.as_bytes())?;
                let states = AccountStates { source: scim_state(text.as_deref()), ..known.clone() };
                if states != known {
                    let state = self.save_states(&before, &states)?;
                    self.save_account(Some(&before), Account { state, ..before.clone() })?;
                }
            }
        }
        Ok(())
    }
}

/// Returns the state in the stored resource of a user. A deleted user has none.
fn scim_state(resource: Option<&str>) -> SourceState {
    #[derive(Deserialize)]
    struct Resource {
        attributes: Attributes,
    }
    #[derive(Deserialize)]
    struct Attributes {
        active: Option<bool>,
    }
    match resource.map(serde_json::from_str::<Resource>) {
        None => SourceState::Removed,
        Some(Ok(user)) if user.attributes.active == Some(false) => SourceState::Disabled,
        Some(Ok(_)) => SourceState::Enabled,
        Some(Err(_)) => SourceState::Unknown,
    }
}
