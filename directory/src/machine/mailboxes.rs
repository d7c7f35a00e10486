//! Tracks the store of each mailbox and the number of mailboxes in each store.

use posthouse_cluster::MachineError;
use rusqlite::{Connection, OptionalExtension, params};

use super::{
    facts::{self, Fact},
    rows,
    step::{Res, Step},
};
use crate::{
    Account, AccountId, ChangeRefusal, Kind, NodeInfo, NodeState, Space, StoreId, StoreInfo,
};

type Result<T> = std::result::Result<T, MachineError>;

/// The store of users that have none set, which is the store of the first node.
pub(crate) const FIRST: StoreId = StoreId(1);

/// Converts a store id to its column value.
pub(crate) fn column(store: StoreId) -> Result<i64> {
    i64::try_from(store.0).map_err(|_| MachineError::Corrupt(format!("store {}", store.0)))
}

/// Returns the store of a user with this [`User::store`] value.
pub(crate) fn store_of(store: Option<StoreId>) -> StoreId {
    store.unwrap_or(FIRST)
}

/// Returns the store of a room's calendar: the recorded store, or else the available store with the
/// lowest id.
pub(crate) fn room_store(noted: Option<&str>, stores: &[StoreInfo]) -> StoreId {
    let noted = noted.and_then(|store| store.parse().ok()).map(StoreId);
    // A lost store holds no data.
    let there = stores.iter().filter(|store| !store.replicas.is_empty()).map(|store| store.id);
    let noted = noted.filter(|noted| there.clone().any(|store| store == *noted));
    noted.or_else(|| there.min()).unwrap_or(FIRST)
}

/// Updates the mailbox tables for an account that is being written.
pub(crate) fn note(db: &Connection, account: &Account) -> Result<()> {
    let Kind::User(user) = &account.kind else { return Ok(()) };
    let store = column(store_of(user.store))?;
    match recorded(db, account.id)? {
        Some(known) if known == store => return Ok(()),
        Some(known) => count(db, known, -1)?,
        None => {}
    }
    count(db, store, 1)?;
    db.prepare_cached("insert or replace into mailbox (account, store) values (?, ?)")?
        .execute(params![account.id.0.as_bytes(), store])?;
    Ok(())
}

/// Removes an account from the mailbox tables.
pub(crate) fn forget(db: &Connection, account: AccountId) -> Result<()> {
    if let Some(store) = recorded(db, account)? {
        count(db, store, -1)?;
        db.prepare_cached("delete from mailbox where account = ?")?
            .execute([account.0.as_bytes()])?;
    }
    Ok(())
}

fn recorded(db: &Connection, account: AccountId) -> Result<Option<i64>> {
    let sql = "select store from mailbox where account = ?";
    Ok(db.prepare_cached(sql)?.query_row([account.0.as_bytes()], |row| row.get(0)).optional()?)
}

fn count(db: &Connection, store: i64, by: i64) -> Result<()> {
    let sql = "insert into mailbox_count (store, number) values (?, ?)
               on conflict (store) do update set number = number + excluded.number";
    db.prepare_cached(sql)?.execute(params![store, by])?;
    Ok(())
}

/// Returns the number of mailboxes in a store.
pub(crate) fn number(db: &Connection, store: StoreId) -> Result<u64> {
    let sql = "select number from mailbox_count where store = ?";
    let row: Option<i64> =
        db.prepare_cached(sql)?.query_row([column(store)?], |row| row.get(0)).optional()?;
    Ok(row.unwrap_or(0).max(0).unsigned_abs())
}

/// Populates the mailbox tables of a database that predates them. This happens only once.
pub(crate) fn fill(db: &mut Connection) -> Result<()> {
    if facts::get(db, Fact::Mailboxes)?.is_some() {
        return Ok(());
    }
    let transaction = db.transaction()?;
    let users = rows::ids(&transaction, "select id from account where kind = 1 order by id", [])?;
    for id in users {
        if let Some(account) = rows::account(&transaction, id)? {
            note(&transaction, &account)?;
        }
    }
    facts::put(&transaction, Fact::Mailboxes, 1)?;
    Ok(transaction.commit()?)
}

impl Step<'_> {
    /// Assigns a store to a new user that specifies none, or one that accepts no mailboxes. It
    /// chooses the least loaded store that accepts mailboxes, preferring `site`.
    pub(super) fn place(&self, account: &mut Account, site: Option<&str>) -> Res<()> {
        let Kind::User(user) = &mut account.kind else { return Ok(()) };
        if facts::level(self.db)? < 2 {
            return Ok(());
        }
        if let Some(store) = self.kept_store(account.id)? {
            user.store = Some(store);
            return Ok(());
        }
        let is_out_of_use = match user.store {
            Some(store) => rows::store(self.db, store)?.is_some_and(|store| !store.takes()),
            None => true,
        };
        if is_out_of_use {
            user.store = self.least_loaded(site)?;
        }
        Ok(())
    }

    /// Returns the store with the fewest mailboxes among those that accept new ones. The lowest id
    /// wins a tie.
    pub(super) fn least_loaded(&self, site: Option<&str>) -> Res<Option<StoreId>> {
        let nodes: Vec<NodeInfo> = rows::all(self.db, "node")?;
        let home = |store: &StoreInfo| nodes.iter().find(|node| node.id == store.home);
        let mut best: Option<((bool, bool, u64), StoreId)> = None;
        for store in rows::all::<StoreInfo>(self.db, "store")? {
            let is_there = home(&store).is_none_or(|node| node.is_member());
            if !store.takes() || !is_there {
                continue;
            }
            let draining = home(&store).is_some_and(|node| node.state == NodeState::Draining);
            let elsewhere =
                site.is_some_and(|site| home(&store).is_none_or(|node| node.site != site));
            let key = (draining, elsewhere, number(self.db, store.id)?);
            if best.as_ref().is_none_or(|(known, _)| key < *known) {
                best = Some((key, store.id));
            }
        }
        Ok(best.map(|(_, store)| store))
    }

    /// Returns the store that holds a user's mailbox or a room's calendar.
    pub(super) fn home(&self, account: &Account) -> Res<StoreId> {
        match &account.kind {
            Kind::User(user) => Ok(store_of(user.store)),
            Kind::Resource(_) if facts::level(self.db)? >= Space::RoomStore.level() => {
                let sql = "select value from document where space = ? and key = ?";
                let key = params![Space::RoomStore.key(), account.id.0.as_bytes()];
                let noted: Option<String> =
                    self.db.prepare_cached(sql)?.query_row(key, |row| row.get(0)).optional()?;
                Ok(room_store(noted.as_deref(), &rows::all(self.db, "store")?))
            }
            _ => Err(ChangeRefusal::Invalid("only users and rooms have a mailbox".into()).into()),
        }
    }

    /// Applies [`crate::Change::SetStore`].
    pub(super) fn set_store(&mut self, id: AccountId, store: StoreId) -> Res<()> {
        let target = self.usable_store(store)?;
        if self.kept_store(id)?.is_some() {
            return self.set_kept_store(id, target.id);
        }
        let before = self.existing(id)?;
        if self.home(&before)? == store {
            return Ok(());
        }
        let mut account = before.clone();
        let Kind::User(user) = &mut account.kind else {
            let (key, store) = (id.0.as_bytes().to_vec(), target.id.0.to_string());
            return self.put_document(Space::RoomStore, key, Some(store));
        };
        user.store = Some(target.id);
        self.write(Some(&before), account)
    }
}
