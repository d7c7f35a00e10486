//! Applies changes to documents, whose size and number are limited.

use rusqlite::{OptionalExtension, params};

use super::{
    domains::qualified,
    rows,
    step::{Res, Step},
};
use crate::{AccountId, ChangeRefusal, Space};

/// The maximum number of documents in one space.
const MAX_PER_SPACE: i64 = 1_000_000;
/// The maximum length of a key, in bytes.
const MAX_KEY: usize = 256;
/// The maximum length of a value, in bytes.
const MAX_TEXT: usize = 256 * 1024;

impl Step<'_> {
    /// Applies [`crate::Change::PutDocument`].
    pub(super) fn put_document(
        &mut self,
        space: Space,
        key: Vec<u8>,
        value: Option<String>,
    ) -> Res<()> {
        let label = space.label();
        if key.len() > MAX_KEY || value.as_ref().is_some_and(|text| text.len() > MAX_TEXT) {
            let text =
                format!("a {label} has a key of at most {MAX_KEY} bytes and at most 256 KiB");
            return Err(ChangeRefusal::Invalid(text).into());
        }
        let present = self.has_document(space, &key)?;
        match value {
            Some(text) => {
                if !present {
                    self.check_room(space)?;
                }
                let sql = "insert into document (space, key, value) values (?, ?, ?)
                           on conflict (space, key) do update set value = excluded.value";
                self.db.prepare_cached(sql)?.execute(params![space.key(), key, text])?;
                let whose = self.whose(space, &key)?;
                self.say(format!("{} a {label}{whose}", if present { "changed" } else { "added" }));
            }
            None if present => {
                let sql = "delete from document where space = ? and key = ?";
                self.db.prepare_cached(sql)?.execute(params![space.key(), key])?;
                let whose = self.whose(space, &key)?;
                self.say(format!("removed a {label}{whose}"));
                if let (Space::KeptMailbox, Ok(id)) = (space, uuid::Uuid::from_slice(&key)) {
                    self.forget_kept(AccountId(id))?;
                }
            }
            None => return Ok(()),
        }
        self.effect.documents.insert((space, key));
        Ok(())
    }

    /// Returns the audit entry suffix that names the account to which a document belongs, or an
    /// empty string.
    fn whose(&self, space: Space, key: &[u8]) -> Res<String> {
        let id = key.get(..16).and_then(|id| <[u8; 16]>::try_from(id).ok());
        let Some(id) = id.filter(|_| space.is_of_accounts()) else { return Ok(String::new()) };
        match rows::account(self.db, AccountId(uuid::Uuid::from_bytes(id)))? {
            Some(account) => Ok(format!(" of {}", qualified(self.db, &account)?)),
            None => Ok(String::new()),
        }
    }

    pub(super) fn has_document(&self, space: Space, key: &[u8]) -> Res<bool> {
        let sql = "select 1 from document where space = ? and key = ?";
        let found = self
            .db
            .prepare_cached(sql)?
            .query_row(params![space.key(), key], |_| Ok(()))
            .optional()?;
        Ok(found.is_some())
    }

    fn check_room(&self, space: Space) -> Res<()> {
        let sql = "select number from document_count where space = ?";
        let number: Option<i64> =
            self.db.prepare_cached(sql)?.query_row([space.key()], |row| row.get(0)).optional()?;
        if number.unwrap_or(0) >= MAX_PER_SPACE {
            let text = format!("there are {MAX_PER_SPACE} documents of this kind already");
            return Err(ChangeRefusal::Invalid(text).into());
        }
        Ok(())
    }

    /// Removes the documents whose keys start with the id of an account or source that is being
    /// removed.
    pub(super) fn drop_documents(&mut self, wanted: fn(Space) -> bool, id: &[u8]) -> Res<()> {
        for space in Space::ALL.iter().copied().filter(|space| wanted(*space)) {
            let mut end = id.to_vec();
            end.extend([0xff; 32]);
            let sql = "select key from document where space = ? and key >= ? and key <= ?";
            let keys: Vec<Vec<u8>> = self
                .db
                .prepare_cached(sql)?
                .query_map(params![space.key(), id, end], |row| row.get(0))?
                .collect::<rusqlite::Result<_>>()?;
            for key in keys {
                let sql = "delete from document where space = ? and key = ?";
                self.db.prepare_cached(sql)?.execute(params![space.key(), key])?;
                self.effect.documents.insert((space, key));
            }
        }
        Ok(())
    }
}
