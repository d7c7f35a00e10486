//! Tracks the stores of retained mailboxes. This module has no effect until
//! [`DocumentSpace::RetainedMailbox`] contains a document.

use std::collections::BTreeMap;

use rusqlite::{OptionalExtension, params};

use super::{
    context::{CommandContext, CommandResult},
    rows,
};
use crate::{Account, AccountId, DocumentSpace, StoreId, retained_mailbox::store_key};

const SPACE: DocumentSpace = DocumentSpace::RetainedMailbox;

impl CommandContext<'_> {
    /// Returns the store of a retained mailbox, or `None` if `id` is not a retained mailbox.
    pub(super) fn retained_store(&self, id: AccountId) -> CommandResult<Option<StoreId>> {
        let sql = "select value from document where space = ? and key = ?";
        let key = params![SPACE.key(), store_key(id)];
        let recorded: Option<String> =
            self.db.prepare_cached(sql)?.query_row(key, |row| row.get(0)).optional()?;
        Ok(recorded.and_then(|store| store.parse().ok()).map(StoreId))
    }

    /// Records the store of a retained mailbox.
    pub(super) fn set_retained_store(
        &mut self,
        id: AccountId,
        store: StoreId,
    ) -> CommandResult<()> {
        let sql = "insert into document (space, key, value) values (?, ?, ?)
                   on conflict (space, key) do update set value = excluded.value";
        let key = store_key(id);
        self.db.prepare_cached(sql)?.execute(params![SPACE.key(), key, store.0.to_string()])?;
        self.effect.documents.insert((SPACE, key));
        Ok(())
    }

    /// Records the store of an account that is being removed, if its mailbox is to be retained.
    /// After the removal, the store cannot be determined.
    pub(super) fn retain_mailbox(&mut self, account: &Account) -> CommandResult<()> {
        if !self.has_document(SPACE, account.id.0.as_bytes())? {
            return Ok(());
        }
        let store = self.mailbox_store(account)?;
        self.set_retained_store(account.id, store)
    }

    /// Drops the records of a retained mailbox, including its pending move and transfer.
    pub(super) fn release_retained(&mut self, id: AccountId) -> CommandResult<()> {
        // If the mailbox has been reassigned to a user, its move continues.
        if rows::account(self.db, id)?.is_none() {
            self.fail_open_move(id)?;
        }
        self.drop_documents(
            |space| matches!(space, SPACE | DocumentSpace::MailboxTransfer),
            id.0.as_bytes(),
        )
    }

    /// Returns the retained mailboxes in a store.
    pub(super) fn retained_in(&self, store: StoreId) -> CommandResult<Vec<AccountId>> {
        let sql = "select substr(key, 1, 16) from document
                   where space = ? and length(key) > 16 and value = ? order by key";
        Ok(rows::query_ids(self.db, sql, params![SPACE.key(), store.0.to_string()])?)
    }

    /// Handles the retained mailboxes of a lost store. Each is assigned to the store in which a
    /// move left a copy, or is dropped if there is none.
    pub(super) fn reassign_retained(
        &mut self,
        lost: StoreId,
        fallbacks: &BTreeMap<AccountId, StoreId>,
    ) -> CommandResult<()> {
        for id in self.retained_in(lost)? {
            match fallbacks.get(&id) {
                Some(fallback) => self.set_retained_store(id, *fallback)?,
                None => self.release_retained(id)?,
            }
        }
        Ok(())
    }
}
