//! Answers IMAP substring searches from the index. They match inside words and are sensitive to
//! accents. The index gives a definite result only where reading the message would give the same
//! result.

use std::{cmp::Reverse, sync::Arc};

use rusqlite::Connection;

use super::{
    IndexError,
    database::DocumentSet,
    document_map::NOT_INDEXED,
    index::{BATCH_BYTES, MailboxIndex, StoreSnapshot},
    tokeniser::{RunKind, TextRun, bigrams, push_term, runs},
    vocabulary,
};
use crate::{FolderId, Uid, UidSet, read};

/// Pending messages are indexed first if there are at most this many. With more, reading them is
/// faster than indexing them.
const MAX_FOREGROUND_MESSAGES: usize = 100;
/// The maximum number of words of a substring that are looked up, longest first.
const MAX_RUNS: usize = 4;
/// The maximum length of a bigram run that is looked up.
const MAX_BIGRAM_RUN_BYTES: usize = 256;
/// The number of word lookups that take as long as reading one message.
const LOOKUPS_PER_MESSAGE: usize = 4;

/// The messages of a folder whose bodies do or do not contain each folded substring. Cheap to
/// clone.
#[derive(Clone, Default)]
pub(crate) struct SubstringMatches(Arc<Vec<SubstringResult>>);

struct SubstringResult {
    substring: String,
    yes: UidSet,
    no: UidSet,
}

impl SubstringMatches {
    /// The maximum number of substrings per search that are looked up in the index.
    pub(crate) const MAX_SUBSTRINGS: usize = 32;

    /// Returns whether the body contains the substring, or `None` if the message must be read to
    /// decide.
    pub(crate) fn contains(&self, substring: &str, uid: Uid) -> Option<bool> {
        let result = self.0.iter().find(|result| result.substring == substring)?;
        if result.no.contains(uid) { Some(false) } else { result.yes.contains(uid).then_some(true) }
    }
}

impl MailboxIndex {
    pub(super) fn match_substrings(
        &mut self,
        source: &StoreSnapshot<'_>,
        (folder, substrings): (FolderId, &[String]),
        may_write: bool,
    ) -> Result<SubstringMatches, IndexError> {
        self.list_items(source, &[read::folder(source.db, source.mailbox.id, folder)?], true)?;
        if may_write && self.map.pending.len() <= MAX_FOREGROUND_MESSAGES {
            self.index_pending(source, MAX_FOREGROUND_MESSAGES, BATCH_BYTES)?;
        }
        if let Some((last_folder, last)) = &self.last_substring_query
            && *last_folder == folder
            && last.0.iter().map(|result| &result.substring).eq(substrings)
        {
            return Ok(last.clone());
        }
        let mut all = Vec::new();
        for substring in substrings {
            let (mut possible, is_certain) = candidate_documents(&self.db, substring)?;
            let certain = is_certain.then(|| possible.clone());
            possible.add_partial(&self.db)?;
            let (mut yes, mut no) = (UidSet::default(), UidSet::default());
            for &(uid, id) in self.map.items(folder).iter().filter(|(_, id)| *id != NOT_INDEXED) {
                if certain.as_ref().is_some_and(|certain| certain.contains(id)) {
                    yes.push(uid);
                } else if !possible.contains(id) {
                    no.push(uid);
                }
            }
            all.push(SubstringResult { substring: substring.clone(), yes, no });
        }
        let found = SubstringMatches(Arc::new(all));
        self.last_substring_query = Some((folder, found.clone()));
        Ok(found)
    }
}

/// Returns the documents whose terms may contain a substring, and whether all of them certainly do.
fn candidate_documents(db: &Connection, substring: &str) -> rusqlite::Result<(DocumentSet, bool)> {
    let mut runs: Vec<_> = runs(substring).take(64).collect();
    runs.sort_by_key(|run| Reverse(run.text.len()));
    let mut possible = DocumentSet::new(db, true)?;
    for run in runs.into_iter().take(MAX_RUNS) {
        let max = 1000 + LOOKUPS_PER_MESSAGE * possible.count();
        let Some(found) = documents_with_run(db, substring, run, max)? else { continue };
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
    let Some(words) = vocabulary::words_containing(db, &[before, run.text, after].concat(), max)?
    else {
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
