//! Applies changes to documents, whose size and number are limited.

use posthouse_cluster::MachineError;
use rusqlite::{OptionalExtension, params};

use super::{
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    replay::Rule,
    rows,
};
use crate::{AccountId, ChangeRefusedError, Document, DocumentKey, DocumentSpace, DocumentWrite};

/// The maximum number of documents in one space.
const MAX_PER_SPACE: i64 = 1_000_000;
/// The maximum length of a key, in bytes.
const MAX_KEY_LEN: usize = 256;
/// The maximum length of a value, in bytes.
const MAX_VALUE_LEN: usize = 256 * 1024;

impl CommandContext<'_> {
    /// Applies [`crate::Change::PutDocument`].
    pub(super) fn put_document(
        &mut self,
        space: DocumentSpace,
        key: Vec<u8>,
        value: Option<String>,
    ) -> CommandResult<()> {
        let label = space.label();
        if key.len() > MAX_KEY_LEN || value.as_ref().is_some_and(|text| text.len() > MAX_VALUE_LEN)
        {
            let text =
                format!("a {label} is limited to 256 KiB, and its key to {MAX_KEY_LEN} bytes");
            return Err(ChangeRefusedError::Invalid(text).into());
        }
        let present = self.has_document(space, &key)?;
        let resized = self.stores_resized_by(space, &key, value.as_deref())?;
        self.audit_document(space, &key, value.as_deref())?;
        match value {
            Some(text) => {
                self.check_document_name(space, &key, &text)?;
                if !present {
                    self.check_capacity(space)?;
                    if let (DocumentSpace::MailingList, Some(group)) =
                        (space, AccountId::decode(&key))
                    {
                        self.check_list_addresses(group)?;
                    }
                }
                self.write_document(space, key, Some(text))?;
            }
            None if present => {
                self.write_document(space, key.clone(), None)?;
                if let (DocumentSpace::RetainedMailbox, Ok(id)) =
                    (space, uuid::Uuid::from_slice(&key))
                {
                    self.release_retained(AccountId(id))?;
                }
            }
            None => {}
        }
        self.resize_stores(resized)
    }

    /// Applies [`crate::Change::IfDocument`].
    pub(super) fn check_document(
        &self,
        space: DocumentSpace,
        key: &[u8],
        expected: Option<&str>,
    ) -> CommandResult<()> {
        match rows::document(self.db, space, key)?.as_deref() == expected {
            true => Ok(()),
            false => Err(ChangeRefusedError::ConcurrentModification.into()),
        }
    }

    /// Writes or removes a document, without limits and without an audit entry.
    pub(super) fn write_document(
        &mut self,
        space: DocumentSpace,
        key: Vec<u8>,
        value: Option<String>,
    ) -> CommandResult<()> {
        self.note_document(space, &key)?;
        let written = if let Some(text) = value {
            let sql = "insert into document (space, key, value) values (?, ?, ?)
                       on conflict (space, key) do update set value = excluded.value
                       where value <> excluded.value";
            self.db.prepare_cached(sql)?.execute(params![space.key(), key, text])?
        } else {
            let sql = "delete from document where space = ? and key = ?";
            self.db.prepare_cached(sql)?.execute(params![space.key(), key])?
        };
        self.effect.is_altered |= written > 0;
        if space == DocumentSpace::DynamicGroup && written > 0 {
            // The group is indexed again, because the condition replaces its stored members.
            self.effect.accounts.extend(AccountId::decode(&key));
        }
        self.effect.documents.insert((space, key));
        Ok(())
    }

    /// Works like [`Self::write_document`] for a typed document.
    pub(super) fn save_document<T: Document>(
        &mut self,
        key: T::Key,
        document: Option<&T>,
    ) -> CommandResult<()> {
        let text = document.map(serde_json::to_string).transpose();
        let text =
            text.map_err(|e| MachineError::Corrupt(format!("cannot encode a document: {e}")))?;
        self.write_document(T::SPACE, key.encode(), text)
    }

    /// Returns a document, or `None` if it is absent or unreadable.
    pub(super) fn load_document<T: Document>(&self, key: T::Key) -> CommandResult<Option<T>> {
        let text = rows::document(self.db, T::SPACE, &key.encode())?;
        Ok(text.and_then(|text| serde_json::from_str(&text).ok()))
    }

    /// Returns all readable documents of a type, in key order.
    pub(super) fn load_documents<T: Document>(&self) -> CommandResult<Vec<(T::Key, T)>> {
        let all = rows::documents(self.db, T::SPACE)?.into_iter();
        let readable = all.filter_map(|(key, text)| {
            T::Key::decode(&key).zip(serde_json::from_str::<T>(&text).ok())
        });
        Ok(readable.collect())
    }

    /// Adds the audit entry for a document that is about to be written.
    fn audit_document(
        &mut self,
        space: DocumentSpace,
        key: &[u8],
        new: Option<&str>,
    ) -> CommandResult<()> {
        if space.is_client_state() || space == DocumentSpace::PushSubscription {
            return Ok(());
        }
        let old = rows::document(self.db, space, key)?;
        let write = DocumentWrite { space, key, old: old.as_deref(), new };
        if self.has_rule(Rule::AuditDetails)? {
            return self.audit_write(write);
        }
        if space.is_audited() && (old.is_some() || new.is_some()) {
            let owner = self.owner_suffix(space, key)?;
            self.audit(format!("{} a {}{owner}", write.verb(), space.label()));
        }
        Ok(())
    }

    /// Returns the audit entry suffix that names the account to which a document belongs, or an
    /// empty string.
    pub(super) fn owner_suffix(&self, space: DocumentSpace, key: &[u8]) -> CommandResult<String> {
        let id = key.get(..16).and_then(|id| <[u8; 16]>::try_from(id).ok());
        let Some(id) = id.filter(|_| space.is_keyed_by_account()) else { return Ok(String::new()) };
        match rows::account(self.db, AccountId(uuid::Uuid::from_bytes(id)))? {
            Some(account) => Ok(format!(" of {}", qualified_name(self.db, &account)?)),
            None => Ok(String::new()),
        }
    }

    pub(super) fn has_document(&self, space: DocumentSpace, key: &[u8]) -> CommandResult<bool> {
        let sql = "select 1 from document where space = ? and key = ?";
        let found = self
            .db
            .prepare_cached(sql)?
            .query_row(params![space.key(), key], |_| Ok(()))
            .optional()?;
        Ok(found.is_some())
    }

    fn check_capacity(&self, space: DocumentSpace) -> CommandResult<()> {
        let sql = "select number from document_count where space = ?";
        let number: Option<i64> =
            self.db.prepare_cached(sql)?.query_row([space.key()], |row| row.get(0)).optional()?;
        if number.unwrap_or(0) >= MAX_PER_SPACE {
            let text =
                format!("the limit of {MAX_PER_SPACE} entries of this type has been reached");
            return Err(ChangeRefusedError::Invalid(text).into());
        }
        Ok(())
    }

    /// Removes the documents whose keys start with the id of an account or source that is being
    /// removed.
    pub(super) fn drop_documents(
        &mut self,
        predicate: fn(DocumentSpace) -> bool,
        id: &[u8],
    ) -> CommandResult<()> {
        for space in DocumentSpace::ALL.iter().copied().filter(|space| predicate(*space)) {
            for key in self.document_keys(space, id)? {
                self.write_document(space, key, None)?;
            }
        }
        Ok(())
    }

    /// Returns the keys in a space that start with the id of an account or source.
    pub(super) fn document_keys(
        &self,
        space: DocumentSpace,
        id: &[u8],
    ) -> CommandResult<Vec<Vec<u8>>> {
        let mut end = id.to_vec();
        end.extend([0xff; 32]);
        let sql = "select key from document where space = ? and key >= ? and key <= ?";
        let keys = self
            .db
            .prepare_cached(sql)?
            .query_map(params![space.key(), id, end], |row| row.get(0))?
            .collect::<rusqlite::Result<_>>()?;
        Ok(keys)
    }
}
