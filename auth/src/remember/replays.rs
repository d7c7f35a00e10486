//! The cluster-wide replay cache, which ensures that a Kerberos authenticator is accepted only
//! once.
//!
//! The library's own cache covers only this node, whereas this cache is replicated. Entries are
//! written even if the client uses channel binding, because tls-server-end-point identifies only
//! the server certificate, which nodes may share.
//!
//! A single node does not write entries. It replicates its recent ones when another node joins.
//!
//! A node that knows it has no quorum still accepts tickets, relying on the library's cache and
//! logging a warning, because an isolated site must keep working. It replicates the entries when
//! the quorum returns. If there is a quorum but the write times out, the ticket is rejected
//! temporarily, so that an attacker cannot replay a ticket by slowing the directory down.

use std::{
    collections::{HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusal};
use ring::digest::{SHA256, digest};

use super::together::Together;
use crate::{Reason, ground::Ground};

const SPACE: &str = "kerberos.replay";
/// How long an authenticator could be replayed: twice the clock skew that Kerberos allows
/// (RFC 4120 §3.2.3), because the client's clock may be ahead, plus one more for skew between the
/// nodes.
const WINDOW: Duration = Duration::from_secs(900);
/// How long a login waits for its entry to be replicated.
const PATIENCE: Duration = Duration::from_secs(2);
/// The maximum number of entries that await replication.
const MAX_WAITING: usize = 16_384;
const BATCH: usize = 256;
/// The interval between attempts to replicate the backlog.
const PAUSE: Duration = if cfg!(test) { Duration::from_millis(5) } else { Duration::from_secs(1) };

type Key = [u8; 32];

/// The replay cache, with this node's backlog of unreplicated entries.
pub(crate) struct Replays {
    ground: Arc<Ground>,
    together: Arc<Together>,
    waiting: Mutex<Waiting>,
}

impl Replays {
    pub(crate) fn new(ground: Arc<Ground>) -> Self {
        let together = Together::new(ground.people.clone(), actor(), PATIENCE);
        Self { ground, together, waiting: Mutex::default() }
    }
}

#[derive(Default)]
struct Waiting {
    keys: VecDeque<(Key, Timestamp)>,
    followed: bool,
}

/// Records an authenticator that the library has just accepted, and fails if any node has accepted
/// it before.
///
/// `authenticator` is the ciphertext. The rest of the AP-REQ is ignored, because an attacker who
/// captured it could modify those parts.
pub(crate) async fn remember(replays: &Arc<Replays>, authenticator: &[u8]) -> Result<(), Reason> {
    let mut key = [0; 32];
    key.copy_from_slice(digest(&SHA256, authenticator).as_ref());
    if replays.ground.people.ephemeral(SPACE, &key).is_some() {
        return Err(Reason::Replay);
    }
    let expires = replays.ground.now().after(WINDOW);
    if replays.ground.people.is_alone() {
        wait(replays, key, expires);
        return Ok(());
    }
    let error = if replays.ground.people.can_change() {
        let written = replays.together.write(put(&key, expires, true));
        let error = match tokio::time::timeout(PATIENCE, written).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(ChangeError::Refused(ChangeRefusal::Exists))) => return Err(Reason::Replay),
            Ok(Err(error)) => error,
            Err(_) => ChangeError::Unavailable("no answer in time".to_owned()),
        };
        let slow = matches!(error, ChangeError::Unavailable(_) | ChangeError::NoMajority(_));
        if slow && replays.ground.people.can_change() {
            let text = format!("a used Kerberos authenticator could not be written down: {error}");
            return Err(Reason::DirectoryDown(text));
        }
        error
    } else {
        ChangeError::NoMajority(String::new())
    };
    metrics::counter!("posthouse_auth_replays_known_here_only_total").increment(1);
    tracing::warn!(target: "warning", %error, "a used Kerberos authenticator is known on this node only");
    wait(replays, key, expires);
    Ok(())
}

fn put(key: &Key, expires: Timestamp, only_new: bool) -> Change {
    let (space, key, value) = (SPACE.to_owned(), key.to_vec(), Some(Vec::new()));
    Change::PutEphemeral { space, key, value, expires, only_new }
}

fn actor() -> Actor {
    Actor::System("sign-on".to_owned())
}

/// Adds an entry to the backlog. If the backlog is full, the oldest entry, which expires first, is
/// dropped.
fn wait(replays: &Arc<Replays>, key: Key, expires: Timestamp) {
    let mut waiting = replays.waiting.lock();
    if waiting.keys.len() >= MAX_WAITING {
        waiting.keys.pop_front();
    }
    waiting.keys.push_back((key, expires));
    if !std::mem::replace(&mut waiting.followed, true) {
        tokio::spawn(follow(Arc::downgrade(replays)));
    }
}

/// Replicates the backlog as soon as there are other nodes and a quorum. The newest entries go
/// first, because they remain replayable longest. The task ends when the backlog is empty.
async fn follow(replays: std::sync::Weak<Replays>) {
    let mut goes_on = false;
    loop {
        if !std::mem::take(&mut goes_on) {
            tokio::time::sleep(PAUSE).await;
        }
        let Some(replays) = replays.upgrade() else { return };
        let batch: Vec<_> = {
            let (mut waiting, now) = (replays.waiting.lock(), replays.ground.now());
            waiting.keys.retain(|(_, expires)| *expires > now);
            if waiting.keys.is_empty() {
                waiting.followed = false;
                return;
            }
            waiting.keys.iter().rev().take(BATCH).copied().collect()
        };
        if !replays.ground.people.can_change() || replays.ground.people.is_alone() {
            continue;
        }
        let changes = batch.iter().map(|(key, expires)| put(key, *expires, false)).collect();
        let written = replays.ground.people.change(actor(), Change::All(changes));
        if let Ok(Ok(())) = tokio::time::timeout(PATIENCE, written).await {
            let written: HashSet<_> = batch.iter().map(|(key, _)| key).collect();
            replays.waiting.lock().keys.retain(|(kept, _)| !written.contains(kept));
            let number = batch.len();
            goes_on = true;
            tracing::info!(target: "security", number, "other nodes know of used Kerberos authenticators again");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::atomic::Ordering::SeqCst, time::Instant};

    use super::*;
    use crate::{
        fake::{Fake, authenticator, joined},
        people::People,
    };

    #[tokio::test]
    async fn an_authenticator_is_taken_once_by_all_nodes_together() {
        let fake = Fake::new();
        let (first, _folder) = authenticator(fake.clone()).await;
        let (second, _other) = joined(fake.clone(), &first).await;
        let [first, second] = [&first.inner.replays, &second.inner.replays];
        assert_eq!(remember(first, b"one").await, Ok(()));
        assert_eq!(remember(first, b"one").await, Err(Reason::Replay));
        assert_eq!(remember(second, b"one").await, Err(Reason::Replay));
        assert_eq!(remember(second, b"two").await, Ok(()));
        assert_eq!(remember(first, b"two").await, Err(Reason::Replay));
        // Of two concurrent uses on different nodes, exactly one succeeds.
        let (third, fourth) = (b"three", b"three");
        let both = tokio::join!(remember(first, third), remember(second, fourth));
        assert!(both.0.is_ok() != both.1.is_ok(), "{both:?}");
    }

    #[tokio::test]
    async fn of_many_at_once_only_those_are_refused_that_were_used() {
        let fake = Fake::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let replays = &auth.inner.replays;
        let (tried, before) = ((0..1_000_u32).map(|number| number % 990), *fake.writes.lock());
        let all = tried.map(|number| async move { remember(replays, &number.to_be_bytes()).await });
        let mut outcomes = futures_util::future::join_all(all).await;
        outcomes.retain(Result::is_err);
        assert_eq!(outcomes, vec![Err(Reason::Replay); 10]);
        assert!(*fake.writes.lock() - before < 500, "{}", *fake.writes.lock() - before);
    }

    #[tokio::test]
    async fn without_a_majority_tickets_are_taken_and_made_known_later() {
        let fake = Fake::new();
        let (first, _folder) = authenticator(fake.clone()).await;
        let (second, _other) = joined(fake.clone(), &first).await;
        fake.set_down(true);
        for number in 0..100_u8 {
            assert_eq!(remember(&first.inner.replays, &[number]).await, Ok(()));
        }
        fake.set_down(false);
        let deadline = Instant::now() + Duration::from_secs(10);
        while !first.inner.replays.waiting.lock().keys.is_empty() {
            assert!(Instant::now() < deadline);
            tokio::time::sleep(PAUSE).await;
        }
        for number in 0..100_u8 {
            assert_eq!(remember(&second.inner.replays, &[number]).await, Err(Reason::Replay));
        }
    }

    #[tokio::test]
    async fn a_node_without_others_tells_who_joins() {
        let fake = Fake::new();
        fake.alone.store(true, SeqCst);
        let (first, _folder) = authenticator(fake.clone()).await;
        assert_eq!(remember(&first.inner.replays, b"one").await, Ok(()));
        tokio::time::sleep(PAUSE * 10).await;
        assert!(fake.ephemerals(SPACE).is_empty());
        fake.alone.store(false, SeqCst);
        let (second, _other) = joined(fake.clone(), &first).await;
        let deadline = Instant::now() + Duration::from_secs(10);
        while fake.ephemerals(SPACE).is_empty() {
            assert!(Instant::now() < deadline);
            tokio::time::sleep(PAUSE).await;
        }
        assert_eq!(remember(&second.inner.replays, b"one").await, Err(Reason::Replay));
    }

    #[tokio::test]
    async fn a_directory_that_does_not_answer_in_two_seconds_refuses_a_ticket_for_the_moment() {
        let fake = Fake::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        fake.set_silent(true);
        let began = Instant::now();
        let refused = remember(&auth.inner.replays, b"one").await.unwrap_err();
        assert_eq!(refused.label(), "directory_down");
        assert!(began.elapsed() < PATIENCE + Duration::from_secs(2));
        // Once the node knows that it has no quorum, it accepts tickets by itself.
        fake.set_down(true);
        assert_eq!(remember(&auth.inner.replays, b"two").await, Ok(()));
    }
}
