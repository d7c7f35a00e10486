//! Blocks: revocations of access that a node enforces while it cannot write them to the directory.
//!
//! Each node keeps its blocks in a file and merges those of the nodes that it can reach. A block
//! changes only by being lifted, so the order of merges does not matter. The change that writes a
//! block to the directory also records its id, and a node drops the block when its own replica has
//! that record. The block therefore takes effect once, and is enforced without a gap.

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::{Mutex, RwLock};
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change, ChangeError, SourcePassword, SourceState};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::directory_access::DirectoryAccess;

const FILE: &str = "blocks.json";
/// The ephemeral space with the ids of the blocks that have been written to the directory.
const SETTLED_SPACE: &str = "settled-block";
/// An id never expires, because a node that still has the block may return after any time. The size
/// limit of the space bounds their number.
const NEVER: Timestamp = Timestamp(i64::MAX as u64);

/// What a block does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BlockKind {
    /// An administrator has disabled the account.
    Disable { reason: String },
    /// A server of the account's source has reported it as disabled, expired or deleted, in the
    /// version of the entry that was last changed at this time.
    DisabledInSource { changed: Option<Timestamp> },
    /// The sessions from before this session epoch have been ended.
    SignOut { epoch: u64 },
    /// A server of the account's source has reported a new password. Requires `Feature::AccountStates`.
    NewPassword { password: SourcePassword },
}

/// A revocation that is not in the directory yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    pub id: Uuid,
    pub account: AccountId,
    pub kind: BlockKind,
    pub actor: Actor,
    /// The host name of the node that imposed the block.
    pub host: String,
    pub at: Timestamp,
    /// Who lifted the block. It is then kept only to inform other nodes and the audit log.
    pub lifted_by: Option<Actor>,
}

impl Block {
    /// Returns the reason for which the account counts as disabled, if it does.
    pub fn disable_reason(&self) -> Option<&str> {
        match &self.kind {
            _ if self.lifted_by.is_some() => None,
            BlockKind::Disable { reason } => Some(reason),
            BlockKind::DisabledInSource { .. } => Some(SourceState::Disabled.reason()),
            BlockKind::SignOut { .. } | BlockKind::NewPassword { .. } => None,
        }
    }

    /// Returns the change that records the block as settled. It is refused if another node has
    /// done so, and with it the enclosing [`Change::All`].
    pub fn settle(&self) -> Change {
        Change::PutEphemeral {
            space: SETTLED_SPACE.to_owned(),
            key: self.id.as_bytes().to_vec(),
            value: Some(Vec::new()),
            expires: NEVER,
            only_new: true,
        }
    }
}

type Pending = BTreeMap<AccountId, BTreeMap<Uuid, Block>>;

/// The pending blocks of this node. A change takes effect even if it cannot be saved, and the next
/// call of a method that changes the blocks tries to save it again.
pub struct Blocks {
    directory: Arc<dyn DirectoryAccess>,
    folder: PathBuf,
    pending: RwLock<Pending>,
    /// The content of the file. The lock serialises the writes.
    saved: Mutex<Vec<Block>>,
}

impl Blocks {
    /// Loads the blocks and puts them in force. An unreadable file is an error, because ignoring it
    /// would admit the blocked users.
    pub(crate) fn open(directory: Arc<dyn DirectoryAccess>, folder: &Path) -> Result<Self, String> {
        let path = folder.join(FILE);
        let saved = read_file(&path).map_err(|error| {
            format!(
                "cannot read the blocked accounts in {}: {error}; remove the file, and disable \
                 these accounts again",
                path.display()
            )
        })?;
        let blocks = Self {
            directory,
            folder: folder.to_owned(),
            pending: RwLock::default(),
            saved: Mutex::new(saved.clone()),
        };
        blocks.insert(saved);
        Ok(blocks)
    }

    /// Returns all pending blocks, including lifted ones. Those of an account are ordered by age.
    pub fn list(&self) -> Vec<Block> {
        self.pending.read().values().flat_map(BTreeMap::values).cloned().collect()
    }

    /// Returns the pending blocks of an account, including lifted ones.
    pub fn of(&self, account: AccountId) -> Vec<Block> {
        self.pending.read().get(&account).into_iter().flat_map(BTreeMap::values).cloned().collect()
    }

    /// Adds new blocks, and lifts the known ones that are lifted in `blocks`.
    pub async fn merge(self: &Arc<Self>, blocks: Vec<Block>) -> Result<(), ChangeError> {
        self.insert(blocks);
        self.save().await
    }

    /// Lifts an administrator's blocks that disable an account, and returns whether there were any.
    pub async fn lift(
        self: &Arc<Self>,
        account: AccountId,
        actor: &Actor,
    ) -> Result<bool, ChangeError> {
        let in_force = self.of(account).into_iter().filter(|block| {
            block.lifted_by.is_none() && matches!(block.kind, BlockKind::Disable { .. })
        });
        let lifted: Vec<_> =
            in_force.map(|block| Block { lifted_by: Some(actor.clone()), ..block }).collect();
        if lifted.is_empty() {
            return Ok(false);
        }
        self.insert(lifted);
        // A block that has just been settled can no longer be lifted, but is still in force.
        self.remove_settled().await.map(|()| true)
    }

    /// Returns whether this node's replica of the directory contains the block's effect.
    pub fn is_settled(&self, block: &Block) -> bool {
        self.directory.ephemeral(SETTLED_SPACE, block.id.as_bytes()).is_some()
    }

    /// Drops the blocks that are settled.
    pub async fn remove_settled(self: &Arc<Self>) -> Result<(), ChangeError> {
        self.pending.write().retain(|account, blocks| {
            let before = blocks.len();
            blocks.retain(|_, block| !self.is_settled(block));
            if blocks.len() < before {
                self.enforce(*account, blocks);
            }
            !blocks.is_empty()
        });
        self.save().await
    }

    /// Returns the session epoch that the pending sign-outs of an account require, or zero.
    pub(crate) fn session_epoch(&self, account: AccountId) -> u64 {
        let epochs = self.of(account).into_iter().filter_map(|block| match block.kind {
            BlockKind::SignOut { epoch } => Some(epoch),
            _ => None,
        });
        epochs.max().unwrap_or(0)
    }

    /// Returns the latest pending password change of an account.
    pub(crate) fn new_password(&self, account: AccountId) -> Option<SourcePassword> {
        let passwords = self.of(account).into_iter().filter_map(|block| match block.kind {
            BlockKind::NewPassword { password } => Some(password),
            _ => None,
        });
        passwords.max_by_key(|password| password.changes)
    }

    fn insert(&self, blocks: Vec<Block>) {
        let mut pending = self.pending.write();
        for block in blocks.into_iter().filter(|block| !self.is_settled(block)) {
            let account = block.account;
            let known = pending.entry(account).or_default();
            let is_lifted = block.lifted_by.is_some();
            if known.get(&block.id).is_none_or(|old| is_lifted && old.lifted_by.is_none()) {
                tracing::warn!(target: "security", account = %account.0, kind = ?block.kind,
                    actor = ?block.actor, lifted_by = ?block.lifted_by,
                    "block is pending until it can be replicated");
                known.insert(block.id, block);
                self.enforce(account, known);
            }
        }
    }

    /// Applies an account's blocks. The notification also revalidates its open sessions.
    fn enforce(&self, account: AccountId, blocks: &BTreeMap<Uuid, Block>) {
        let reason = blocks.values().find_map(Block::disable_reason);
        self.directory.set_local_block(account, reason.map(str::to_owned));
    }

    async fn save(self: &Arc<Self>) -> Result<(), ChangeError> {
        let this = self.clone();
        let write = move || -> io::Result<()> {
            let mut saved = this.saved.lock();
            let current = this.list();
            if *saved != current {
                write_file(&this.folder, &current)?;
                *saved = current;
            }
            Ok(())
        };
        let written = tokio::task::spawn_blocking(write).await;
        written.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
            ChangeError::Storage(format!("the block applies, but a restart may end it: {error}"))
        })
    }
}

fn read_file(path: &Path) -> io::Result<Vec<Block>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        content => Ok(serde_json::from_slice(&content?)?),
    }
}

/// Replaces the file atomically and durably.
fn write_file(folder: &Path, blocks: &[Block]) -> io::Result<()> {
    let path = folder.join(FILE);
    let temporary = path.with_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(&serde_json::to_vec(blocks)?)?;
    file.sync_all()?;
    fs::rename(temporary, path)?;
    File::open(folder)?.sync_all()
}
