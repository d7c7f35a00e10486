//! Reads the documents of mailboxes.

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, OptionalExtension, Params, params};

use crate::{
    DocumentKeys, DocumentPage, DocumentQuery, DocumentRow, ModSeq, Response,
    error::OperationError,
    rows::{MailboxRow, cached, signed, unsigned},
};

type Result<T> = std::result::Result<T, OperationError>;

/// The size at which a page ends, including the overhead of its documents.
const PAGE_BYTES: u64 = 1 << 20;

/// Excludes the copies that a move or a removal has hidden, as `ExportRequest::Mailboxes` does. A
/// frozen mailbox is still served.
const IS_SERVED: &str = "EXISTS (SELECT 1 FROM mailboxes m WHERE m.id = documents.mailbox
    AND m.uuid < x'ffffffffffffffff'
    AND m.uuid NOT IN (SELECT id FROM arrivals) AND m.uuid NOT IN (SELECT id FROM departures))";

fn page(db: &Connection, condition: &str, values: impl Params) -> Result<DocumentPage> {
    let sql = format!(
        "SELECT space, key, value, version, written, expires, has_predecessor FROM documents
         WHERE {condition}"
    );
    let mut statement = cached(db, &sql)?;
    let mut rows = statement.query(values)?;
    let mut page = DocumentPage::default();
    let mut bytes = 0;
    while let Some(row) = rows.next()? {
        if bytes >= PAGE_BYTES {
            page.more = true;
            break;
        }
        let document = DocumentRow {
            space: row.get(0)?,
            key: row.get(1)?,
            value: row.get(2)?,
            version: unsigned(row.get(3)?),
            written: Timestamp(unsigned(row.get(4)?)),
            expires: row.get::<_, Option<i64>>(5)?.map(|time| Timestamp(unsigned(time))),
            has_predecessor: row.get(6)?,
        };
        bytes += DocumentRow::OVERHEAD + document.value.as_ref().map_or(0, String::len) as u64;
        page.rows.push(document);
    }
    Ok(page)
}

/// Executes [`crate::Request::Documents`].
pub(crate) fn execute(db: &Connection, query: DocumentQuery) -> Result<Response> {
    let page = match query {
        DocumentQuery::InMailbox { mailbox, space, keys, after } => {
            let mailbox = super::mailbox(db, mailbox)?;
            let (first, last) = match keys {
                DocumentKeys::Exact(key) => (key.clone(), key),
                DocumentKeys::Prefix(prefix) => {
                    let last = [&prefix[..], &[0xff; DocumentRow::MAX_KEY_LEN]].concat();
                    (prefix, last)
                }
            };
            let condition = "mailbox = ?1 AND space = ?2 AND key BETWEEN max(?3, ?5) AND ?4
                             AND key <> ?5 ORDER BY key";
            page(db, condition, params![mailbox.row, space, first, last, after])?
        }
        DocumentQuery::InStore { space, after } => {
            let condition = format!("space = ? AND key > ? AND {IS_SERVED} ORDER BY key");
            page(db, &condition, params![space, after])?
        }
    };
    Ok(Response::Documents(page))
}

/// Returns the documents that were written after a version, oldest first.
pub(crate) fn since(db: &Connection, mailbox: &MailboxRow, after: ModSeq) -> Result<DocumentPage> {
    page(db, "mailbox = ? AND version > ? ORDER BY version", [mailbox.row, signed(after)])
}

/// Returns the versions of all documents, in ascending order.
pub(crate) fn versions(db: &Connection, mailbox: &MailboxRow) -> Result<Vec<ModSeq>> {
    let sql = "SELECT version FROM documents WHERE mailbox = ? ORDER BY version";
    let mut statement = cached(db, sql)?;
    let versions = statement.query_map([mailbox.row], |row| row.get(0).map(unsigned))?;
    Ok(versions.collect::<rusqlite::Result<_>>()?)
}

/// Returns the version of a document, and whether it has a predecessor.
pub(crate) fn state(
    db: &Connection,
    mailbox: &MailboxRow,
    space: &str,
    key: &[u8],
) -> Result<Option<(ModSeq, bool)>> {
    let sql = "SELECT version, has_predecessor FROM documents
               WHERE mailbox = ? AND space = ? AND key = ?";
    let found = cached(db, sql)?.query_row(params![mailbox.row, space, key], |row| {
        Ok((unsigned(row.get(0)?), row.get(1)?))
    });
    Ok(found.optional()?)
}

/// Returns the size of a space, which counts towards its capacity.
pub(crate) fn usage(db: &Connection, mailbox: &MailboxRow, space: &str) -> Result<u64> {
    let sql = "SELECT bytes FROM document_usage WHERE mailbox = ? AND space = ?";
    let found = cached(db, sql)?.query_row(params![mailbox.row, space], |row| row.get(0));
    Ok(found.optional()?.map_or(0, unsigned))
}
