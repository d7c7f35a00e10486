//! Moves volumes from a retired store to another store. A store is not removed while it holds
//! volumes, because they count as its mailboxes.
//!
//! A move can be interrupted at any point, and resumes with the records that the destination lacks.

use std::mem;

use posthouse_cluster::GroupId;
use posthouse_store::{ArchiveChange, Message, Volume};

use crate::{Archive, Result, rows::uid_range};

/// The maximum number of records and bytes in one request. A larger message is sent alone.
const BATCH_SIZE: u32 = 200;
const MAX_BATCH_BYTES: usize = 4 << 20;

impl Archive {
    /// Moves the volumes out of retired stores that have no users left. Only one node may run this
    /// at a time.
    pub async fn drain_retired_stores(&self) -> Result<()> {
        let mut stores = self.directory.stores();
        stores.retain(|store| !store.replicas.is_empty());
        let Some(to) = stores.iter().find(|store| !store.retired) else { return Ok(()) };
        for from in
            stores.iter().filter(|one| one.retired && self.directory.mailbox_count(one.id) == 0)
        {
            self.move_volumes(GroupId(from.id.0), GroupId(to.id.0)).await?;
        }
        Ok(())
    }

    pub(crate) async fn move_volumes(&self, from: GroupId, to: GroupId) -> Result<()> {
        let mut all = self.stores.volume_copies().await?;
        if let Some(open) = all.iter().find(|volume| volume.store == from && volume.is_open) {
            self.change(open, ArchiveChange::Close).await?;
            all = self.stores.volume_copies().await?;
        }
        for volume in all.iter().filter(|volume| volume.store == from && !volume.is_open) {
            let partial = all.iter().find(|other| other.id == volume.id && other.store != from);
            let target = partial.copied().unwrap_or(Volume { store: to, last: 0, ..*volume });
            self.copy_volume(*volume, target).await?;
            self.change(volume, ArchiveChange::Remove { volume: volume.id, last: volume.last })
                .await?;
        }
        Ok(())
    }

    /// Copies the records that the destination does not have yet. They are copied verbatim, so that
    /// any tampering remains detectable.
    pub(crate) async fn copy_volume(&self, volume: Volume, target: Volume) -> Result<()> {
        let clock = &self.env.clock;
        let mut remaining = self.rows(volume, uid_range(target.last + 1, volume.last));
        while let Some(batch) = remaining.next(BATCH_SIZE).await? {
            let (started, mut batch) = (clock.monotonic(), batch.into_iter().peekable());
            let (mut rows, mut bodies) = (Vec::new(), Vec::new());
            while let Some(row) = batch.next() {
                rows.push((row.stored.number, row.stored.at, row.stored.message.is_some()));
                bodies.push(Message(row.bytes));
                if let Some(body) = row.stored.message {
                    bodies.push(Message(self.body(&volume, body).await?));
                }
                let bytes: usize = bodies.iter().map(|body| body.0.len()).sum();
                if bytes >= MAX_BATCH_BYTES || batch.peek().is_none() {
                    let (rows, bodies) = (mem::take(&mut rows), mem::take(&mut bodies));
                    let (volume, modseq) = (volume.id, volume.modseq);
                    self.change(&target, ArchiveChange::Import { volume, modseq, rows, bodies })
                        .await?;
                }
            }
            // Sleeping for as long as the batch took leaves the store free for interactive users
            // half of the time.
            clock.sleep(clock.monotonic().saturating_sub(started)).await;
        }
        Ok(())
    }
}
