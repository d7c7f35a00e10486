//! Access to the pending blocks, and the session epochs of pending sign-outs.

use std::sync::Arc;

use posthouse_directory::{AccountId, Actor, Change, new_id};

use crate::{
    Authenticator, Block, BlockKind, Blocks,
    credential::{fixed, put_credential},
    grant::SessionEpoch,
};

impl Authenticator {
    /// Returns the blocks that are in force on this node and not yet in the directory.
    pub fn blocks(&self) -> &Arc<Blocks> {
        &self.inner.blocks
    }

    /// Returns a new block of this node, which [`Blocks::merge`] puts in force.
    pub fn new_block(&self, account: AccountId, kind: BlockKind, actor: Actor) -> Block {
        let host = self.inner.options.host.clone();
        Block { id: new_id(), account, kind, actor, host, at: self.inner.now(), lifted_by: None }
    }

    /// Returns the kind of block that ends all current sessions of an account.
    pub fn pending_sign_out(&self, account: AccountId) -> BlockKind {
        let epoch = self.inner.session_epoch(account).unwrap_or_default().next().epoch;
        BlockKind::SignOut { epoch }
    }

    /// Returns the change that applies [`BlockKind::SignOut`] on all nodes. It always advances the
    /// stored epoch, which the other side of a partition may have raised to `epoch` too.
    pub fn sign_out_change(&self, account: AccountId, epoch: u64) -> Option<Change> {
        let stored: Option<SessionEpoch> = self.inner.credential(account, fixed::SESSIONS);
        let epoch = stored.unwrap_or_default().next().epoch.max(epoch);
        put_credential(account, fixed::SESSIONS, Some(&SessionEpoch { epoch }))
    }
}
