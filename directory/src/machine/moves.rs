//! Tracks mailbox moves between stores.

use std::collections::BTreeMap;

use rusqlite::{OptionalExtension, params};

use super::{
    domains::qualified,
    facts, rows,
    schema::encode,
    step::{Res, Step},
};
use crate::{AccountId, ChangeRefusal, Kind, MailboxMove, MoveState, StoreId};

/// The number of finished moves that are kept for display.
const MAX_FINISHED: i64 = 1_000;
/// The maximum number of queued and running moves.
const MAX_OPEN: i64 = 100_000;
/// The cluster level from which the mailboxes of a lost store go to their fallback stores. Older
/// releases choose other stores.
const HEIRS_LEVEL: u32 = 6;
/// The maximum length of a failure reason, in bytes.
const MAX_REASON: usize = 1_024;

fn may_follow(from: &MoveState, to: &MoveState) -> bool {
    use MoveState::{Cancelled, Cancelling, Done, Failed, Queued, Running, Switching};
    match from {
        Queued => matches!(to, Running | Cancelling | Cancelled | Failed(_)),
        // A move returns to the queue when the store's leader changes, and restarts on the new
        // leader.
        Running => matches!(to, Queued | Switching | Cancelling | Cancelled | Failed(_)),
        Switching => matches!(to, Queued | Running | Done | Cancelling | Cancelled | Failed(_)),
        Cancelling => matches!(to, Cancelled | Failed(_)),
        Done | Cancelled | Failed(_) => false,
    }
}

impl Step<'_> {
    /// Applies [`crate::Change::PutMove`].
    pub(super) fn put_move(&mut self, mut wish: MailboxMove) -> Res<()> {
        if rows::mailbox_move(self.db, wish.id)?.is_some() {
            return Err(ChangeRefusal::Exists.into());
        }
        let (whom, from) = match self.kept_store(wish.account)? {
            Some(store) => ("a removed account".to_owned(), store),
            None => {
                let account = self.existing(wish.account)?;
                (qualified(self.db, &account)?, self.home(&account)?)
            }
        };
        wish.from = from;
        self.usable_store(wish.to)?;
        if wish.from == wish.to {
            let text = format!("the mailbox of {whom} is in store {} already", wish.to.0);
            return Err(ChangeRefusal::Invalid(text).into());
        }
        let sql = "select 1 from move where account = ? and open = 1";
        let open = self.db.prepare_cached(sql)?;
        if exists(open, wish.account.0.as_bytes().as_slice())? {
            return Err(ChangeRefusal::MoveOpen(whom).into());
        }
        let sql = "select count(*) from move where open = 1";
        let number: i64 = self.db.query_row(sql, [], |row| row.get(0))?;
        if number >= MAX_OPEN {
            let text = format!("{MAX_OPEN} moves are waiting already");
            return Err(ChangeRefusal::Invalid(text).into());
        }
        (wish.state, wish.created, wish.changed) = (MoveState::Queued, self.at, self.at);
        wish.by = self.actor.clone();
        let (from, to) = (wish.from.0, wish.to.0);
        self.say(format!("the mailbox of {whom} is to move from store {from} to store {to}"));
        self.write_move(&wish)
    }

    fn write_move(&mut self, item: &MailboxMove) -> Res<()> {
        let changed = i64::try_from(item.changed.0).unwrap_or(i64::MAX);
        let sql = "insert or replace into move (id, account, open, changed, data)
                   values (?, ?, ?, ?, ?)";
        self.db.prepare_cached(sql)?.execute(params![
            item.id.to_be_bytes().as_slice(),
            item.account.0.as_bytes(),
            !item.state.is_final(),
            changed,
            encode(item)?
        ])?;
        self.effect.moves.insert(item.id);
        Ok(())
    }

    /// Applies [`crate::Change::MoveState`].
    pub(super) fn move_state(&mut self, id: u128, mut state: MoveState) -> Res<()> {
        let Some(mut item) = rows::mailbox_move(self.db, id)? else {
            return Err(ChangeRefusal::NotFound("move".into()).into());
        };
        if let MoveState::Failed(reason) = &mut state {
            let end =
                (0..=MAX_REASON.min(reason.len())).rev().find(|i| reason.is_char_boundary(*i));
            reason.truncate(end.unwrap_or(0));
        }
        if item.state == state {
            return Ok(());
        }
        if (&item.state, &state) == (&MoveState::Done, &MoveState::Cancelling)
            && self.is_superseded(&item)?
        {
            item.state = MoveState::Cancelling;
            state = MoveState::Cancelled;
        }
        if !may_follow(&item.state, &state) {
            let (from, to) = (item.state.word().to_owned(), state.word().to_owned());
            return Err(ChangeRefusal::MoveStep { from, to }.into());
        }
        if state == MoveState::Done {
            self.set_store(item.account, item.to)?;
        }
        if state.is_final() {
            let whom = match rows::account(self.db, item.account)? {
                Some(account) => qualified(self.db, &account)?,
                None => "a removed account".into(),
            };
            let reason = match &state {
                MoveState::Failed(reason) => format!(": {reason}"),
                _ => String::new(),
            };
            self.say(format!(
                "the move of the mailbox of {whom} to store {} is {}{reason}",
                item.to.0,
                state.word()
            ));
        }
        (item.state, item.changed) = (state, self.at);
        self.write_move(&item)?;
        self.forget_old_moves()
    }

    /// Returns whether the target store of a finished move was lost and the mailbox was recreated
    /// in a store other than the source store. The source store may still hold a stale copy, which
    /// is deleted when the move is cancelled.
    fn is_superseded(&self, item: &MailboxMove) -> Res<bool> {
        let Some(account) = rows::account(self.db, item.account)? else { return Ok(false) };
        let home = match account.kind {
            Kind::User(_) | Kind::Resource(_) => Some(self.home(&account)?),
            _ => None,
        };
        Ok(facts::level(self.db)? >= HEIRS_LEVEL
            && !self.has_replicas(item.to)?
            && home.is_some_and(|home| home != item.from))
    }

    fn has_replicas(&self, store: StoreId) -> Res<bool> {
        Ok(rows::store(self.db, store)?.is_some_and(|store| !store.replicas.is_empty()))
    }

    fn forget_old_moves(&mut self) -> Res<()> {
        let sql = "delete from move where id in (
                       select id from move where open = 0
                       order by changed desc, id desc limit -1 offset ?) returning id";
        let mut statement = self.db.prepare_cached(sql)?;
        let mut forgotten = statement.query([MAX_FINISHED])?;
        while let Some(row) = forgotten.next()? {
            let id = row.get_ref(0)?.as_blob().unwrap_or_default();
            self.effect.moves.extend(id.try_into().ok().map(u128::from_be_bytes));
        }
        Ok(())
    }

    /// Returns, for the mailboxes of a lost store, the stores that may hold some of their data: the
    /// target of an unfinished move, or the source of the last finished one.
    pub(super) fn heirs(&self, lost: StoreId) -> Res<BTreeMap<AccountId, StoreId>> {
        let mut heirs = BTreeMap::new();
        if facts::level(self.db)? < HEIRS_LEVEL {
            return Ok(heirs);
        }
        let mut moves: Vec<MailboxMove> = rows::all(self.db, "move")?;
        moves.sort_by_key(|one| (one.changed, one.id));
        for one in moves {
            let heir = match &one.state {
                MoveState::Done if one.to == lost => one.from,
                state if !state.is_final() && one.from == lost => one.to,
                _ => continue,
            };
            if self.has_replicas(heir)? {
                heirs.insert(one.account, heir);
            }
        }
        Ok(heirs)
    }

    /// Fails the unfinished move of an account that is being removed.
    pub(super) fn end_moves_of(&mut self, account: crate::AccountId) -> Res<()> {
        let sql = "select id from move where account = ? and open = 1";
        let id: Option<Vec<u8>> = self
            .db
            .prepare_cached(sql)?
            .query_row([account.0.as_bytes()], |row| row.get(0))
            .optional()?;
        let id = id.and_then(|id| <[u8; 16]>::try_from(id).ok());
        let Some(mut item) = (match id {
            Some(id) => rows::mailbox_move(self.db, u128::from_be_bytes(id))?,
            None => None,
        }) else {
            return Ok(());
        };
        item.state = MoveState::Failed("the account was removed".into());
        item.changed = self.at;
        self.write_move(&item)
    }
}

fn exists(mut statement: rusqlite::CachedStatement<'_>, key: &[u8]) -> Res<bool> {
    Ok(statement.query_row([key], |_| Ok(())).optional()?.is_some())
}
