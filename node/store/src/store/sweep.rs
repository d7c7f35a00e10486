//! Erases what was discarded, and old uploads, a portion at a time, on the node that leads the store.

use std::{
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::future::select;

use super::{Inner, Store};
use crate::{
    Request,
    machine::{has_old_uploads, is_swept},
};

/// Between two looks for what another leader, or this node before it was killed, has left.
const LOOK: Duration = Duration::from_secs(10);

/// Starts the background task; it ends with the last handle of the store.
pub(super) fn start(store: &Store) {
    let weak = Arc::downgrade(&store.inner);
    store.inner.env.spawner.spawn("store-sweep", Box::pin(run(weak)));
}

async fn run(store: Weak<Inner>) {
    loop {
        let Some(inner) = store.upgrade() else { return };
        let (look, discarded) = (inner.env.clock.sleep(LOOK), inner.discarded.clone());
        drop(inner);
        select(look, pin!(discarded.notified())).await;
        let Some(inner) = store.upgrade() else { return };
        Store { inner }.sweep().await;
    }
}

impl Store {
    /// Each portion is a request of its own, with an id of its own: what is left is read from the database, not from answers.
    async fn sweep(&self) {
        let clock = &self.inner.env.clock;
        while self.has_lease() {
            let now = clock.now();
            let is_done =
                self.inner.readers.read(move |db| Ok(is_swept(db)? && !has_old_uploads(db, now)?));
            match is_done.await {
                Ok(false) => {}
                Ok(true) | Err(_) => return,
            }
            let started = clock.monotonic();
            if let Err(error) = self.request(Request::Sweep).await {
                tracing::debug!(target: "debug", store = self.inner.id.0, %error, "removed folders are erased later");
                return;
            }
            // the others get as much time
            clock.sleep(clock.monotonic().saturating_sub(started)).await;
        }
    }
}
