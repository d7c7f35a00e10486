//! Answers IMAP substring searches from the index. They match inside words and are sensitive to
//! accents. The index gives a definite result only where reading the message would give the same
//! result.

use std::{cmp::Reverse, sync::Arc};

use rusqlite::Connection;

use super::{
    Fault,
    file::Set,
    index::{Index, PORTION, Source},
    map::UNREAD,
    terms::{Kind, Run, pairs, push_term, runs},
    vocabulary,
};
use crate::{FolderId, Uid, UidSet, read};

/// Pending messages are indexed first if there are at most this many. With more, reading them is
/// faster than indexing them.
const FEW: usize = 100;
/// The maximum number of words of a substring that are looked up, longest first.
const MAX_RUNS: usize = 4;
/// The maximum length of a bigram run that is looked up.
const MAX_PAIRED: usize = 256;
/// The number of word lookups that take as long as reading one message.
const WORDS_EACH: usize = 4;

/// The messages of a folder whose bodies do or do not contain each folded substring. Cheap to
/// clone.
#[derive(Clone, Default)]
pub(crate) struct InBodies(Arc<Vec<Known>>);

struct Known {
    piece: String,
    yes: UidSet,
    no: UidSet,
}

impl InBodies {
    /// The maximum number of substrings per search that are looked up in the index.
    pub(crate) const MAX_PIECES: usize = 32;

    /// Returns whether the body contains the substring, or `None` if the message must be read to
    /// decide.
    pub(crate) fn has(&self, piece: &str, uid: Uid) -> Option<bool> {
        let known = self.0.iter().find(|known| known.piece == piece)?;
        if known.no.contains(uid) { Some(false) } else { known.yes.contains(uid).then_some(true) }
    }
}

impl Index {
    pub(super) fn in_bodies(
        &mut self,
        source: &Source<'_>,
        (folder, pieces): (FolderId, &[String]),
        may_write: bool,
    ) -> Result<InBodies, Fault> {
        self.list(source, &[read::folder(source.db, source.mailbox.id, folder)?], true)?;
        if may_write && self.map.unread.len() <= FEW {
            self.read(source, FEW, PORTION)?;
        }
        if let Some((asked, last)) = &self.last
            && *asked == folder
            && last.0.iter().map(|known| &known.piece).eq(pieces)
        {
            return Ok(last.clone());
        }
        let mut all = Vec::new();
        for piece in pieces {
            let (mut possible, is_certain) = narrowed(&self.db, piece)?;
            let certain = is_certain.then(|| possible.clone());
            possible.add_partial(&self.db)?;
            let (mut yes, mut no) = (UidSet::default(), UidSet::default());
            for &(uid, id) in self.map.items(folder).iter().filter(|(_, id)| *id != UNREAD) {
                if certain.as_ref().is_some_and(|certain| certain.has(id)) {
                    yes.push(uid);
                } else if !possible.has(id) {
                    no.push(uid);
                }
            }
            all.push(Known { piece: piece.clone(), yes, no });
        }
        let found = InBodies(Arc::new(all));
        self.last = Some((folder, found.clone()));
        Ok(found)
    }
}

/// Returns the documents whose terms may contain a substring, and whether all of them certainly do.
fn narrowed(db: &Connection, piece: &str) -> rusqlite::Result<(Set, bool)> {
    let mut runs: Vec<_> = runs(piece).take(64).collect();
    runs.sort_by_key(|run| Reverse(run.text.len()));
    let mut possible = Set::new(db, true)?;
    for run in runs.into_iter().take(MAX_RUNS) {
        let most = 1000 + WORDS_EACH * possible.count();
        let Some(found) = with_run(db, piece, run, most)? else { continue };
        if run.text == piece {
            return Ok((found, true));
        }
        // The index omits the characters between words, so the result is only a superset.
        possible.narrow(&found);
    }
    Ok((possible, false))
}

/// Returns the documents that contain one run of a substring, or `None` if the run occurs in more
/// than `max` words.
fn with_run(
    db: &Connection,
    piece: &str,
    run: Run<'_>,
    most: usize,
) -> rusqlite::Result<Option<Set>> {
    let mut found = Set::new(db, false)?;
    if run.kind == Kind::Paired {
        let terms: Vec<_> = pairs(run.text).map(|(_, pair)| pair).collect();
        let expression = match terms.split_last() {
            Some((alone, [])) => format!("\"{alone}\" *"),
            Some((_, pairs)) if run.text.len() <= MAX_PAIRED => format!("\"{}\"", pairs.join(" ")),
            _ => return Ok(None),
        };
        found.add_matching(db, &expression)?;
        return Ok(Some(found));
    }
    // Where the substring continues beyond the run, the run must be at a word boundary.
    let edge = |goes_on: bool| if goes_on { "\n" } else { "" };
    let (before, behind) = (edge(run.at > 0), edge(run.at + run.text.len() < piece.len()));
    let Some(words) = vocabulary::with(db, &[before, run.text, behind].concat(), most)? else {
        return Ok(None);
    };
    // One read transaction covers all lookups.
    let _all = db.unchecked_transaction()?;
    for word in words {
        found.add_matching(db, &exactly(&word))?;
    }
    Ok(Some(found))
}

/// Returns the FTS5 expression for a body word with exactly this spelling.
pub(super) fn exactly(word: &str) -> String {
    let mut expression = String::from('"');
    push_term(word, &mut expression);
    expression + "\""
}
