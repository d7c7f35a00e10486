//! The migrations that run when the cluster level rises.

use posthouse_cluster::MachineError;
use rusqlite::{Connection, params};
use serde::Deserialize;

use super::Rule;
use crate::{
    Account, AccountStates, AddressHistory, CopiedShares, DocumentSpace, Feature, FormerDomainName,
    FormerOwner, RetainedMailbox, SourceKind, SourceSpec, SourceState,
    claim::{
        ClaimSpace, DomainLookup, ParsedAddress, assigned_addresses, implicit_address, mail_key,
        name_address, parse_address,
    },
    machine::{
        context::{CommandContext, CommandResult},
        mailboxes,
        metadata::{self, MetadataKey},
        references::owners,
        rows,
    },
    settings::stored,
};

impl CommandContext<'_> {
    /// Migrates the data of the level `from` to the level that has just been stored.
    pub(in crate::machine) fn migrate_from(&mut self, from: u32) -> CommandResult<()> {
        let to = metadata::level(self.db)?;
        let gains_rule = |rule: Rule| from < rule.level() && to >= rule.level();
        let gains = |feature: Feature| !feature.is_enabled_at(from) && feature.is_enabled_at(to);
        if gains_rule(Rule::NameClaims) {
            self.migrate_name_claims()?;
        }
        if gains_rule(Rule::AddressHistory) {
            self.migrate_address_history()?;
        }
        if gains(Feature::AccountStates) {
            self.migrate_scim_states()?;
            self.migrate_disconnected_states()?;
        }
        if gains(Feature::UniqueNames) {
            // Aliases have no claims yet, so removing one releases no address.
            self.merge_duplicates()?;
        }
        if gains(Feature::AddressOwners) {
            self.migrate_alias_claims()?;
            self.migrate_former_domain_names()?;
        }
        if gains(Feature::InheritedShares) {
            self.mark_copied_shares()?;
        }
        if gains(Feature::SettingDefaults) {
            self.migrate_setting_defaults()?;
        }
        if gains(Feature::SingleBayesModel) {
            self.delete_first_bayes_model()?;
        }
        Ok(())
    }

    /// Migrates the claims so that user names are claimed separately from addresses. The migration
    /// must never be refused, so it does not check the other claims, which may conflict if they
    /// were stored before the domains last changed.
    fn migrate_name_claims(&mut self) -> CommandResult<()> {
        for id in rows::query_ids(self.db, "select id from account where kind = 1 order by id", [])?
        {
            let Some(account) = rows::account(self.db, id)? else { continue };
            let Some((domain, local)) = name_address(&account) else { continue };
            let key = mail_key(domain, &local);
            if implicit_address(&account, &assigned_addresses(&account, self.db)).is_some() {
                let sql = "delete from claim where space = ? and key = ? and account = ?";
                self.db.prepare_cached(sql)?.execute(params![
                    ClaimSpace::Mail as u8,
                    key,
                    id.0.as_bytes()
                ])?;
                self.effect.claims_released = true;
            }
            let sql = "insert or ignore into claim (space, key, account) values (?, ?, ?)";
            self.db.prepare_cached(sql)?.execute(params![
                ClaimSpace::UserName as u8,
                key,
                id.0.as_bytes()
            ])?;
        }
        Ok(())
    }

    /// Starts the history with the unused addresses of retained mailboxes. They are the only record
    /// of the users who were removed before [`Rule::AddressHistory`].
    fn migrate_address_history(&mut self) -> CommandResult<()> {
        let mut retained = self.load_documents::<RetainedMailbox>()?;
        // The most recent owner of an address is written last.
        retained.sort_by_key(|(_, mailbox)| mailbox.removed);
        for (account, mailbox) in retained {
            let Some((own, released)) = mailbox.domain.zip(mailbox.removed) else { continue };
            let former = FormerOwner { account, released, reused: None };
            let history = AddressHistory { owners: vec![former] };
            for address in &mailbox.addresses {
                if let Some(ParsedAddress::Local(domain, local)) =
                    parse_address(address, own, self.db)
                    && owners(self.db, &mail_key(domain, &local))?.is_empty()
                {
                    let key = mail_key(domain, &local);
                    self.index_lost_address(account, &key)?;
                    self.save_document(key, Some(&history))?;
                }
            }
        }
        Ok(())
    }

    /// Gives each alias its claim, even if another account has the address.
    fn migrate_alias_claims(&mut self) -> CommandResult<()> {
        for alias in rows::aliases(self.db)? {
            for claim in self.wanted_claims(&alias)?.difference(&self.claims_of(alias.id)?) {
                self.insert_claim(alias.id, claim)?;
            }
        }
        Ok(())
    }

    /// Updates the addresses that were left behind when a domain was renamed or lost an alias.
    fn migrate_former_domain_names(&mut self) -> CommandResult<()> {
        let mut renames = self.domain_renames()?;
        for (name, record) in self.load_documents::<FormerDomainName>()? {
            if self.db.domain_by_name(&name).is_none() {
                renames.0.extend(rows::domain(self.db, record.domain)?.map(|one| (name, one.name)));
            }
        }
        self.follow_renames(&renames)
    }

    /// Settles the accounts of removed sources, whose state in the source can never be read again.
    fn migrate_disconnected_states(&mut self) -> CommandResult<()> {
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
    /// before [`Feature::AccountStates`]. Other sources are read again instead.
    fn migrate_scim_states(&mut self) -> CommandResult<()> {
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

    /// Marks the owners of shares. Only their stores know which of the folders are subfolders.
    fn mark_copied_shares(&mut self) -> CommandResult<()> {
        let sql = "select distinct substr(key, 1, 16) from document \
            where space = ? and length(key) = 40 and substr(key, 1, 16) in (select id from account) \
            order by 1";
        for owner in rows::query_ids(self.db, sql, [DocumentSpace::Share.key()])? {
            self.save_document(owner, Some(&CopiedShares {}))?;
        }
        Ok(())
    }

    /// Stores the former defaults that an existing installation still uses.
    fn migrate_setting_defaults(&self) -> CommandResult<()> {
        let sql = "insert or ignore into setting (name, value) \
                   select ?, ? where exists (select 1 from domain)";
        for (name, value) in stored::FORMER_DEFAULTS {
            self.db.execute(sql, [name, value])?;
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

/// Populates the mailbox tables of a database that predates them. This happens only once.
pub(in crate::machine) fn backfill(db: &mut Connection) -> Result<(), MachineError> {
    if metadata::get(db, MetadataKey::MailboxesBackfilled)?.is_some() {
        return Ok(());
    }
    let transaction = db.transaction()?;
    let users =
        rows::query_ids(&transaction, "select id from account where kind = 1 order by id", [])?;
    for id in users {
        if let Some(account) = rows::account(&transaction, id)? {
            mailboxes::record(&transaction, &account)?;
        }
    }
    metadata::put(&transaction, MetadataKey::MailboxesBackfilled, 1)?;
    Ok(transaction.commit()?)
}
