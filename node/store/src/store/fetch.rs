//! Fetches missing or corrupt bodies from the other replicas: immediately when they are read, and
//! otherwise in the background.

use std::{
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt, future::select, stream};
use posthouse_cluster::{NodeId, supervisor};

use super::{Inner, Store};
use crate::{BodyHash, StoreError, read, status::ReplicaState, stored_body::matches_hash};

/// The number of bodies that the background task fetches concurrently.
const CONCURRENT_FETCHES: usize = 4;
/// The number of bodies per batch.
const BATCH_SIZE: usize = 256;
/// The delay after a failed fetch, and between checks while no body is known to be missing.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Store {
    /// Returns whether all bodies that the database references are on this node's disk.
    pub fn is_complete(&self) -> bool {
        self.inner.missing_bodies.is_complete()
    }

    /// Returns the number of bodies that are missing from this node's disk.
    pub fn missing_bodies(&self) -> u64 {
        self.inner.missing_bodies.progress().0.bodies
    }

    /// Returns the state of this replica.
    pub fn state(&self) -> ReplicaState {
        let (missing, fetched) = self.inner.missing_bodies.progress();
        ReplicaState {
            complete: self.is_complete(),
            applied: self.inner.group.status().applied,
            missing_bodies: missing.bodies,
            missing_bytes: missing.bytes,
            fetched_bodies: fetched.bodies,
            fetched_bytes: fetched.bytes,
        }
    }

    /// Returns the other replicas, with the leader first.
    fn other_replicas(&self) -> Vec<NodeId> {
        let members = self.inner.group.members();
        let leader = self.inner.group.leader();
        let mut others: Vec<_> = members.voters.union(&members.learners).copied().collect();
        others.retain(|node| *node != self.inner.node);
        others.sort_by_key(|node| (leader != Some(*node), *node));
        others
    }

    /// Fetches an intact copy of a missing or corrupt body and stores it on disk.
    pub(super) async fn fetch_from_replicas(&self, hash: BodyHash) -> Option<Bytes> {
        for node in self.other_replicas() {
            let fetched = match self.inner.peers.fetch(node, self.inner.id, hash).await {
                Ok(Some(body)) => body,
                Ok(None) => continue,
                Err(error) => {
                    tracing::debug!(target: "debug", %error, ?hash, "cannot fetch a message body");
                    continue;
                }
            };
            let checked = fetched.clone();
            if !self.inner.env.blocking(move || matches_hash(hash, &checked)).await.unwrap_or(false)
            {
                tracing::error!(target: "error", ?hash, %node,
                    "another node sent a damaged message body");
                continue;
            }
            if self.inner.group.is_stopped() {
                // The body is not stored, because the group has stopped and the files may now
                // belong to a reopened store.
                return Some(fetched);
            }
            let now = self.inner.env.clock.now();
            if let Err(error) = self.inner.bodies.put(hash, fetched.clone(), now).await {
                // The failure is only logged, because the fetched body can still be returned to the
                // reader.
                tracing::error!(target: "error", ?hash, %error,
                    "cannot store a fetched message body");
            } else {
                self.inner.missing_bodies.remove(&hash, true);
            }
            metrics::counter!("posthouse_store_fetched_bodies_total").increment(1);
            return Some(fetched);
        }
        None
    }

    /// Returns a copy of a body from another replica after a local read failed with `error`.
    pub(super) async fn repair_body(
        &self,
        hash: BodyHash,
        error: StoreError,
    ) -> Result<Bytes, StoreError> {
        let damaged = matches!(error, StoreError::Damaged(_));
        match self.fetch_from_replicas(hash).await {
            Some(body) => {
                let (store, what) = (self.inner.id.0, if damaged { "damaged" } else { "missing" });
                tracing::error!(target: "error", store, ?hash, %error,
                    "a {what} message body was repaired from another replica");
                metrics::counter!("posthouse_store_repaired_bodies_total").increment(1);
                Ok(body)
            }
            None => Err(error),
        }
    }

    /// Reads a body for another replica.
    pub(crate) async fn body_for_peer(&self, hash: BodyHash) -> Option<Bytes> {
        let bodies = self.inner.bodies.clone();
        match self.inner.env.blocking(move || bodies.get(hash)).await {
            Ok(Ok(body)) => return Some(body),
            Ok(Err(crate::bodylog::BodyLogError::Damaged(_))) => {
                self.inner.missing_bodies.add(hash, 0);
            }
            _ => {}
        }
        let inline = self.inner.readers.read(move |db| read::inline_body(db, hash)).await;
        inline.ok().flatten().filter(|body| matches_hash(hash, body))
    }

    /// Verifies and stores a body that the leader has sent.
    pub(crate) async fn receive_body(
        &self,
        hash: BodyHash,
        body: Bytes,
        at: posthouse_cluster::Timestamp,
    ) -> Result<(), StoreError> {
        let checked = body.clone();
        if !self.inner.env.blocking(move || matches_hash(hash, &checked)).await.unwrap_or(false) {
            return Err(StoreError::Damaged("the body does not match its hash".into()));
        }
        self.inner.check_free_space()?;
        self.inner.bodies.put(hash, body, at).await?;
        self.inner.missing_bodies.remove(&hash, true);
        Ok(())
    }

    pub(crate) fn has_body(&self, hash: &BodyHash) -> bool {
        self.inner.bodies.contains(hash)
    }

    /// Finds the referenced bodies that are missing from the disk.
    async fn scan_for_missing(&self) -> Result<(), StoreError> {
        let referenced = self.inner.readers.read(read::logged_bodies_with_size).await?;
        let (bodies, missing) = (self.inner.bodies.clone(), self.inner.missing_bodies.clone());
        let compare = move || {
            for (hash, size) in referenced.into_iter().filter(|(hash, _)| !bodies.contains(hash)) {
                missing.add(hash, size);
            }
        };
        self.inner.env.blocking(compare).await.map_err(StoreError::Unavailable)
    }

    /// Fetches one missing body and returns whether it has been dealt with.
    async fn fetch_missing(&self, hash: BodyHash) -> bool {
        if self.inner.bodies.contains(&hash) {
            self.inner.missing_bodies.remove(&hash, false);
            return true;
        }
        let referenced =
            self.inner.readers.read(move |db| read::is_body_referenced(db, hash)).await;
        if matches!(referenced, Ok(false)) {
            self.inner.missing_bodies.remove(&hash, false);
            return true;
        }
        self.fetch_from_replicas(hash).await.is_some()
    }
}

/// Starts the task that fetches missing bodies. It exits when the last handle to the store is
/// dropped.
pub(super) fn start(store: &Store) {
    let weak = Arc::downgrade(&store.inner);
    store.inner.env.spawn_group_job("store-bodies", store.id(), weak, run);
}

async fn run(weak: Weak<Inner>) {
    loop {
        let Some(inner) = weak.upgrade() else { return };
        let store = Store { inner };
        let done = fetch_batch(&store).await;
        if !done {
            supervisor::fail_run("cannot fetch all missing message bodies");
        }
        supervisor::finish_run();
        let (missing_bodies, clock) =
            (store.inner.missing_bodies.clone(), store.inner.env.clock.clone());
        let more = store.missing_bodies() > 0;
        drop(store);
        if done && more {
            continue;
        }
        let sleep = clock.sleep(POLL_INTERVAL);
        if done {
            select(pin!(missing_bodies.changed()), sleep).await;
        } else {
            sleep.await;
        }
    }
}

/// Fetches one batch of missing bodies. Returns false if any could not be fetched.
async fn fetch_batch(store: &Store) -> bool {
    let missing_bodies = &store.inner.missing_bodies;
    if missing_bodies.begin_scan() {
        if let Err(error) = store.scan_for_missing().await {
            tracing::warn!(target: "warning", %error, "cannot check for missing message bodies");
            missing_bodies.request_scan();
            return false;
        }
        missing_bodies.end_scan();
    }
    let batch = missing_bodies.batch(BATCH_SIZE);
    if batch.is_empty() {
        return true;
    }
    let fetched = stream::iter(batch)
        .map(|(hash, size)| async move {
            store.inner.rate.acquire(u64::from(size)).await;
            store.fetch_missing(hash).await
        })
        .buffer_unordered(CONCURRENT_FETCHES)
        .fold((0_u64, 0_u64), |(succeeded, failed), got| async move {
            if got { (succeeded + 1, failed) } else { (succeeded, failed + 1) }
        })
        .await;
    let (succeeded, failed) = fetched;
    if failed > 0 && !store.other_replicas().is_empty() {
        tracing::warn!(target: "warning", store = store.inner.id.0, fetched = succeeded, missing = failed,
            "message bodies are missing on this node and cannot currently be fetched from other \
             replicas");
    }
    failed == 0
}
