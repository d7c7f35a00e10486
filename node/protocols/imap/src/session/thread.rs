//! The THREAD command (RFC 5256). The store computes the threads.

use posthouse_store::{ThreadAlgorithm, Uid};

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
    call_until_complete, view::SequenceMap,
};
use crate::codec::SearchArgs;

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn thread<W: ResponseStream>(
        &mut self,
        uid: bool,
        algorithm: ThreadAlgorithm,
        search: &SearchArgs,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let uids = self.find(uid, search, out).await?.uids;
        let (mailbox, folder) = self.require_selected()?;
        let client = self.client(mailbox);
        let thread = || client.thread(folder, uids.clone().into(), algorithm);
        let threads = call_until_complete(thread, out).await??;
        let seq_map = if uid { None } else { Some(self.load_seq_map().await?) };
        out.writer.text("* THREAD");
        write_threads(&threads, seq_map, out).await?;
        out.writer.text("\r\n");
        Ok(OkResponse::ok())
    }
}

/// Writes each thread in parentheses, and likewise each branch where a message has several replies
/// (RFC 5256 §4).
async fn write_threads<W: ResponseStream>(
    threads: &[(Uid, u32)],
    seq_map: Option<&SequenceMap>,
    out: &mut ResponseOutput<W>,
) -> Result<(), CommandError> {
    if !threads.is_empty() {
        out.writer.text(" ");
    }
    let has_siblings = find_siblings(threads);
    // The thread depths of the parentheses that have not been closed yet.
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
            out.writer.number(seq_map.map_or(Some(*uid), |n| n.seq(*uid)).unwrap_or(0));
        }
        out.flush_if_full().await?;
    }
    for _ in open {
        out.writer.bytes(b")");
    }
    Ok(())
}

/// Returns, for each message, whether another message has the same parent.
fn find_siblings(threads: &[(Uid, u32)]) -> Vec<bool> {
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
    use crate::codec::RangeSet;

    #[tokio::test]
    async fn threads_are_encoded_as_in_rfc5256() {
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
            let mut out = ResponseOutput::new(Vec::new());
            write_threads(&threads, None, &mut out).await.unwrap();
            assert_eq!(out.writer.take(), expected, "{threads:?}");
            // With sequence numbers, each value is one less than its UID.
            let seq_map = SequenceMap::new(RangeSet::span(2, 200));
            let all = threads.iter().all(|(uid, _)| *uid != 1);
            write_threads(&threads, Some(&seq_map), &mut out).await.unwrap();
            let digits = |text: &str| {
                let numbers = text.split(|c: char| !c.is_ascii_digit()).filter(|n| !n.is_empty());
                numbers.map(|n| n.parse::<u32>().unwrap()).collect::<Vec<_>>()
            };
            let written = String::from_utf8(out.writer.take().to_vec()).unwrap();
            let expected_seqs: Vec<u32> = digits(expected).iter().map(|n| n - 1).collect();
            assert!(!all || digits(&written) == expected_seqs, "{written}");
        }
    }
}
