//! Merges accounts, links them to other directory entries, and makes them local.

mod id_references;

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::params;

use super::{
    addressing,
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    references::owners,
    rows,
};
use crate::{
    Account, AccountId, AccountKind, AccountMerge, AccountOrigin, AccountState, AccountStates,
    Addressing, ChangeRefusedError, DocumentSpace, FallbackPrimary, FormerEntry, HostedAddress,
    LocalState, LostAddresses, MergedAccount, SourceState,
    claim::{is_mapped, listed_addresses, local_addresses, name_address},
};

/// The documents that describe a directory entry, and therefore go with it.
const ENTRY_SPACES: [DocumentSpace; 2] =
    [DocumentSpace::SourceAttributes, DocumentSpace::ScimResource];

fn invalid(text: impl Into<String>) -> ChangeRefusedError {
    ChangeRefusedError::Invalid(text.into())
}

impl CommandContext<'_> {
    /// Applies [`crate::Change::Merge`].
    pub(super) fn merge(&mut self, pairs: &[AccountMerge]) -> CommandResult<()> {
        let ids: BTreeSet<_> = pairs.iter().flat_map(|pair| [pair.keep, pair.twin]).collect();
        if ids.len() < 2 * pairs.len() {
            return Err(invalid("an account can be merged only once in one step").into());
        }
        let successors: BTreeMap<_, _> = pairs.iter().map(|pair| (pair.twin, pair.keep)).collect();
        self.replace_ids(&successors)?;
        pairs.iter().try_for_each(|pair| self.merge_pair(*pair))
    }

    fn merge_pair(&mut self, pair: AccountMerge) -> CommandResult<()> {
        let (keep, twin) = (self.require_account(pair.keep)?, self.require_account(pair.twin)?);
        self.check_merge(&keep, &twin, pair.takes_entry)?;
        let names = [qualified_name(self.db, &twin)?, qualified_name(self.db, &keep)?];
        self.inherit_history(&twin, keep.id)?;
        match pair.takes_entry {
            true => self.take_entry(&keep, &twin)?,
            false => self.take_addresses(&keep, &twin)?,
        }
        self.effect.addresses.merge(twin.id, keep.id);
        self.audit(match (&twin.origin, pair.takes_entry) {
            (AccountOrigin::Mapped { dn, .. }, true) => {
                format!("linked {} to the directory entry {dn}, in place of {}", names[1], names[0])
            }
            _ => format!("merged {} into {}", names[0], names[1]),
        });
        Ok(())
    }

    fn check_merge(&self, keep: &Account, twin: &Account, takes_entry: bool) -> CommandResult<()> {
        let is_same_kind = std::mem::discriminant(&keep.kind) == std::mem::discriminant(&twin.kind);
        let is_contact = matches!(twin.kind, AccountKind::Contact(_));
        let problem =
            if matches!(keep.kind, AccountKind::Alias(_)) || keep.is_public() || twin.is_public() {
                "aliases and public folders cannot be merged"
            } else if !is_same_kind && (takes_entry || !is_contact) {
                "only accounts of the same type can be merged"
            } else if takes_entry && !is_mapped(twin) {
                "the other account has no directory entry"
            } else if twin.user().is_some()
                && !self.has_document(DocumentSpace::RetainedMailbox, twin.id.0.as_bytes())?
            {
                "the mailbox of a merged user must be retained"
            } else {
                return Ok(());
            };
        Err(invalid(problem).into())
    }

    /// Passes on the former entries and former addresses of `twin`, and records its successor.
    fn inherit_history(&mut self, twin: &Account, keep: AccountId) -> CommandResult<()> {
        for key in self.document_keys(DocumentSpace::FormerEntry, twin.id.0.as_bytes())? {
            let text = rows::document(self.db, DocumentSpace::FormerEntry, &key)?;
            let key = [keep.0.as_bytes(), key.get(16..).unwrap_or_default()].concat();
            self.write_document(DocumentSpace::FormerEntry, key, text)?;
        }
        for key in self.load_document::<LostAddresses>(twin.id)?.unwrap_or_default().keys {
            self.index_lost_address(keep, &key)?;
        }
        self.save_document(twin.id, Some(&MergedAccount { into: keep }))
    }

    fn record_former_entry(&mut self, id: AccountId, origin: &AccountOrigin) -> CommandResult<()> {
        let Some(entry) = FormerEntry::of(origin) else { return Ok(()) };
        self.save_document(FormerEntry::document_key(id, &entry.key), Some(&entry))
    }

    /// Returns the addresses at which only this account receives mail, in their stored order.
    fn own_addresses(&self, account: &Account) -> CommandResult<Vec<HostedAddress>> {
        let mut own = Vec::new();
        let listed = listed_addresses(account, self.db).into_iter();
        for address in listed.chain(name_address(account)).map(HostedAddress::from) {
            let key = address.key();
            if !own.contains(&address)
                && owners(self.db, &key)? == [account.id]
                && self.assignee(&key, account.id)?.is_none()
            {
                own.push(address);
            }
        }
        Ok(own)
    }

    /// Removes `twin`, and gives its addresses to `keep`.
    fn take_addresses(&mut self, keep: &Account, twin: &Account) -> CommandResult<()> {
        let mut gained = Vec::new();
        for address in self.own_addresses(twin)? {
            gained.push(self.full_address(&address)?);
        }
        self.record_former_entry(keep.id, &twin.origin)?;
        self.remove_account(twin.id)?;
        let mut account = keep.clone();
        if is_mapped(keep) {
            let extra = [rows::extra_addresses(self.db, keep.id)?, gained.clone()].concat();
            rows::put_extra_addresses(self.db, keep.id, &extra)?;
        } else if account.addresses.is_empty() && !gained.is_empty() {
            account.addresses.extend(name_address(keep).map(|(_, name)| name));
        }
        account.addresses.extend(gained);
        self.write_account(Some(keep), account)
    }

    /// Removes `twin`, and links `keep` to its directory entry.
    fn take_entry(&mut self, keep: &Account, twin: &Account) -> CommandResult<()> {
        let entry = Account { id: keep.id, ..self.entry_of(twin)? };
        let states = self.linked_states(keep, twin)?;
        let mut extra = self.qualified(&rows::extra_addresses(self.db, twin.id)?, twin.domain)?;
        if self.link_addressing(keep, twin, &entry)? {
            extra.extend(name_address(twin).map(|_| qualified_name(self.db, twin)).transpose()?);
        }
        let mut linked = Account { origin: twin.origin.clone(), ..keep.clone() };
        // A local user lists the name only to make it primary. The address belongs to the name.
        if !is_mapped(keep) && keep.user().is_some() {
            linked.addresses.retain(|address| *address != keep.name);
        }
        extra.extend(linked.addresses.iter().cloned());
        self.record_former_entry(keep.id, &keep.origin)?;
        if let Some(taken) = FormerEntry::of(&twin.origin) {
            self.save_document::<FormerEntry>(
                FormerEntry::document_key(keep.id, &taken.key),
                None,
            )?;
        }
        self.move_entry_data(twin.id, keep.id)?;
        self.remove_account(twin.id)?;

        linked.published &= twin.published;
        linked.state = self.save_states(&linked, &states)?;
        if let Some((person, entry_person)) = linked.person_mut().zip(twin.person()) {
            person.clone_from(entry_person);
        }
        if let AccountKind::User(user) = &mut linked.kind {
            user.password = None;
        }
        rows::put_extra_addresses(self.db, keep.id, &extra)?;
        if !is_mapped(keep) {
            self.reserve(&linked, &linked.addresses)?;
        }
        self.save_account(Some(keep), linked)?;
        self.upsert(entry)
    }

    /// The source's state is that of the new entry. A local decision to disable either account stays.
    fn linked_states(&self, keep: &Account, twin: &Account) -> CommandResult<AccountStates> {
        let of_twin = self.states_of(twin)?.unwrap_or_default();
        let mut states = match (self.states_of(keep)?, &keep.state) {
            (Some(states), _) => states,
            (None, AccountState::Disabled(reason)) => {
                AccountStates { local: LocalState::Disabled(reason.clone()), ..Default::default() }
            }
            (None, _) => AccountStates::default(),
        };
        // An unknown state is not reported, and must not be mistaken for the former one.
        states.report(SourceState::Enabled);
        states.source = of_twin.source;
        if states.local == LocalState::Enabled {
            states.local = of_twin.local;
        }
        Ok(states)
    }

    /// Keeps the domain of a local account, and its primary address unless the entry lists one.
    /// Returns whether the account stays outside the domain of `twin`.
    fn link_addressing(
        &mut self,
        keep: &Account,
        twin: &Account,
        entry: &Account,
    ) -> CommandResult<bool> {
        let by_name = name_address(keep);
        let fallback = match listed_addresses(keep, self.db).into_iter().next().or(by_name.clone())
        {
            primary if primary == by_name && keep.name == entry.name => Some(FallbackPrimary::Name),
            primary => primary.map(|address| FallbackPrimary::Address(address.into())),
        };
        let Addressing { rules, reserved, .. } = addressing::load(self.db, twin.id)?;
        self.edit_addressing(keep.id, |addressing| {
            addressing.rules = rules;
            addressing.reserved.extend(reserved);
            addressing.fallback = addressing.fallback.take().or(fallback);
            if !is_mapped(keep) && keep.domain != twin.domain {
                addressing.manual.domain = Some(keep.domain);
            }
        })?;
        Ok(addressing::load(self.db, keep.id)?.manual.domain.is_some_and(|own| own != twin.domain))
    }

    fn move_entry_data(&mut self, from: AccountId, to: AccountId) -> CommandResult<()> {
        for space in ENTRY_SPACES {
            let text = rows::document(self.db, space, from.0.as_bytes())?;
            self.write_document(space, to.0.as_bytes().to_vec(), text)?;
        }
        self.db.execute("delete from certificate where account = ?", [to.0.as_bytes()])?;
        for table in ["photo", "certificate"] {
            let sql = format!("update or replace {table} set account = ? where account = ?");
            self.db.execute(&sql, params![to.0.as_bytes(), from.0.as_bytes()])?;
        }
        Ok(())
    }

    /// Applies [`crate::Change::MakeLocal`].
    pub(super) fn make_local(&mut self, id: AccountId) -> CommandResult<()> {
        let before = self.require_account(id)?;
        let AccountOrigin::Mapped { dn, .. } = &before.origin else { return Ok(()) };
        let mut account = Account { origin: AccountOrigin::Local, ..before.clone() };
        super::check_account(&mut account, self.db)?;
        self.put_primary_first(&mut account)?;
        if account.state != AccountState::Enabled && !account.is_shared_mailbox() {
            let reason = "was disabled when it was made local";
            let is_own_decision = account.state.source_state().is_none();
            if !is_own_decision {
                account.state = AccountState::Disabled(reason.to_owned());
            }
        }
        if let AccountKind::User(user) = &mut account.kind {
            (user.login_names, user.principals) = Default::default();
        }
        self.record_former_entry(id, &before.origin)?;
        self.forget_problems(id)?;
        rows::put_extra_addresses(self.db, id, &[])?;
        let others = [DocumentSpace::AccountStates, DocumentSpace::Addressing];
        for space in ENTRY_SPACES.into_iter().chain(others) {
            self.write_document(space, id.0.as_bytes().to_vec(), None)?;
        }
        let name = qualified_name(self.db, &account)?;
        self.audit(format!("unlinked {name} from the directory entry {dn}"));
        self.write_account(Some(&before), account)
    }

    /// Stores the result of [`crate::Addressing`] in the order of the addresses.
    fn put_primary_first(&self, account: &mut Account) -> CommandResult<()> {
        let extra = rows::extra_addresses(self.db, account.id)?;
        let addressing = addressing::load(self.db, account.id)?;
        let own = local_addresses(account, self.db);
        let candidates = addressing.primary_candidates(account, &extra);
        let is_own = |one: &HostedAddress| own.contains(&(one.domain, one.local.clone()));
        let Some(primary) = candidates.into_iter().find(is_own) else { return Ok(()) };
        let is_primary =
            |text: &String| self.address_key(text, account.domain) == Some(primary.key());
        let text = match account.addresses.iter().position(is_primary) {
            Some(position) => account.addresses.remove(position),
            None => primary.local,
        };
        account.addresses.insert(0, text);
        Ok(())
    }
}
