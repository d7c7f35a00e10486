//! The state of a cluster between its restore from a backup and the takeover.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::broadcast::error::RecvError;
use uuid::Uuid;

use crate::{Directory, Document, DocumentSpace};

/// While this record exists, the cluster changes nothing outside itself. Only a restore creates it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standby {
    /// When the backup started.
    pub backup: Timestamp,
    /// When the cluster was restored, and the nodes of the original were marked as removed.
    pub restored: Timestamp,
}

impl Standby {
    /// The key of the only document.
    pub const KEY: Uuid = Uuid::nil();
}

impl Document for Standby {
    const SPACE: DocumentSpace = DocumentSpace::Standby;
    type Key = Uuid;
}

impl Directory {
    pub fn is_on_standby(&self) -> bool {
        self.contains::<Standby>(Standby::KEY)
    }

    /// Returns as soon as the cluster is not on standby.
    pub async fn wait_for_takeover(&self) {
        let mut updates = self.updates();
        while self.is_on_standby() {
            if matches!(updates.recv().await, Err(RecvError::Closed)) {
                std::future::pending::<()>().await;
            }
        }
    }
}
