//! Tracks mailbox moves between stores.

use std::collections::BTreeMap;

use rusqlite::{OptionalExtension, params};

use super::{
    context::{CommandContext, CommandResult},
    domains::qualified_name,
    replay::Rule,
    rows,
    schema::encode,
};
use crate::{AccountId, AccountKind, ChangeRefusedError, MailboxMove, MoveState, StoreId};

/// The number of finished moves that are kept for display.
const MAX_FINISHED: i64 = 1_000;
/// The maximum number of queued and running moves.
const MAX_OPEN: i64 = 100_000;
/// The maximum length of a failure reason, in bytes.
const MAX_REASON_LEN: usize = 1_024;

fn is_valid_transition(from: &MoveState, to: &MoveState) -> bool {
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

impl CommandContext<'_> {
    /// Applies [`crate::Change::PutMove`].
    pub(super) fn put_move(&mut self, mut request: MailboxMove) -> CommandResult<()> {
        if rows::mailbox_move(self.db, request.id)?.is_some() {
            return Err(ChangeRefusedError::Exists.into());
        }
        let (label, from) = match self.retained_store(request.account)? {
            Some(store) => ("a removed account".to_owned(), store),
            None => {
                let account = self.require_account(request.account)?;
                (qualified_name(self.db, &account)?, self.mailbox_store(&account)?)
            }
        };
        request.from = from;
        self.require_usable_store(request.to)?;
        if request.from == request.to {
            let text = format!("the mailbox of {label} is already in store {}", request.to.0);
            return Err(ChangeRefusedError::Invalid(text).into());
        }
        let sql = "select 1 from move where account = ? and open = 1";
        let open = self.db.prepare_cached(sql)?;
        if exists(open, request.account.0.as_bytes().as_slice())? {
            return Err(ChangeRefusedError::MoveInProgress(label).into());
        }
        let sql = "select count(*) from move where open = 1";
        let number: i64 = self.db.query_row(sql, [], |row| row.get(0))?;
        if number >= MAX_OPEN {
            let text = format!("the limit of {MAX_OPEN} pending mailbox moves has been reached");
            return Err(ChangeRefusedError::Invalid(text).into());
        }
        (request.state, request.created, request.changed) = (MoveState::Queued, self.at, self.at);
        request.by = self.actor.clone();
        let (from, to) = (request.from.0, request.to.0);
        self.audit(format!("queued a mailbox move for {label} from store {from} to store {to}"));
        self.write_move(&request)
    }

    fn write_move(&mut self, item: &MailboxMove) -> CommandResult<()> {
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
    pub(super) fn move_state(&mut self, id: u128, mut state: MoveState) -> CommandResult<()> {
        let Some(mut item) = rows::mailbox_move(self.db, id)? else {
            return Err(ChangeRefusedError::NotFound("move".into()).into());
        };
        if let MoveState::Failed(reason) = &mut state {
            reason.truncate(reason.floor_char_boundary(MAX_REASON_LEN));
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
        if !is_valid_transition(&item.state, &state) {
            let (from, to) = (item.state.as_str().to_owned(), state.as_str().to_owned());
            return Err(ChangeRefusedError::InvalidMoveTransition { from, to }.into());
        }
        if state == MoveState::Done {
            self.set_store(item.account, item.to)?;
        }
        if state.is_final() {
            let label = match rows::account(self.db, item.account)? {
                Some(account) => qualified_name(self.db, &account)?,
                None => "a removed account".into(),
            };
            let reason = match &state {
                MoveState::Failed(reason) => format!(": {reason}"),
                _ => String::new(),
            };
            self.audit(format!(
                "the mailbox move of {label} to store {} is {}{reason}",
                item.to.0,
                state.as_str()
            ));
        }
        (item.state, item.changed) = (state, self.at);
        self.write_move(&item)?;
        self.prune_finished_moves()
    }

    /// Returns whether the target store of a finished move was lost and the mailbox was recreated
    /// in a store other than the source store. The source store may still hold a stale copy, which
    /// is deleted when the move is cancelled.
    fn is_superseded(&self, item: &MailboxMove) -> CommandResult<bool> {
        let Some(account) = rows::account(self.db, item.account)? else { return Ok(false) };
        let home = match account.kind {
            AccountKind::User(_) | AccountKind::Resource(_) => Some(self.mailbox_store(&account)?),
            _ => None,
        };
        Ok(self.has_rule(Rule::FallbackStores)?
            && !self.has_replicas(item.to)?
            && home.is_some_and(|home| home != item.from))
    }

    fn has_replicas(&self, store: StoreId) -> CommandResult<bool> {
        Ok(rows::store(self.db, store)?.is_some_and(|store| !store.replicas.is_empty()))
    }

    fn prune_finished_moves(&mut self) -> CommandResult<()> {
        let sql = "delete from move where id in (
                       select id from move where open = 0
                       order by changed desc, id desc limit -1 offset ?) returning id";
        let mut statement = self.db.prepare_cached(sql)?;
        let mut pruned = statement.query([MAX_FINISHED])?;
        while let Some(row) = pruned.next()? {
            let id = row.get_ref(0)?.as_blob().unwrap_or_default();
            self.effect.moves.extend(id.try_into().ok().map(u128::from_be_bytes));
        }
        Ok(())
    }

    /// Returns, for the mailboxes of a lost store, the stores that may hold some of their data: the
    /// target of an unfinished move, or the source of the last finished one.
    pub(super) fn fallback_stores(
        &self,
        lost: StoreId,
    ) -> CommandResult<BTreeMap<AccountId, StoreId>> {
        let mut fallbacks = BTreeMap::new();
        if !self.has_rule(Rule::FallbackStores)? {
            return Ok(fallbacks);
        }
        let mut moves: Vec<MailboxMove> = rows::all(self.db, "move")?;
        moves.sort_by_key(|one| (one.changed, one.id));
        for one in moves {
            let fallback = match &one.state {
                MoveState::Done if one.to == lost => one.from,
                state if !state.is_final() && one.from == lost => one.to,
                _ => continue,
            };
            if self.has_replicas(fallback)? {
                fallbacks.insert(one.account, fallback);
            }
        }
        Ok(fallbacks)
    }

    /// Fails the unfinished move of an account that is being removed.
    pub(super) fn fail_open_move(&mut self, account: crate::AccountId) -> CommandResult<()> {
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

fn exists(mut statement: rusqlite::CachedStatement<'_>, key: &[u8]) -> CommandResult<bool> {
    Ok(statement.query_row([key], |_| Ok(())).optional()?.is_some())
}
