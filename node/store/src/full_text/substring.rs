//! Answers IMAP substring searches from the index. They match inside words and are sensitive to
//! accents. The index gives a definite result only where reading the message would give the same
//! result.

use std::{cmp::Reverse, sync::Arc};

use memchr::memmem::Finder;
use rusqlite::Connection;

use super::{
    IndexError,
    blob_cache::BlobCache,
    database::{DocumentId, DocumentSet},
    document_map::NOT_INDEXED,
    headers,
    index::{MailboxIndex, StoreSnapshot},
    tokeniser::{RunKind, TextRun, bigrams, push_term, runs},
    vocabulary,
};
use crate::{FolderId, Query, Uid, UidSet, read};

/// Pending messages are indexed first if there are at most this many. With more, reading them is
/// faster than indexing them.
const MAX_FOREGROUND_MESSAGES: usize = 100;
/// The maximum number of bytes that are indexed while a search waits.
const MAX_FOREGROUND_BYTES: usize = 512 << 10;
/// A cached result is used until this many more messages have been indexed. It does not decide
/// them, but reading a few is faster than repeating the search.
const MAX_MESSAGES_SINCE_CACHED: usize = 100;
/// The maximum number of words of a substring that are looked up, longest first.
const MAX_RUNS: usize = 4;
/// The maximum length of a bigram run that is looked up.
const MAX_BIGRAM_RUN_BYTES: usize = 256;
/// The number of word lookups that take as long as reading one message.
const LOOKUPS_PER_MESSAGE: usize = 4;

/// The messages of a folder that do or do not match each BODY or TEXT criterion. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct SubstringMatches(Arc<Vec<SubstringResult>>);

struct SubstringResult {
    criterion: Query,
    yes: UidSet,
    no: UidSet,
}

/// The result of a search. It stays valid as messages are added, because messages are immutable.
pub(super) struct CachedMatches {
    folder: FolderId,
    /// The number of the folder's items that were indexed.
    indexed: usize,
    matches: SubstringMatches,
}

impl SubstringMatches {
    /// The maximum number of substrings per search that are looked up in the index.
    pub(crate) const MAX_SUBSTRINGS: usize = 32;

    /// Returns whether a message matches the criterion, or `None` if it must be read to decide.
    pub(crate) fn matches(&self, criterion: &Query, uid: Uid) -> Option<bool> {
        let result = self.result(criterion)?;
        if result.no.contains(uid) { Some(false) } else { result.yes.contains(uid).then_some(true) }
    }

    /// Returns the messages that certainly do not match the criterion.
    pub(crate) fn ruled_out(&self, criterion: &Query) -> Option<&UidSet> {
        self.result(criterion).map(|result| &result.no)
    }

    fn result(&self, criterion: &Query) -> Option<&SubstringResult> {
        self.0.iter().find(|result| result.criterion == *criterion)
    }
}

impl MailboxIndex {
    pub(super) fn match_substrings(
        &mut self,
        source: &StoreSnapshot<'_>,
        (folder, criteria): (FolderId, &[Query]),
        may_write: bool,
    ) -> Result<SubstringMatches, IndexError> {
        self.list_items(source, &[read::folder(source.db, source.mailbox.id, folder)?], true)?;
        if may_write && self.map.pending.len() <= MAX_FOREGROUND_MESSAGES {
            self.index_pending(source, MAX_FOREGROUND_MESSAGES, MAX_FOREGROUND_BYTES)?;
        }
        let indexed = self.indexed_items(folder).count();
        if let Some(last) = &self.last_substring_query
            && last.folder == folder
            && indexed <= last.indexed + MAX_MESSAGES_SINCE_CACHED
            && last.matches.0.iter().map(|result| &result.criterion).eq(criteria)
        {
            return Ok(last.matches.clone());
        }
        let matches = SubstringMatches(Arc::new(self.evaluate(folder, criteria)?));
        self.last_substring_query =
            Some(CachedMatches { folder, indexed, matches: matches.clone() });
        Ok(matches)
    }

    fn indexed_items(&self, folder: FolderId) -> impl Iterator<Item = (Uid, DocumentId)> {
        self.map.items(folder).iter().copied().filter(|(_, id)| *id != NOT_INDEXED)
    }

    fn evaluate(
        &mut self,
        folder: FolderId,
        criteria: &[Query],
    ) -> rusqlite::Result<Vec<SubstringResult>> {
        let mut header_searches = Vec::new();
        for criterion in criteria {
            if let Query::Text(substring) = criterion {
                header_searches.push((Finder::new(substring), DocumentSet::new(&self.db, false)?));
            }
        }
        headers::search(&self.db, &mut self.headers, &mut header_searches)?;
        let (mut header_matches, mut results) = (header_searches.into_iter(), Vec::new());
        for criterion in criteria {
            let (substring, in_header) = match criterion {
                Query::Body(substring) => (substring, None),
                Query::Text(substring) => (substring, header_matches.next().map(|(_, set)| set)),
                _ => continue,
            };
            let (mut possible, is_certain) =
                candidate_documents(&self.db, &mut self.vocabulary, substring)?;
            let in_body = is_certain.then(|| possible.clone());
            possible.add_partial(&self.db)?;
            let (mut yes, mut no) = (UidSet::default(), UidSet::default());
            for (uid, id) in self.indexed_items(folder) {
                if in_header.iter().chain(&in_body).any(|certain| certain.contains(id)) {
                    yes.push(uid);
                } else if !possible.contains(id) {
                    no.push(uid);
                }
            }
            results.push(SubstringResult { criterion: criterion.clone(), yes, no });
        }
        Ok(results)
    }
}

/// Returns the documents whose terms may contain a substring, and whether all of them certainly do.
fn candidate_documents(
    db: &Connection,
    cache: &mut BlobCache,
    substring: &str,
) -> rusqlite::Result<(DocumentSet, bool)> {
    let mut runs: Vec<_> = runs(substring).take(64).collect();
    runs.sort_by_key(|run| Reverse(run.text.len()));
    let mut possible = DocumentSet::new(db, true)?;
    for run in runs.into_iter().take(MAX_RUNS) {
        let max = 1000 + LOOKUPS_PER_MESSAGE * possible.count();
        let Some(found) = documents_with_run(db, cache, substring, run, max)? else { continue };
        if run.text == substring {
            return Ok((found, true));
        }
        // The index omits the characters between words, so a document that has every run may still
        // lack the substring and is only a candidate.
        possible.intersect(&found);
    }
    Ok((possible, false))
}

/// Returns the documents that contain one run of a substring, or `None` if the run occurs in more
/// than `max` words.
fn documents_with_run(
    db: &Connection,
    cache: &mut BlobCache,
    substring: &str,
    run: TextRun<'_>,
    max: usize,
) -> rusqlite::Result<Option<DocumentSet>> {
    let mut found = DocumentSet::new(db, false)?;
    if run.kind == RunKind::Bigram {
        let terms: Vec<_> = bigrams(run.text).map(|(_, pair)| pair).collect();
        let expression = match terms.split_last() {
            Some((alone, [])) => format!("\"{alone}\" *"),
            Some((_, pairs)) if run.text.len() <= MAX_BIGRAM_RUN_BYTES => {
                format!("\"{}\"", pairs.join(" "))
            }
            _ => return Ok(None),
        };
        found.add_matching(db, &expression)?;
        return Ok(Some(found));
    }
    // Where the substring continues beyond the run, the run must be at a word boundary, which a
    // line feed denotes in the vocabulary search.
    let edge = |continues: bool| if continues { "\n" } else { "" };
    let (before, after) = (edge(run.at > 0), edge(run.at + run.text.len() < substring.len()));
    let pattern = [before, run.text, after].concat();
    let Some(words) = vocabulary::words_containing(db, cache, &pattern, max)? else {
        return Ok(None);
    };
    // One read transaction covers all lookups.
    let _all = db.unchecked_transaction()?;
    for word in words {
        found.add_matching(db, &exact_expression(&word))?;
    }
    Ok(Some(found))
}

/// Returns the FTS5 expression for a body word with exactly this spelling.
pub(super) fn exact_expression(word: &str) -> String {
    let mut expression = String::from('"');
    push_term(word, &mut expression);
    expression + "\""
}
