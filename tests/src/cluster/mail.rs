//! Helpers that deliver mail to the users of a test cluster and check their mailboxes.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::{TIMEOUT, TestCluster, wait};
use crate::{
    load::{NodeEndpoint, message},
    wire::{Imap, Smtp},
};

impl TestCluster {
    /// Sends one message through a node and returns the final SMTP reply.
    pub fn deliver(&self, node: usize, user: &str, id: &str) -> Result<String> {
        let mut smtp = NodeEndpoint::for_node(self, node)?.smtp(TIMEOUT)?;
        smtp.deliver(&format!("{user}@example.test"), &message(id))
    }

    /// Moves a mailbox to a store, unless it is already there, and waits until no move is in
    /// progress.
    pub fn move_mailbox(&self, user: &str, store: u64) -> Result<()> {
        let (node, to) = (self.node(1), store.to_string());
        let is_in_store = || anyhow::Ok(node.json(["user", "show", user])?["store"] == store);
        if is_in_store()? {
            return Ok(());
        }
        // The command is rejected briefly during a leader change.
        wait(TIMEOUT, || node.json(["store", "move", user, to.as_str(), "--yes"]))?;
        // On a busy machine, a leader can briefly lose its lease, which delays the move.
        wait(TIMEOUT * 3, || {
            let moves = node.json(["store", "moves"])?;
            let open = |one: &serde_json::Value| one["ended"].is_null();
            ensure!(!moves.as_array().context("no moves")?.iter().any(open), "{moves}");
            ensure!(is_in_store()?, "the mailbox did not move: {moves}");
            Ok(())
        })
    }

    /// Waits until a node shows exactly these messages in a user's INBOX, each once.
    pub fn wait_for_inbox(&self, node: usize, user: &str, ids: &[&str]) -> Result<()> {
        let mut wanted = ids.to_vec();
        wanted.sort_unstable();
        let result = wait(TIMEOUT, || {
            let mut imap = NodeEndpoint::for_node(self, node)?.imap(user, TIMEOUT)?;
            let mut found = imap.message_ids("INBOX")?;
            found.sort();
            ensure!(found == wanted, "node {node} shows {user} {found:?} instead of {wanted:?}");
            Ok(())
        });
        result.with_context(|| {
            format!("{:#}\n{}", self.status(node).unwrap_or_default(), self.logs())
        })
    }
}

/// Delivers a message to Anna while `imap` idles in her INBOX, and waits until IDLE reports it.
/// Returns the time from the start of the delivery until then.
pub fn deliver_during_idle(imap: &mut Imap, smtp: &mut Smtp, id: &str) -> Result<Duration> {
    imap.0.send(b"t IDLE\r\n")?;
    while !imap.0.line()?.starts_with('+') {}
    let began = Instant::now();
    let reply = smtp.deliver("anna@example.test", &message(id))?;
    ensure!(reply.starts_with("250"), "{reply}");
    while !imap.0.line()?.contains("EXISTS") {}
    let took = began.elapsed();
    imap.0.send(b"DONE\r\n")?;
    while !imap.0.line()?.starts_with("t OK") {}
    Ok(took)
}
