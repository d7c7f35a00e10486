//! Tracks the stores of retained mailboxes. This module has no effect until
//! [`DocumentSpace::RetainedMailbox`] contains a document.

use std::collections::BTreeMap;

use rusqlite::{OptionalExtension, params};

use super::{
    rows,
    step::{Res, Step},
};
use crate::{Account, AccountId, Space, StoreId, kept::store_key};

const SPACE: Space = Space::KeptMailbox;

impl Step<'_> {
    /// Returns the store of a retained mailbox, or `None` if `id` is not a retained mailbox.
    pub(super) fn kept_store(&self, id: AccountId) -> Res<Option<StoreId>> {
        let sql = "select value from document where space = ? and key = ?";
        let key = params![SPACE.key(), store_key(id)];
        let noted: Option<String> =
            self.db.prepare_cached(sql)?.query_row(key, |row| row.get(0)).optional()?;
        Ok(noted.and_then(|store| store.parse().ok()).map(StoreId))
    }

    /// Records the store of a retained mailbox.
    pub(super) fn set_kept_store(&mut self, id: AccountId, store: StoreId) -> Res<()> {
        let sql = "insert into document (space, key, value) values (?, ?, ?)
                   on conflict (space, key) do update set value = excluded.value";
        let key = store_key(id);
        self.db.prepare_cached(sql)?.execute(params![SPACE.key(), key, store.0.to_string()])?;
        self.effect.documents.insert((SPACE, key));
        Ok(())
    }

    /// Records the store of an account that is being removed, if its mailbox is to be retained.
    /// After the removal, the store cannot be determined.
    pub(super) fn keep_mailbox(&mut self, account: &Account) -> Res<()> {
        if !self.has_document(SPACE, account.id.0.as_bytes())? {
            return Ok(());
        }
        let store = self.home(account)?;
        self.set_kept_store(account.id, store)
    }

    /// Drops the records of a retained mailbox, including its pending move and transfer.
    pub(super) fn forget_kept(&mut self, id: AccountId) -> Res<()> {
        // If the mailbox has been reassigned to a user, its move continues.
        if rows::account(self.db, id)?.is_none() {
            self.end_moves_of(id)?;
        }
        self.drop_documents(|space| matches!(space, SPACE | Space::Succession), id.0.as_bytes())
    }

    /// Returns the retained mailboxes in a store.
    pub(super) fn kept_in(&self, store: StoreId) -> Res<Vec<AccountId>> {
        let sql = "select substr(key, 1, 16) from document
                   where space = ? and length(key) > 16 and value = ? order by key";
        Ok(rows::ids(self.db, sql, params![SPACE.key(), store.0.to_string()])?)
    }

    /// Handles the retained mailboxes of a lost store. Each is assigned to the store in which a
    /// move left a copy, or is dropped if there is none.
    pub(super) fn lose_kept(
        &mut self,
        lost: StoreId,
        heirs: &BTreeMap<AccountId, StoreId>,
    ) -> Res<()> {
        for id in self.kept_in(lost)? {
            match heirs.get(&id) {
                Some(heir) => self.set_kept_store(id, *heir)?,
                None => self.forget_kept(id)?,
            }
        }
        Ok(())
    }
}
