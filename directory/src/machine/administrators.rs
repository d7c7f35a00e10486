//! Guards against removing the last full administrator.

use std::collections::BTreeSet;

use rusqlite::Connection;

use super::{context::CommandResult, rows};
use crate::{AccountId, AccountKind, AccountState, Rights};

/// Returns whether any enabled user has full rights, directly or through a group.
pub(crate) fn has_full_administrator(db: &Connection) -> CommandResult<bool> {
    const { assert!(Rights::Full as u8 == 3, "the index account_rights holds this number") };
    let sql = "select id from account where rights = 3 order by kind, id";
    let mut pending = rows::query_ids(db, sql, [])?;
    pending.reverse();
    let mut seen: BTreeSet<AccountId> = BTreeSet::new();
    while let Some(id) = pending.pop() {
        if !seen.insert(id) {
            continue;
        }
        let Some(account) = rows::account(db, id)? else { continue };
        match account.kind {
            AccountKind::User(_) if account.state == AccountState::Enabled => return Ok(true),
            AccountKind::Group(group) if account.state == AccountState::Enabled => {
                pending.extend(group.members);
            }
            AccountKind::User(_)
            | AccountKind::Group(_)
            | AccountKind::Contact(_)
            | AccountKind::Alias(_)
            | AccountKind::Resource(_) => {}
        }
    }
    Ok(false)
}
