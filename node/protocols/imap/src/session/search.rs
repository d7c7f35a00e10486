//! The SEARCH command, with plain, extended (RFC 4731) and saved (RFC 5182) results.

use posthouse_store::{Parts, Query, Refusal, Request, Response};

use super::{Fail, Out, Port, Reply, Session, Wire, query};
use crate::codec::{Ranges, Search, SearchOptions};

/// The number of messages in the first batch of a search that reads message content.
const PIECE: u32 = 250;
/// The target duration of one batch. Longer batches delay this client and other users.
const PIECE_TIME: u64 = 1_000;
/// The interval between progress responses to the client.
const WORD: u64 = 10_000;

pub(super) struct Found {
    pub(super) uids: Ranges,
    /// The highest modseq of the matches, if the criteria contain a MODSEQ key.
    pub(super) modseq: Option<u64>,
}

impl<P: Port> Session<P> {
    pub(super) async fn search<W: Wire>(
        &mut self,
        tag: &str,
        uid: bool,
        search: Search,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
        let Found { uids, modseq } = self.find(uid, &search, out).await?;
        let options = search.options.unwrap_or_default();
        let ends = [uids.first(), uids.last()];
        let modseq = self.told_modseq(modseq, options, ends).await?;
        let shown = if uid { uids.clone() } else { self.number().await?.seqs_of(&uids) };
        match search.options {
            None if !self.enabled.rev2 => {
                out.writer.text("* SEARCH");
                numbers(shown.iter(), modseq, out).await?;
            }
            options => {
                let all = SearchOptions { all: true, ..SearchOptions::default() };
                let ends = [shown.first(), shown.last()];
                let result = Extended { tag, uid, ends, count: shown.count(), modseq };
                result.write(&shown, options.unwrap_or(all), out);
            }
        }
        if options.save {
            self.view()?.saved = kept(&uids, options, ends);
        }
        Ok(Reply::ok())
    }

    /// Returns the matching UIDs. A failed search with SAVE clears the saved result
    /// (RFC 5182 §2.1).
    pub(super) async fn find<W: Wire>(
        &mut self,
        uid: bool,
        search: &Search,
        out: &mut Out<W>,
    ) -> Result<Found, Fail> {
        self.enabled.condstore |= search.uses_modseq;
        let found = self.matching(search, out).await;
        if found.is_err() && search.options.is_some_and(|options| options.save) {
            self.view()?.saved = Ranges::default();
        }
        let (mut uids, modseq) = found?;
        if !uid {
            // Messages that the client does not know yet have no sequence number.
            uids = uids.intersect(self.number().await?.uids());
        }
        Ok(Found { uids, modseq: Some(modseq).filter(|modseq| search.uses_modseq && *modseq > 0) })
    }

    async fn matching<W: Wire>(
        &mut self,
        search: &Search,
        out: &mut Out<W>,
    ) -> Result<(Ranges, u64), Fail> {
        let query = self.query(&search.key).await?;
        if query::reads_messages(&query) || query::is_long(&query) {
            return self.read_through(query, out).await;
        }
        let (mailbox, folder) = self.place()?;
        let request = Request::Search { mailbox, folder, query: query.clone() };
        match self.ask_patiently(&request, out).await? {
            Response::Found { uids, modseq } => Ok((uids.into(), modseq)),
            // The store would have to read too many messages for one request.
            Response::Refused(Refusal::Limit(_)) => self.read_through(query, out).await,
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(Fail::unexpected()),
        }
    }

    /// Searches the folder in batches until the search completes or the client disconnects.
    async fn read_through<W: Wire>(
        &mut self,
        query: Query,
        out: &mut Out<W>,
    ) -> Result<(Ranges, u64), Fail> {
        let (mailbox, folder) = self.place()?;
        let known = self.number().await?.uids().clone();
        let all = known.count().max(1);
        let (mut found, mut highest, mut size) = (Ranges::default(), 0, PIECE);
        let (mut from, mut told) = (1, self.port.now().0);
        loop {
            if out.wire.is_gone().await {
                return Err(Fail::Closed);
            }
            let begun = self.port.now().0;
            if begun.saturating_sub(told) >= WORD {
                let done = known.intersect(&Ranges::span(1, from - 1)).count() * 100 / all;
                out.writer.untagged(format_args!("OK still searching, {done} % done"));
                out.flush().await?;
                told = begun;
            }
            // The last batch also covers the messages that the client does not know yet.
            let last = nth(&known, from, size);
            let piece = Query::Uids(Ranges::span(from, last.unwrap_or(u32::MAX)).into());
            let piece = Query::And(vec![piece, query.clone()]);
            let request = Request::Search { mailbox, folder, query: piece };
            let (uids, modseq) = match self.ask_patiently(&request, out).await? {
                Response::Found { uids, modseq } => (uids, modseq),
                // The batch exceeded the store's time limit.
                Response::Refused(Refusal::Limit(_)) if size > 1 => {
                    size = (size / 8).max(1);
                    continue;
                }
                Response::Refused(refusal) => return Err(refusal.into()),
                _ => return Err(Fail::unexpected()),
            };
            found = found.union(&uids.into());
            highest = highest.max(modseq);
            let Some(next) = last.and_then(|last| last.checked_add(1)) else { break };
            from = next;
            size = match self.port.now().0.saturating_sub(begun) {
                took if took < PIECE_TIME / 2 => size.saturating_mul(2),
                took if took > PIECE_TIME * 2 => (size / 2).max(1),
                _ => size,
            };
        }
        Ok((found, highest))
    }

    /// Returns the MODSEQ value of a result. With only MIN or MAX, it is the highest modseq of the
    /// returned messages (RFC 4731 §3.2).
    pub(super) async fn told_modseq(
        &mut self,
        highest: Option<u64>,
        options: SearchOptions,
        [first, last]: [Option<u32>; 2],
    ) -> Result<Option<u64>, Fail> {
        if highest.is_none() || options.all || options.count || !(options.min || options.max) {
            return Ok(highest);
        }
        let named = [first.filter(|_| options.min), last.filter(|_| options.max)];
        let mut named: Vec<u32> = named.into_iter().flatten().collect();
        named.sort_unstable();
        let (items, _) = self.items(named.into_iter().collect(), Parts::default(), 0).await?;
        Ok(items.iter().map(|item| item.modseq).max())
    }
}

/// Returns the UID at which a batch of `size` messages that starts at `from` ends. Returns `None`
/// for the last batch.
fn nth(known: &Ranges, from: u32, size: u32) -> Option<u32> {
    let rest = known.intersect(&Ranges::span(from, u32::MAX));
    let mut left = size.max(1);
    for (first, last) in rest.as_slice() {
        let count = last - first + 1;
        if count >= left {
            let end = first + left - 1;
            return rest.last().filter(|last| *last > end).map(|_| end);
        }
        left -= count;
    }
    None
}

/// Returns the new value of `$` (RFC 5182 §2.4).
pub(super) fn kept(uids: &Ranges, options: SearchOptions, ends: [Option<u32>; 2]) -> Ranges {
    if options.all || options.count || !(options.min || options.max) {
        return uids.clone();
    }
    let [first, last] = ends;
    let ends = [first.filter(|_| options.min), last.filter(|_| options.max)];
    Ranges::new(ends.into_iter().flatten().map(|uid| (uid, uid)).collect())
}

/// Writes the numbers, the MODSEQ and the line ending of a plain SEARCH or SORT response.
pub(super) async fn numbers<W: Wire>(
    found: impl Iterator<Item = u32>,
    modseq: Option<u64>,
    out: &mut Out<W>,
) -> Result<(), Fail> {
    for number in found {
        out.writer.bytes(b" ").number(number);
        out.flush_full().await?;
    }
    if let Some(modseq) = modseq {
        out.writer.text(format_args!(" (MODSEQ {modseq})"));
    }
    out.writer.text("\r\n");
    Ok(())
}

/// The data of an ESEARCH response, except for the list of all matches.
pub(super) struct Extended<'a> {
    pub(super) tag: &'a str,
    pub(super) uid: bool,
    /// The first and the last match.
    pub(super) ends: [Option<u32>; 2],
    pub(super) count: u64,
    pub(super) modseq: Option<u64>,
}

impl Extended<'_> {
    pub(super) fn write<W: Wire>(
        &self,
        all: impl std::fmt::Display,
        options: SearchOptions,
        out: &mut Out<W>,
    ) {
        if !(options.min || options.max || options.all || options.count) {
            // SAVE alone produces no ESEARCH response.
            return;
        }
        let w = &mut out.writer;
        w.text("* ESEARCH (TAG ");
        w.string(self.tag);
        w.text(if self.uid { ") UID" } else { ")" });
        if let [Some(first), Some(last)] = self.ends {
            if options.min {
                w.text(" MIN ").text(first);
            }
            if options.max {
                w.text(" MAX ").text(last);
            }
            if options.all {
                w.text(" ALL ").text(all);
            }
        }
        if options.count {
            w.text(" COUNT ").text(self.count);
        }
        if let Some(modseq) = self.modseq {
            w.text(" MODSEQ ").text(modseq);
        }
        w.text("\r\n");
    }
}

#[cfg(test)]
mod tests;
