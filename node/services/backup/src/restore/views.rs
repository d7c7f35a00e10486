//! What administrators ask to have restored, and what they are shown.

use posthouse_cluster::Timestamp;
use posthouse_store::FolderUse;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::browse::ItemView;

/// What is to come back, and where.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RestoreOrder)]
pub struct Order {
    /// The plan that has the restore point.
    pub plan: Uuid,
    /// The restore point.
    pub point: u64,
    /// All mailboxes of this domain, as it was called then. Either this or `mailbox`.
    pub domain: Option<String>,
    /// This mailbox.
    pub mailbox: Option<Uuid>,
    /// Only the folder with this path, and those below it.
    pub folder: Option<String>,
    /// Only the items of that folder that have these numbers.
    #[serde(default)]
    pub items: Vec<u32>,
    /// What becomes of what is there.
    #[serde(default)]
    pub way: Way,
    /// Into the mailbox of this account instead of the one that it came from.
    pub to: Option<Uuid>,
    /// Name of the folder for `beside`, instead of `Restored <date>`.
    pub under: Option<String>,
}

/// What becomes of what is there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = RestoreWay)]
pub enum Way {
    /// It stays as it is: all goes into new folders and calendars.
    #[default]
    Beside,
    /// It stays as it is: each folder gets what it lacks.
    Missing,
    /// Each folder becomes as it was. What it did not have then goes to the bin.
    Replace,
}

/// How far a restore is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = RestoreState)]
pub enum State {
    /// The preview is being made.
    Previewing,
    /// The preview is there; nothing changes until somebody starts it.
    Ready,
    /// It was started.
    Running,
    /// Everything is back.
    Done,
    /// It is over, and something is not back: the report names it.
    Incomplete,
    /// It could not go on.
    Failed,
    /// Somebody stopped it.
    Cancelled,
}

impl State {
    /// Whether a node has work with it.
    pub fn is_open(self) -> bool {
        matches!(self, Self::Previewing | Self::Running)
    }
}

/// A restore.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = Restore)]
pub struct RestoreView {
    /// Its id.
    pub id: Uuid,
    /// What was asked for.
    pub order: Order,
    /// The same in words.
    pub what: String,
    /// Time of the restore point, in milliseconds since 1970.
    #[schema(value_type = u64)]
    pub at: Timestamp,
    /// When it was asked for.
    #[schema(value_type = u64)]
    pub asked: Timestamp,
    /// How far it is.
    pub state: State,
    /// What it would do, as far as that is known.
    pub preview: Option<Report>,
    /// What it has done.
    pub report: Option<Report>,
}

/// What a restore would do, or has done.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = RestoreReport)]
pub struct Report {
    /// All together.
    pub counts: Counts,
    /// Mailboxes that it is about.
    pub mailboxes: u32,
    /// Those of them that are done.
    pub done: u32,
    /// Of a preview: the folders in which something would change.
    pub lines: Vec<Line>,
    /// Such folders for which there was no room in the list.
    pub more_lines: u64,
    /// What does not come back, and why.
    pub problems: Vec<String>,
    /// Problems for which there was no room in the list; the log of warnings has them.
    pub more_problems: u64,
    /// Why it does not get on at the moment; it is tried again by itself.
    pub waiting: Option<String>,
    /// Why it failed.
    pub error: Option<String>,
}

impl Report {
    /// Of a preview: whether it has shown that so many items of a folder go to the bin, or had no room to say.
    pub(super) fn lets_go(&self, (mailbox, path): (Uuid, &str), items: usize) -> bool {
        match self.lines.iter().find(|line| line.mailbox == mailbox && line.path == path) {
            Some(line) => items as u64 <= line.counts.removed,
            None => items == 0 || self.more_lines > 0,
        }
    }
}

/// Messages, events and contacts, by what becomes of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RestoreCounts)]
pub struct Counts {
    /// Brought back.
    pub added: u64,
    /// Messages that get their flags of then; events and contacts that get their text of then.
    pub changed: u64,
    /// Gone to the bin.
    pub removed: u64,
    /// There already, and left alone.
    pub same: u64,
    /// Damaged in the backup.
    pub lost: u64,
    /// New folders.
    pub folders: u64,
    /// Bytes of what is brought back.
    pub bytes: u64,
}

impl Counts {
    fn each(self, other: Self, with: fn(u64, u64) -> u64) -> Self {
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
        self.each(other, u64::saturating_add)
    }

    pub(super) fn minus(self, other: Self) -> Self {
        self.each(other, u64::saturating_sub)
    }

    /// Whether a mailbox changes by it.
    pub(super) fn is_work(self) -> bool {
        self.added + self.changed + self.removed + self.folders > 0
    }
}

/// What would happen in one folder.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = RestoreLine)]
pub struct Line {
    /// The mailbox in the restore point.
    pub mailbox: Uuid,
    /// Whose mailbox changes.
    pub address: String,
    /// Path of the folder there.
    pub path: String,
    /// What people call it.
    pub name: String,
    /// What is in it.
    pub kind: FolderKind,
    /// How much.
    pub counts: Counts,
}

/// What is in a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SavedFolderKind)]
pub enum FolderKind {
    /// Messages.
    Mail,
    /// Events.
    Calendar,
    /// Tasks.
    Tasks,
    /// People.
    Contacts,
    /// Notes.
    Notes,
}

impl FolderKind {
    /// `None` for what people do not see as a folder: the bin.
    pub(super) fn of(purpose: FolderUse) -> Option<Self> {
        match purpose {
            FolderUse::Calendar => Some(Self::Calendar),
            FolderUse::Tasks => Some(Self::Tasks),
            FolderUse::Contacts => Some(Self::Contacts),
            FolderUse::Notes => Some(Self::Notes),
            other => other.is_mail().then_some(Self::Mail),
        }
    }
}

/// A page of what would happen in one folder.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = RestoreChanges)]
pub struct ChangeList {
    /// This page.
    pub items: Vec<ChangeView>,
    /// How many there are in all.
    pub total: usize,
}

/// What would happen to one item.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[schema(as = RestoreChange)]
pub struct ChangeView {
    /// What.
    pub deed: Deed,
    /// To which.
    pub item: ItemView,
}

/// What happens to an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = RestoreDeed)]
pub enum Deed {
    /// It comes back.
    Add,
    /// It becomes as it was.
    Change,
    /// It goes to the bin.
    Remove,
}
