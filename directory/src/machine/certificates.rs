//! The S/MIME certificates of accounts, which have their own table to keep them out of the index.

use posthouse_cluster::MachineError;
use rusqlite::{Connection, params};

use crate::{Account, AccountId, Certificates};

/// Moves the certificates that `account` carries into the table, if they have changed.
pub(super) fn store(
    db: &Connection,
    before: Option<&Account>,
    account: &mut Account,
) -> Result<(), MachineError> {
    let id = account.id.0;
    let Some(person) = account.person_mut() else { return Ok(()) };
    let certificates = &mut person.details.certificates;
    let contents = certificates.take_contents();
    let stored = before.and_then(Account::person).and_then(|one| one.details.certificates.digest());
    if certificates.digest() == stored {
        return Ok(());
    }
    // An outdated copy of the account has an earlier digest, but not the certificates.
    if contents.is_empty() {
        *certificates = Certificates::default();
    }
    db.prepare_cached("delete from certificate where account = ?")?.execute([id.as_bytes()])?;
    let sql = "insert into certificate (account, position, der) values (?, ?, ?)";
    for (position, der) in (0_i64..).zip(contents) {
        db.prepare_cached(sql)?.execute(params![id.as_bytes(), position, der])?;
    }
    Ok(())
}

/// Reads the certificates of an account, the preferred one first.
pub(crate) fn read(db: &Connection, account: AccountId) -> Result<Vec<Vec<u8>>, MachineError> {
    let sql = "select der from certificate where account = ? order by position";
    let mut statement = db.prepare_cached(sql)?;
    let rows = statement.query_map([account.0.as_bytes()], |row| row.get(0))?;
    Ok(rows.collect::<rusqlite::Result<_>>()?)
}
