//! Tests of commands that fail in `apply`, and of skipping them.

use std::{fs, path::PathBuf};

use super::*;
use crate::{
    FailedEntry, SkipError, SkipPlan,
    common::{PANIC, POISON, VIOLATION, correct_bugs},
};

/// A group in which a command has failed.
struct StoppedGroup {
    switch: Switch,
    members: Vec<Member>,
    entry: FailedEntry,
}

impl StoppedGroup {
    /// Proposes `bad` between two other commands, so that the three can share a transaction.
    async fn start(count: u64, bad: &[u8]) -> Self {
        let (switch, members) = start_voters(count).await;
        let group = &leader(&members).await.group;
        let index = group.status().last_log + 2;
        let commands = [command("one"), with_request_id(bad), command("two")];
        let results =
            futures_util::future::join_all(commands.map(|data| group.propose(data))).await;
        assert!(results[0].is_ok() && results[1].is_err(), "{results:?}");
        let entry = group.status().failed_entry.unwrap();
        assert_eq!(entry.index, index);
        assert_eq!(group.failure(), Some(format!("log entry {index} (unknown) cannot be applied")));
        Self { switch, members, entry }
    }

    async fn skip(&self) -> Result<SkipPlan, SkipError> {
        let replicas = self.members.iter().map(|member| member.node.id()).collect();
        self.members[0].node.skip_entry(GROUP, &self.entry, &replicas).await
    }

    async fn restart(&mut self) {
        for member in &self.members {
            member.node.shutdown().await.unwrap();
        }
        for Member { node, group, dir } in std::mem::take(&mut self.members) {
            let id = node.id().0;
            drop((node, group));
            self.members.push(Member::start_in(&self.switch, id, dir).await);
        }
    }

    async fn restart_with_corrected_release(&mut self) {
        self.members.iter().for_each(correct);
        self.restart().await;
    }

    /// Prevents a member from writing a marker, by creating a directory of that name.
    fn block_marker(&self, member: usize, extension: &str) -> PathBuf {
        let FailedEntry { index, digest, .. } = self.entry;
        let name = format!("log/skipped/{}/{index}-{digest:016x}.{extension}", GROUP.0);
        let path = self.members[member].dir.path().join(name);
        fs::create_dir_all(&path).unwrap();
        path
    }

    async fn wait_for_failure_of(&self, member: usize) {
        let group = &self.members[member].group;
        let has_failed = async || group.status().failed_entry.as_ref() == Some(&self.entry);
        wait_until("the member stops at the entry", has_failed).await;
    }

    /// Checks that the group accepts a command, and that all members then have `earlier` before it.
    async fn assert_continues_after(&self, earlier: &[&[u8]]) {
        leader(&self.members).await.group.submit(command("last")).await.unwrap();
        for member in &self.members {
            let has_last = async || member.content().last().is_some_and(|last| last == b"last");
            wait_until("the member has the last command", has_last).await;
            assert_eq!(member.content().split_last().unwrap().1, earlier);
        }
    }
}

fn correct(member: &Member) {
    correct_bugs(&ledger_path(member.dir.path(), GROUP.0));
}

#[tokio::test(start_paused = true)]
async fn only_the_failed_entry_is_skipped_on_every_member() {
    for (count, bad) in [(1, PANIC), (1, VIOLATION), (2, PANIC), (3, PANIC), (3, VIOLATION)] {
        let mut stopped = StoppedGroup::start(count, bad).await;
        stopped.restart().await;
        let has_failed = |member: &Member| member.group.status().failed_entry.is_some();
        wait_until("it fails again", async || stopped.members.iter().any(has_failed)).await;
        assert_eq!(stopped.skip().await, Ok(SkipPlan::Skip));
        assert!(stopped.members.iter().all(|member| member.node.needs_restart()));
        stopped.restart().await;
        stopped.assert_continues_after(&[b"one", b"two"]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn new_member_with_a_corrected_release_does_not_apply_a_skipped_entry() {
    let mut stopped = StoppedGroup::start(3, PANIC).await;
    stopped.skip().await.unwrap();
    stopped.restart_with_corrected_release().await;
    let newcomer = Member::start(&stopped.switch, 4).await;
    correct(&newcomer);
    leader(&stopped.members).await.group.add_learner(NodeId(4)).await.unwrap();
    stopped.members.push(newcomer);
    stopped.assert_continues_after(&[b"one", b"two"]).await;
    assert_eq!(stopped.switch.asked(Service::SNAPSHOT), 0, "the log was not replayed");
}

#[tokio::test(start_paused = true)]
async fn entry_is_not_skipped_while_a_member_is_unreachable_or_has_applied_it() {
    let mut stopped = StoppedGroup::start(3, PANIC).await;
    stopped.switch.fail(3, Some(Failure::Refuses));
    assert!(matches!(stopped.skip().await, Err(SkipError::Unavailable(NodeId(3), _))));
    stopped.switch.fail(3, None);
    stopped.members[1..].iter().for_each(correct);
    stopped.restart().await;
    wait_until("node 2 applies it", async || stopped.members[1].content().len() == 3).await;
    assert_eq!(stopped.skip().await, Err(SkipError::Applied(NodeId(2))));
    stopped.restart_with_corrected_release().await;
    stopped.assert_continues_after(&[b"one", PANIC, b"two"]).await;
}

#[tokio::test(start_paused = true)]
async fn member_that_missed_the_decision_waits_for_it_even_with_a_corrected_release() {
    let mut stopped = StoppedGroup::start(3, PANIC).await;
    let blocked = stopped.block_marker(0, "skipped");
    assert!(matches!(stopped.skip().await, Err(SkipError::Unavailable(NodeId(1), _))));
    fs::remove_dir(blocked).unwrap();
    stopped.restart_with_corrected_release().await;
    stopped.wait_for_failure_of(0).await;
    assert_eq!(stopped.skip().await, Ok(SkipPlan::Complete));
    stopped.restart().await;
    stopped.assert_continues_after(&[b"one", b"two"]).await;
}

#[tokio::test(start_paused = true)]
async fn interrupted_attempt_is_cancelled_if_a_member_has_since_applied_the_entry() {
    let mut stopped = StoppedGroup::start(3, PANIC).await;
    stopped.block_marker(1, "held");
    stopped.block_marker(2, "held");
    assert!(matches!(stopped.skip().await, Err(SkipError::Unavailable(NodeId(2), _))));
    stopped.restart_with_corrected_release().await;
    stopped.wait_for_failure_of(0).await;
    wait_until("node 2 applies it", async || stopped.members[1].content().len() == 3).await;
    assert_eq!(stopped.skip().await, Ok(SkipPlan::Cancel(NodeId(2))));
    stopped.restart().await;
    stopped.assert_continues_after(&[b"one", PANIC, b"two"]).await;
}

#[tokio::test(start_paused = true)]
async fn storage_error_is_not_attributed_to_the_entry() {
    let (_switch, members) = start_voters(1).await;
    members[0].group.propose(Bytes::from_static(POISON)).await.unwrap_err();
    let status = members[0].group.status();
    assert!(status.failed.is_some() && status.failed_entry.is_none(), "{status:?}");
}
