//! Adapts state machines to openraft. Each state machine runs on a dedicated thread.

use std::{
    collections::BTreeSet,
    io,
    path::PathBuf,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder,
    entry::RaftEntry,
    storage::{ApplyResponder, EntryResponder, RaftStateMachine, Snapshot},
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::{
    Entry, LogId, Membership, SnapshotMeta, Types, codec,
    snapshot::{self, Copy},
};
use crate::{
    Applied, Command, Environment, MachineError, OpenError, Schema, StateMachine, failpoint, watch,
};

/// The maximum number of entries in one transaction.
const BATCH_ENTRIES: usize = 1024;

type Job = Box<dyn FnOnce(&mut dyn StateMachine) + Send>;

/// The entries and bytes that a group has applied since its last checkpoint.
#[derive(Debug, Default)]
pub(crate) struct Load {
    pub entries: AtomicU64,
    pub bytes: AtomicU64,
}

/// A handle to a state machine on its thread. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Handle {
    jobs: mpsc::UnboundedSender<Job>,
    failure: Arc<OnceLock<String>>,
    /// Whether the failure was [`MachineError::Damaged`].
    damaged: Arc<AtomicBool>,
    /// Whether the failure was [`MachineError::DiskFull`].
    disk_full: Arc<AtomicBool>,
    pub load: Arc<Load>,
    /// The metadata of the snapshot that is cached for sending.
    kept: Arc<Mutex<Option<SnapshotMeta>>>,
    scratch: Arc<Scratch>,
    /// The state machine's schema version.
    pub schema: Schema,
}

/// The directory in which snapshots are built.
struct Scratch {
    folder: PathBuf,
    env: Environment,
    /// Held while a snapshot is being built. The requester may have been cancelled, and the next
    /// build must not interfere with the running one.
    building: Arc<tokio::sync::Mutex<()>>,
}

impl Handle {
    /// Starts the thread. Snapshots are built in subdirectories of `scratch`, which need not exist.
    pub(crate) fn start(
        env: &Environment,
        name: &str,
        mut machine: Box<dyn StateMachine>,
        scratch: PathBuf,
    ) -> Result<Self, OpenError> {
        let schema = machine.schema();
        let (jobs, mut queue) = mpsc::unbounded_channel::<Job>();
        let serve = async move {
            while let Some(job) = queue.recv().await {
                job(machine.as_mut());
            }
        };
        env.spawner
            .worker(&format!("apply-{name}"), Box::pin(serve))
            .map_err(|error| OpenError::Storage(error.to_string()))?;
        let scratch =
            Arc::new(Scratch { folder: scratch, env: env.clone(), building: Arc::default() });
        let (failure, damaged, disk_full) = (Arc::default(), Arc::default(), Arc::default());
        let (load, kept) = (Arc::default(), Arc::default());
        Ok(Self { jobs, failure, damaged, disk_full, load, kept, scratch, schema })
    }

    /// Records the position of the snapshot that the next receiver will get, or `None` if a new one
    /// will be built. openraft assumes that the receiver's log ends where the current snapshot
    /// does, so that snapshot must never be newer than the one that is sent.
    pub(crate) fn keep(&self, applied: Option<&Applied>) -> io::Result<()> {
        let meta = match applied {
            Some(applied) => {
                let (last_log_id, last_membership) = codec::position(Some(applied))?;
                Some(SnapshotMeta { last_log_id, last_membership })
            }
            None => None,
        };
        *self.kept.lock() = meta;
        Ok(())
    }

    /// Runs `job` on the state machine's thread. The first error is permanent, and no later job
    /// runs.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut dyn StateMachine) -> Result<T, MachineError> + Send + 'static,
    ) -> Result<T, MachineError> {
        let ended = || MachineError::Storage("the state machine's thread ended".into());
        let (answer, result) = oneshot::channel();
        let failure = self.failure.clone();
        let work: Job = Box::new(move |machine| {
            let outcome = match failure.get() {
                Some(reason) => Err(MachineError::Storage(reason.clone())),
                None => job(machine),
            };
            let _ = answer.send(outcome);
        });
        self.jobs.send(work).map_err(|_| ended())?;
        let outcome = result.await.unwrap_or_else(|_| Err(ended()));
        if let Err(error) = &outcome
            && self.failure.set(error.to_string()).is_ok()
        {
            self.damaged.store(matches!(error, MachineError::Damaged(_)), Ordering::SeqCst);
            self.disk_full.store(matches!(error, MachineError::DiskFull(_)), Ordering::SeqCst);
            tracing::error!(target: "error", %error, "a state machine failed and applies nothing more");
        }
        outcome
    }

    /// Marks the state machine as failed, so that nothing more is applied.
    pub(crate) fn fail(&self, reason: &str) {
        let _ = self.failure.set(reason.to_owned());
    }

    /// Returns the failure that stopped the state machine, if any.
    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    /// Returns the failure if its cause was a corrupt database.
    pub(crate) fn damage(&self) -> Option<String> {
        self.failure().filter(|_| self.damaged.load(Ordering::SeqCst))
    }

    /// Whether the state machine stopped because the disk was full.
    pub(crate) fn stopped_by_full_disk(&self) -> bool {
        self.disk_full.load(Ordering::SeqCst)
    }

    async fn checkpoint(&self) -> io::Result<Option<Applied>> {
        let load = self.load.clone();
        let done = self.run(move |machine| {
            load.entries.store(0, Ordering::Relaxed);
            load.bytes.store(0, Ordering::Relaxed);
            failpoint::hit(failpoint::CHECKPOINT_BEFORE);
            machine.checkpoint()?;
            failpoint::hit(failpoint::CHECKPOINT_AFTER);
            machine.applied()
        });
        done.await.map_err(io::Error::other)
    }

    /// Builds a snapshot in the scratch subdirectory `name`, which must not be used for anything
    /// else, and returns it with its position. The state machine keeps running during the build.
    pub(crate) async fn copy(&self, name: &str) -> io::Result<(Copy, Applied)> {
        let Scratch { folder, env, building } = &*self.scratch;
        let building = building.clone().lock_owned().await;
        let (folder, disk) = (folder.join(name), env.disk.clone());
        let copy = Copy { folder: folder.clone(), disk: disk.clone() };
        let build = move |machine: &mut dyn StateMachine| {
            disk.create_dir_all(&folder)?;
            snapshot::empty(disk.as_ref(), &folder)?;
            // An error here fails only the snapshot, not the state machine.
            Ok(machine.snapshot(&folder).and_then(|work| Ok((work, machine.applied()?))))
        };
        let begun = self.run(build).await.map_err(io::Error::other)?;
        let (work, applied) = begun.map_err(io::Error::other)?;
        let applied = applied.ok_or_else(|| io::Error::other("there is nothing to copy"))?;
        let build = move || {
            let _building = building;
            work()
        };
        env.blocking(build).await.map_err(io::Error::other)?.map_err(io::Error::other)?;
        Ok((copy, applied))
    }
}

/// A snapshot as openraft passes it around. A local checkpoint already counts as a snapshot; its
/// files are built only when a member needs them.
pub(crate) enum SnapshotData {
    /// The state of a state machine in this process.
    Live(Handle),
    /// A snapshot received from another node.
    Copy(Copy),
}

/// The progress of a state machine, for tasks that wait for an entry to be applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    /// The index of the next entry to apply.
    pub next: u64,
    /// The term of the last applied entry.
    pub term: u64,
    /// The leader that proposed the last applied entry. Two nodes may lead in succession within one
    /// term.
    pub leader: u64,
}

impl Position {
    fn behind(applied: Option<&LogId>) -> Self {
        applied.map_or_else(Self::default, |log_id| Self {
            next: log_id.index + 1,
            leader: log_id.leader_id.node_id,
            term: log_id.leader_id.term,
        })
    }
}

#[derive(Default)]
struct State {
    applied: Option<LogId>,
    membership: Membership,
    checkpoint: Option<SnapshotMeta>,
}

/// The openraft adapter for one group's state machine.
#[derive(Clone)]
pub(crate) struct RaftMachine {
    handle: Handle,
    position: Arc<Mutex<State>>,
    reached: Arc<watch::Sender<Position>>,
    /// Held during every change. The value is `true` once another Raft instance has taken over the
    /// state machine.
    replaced: Arc<tokio::sync::Mutex<bool>>,
}

impl RaftMachine {
    /// Creates the adapter at the state machine's applied position.
    pub(crate) async fn open(handle: Handle) -> Result<Self, OpenError> {
        let found = handle.run(|machine| {
            // Checkpoint now, because a lagging member may immediately be offered a snapshot up to
            // this position.
            let applied = machine.applied()?;
            if applied.is_some() {
                machine.checkpoint()?;
            }
            Ok(applied)
        });
        let (applied, membership) = codec::position(found.await?.as_ref())
            .map_err(|error| MachineError::Corrupt(error.to_string()))?;
        let checkpoint = applied.map(|last| SnapshotMeta {
            last_log_id: Some(last),
            last_membership: membership.clone(),
        });
        let reached = Arc::new(watch::Sender::new(Position::behind(applied.as_ref())));
        let position = State { applied, membership, checkpoint };
        let position = Arc::new(Mutex::new(position));
        Ok(Self { handle, position, reached, replaced: Arc::default() })
    }

    /// Returns an adapter of the same state machine for a new Raft instance. On return, the
    /// previous instance's operations have finished and it cannot start more.
    pub(crate) async fn renewed(&self) -> Result<Self, OpenError> {
        *self.replaced.lock().await = true;
        // The previous instance may have been dropped during an operation, so the position is read
        // from the state machine.
        let applied = self.handle.run(|machine| machine.applied()).await?;
        let (applied, membership) = codec::position(applied.as_ref())
            .map_err(|error| MachineError::Corrupt(error.to_string()))?;
        {
            let mut position = self.position.lock();
            (position.applied, position.membership) = (applied, membership);
        }
        self.reached.send_replace(Position::behind(applied.as_ref()));
        Ok(Self { replaced: Arc::default(), ..self.clone() })
    }

    /// Acquires the lock for a change. Fails if this instance has been replaced.
    async fn changing(&self) -> io::Result<tokio::sync::MutexGuard<'_, bool>> {
        let replaced = self.replaced.lock().await;
        match *replaced {
            true => Err(io::Error::other("the state machine has moved on to another instance")),
            false => Ok(replaced),
        }
    }

    /// Returns the voters in the last applied membership.
    pub(crate) fn voters(&self) -> BTreeSet<u64> {
        self.position.lock().membership.voter_ids().collect()
    }

    /// Subscribes to the state machine's progress.
    pub(crate) fn reached(&self) -> watch::Receiver<Position> {
        self.reached.subscribe()
    }

    /// Returns the index of the last applied entry.
    pub(crate) fn applied_index(&self) -> Option<u64> {
        self.position.lock().applied.map(|log_id| log_id.index)
    }

    async fn apply_batch(
        &self,
        batch: Vec<(Entry, Option<ApplyResponder<Types>>)>,
    ) -> io::Result<()> {
        let _changing = self.changing().await?;
        let (mut commands, mut responders) = (Vec::new(), Vec::new());
        let (mut last, mut membership) = (None, self.position.lock().membership.clone());
        let mut bytes = 0;
        for (entry, responder) in batch {
            let log_id = entry.log_id();
            last = Some(log_id);
            let command = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(proposal) => Some(proposal.0),
                EntryPayload::Membership(new) => {
                    membership = Membership::new(last, new);
                    None
                }
            };
            responders.push((command.is_some(), responder));
            bytes += command.as_ref().map_or(0, Bytes::len) as u64;
            commands.extend(command.map(|data| Command { index: log_id.index, data }));
        }
        let Some(log_id) = last else { return Ok(()) };
        self.handle.load.entries.fetch_add(responders.len() as u64, Ordering::Relaxed);
        self.handle.load.bytes.fetch_add(bytes, Ordering::Relaxed);
        let applied = codec::applied(&log_id, &membership)?;
        let answers = self
            .handle
            .run(move |machine| {
                failpoint::hit(failpoint::BEFORE_APPLY);
                let answers = machine.apply(&commands, &applied)?;
                failpoint::hit(failpoint::AFTER_APPLY);
                match answers.len() == commands.len() {
                    true => Ok(answers),
                    false => Err(MachineError::Corrupt("answers and commands differ".into())),
                }
            })
            .await
            .map_err(io::Error::other)?;
        {
            let mut position = self.position.lock();
            position.applied = last;
            position.membership = membership;
        }
        self.reached.send_replace(Position::behind(last.as_ref()));
        let mut answers = answers.into_iter();
        for (command, responder) in responders {
            let answer = if command { answers.next() } else { None };
            if let Some(responder) = responder {
                responder.send(answer.unwrap_or_default());
            }
        }
        Ok(())
    }
}

impl RaftStateMachine<Types> for RaftMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        let position = self.position.lock();
        Ok((position.applied, position.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let mut chunks = entries.ready_chunks(BATCH_ENTRIES);
        while let Some(chunk) = chunks.next().await {
            let batch = chunk.into_iter().collect::<io::Result<Vec<_>>>()?;
            self.apply_batch(batch).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> io::Result<()> {
        let copy = match snapshot {
            SnapshotData::Live(handle) => handle.copy("own").await?.0,
            SnapshotData::Copy(copy) => copy,
        };
        let _changing = self.changing().await?;
        let folder = copy.folder.clone();
        let applied = self
            .handle
            .run(move |machine| {
                machine.install(&folder)?;
                machine.checkpoint()?;
                machine.applied()
            })
            .await
            .map_err(io::Error::other)?;
        let (applied, membership) = codec::position(applied.as_ref())?;
        if applied != meta.last_log_id {
            let what = "the installed copy is not the one that was announced";
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        let checkpoint = Some(meta.clone());
        self.reached.send_replace(Position::behind(applied.as_ref()));
        *self.position.lock() = State { applied, membership, checkpoint };
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<openraft::alias::SnapshotOf<Types, SnapshotData>>> {
        let kept = self.handle.kept.lock().clone();
        let meta = kept.or_else(|| self.position.lock().checkpoint.clone());
        Ok(meta.map(|meta| Snapshot { meta, snapshot: SnapshotData::Live(self.handle.clone()) }))
    }
}

impl RaftSnapshotBuilder<Types> for RaftMachine {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(
        &mut self,
    ) -> io::Result<openraft::alias::SnapshotOf<Types, SnapshotData>> {
        let _changing = self.changing().await?;
        let applied = self.handle.checkpoint().await?;
        let (last_log_id, last_membership) = codec::position(applied.as_ref())?;
        let meta = SnapshotMeta { last_log_id, last_membership };
        self.position.lock().checkpoint = Some(meta.clone());
        Ok(Snapshot { meta, snapshot: SnapshotData::Live(self.handle.clone()) })
    }
}
