//! Tracks the store of each mailbox and the number of mailboxes in each store.

use posthouse_cluster::MachineError;
use rusqlite::{Connection, OptionalExtension, params};

use super::{
    context::{CommandContext, CommandResult},
    replay::Rule,
    rows,
};
use crate::{
    Account, AccountId, AccountKind, ChangeRefusedError, DocumentSpace, MembershipState, NodeInfo,
    StoreId, StoreInfo,
    cluster::{room_store, store_of},
};

type Result<T> = std::result::Result<T, MachineError>;

/// Converts a store id to its column value.
pub(crate) fn store_key(store: StoreId) -> Result<i64> {
    i64::try_from(store.0).map_err(|_| MachineError::Corrupt(format!("store {}", store.0)))
}

/// Updates the mailbox tables for an account that is being written.
pub(crate) fn record(db: &Connection, account: &Account) -> Result<()> {
    let AccountKind::User(user) = &account.kind else { return Ok(()) };
    let store = store_key(store_of(user.store))?;
    match recorded_store(db, account.id)? {
        Some(known) if known == store => return Ok(()),
        Some(known) => adjust_count(db, known, -1)?,
        None => {}
    }
    adjust_count(db, store, 1)?;
    db.prepare_cached("insert or replace into mailbox (account, store) values (?, ?)")?
        .execute(params![account.id.0.as_bytes(), store])?;
    Ok(())
}

/// Removes an account from the mailbox tables.
pub(crate) fn remove(db: &Connection, account: AccountId) -> Result<()> {
    if let Some(store) = recorded_store(db, account)? {
        adjust_count(db, store, -1)?;
        db.prepare_cached("delete from mailbox where account = ?")?
            .execute([account.0.as_bytes()])?;
    }
    Ok(())
}

fn recorded_store(db: &Connection, account: AccountId) -> Result<Option<i64>> {
    let sql = "select store from mailbox where account = ?";
    Ok(db.prepare_cached(sql)?.query_row([account.0.as_bytes()], |row| row.get(0)).optional()?)
}

fn adjust_count(db: &Connection, store: i64, delta: i64) -> Result<()> {
    let sql = "insert into mailbox_count (store, number) values (?, ?)
               on conflict (store) do update set number = number + excluded.number";
    db.prepare_cached(sql)?.execute(params![store, delta])?;
    Ok(())
}

/// Returns the number of mailboxes in a store.
pub(crate) fn mailbox_count(db: &Connection, store: StoreId) -> Result<u64> {
    let sql = "select number from mailbox_count where store = ?";
    let row: Option<i64> =
        db.prepare_cached(sql)?.query_row([store_key(store)?], |row| row.get(0)).optional()?;
    Ok(row.unwrap_or(0).max(0).unsigned_abs())
}

impl CommandContext<'_> {
    /// Assigns a store to a new user that specifies none, or one that accepts no mailboxes. It
    /// chooses the least loaded store that accepts mailboxes, preferring `site`.
    pub(super) fn assign_store(
        &self,
        account: &mut Account,
        site: Option<&str>,
    ) -> CommandResult<()> {
        let AccountKind::User(user) = &mut account.kind else { return Ok(()) };
        if !self.has_rule(Rule::StorePlacement)? {
            return Ok(());
        }
        if let Some(store) = self.retained_store(account.id)? {
            user.store = Some(store);
            return Ok(());
        }
        let needs_store = match user.store {
            Some(store) => {
                rows::store(self.db, store)?.is_some_and(|store| !store.accepts_mailboxes())
            }
            None => true,
        };
        if needs_store {
            user.store = self.least_loaded(site)?;
        }
        Ok(())
    }

    /// Returns the store with the fewest mailboxes among those that accept new ones. The lowest id
    /// wins a tie.
    pub(super) fn least_loaded(&self, site: Option<&str>) -> CommandResult<Option<StoreId>> {
        let nodes: Vec<NodeInfo> = rows::all(self.db, "node")?;
        let home = |store: &StoreInfo| nodes.iter().find(|node| node.id == store.home);
        let mut best: Option<((bool, bool, u64), StoreId)> = None;
        for store in rows::all::<StoreInfo>(self.db, "store")? {
            let is_member = home(&store).is_none_or(|node| node.is_member());
            if !store.accepts_mailboxes() || !is_member {
                continue;
            }
            let draining = home(&store).is_some_and(|node| node.state == MembershipState::Draining);
            let other_site = site.is_some() && self.assigned_site(&store)?.as_deref() != site;
            let key = (draining, other_site, mailbox_count(self.db, store.id)?);
            if best.as_ref().is_none_or(|(known, _)| key < *known) {
                best = Some((key, store.id));
            }
        }
        Ok(best.map(|(_, store)| store))
    }

    /// Returns the store that holds a user's mailbox or a room's calendar.
    pub(super) fn mailbox_store(&self, account: &Account) -> CommandResult<StoreId> {
        match &account.kind {
            AccountKind::User(user) => Ok(store_of(user.store)),
            AccountKind::Resource(_) if self.has_rule(Rule::RoomStores)? => {
                let sql = "select value from document where space = ? and key = ?";
                let key = params![DocumentSpace::RoomStore.key(), account.id.0.as_bytes()];
                let recorded: Option<String> =
                    self.db.prepare_cached(sql)?.query_row(key, |row| row.get(0)).optional()?;
                Ok(room_store(recorded.as_deref(), &rows::all(self.db, "store")?))
            }
            _ => {
                Err(ChangeRefusedError::Invalid("only users and rooms have a mailbox".into())
                    .into())
            }
        }
    }

    /// Applies [`crate::Change::SetStore`].
    pub(super) fn set_store(&mut self, id: AccountId, store: StoreId) -> CommandResult<()> {
        let target = self.require_usable_store(store)?;
        if self.retained_store(id)?.is_some() {
            return self.set_retained_store(id, target.id);
        }
        let before = self.require_account(id)?;
        if self.mailbox_store(&before)? == store {
            return Ok(());
        }
        let mut account = before.clone();
        let AccountKind::User(user) = &mut account.kind else {
            let (key, store) = (id.0.as_bytes().to_vec(), target.id.0.to_string());
            return self.put_document(DocumentSpace::RoomStore, key, Some(store));
        };
        user.store = Some(target.id);
        self.write_account(Some(&before), account)
    }
}
