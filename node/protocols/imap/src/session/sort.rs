//! The SORT and THREAD commands (RFC 5256), with extended results (RFC 5267). The store computes
//! the order.

use std::fmt;

use posthouse_store::{Request, Response, SortKey, Threading, Uid};

use super::{
    Fail, Out, Port, Reply, Session, Wire, answered,
    search::{Extended, Found, kept, numbers},
    view::Numbering,
};
use crate::codec::{Code, Search};

impl<P: Port> Session<P> {
    pub(super) async fn sort<W: Wire>(
        &mut self,
        tag: &str,
        uid: bool,
        keys: Vec<SortKey>,
        search: Search,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
        self.can_sort()?;
        let Found { uids, modseq } = self.find(uid, &search, out).await?;
        let (mailbox, folder) = self.place()?;
        let asked = uids.clone().into();
        let request = Request::Sort { mailbox, folder, uids: asked, keys };
        let Response::Sorted(sorted) = answered(self.ask_patiently(&request, out).await?)? else {
            return Err(Fail::unexpected());
        };
        let options = search.options.unwrap_or_default();
        // MIN and MAX are the first and the last message in sort order (RFC 5267 §3.1).
        let ends = [sorted.first().copied(), sorted.last().copied()];
        let modseq = self.told_modseq(modseq, options, ends).await?;
        if options.save {
            self.view()?.saved = kept(&uids, options, ends);
        }
        let shown = if uid {
            sorted
        } else {
            let numbering = self.number().await?;
            sorted.into_iter().filter_map(|uid| numbering.seq(uid)).collect()
        };
        if search.options.is_none() {
            out.writer.text("* SORT");
            numbers(shown.into_iter(), modseq, out).await?;
        } else {
            let ends = [shown.first().copied(), shown.last().copied()];
            let result = Extended { tag, uid, ends, count: shown.len() as u64, modseq };
            result.write(Ordered(&shown), options, out);
        }
        Ok(Reply::ok())
    }

    pub(super) async fn thread<W: Wire>(
        &mut self,
        uid: bool,
        how: Threading,
        search: &Search,
        out: &mut Out<W>,
    ) -> Result<Reply, Fail> {
        self.can_sort()?;
        let uids = self.find(uid, search, out).await?.uids.into();
        let (mailbox, folder) = self.place()?;
        let request = Request::Thread { mailbox, folder, uids, how };
        let Response::Threads(threads) = answered(self.ask_patiently(&request, out).await?)? else {
            return Err(Fail::unexpected());
        };
        let numbering = if uid { None } else { Some(self.number().await?) };
        out.writer.text("* THREAD");
        write_threads(&threads, numbering, out).await?;
        out.writer.text("\r\n");
        Ok(Reply::ok())
    }

    fn can_sort(&self) -> Result<(), Fail> {
        match self.facts.capabilities.sorts {
            true => Ok(()),
            false => Err(Fail::no(Code::Unavailable, "not before all nodes have this release")),
        }
    }
}

/// Formats numbers as a sequence set that preserves their order. Only ascending runs become ranges,
/// because clients read `5:3` as `3:5`.
struct Ordered<'a>(&'a [u32]);

impl fmt::Display for Ordered<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = self.0.chunk_by(|a, b| a.checked_add(1) == Some(*b));
        for (at, run) in runs.enumerate() {
            let comma = if at > 0 { "," } else { "" };
            match run {
                [first, .., last] => write!(f, "{comma}{first}:{last}")?,
                _ => run.iter().try_for_each(|only| write!(f, "{comma}{only}"))?,
            }
        }
        Ok(())
    }
}

/// Writes each thread in parentheses, and likewise each branch where a message has several replies
/// (RFC 5256 §4).
async fn write_threads<W: Wire>(
    threads: &[(Uid, u32)],
    numbering: Option<&Numbering>,
    out: &mut Out<W>,
) -> Result<(), Fail> {
    if !threads.is_empty() {
        out.writer.text(" ");
    }
    let has_siblings = siblings(threads);
    // The depths at which a parenthesis is open.
    let mut open: Vec<u32> = Vec::new();
    let mut after_number = false;
    for ((uid, depth), has_siblings) in threads.iter().zip(has_siblings) {
        while open.last().is_some_and(|last| last >= depth) {
            open.pop();
            out.writer.bytes(b")");
            after_number = false;
        }
        if after_number {
            out.writer.bytes(b" ");
        }
        if *depth == 0 || has_siblings {
            open.push(*depth);
            out.writer.bytes(b"(");
        }
        after_number = *uid != 0;
        if after_number {
            out.writer.number(numbering.map_or(Some(*uid), |n| n.seq(*uid)).unwrap_or(0));
        }
        out.flush_full().await?;
    }
    for _ in open {
        out.writer.bytes(b")");
    }
    Ok(())
}

/// Returns, for each message, whether another message has the same parent.
fn siblings(threads: &[(Uid, u32)]) -> Vec<bool> {
    let mut has = vec![false; threads.len()];
    // The index of the last message at each depth of the current branch.
    let mut path: Vec<usize> = Vec::new();
    for (at, (_, depth)) in threads.iter().enumerate() {
        let depth = *depth as usize;
        if let Some(before) = path.get(depth).copied() {
            for sibling in [before, at] {
                if let Some(has) = has.get_mut(sibling) {
                    *has = true;
                }
            }
        }
        path.truncate(depth);
        path.push(at);
    }
    has
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Ranges;

    #[tokio::test]
    async fn conversations_are_written_as_in_the_rfc() {
        for (threads, expected) in [
            (vec![], ""),
            (
                vec![(2, 0), (3, 0), (6, 1), (4, 2), (23, 3), (44, 2), (7, 3), (96, 4)],
                " (2)(3 6 (4 23)(44 7 96))",
            ),
            (vec![(0, 0), (3, 1), (5, 1)], " ((3)(5))"),
            (vec![(0, 0), (3, 1), (4, 2), (5, 1), (9, 0)], " ((3 4)(5))(9)"),
            (vec![(1, 0), (2, 1), (3, 1), (4, 1)], " (1 (2)(3)(4))"),
        ] {
            let mut out = Out::new(Vec::new());
            write_threads(&threads, None, &mut out).await.unwrap();
            assert_eq!(out.writer.take(), expected, "{threads:?}");
            // With sequence numbers, each value is one less than its UID.
            let numbering = Numbering::new(Ranges::span(2, 200));
            let all = threads.iter().all(|(uid, _)| *uid != 1);
            write_threads(&threads, Some(&numbering), &mut out).await.unwrap();
            let digits = |text: &str| {
                let numbers = text.split(|c: char| !c.is_ascii_digit()).filter(|n| !n.is_empty());
                numbers.map(|n| n.parse::<u32>().unwrap()).collect::<Vec<_>>()
            };
            let written = String::from_utf8(out.writer.take().to_vec()).unwrap();
            let less: Vec<u32> = digits(expected).iter().map(|n| n - 1).collect();
            assert!(!all || digits(&written) == less, "{written}");
        }
    }

    #[test]
    fn numbers_keep_their_order_in_a_set() {
        for (numbers, expected) in
            [(&[][..], ""), (&[5, 4, 3], "5,4,3"), (&[7, 1, 2, 3, 9, 8], "7,1:3,9,8")]
        {
            assert_eq!(Ordered(numbers).to_string(), expected);
        }
    }
}
