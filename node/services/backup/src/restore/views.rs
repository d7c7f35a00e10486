//! API types for restore requests and reports.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{FolderKind, browse::SavedItemView};

/// What to restore, and where.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreRequest {
    /// The backup plan that the restore point belongs to.
    pub plan: Uuid,
    /// The id of the restore point.
    pub point: u64,
    /// Restore all mailboxes of this domain, named as it was at the time of the backup. Specify
    /// either this or `mailbox`.
    pub domain: Option<String>,
    /// Restore this mailbox.
    pub mailbox: Option<Uuid>,
    /// Restore only the folder with this path and its subfolders.
    pub folder: Option<String>,
    /// Restore only the items with these numbers from that folder.
    #[serde(default)]
    pub items: Vec<u32>,
    /// The restore mode, which determines how existing items are treated.
    #[serde(default)]
    pub way: RestoreMode,
    /// Restore into the mailbox of this account instead of the original mailbox.
    pub to: Option<Uuid>,
    /// The name of the new folder that the `beside` mode restores into. The default is `Restored
    /// <date>`.
    pub under: Option<String>,
}

/// The restore mode, which determines how existing items are treated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RestoreMode {
    /// Keep existing items, and restore everything into new folders and calendars.
    #[default]
    Beside,
    /// Keep existing items, and add the missing items to each folder.
    Missing,
    /// Revert each folder to its saved state. Items that are not in the backup are moved to
    /// recoverable items.
    Replace,
}

/// The state of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RestoreState {
    /// The preview is being prepared.
    Previewing,
    /// The preview is ready. Nothing changes until the restore is started.
    Ready,
    /// The restore is running.
    Running,
    /// All items have been restored.
    Done,
    /// The restore has finished, but some items were not restored. The report lists them.
    Incomplete,
    /// The restore failed.
    Failed,
    /// The restore was cancelled.
    Cancelled,
}

impl RestoreState {
    /// Returns whether a node has to work on the job.
    pub fn is_active(self) -> bool {
        matches!(self, Self::Previewing | Self::Running)
    }
}

/// A restore job.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoreView {
    /// The id of the restore.
    pub id: Uuid,
    /// The request.
    pub order: RestoreRequest,
    /// A description of the request.
    pub what: String,
    /// The time of the restore point, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub at: Timestamp,
    /// When the restore was requested.
    #[schema(value_type = u64)]
    pub asked: Timestamp,
    /// The current state.
    pub state: RestoreState,
    /// The changes that the restore would make, as far as they have been determined.
    pub preview: Option<RestoreReport>,
    /// The changes that the restore has made.
    pub report: Option<RestoreReport>,
}

/// The changes that a restore would make or has made.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RestoreReport {
    /// The totals.
    pub counts: RestoreCounts,
    /// The number of selected mailboxes.
    pub mailboxes: u32,
    /// The number of mailboxes that have been processed.
    pub done: u32,
    /// In a preview, the folders that would change.
    pub lines: Vec<PreviewLine>,
    /// The number of further folders that did not fit into `lines`.
    pub more_lines: u64,
    /// What cannot be restored, and why.
    pub problems: Vec<String>,
    /// The number of further problems that did not fit into `problems`. They are written to the
    /// warning log.
    pub more_problems: u64,
    /// The shares and settings that are restored, and those that are skipped, with the reason.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Why the restore is currently stalled. It is retried automatically.
    pub waiting: Option<String>,
    /// Why the restore failed.
    pub error: Option<String>,
}

impl RestoreReport {
    /// Returns whether this preview covers the removal of `items` items from a folder, or was
    /// truncated before it could list the folder.
    pub(super) fn allows_removal(&self, (mailbox, path): (Uuid, &str), items: usize) -> bool {
        match self.lines.iter().find(|line| line.mailbox == mailbox && line.path == path) {
            Some(line) => items as u64 <= line.counts.removed,
            None => items == 0 || self.more_lines > 0,
        }
    }
}

/// The numbers of messages, events and contacts, by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RestoreCounts {
    /// Items that are restored.
    pub added: u64,
    /// Messages whose flags are reverted, and events and contacts whose content is reverted.
    pub changed: u64,
    /// Items that are moved to recoverable items.
    pub removed: u64,
    /// Items that already exist and are left unchanged.
    pub same: u64,
    /// Items that are damaged in the backup.
    pub lost: u64,
    /// Folders that are created.
    pub folders: u64,
    /// The size of the restored items in bytes.
    pub bytes: u64,
}

impl RestoreCounts {
    fn combine(self, other: Self, with: fn(u64, u64) -> u64) -> Self {
        Self {
            added: with(self.added, other.added),
            changed: with(self.changed, other.changed),
            removed: with(self.removed, other.removed),
            same: with(self.same, other.same),
            lost: with(self.lost, other.lost),
            folders: with(self.folders, other.folders),
            bytes: with(self.bytes, other.bytes),
        }
    }

    pub(super) fn plus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }

    pub(super) fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    /// Returns whether the counts represent any change to a mailbox.
    pub(super) fn has_changes(self) -> bool {
        self.added + self.changed + self.removed + self.folders > 0
    }
}

/// The changes that a restore would make in one folder.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = RestorePreviewFolder)]
pub struct PreviewLine {
    /// The mailbox in the restore point.
    pub mailbox: Uuid,
    /// The address of the destination mailbox.
    pub address: String,
    /// The path of the folder in the destination mailbox.
    pub path: String,
    /// The display name of the folder.
    pub name: String,
    /// The type of items in the folder.
    pub kind: FolderKind,
    /// The numbers of affected items.
    pub counts: RestoreCounts,
}

/// A page of the changes that a restore would make in one folder.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoreChangePage {
    /// The changes on this page.
    pub items: Vec<RestoreChangeView>,
    /// The total number of changes.
    pub total: usize,
}

/// The change that a restore would make to one item.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoreChangeView {
    /// The action.
    #[serde(rename = "deed")]
    pub action: RestoreAction,
    /// The affected item.
    pub item: SavedItemView,
}

/// What a restore does with an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RestoreAction {
    /// The item is restored.
    Add,
    /// The item is reverted to its saved version.
    Change,
    /// The item is moved to recoverable items.
    Remove,
}
