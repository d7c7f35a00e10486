//! The folded headers of all indexed messages, which IMAP's `TEXT` searches by scanning them.
//!
//! Most words of a header occur only once, such as signatures and ids, and each would be stored in
//! both the terms and the vocabulary. Compressed blocks are smaller and faster to write, and a scan
//! decides every substring without reading a message.

use std::ops::ControlFlow;

use memchr::memmem::Finder;
use rusqlite::{Connection, OptionalExtension, Result, params};

use super::{
    blob_cache::BlobCache,
    compression::{blob_error, compress, decompress},
    database::{DocumentId, DocumentSet},
};
use crate::rows::cached;

/// The uncompressed size from which no more headers are added to a block.
const BLOCK_BYTES: usize = 64 << 10;

/// A header in a block. A block is a sequence of records in ascending order, and its key is at most
/// its first id.
type Record<'a> = (DocumentId, &'a str);

/// Adds the headers of documents whose ids are higher than all existing ones.
pub(super) fn add<'a>(db: &Connection, records: impl Iterator<Item = Record<'a>>) -> Result<()> {
    let last: Option<(DocumentId, Vec<u8>)> =
        cached(db, "SELECT first, block FROM headers ORDER BY first DESC LIMIT 1")?
            .query_row([], |row| Ok((row.get(0)?, decompress(row.get_ref(1)?.as_blob()?)?)))
            .optional()?;
    let mut open = last.filter(|(_, block)| block.len() < BLOCK_BYTES);
    for record in records {
        let (first, block) = open.get_or_insert_with(|| (record.0, Vec::new()));
        encode(record, block)?;
        if block.len() >= BLOCK_BYTES {
            save(db, *first, block)?;
            open = None;
        }
    }
    open.map_or(Ok(()), |(first, block)| save(db, first, &block))
}

/// Removes the headers of documents. `ids` must be in ascending order.
pub(super) fn remove(db: &Connection, mut ids: &[DocumentId]) -> Result<()> {
    let sql = "SELECT first, block FROM headers WHERE first <= ? ORDER BY first DESC LIMIT 1";
    while let Some(highest) = ids.last() {
        let (first, block): (DocumentId, _) = cached(db, sql)?.query_row([highest], |row| {
            Ok((row.get(0)?, decompress(row.get_ref(1)?.as_blob()?)?))
        })?;
        let (earlier, in_block) = ids.split_at(ids.partition_point(|id| *id < first));
        let mut kept = Vec::new();
        for record in decode(&block)? {
            if in_block.binary_search(&record.0).is_err() {
                encode(record, &mut kept)?;
            }
        }
        save(db, first, &kept)?;
        ids = earlier;
    }
    Ok(())
}

/// Adds to each set the documents whose header contains its substring.
pub(super) fn search(
    db: &Connection,
    cache: &mut BlobCache,
    searches: &mut [(Finder<'_>, DocumentSet)],
) -> Result<()> {
    if searches.is_empty() {
        return Ok(());
    }
    cache.scan(db, "SELECT first, block FROM headers WHERE first > ? ORDER BY first", |block| {
        for (finder, found) in searches.iter_mut() {
            if finder.find(block).is_none() {
                continue;
            }
            for (id, header) in decode(block)? {
                if finder.find(header.as_bytes()).is_some() {
                    found.insert(id);
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    })
}

fn save(db: &Connection, first: DocumentId, block: &[u8]) -> Result<()> {
    if block.is_empty() {
        cached(db, "DELETE FROM headers WHERE first = ?")?.execute([first])?;
    } else {
        cached(db, "REPLACE INTO headers (first, block) VALUES (?, ?)")?
            .execute(params![first, compress(block)?])?;
    }
    Ok(())
}

fn encode(record: Record<'_>, block: &mut Vec<u8>) -> Result<()> {
    postcard::to_extend(&record, block).map_err(blob_error)
}

fn decode(mut block: &[u8]) -> Result<Vec<Record<'_>>> {
    let mut records = Vec::new();
    while !block.is_empty() {
        let (record, rest) = postcard::take_from_bytes(block).map_err(blob_error)?;
        records.push(record);
        block = rest;
    }
    Ok(records)
}
