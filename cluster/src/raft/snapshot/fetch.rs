//! Fetches a snapshot to replace a lost state before the group starts. The log and the vote are
//! intact, so with another member's state this node honours all its earlier votes and
//! acknowledgements.

use std::path::Path;

use bytes::Bytes;

use super::{
    Copies, Copy, FileInfo, PART,
    receive::{self, Incoming},
    send::{INSTALL_PATIENCE, PART_PATIENCE},
    wire::{self, Fetch, Offer, Question, Read},
};
use crate::{
    Applied, NodeId,
    env::Disk,
    network::{Network, Service},
    raft::{LogId, codec},
};

/// The node from which a snapshot is fetched.
pub(crate) struct Source<'a> {
    pub network: &'a dyn Network,
    pub node: NodeId,
}

impl Source<'_> {
    async fn ask(&self, question: Question) -> Result<Bytes, String> {
        // The source may have to build the snapshot first.
        let patience = match question {
            Question::Fetch(_) => INSTALL_PATIENCE,
            _ => PART_PATIENCE,
        };
        let answer =
            self.network.ask(self.node, Service::SNAPSHOT, question.encode()?, patience).await;
        answer.map_err(|error| error.to_string())
    }
}

/// A complete snapshot that has not been installed yet.
pub(crate) struct Fetched {
    /// The last entry in the snapshot.
    pub last: LogId,
    applied: Applied,
    copy: Copy,
}

impl Copies {
    /// Fetches a snapshot that includes entry `min_index`. Data already received for the same
    /// snapshot is reused.
    pub(crate) async fn fetch(
        &self,
        source: &Source<'_>,
        at_least: u64,
    ) -> Result<Fetched, String> {
        let (inner, group) = (&self.inner, self.inner.group);
        let answer = source.ask(Question::Fetch(Fetch { group, at_least })).await?;
        let Offer { copy: id, index, opaque, files, schema } = wire::from_bytes(&answer)?;
        self.can_take(&files, schema)?;
        if index < at_least {
            return Err(format!("its copy ends with entry {index}, {at_least} is needed"));
        }
        let applied = Applied { index, opaque };
        let (last, _) = codec::position(Some(&applied)).map_err(|error| error.to_string())?;
        let last = last.ok_or("the copy is empty")?;
        let folder = inner.folder.join(receive::FOLDER);
        let incoming = self.files_of(source, &folder, id, (files, applied.clone())).await?;
        receive::check(self, &incoming).await?;
        let copy = Copy { folder, disk: inner.bulk.env.disk.clone() };
        Ok(Fetched { last, applied, copy })
    }

    async fn files_of(
        &self,
        source: &Source<'_>,
        folder: &Path,
        id: u128,
        (files, applied): (Vec<FileInfo>, Applied),
    ) -> Result<Incoming, String> {
        let (bulk, group) = (&self.inner.bulk, self.inner.group);
        let failed = |error: std::io::Error| format!("the copy cannot be kept here: {error}");
        let (into, wanted) = (folder.to_owned(), files.clone());
        let prepared = bulk.run(move |disk| receive::prepare(disk, into, id, &wanted));
        let (opened, mut have) = prepared.await.map_err(failed)?;
        for (number, ((info, file), have)) in files.iter().zip(&opened).zip(&mut have).enumerate() {
            while *have < info.size {
                let len = (info.size - *have).min(PART as u64);
                let (file, offset, number) = (file.clone(), *have, number as u32);
                let read = Read { group, copy: id, file: number, offset, len: len as u32 };
                // The receiver applies the rate limit, because a delay on the sender would count
                // against the request timeout.
                bulk.rate.spend(len).await;
                let data = source.ask(Question::Read(read)).await?;
                if data.len() as u64 != len {
                    return Err(format!("{} bytes of {} came, not {len}", data.len(), info.name));
                }
                let write = move |_: &dyn Disk| file.write_at(&data, offset);
                bulk.run(write).await.map_err(failed)?;
                *have += len;
            }
        }
        let (from, touched) = (source.node, bulk.env.clock.monotonic());
        Ok(Incoming { id, from, applied, files, opened, have, touched })
    }

    /// Installs the snapshot as this member's state.
    pub(crate) async fn install(&self, fetched: Fetched) -> Result<(), String> {
        let Fetched { applied, copy, .. } = fetched;
        let folder = copy.folder.clone();
        let install = move |machine: &mut dyn crate::StateMachine| {
            // A snapshot that cannot be installed does not fail the state machine.
            let installed = machine.install(&folder).and_then(|()| {
                machine.checkpoint()?;
                machine.applied()
            });
            Ok(installed)
        };
        let installed = self.inner.machine.run(install).await.map_err(|error| error.to_string())?;
        match installed.map_err(|error| error.to_string())? {
            Some(there) if there == applied => Ok(()),
            _ => Err("the copy is not the one that was offered".into()),
        }
    }
}
