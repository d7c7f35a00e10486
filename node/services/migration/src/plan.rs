//! The configuration of a migration: its sources, its users and the cutover stage of each user.

use posthouse_directory::{AccountId, Directory, Document, DocumentSpace, UnreadableDocument};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::MigrationSource;

/// The settings of a migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MigrationSettings {
    /// The display name of the migration.
    pub name: String,
    /// The sources of mail, calendars and contacts, at most 8.
    pub origins: Vec<MigrationSource>,
    /// The number of users that are migrated concurrently, from 1 to 32.
    #[serde(default = "at_once")]
    pub at_once: u32,
    /// The number of minutes between the end of a user's run and the start of the next.
    #[serde(default = "every_minutes")]
    pub every_minutes: u32,
    /// The node that runs the migration, which must have access to any source files. If this is not
    /// set, the leader runs it.
    #[serde(default)]
    pub node: Option<u64>,
    /// Whether mail for users who have not been cut over is relayed to the other server of their
    /// domain (split-domain routing).
    #[serde(default)]
    pub shares_domain: bool,
    /// The source folders that are not migrated, together with their subfolders. `/` separates the
    /// levels of a name, `*` matches any text, and case is ignored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excluded_folders: Vec<String>,
}

fn at_once() -> u32 {
    4
}

fn every_minutes() -> u32 {
    60
}

impl MigrationSettings {
    /// Creates settings with default values.
    pub fn new(name: &str, origins: Vec<MigrationSource>) -> Self {
        let (at_once, every_minutes) = (at_once(), every_minutes());
        Self {
            name: name.to_owned(),
            origins,
            at_once,
            every_minutes,
            node: None,
            shares_domain: false,
            excluded_folders: Vec::new(),
        }
    }
}

/// The state of a migration, which determines the runs that start automatically.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MigrationState {
    /// There is no periodic synchronisation.
    #[default]
    Prepared,
    /// Users who have not been cut over are synchronised periodically.
    Running,
    /// No runs take place, including final runs.
    Stopped,
    /// The migration is complete. Its passwords have been deleted, and its reports remain.
    Finished,
}

/// A migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MigrationPlan {
    /// The ID of the migration.
    pub id: Uuid,
    /// The settings of the migration.
    pub settings: MigrationSettings,
    /// The state of the migration.
    pub state: MigrationState,
    /// For each source, whether an administrator password is stored.
    pub has_passwords: Vec<bool>,
}

/// The cutover stage of a user.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MigrationStage {
    /// The user works on the source server, which receives new mail. Changes there are synchronised
    /// to this server.
    #[default]
    Before,
    /// The user works on this server, and the final run has not finished yet.
    Switching,
    /// The user works on this server. A requested run imports new items and changes nothing else.
    Switched,
}

/// A user in a migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MigrationUser {
    /// The ID of the local account.
    pub account: Uuid,
    /// The user name on the source server.
    pub login: String,
    /// Whether the user's own password is stored.
    pub has_password: bool,
    /// The user's cutover stage.
    pub stage: MigrationStage,
    /// The progress of the current or most recent run.
    pub progress: crate::MigrationProgress,
}

/// A migration as the directory stores it, keyed by its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPlan {
    /// The settings of the migration.
    pub settings: MigrationSettings,
    /// The state of the migration.
    pub state: MigrationState,
    /// The sealed password for each source, which is empty if there is none.
    pub passwords: Vec<Vec<u8>>,
    /// The store that contains the ledgers.
    pub store: u64,
}

impl Document for StoredPlan {
    const SPACE: DocumentSpace = DocumentSpace::Migration;
    type Key = Uuid;
}

/// A migration user as the directory stores it, keyed by the migration id followed by the account
/// id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredUser {
    /// The user name on the source server.
    pub login: String,
    /// The sealed password, which is empty if there is none.
    pub password: Vec<u8>,
    /// The servers for which the password was entered. It is sent to no others.
    #[serde(default)]
    pub password_for: Vec<String>,
    /// The progress of the cutover for this user.
    pub stage: MigrationStage,
    /// The time at which the cutover was last requested or undone, in milliseconds since the Unix
    /// epoch.
    pub since: u64,
}

impl Document for StoredUser {
    const SPACE: DocumentSpace = DocumentSpace::Migration;
    type Key = (Uuid, Uuid);
}

pub(crate) fn key(plan: Uuid, account: Uuid) -> Vec<u8> {
    [plan.into_bytes(), account.into_bytes()].concat()
}

pub(crate) fn stored_plan(
    directory: &Directory,
    plan: Uuid,
) -> Result<Option<StoredPlan>, UnreadableDocument> {
    directory.get(plan)
}

pub(crate) fn stored_plans(directory: &Directory) -> Vec<(Uuid, StoredPlan)> {
    directory.get_all()
}

/// Returns a user of a migration. A user whose record is unreadable is not migrated until the user
/// is added again.
pub(crate) fn stored_user(directory: &Directory, plan: Uuid, account: Uuid) -> Option<StoredUser> {
    directory.get((plan, account)).ok().flatten()
}

/// Returns all users of a migration, including those whose account has been deleted.
pub(crate) fn stored_users(directory: &Directory, plan: Uuid) -> Vec<(Uuid, StoredUser)> {
    let all = directory.get_prefixed::<StoredUser>(plan.as_bytes()).into_iter();
    all.map(|((_, account), user)| (account, user)).collect()
}

/// Returns the cutover stage of a user in a migration.
pub fn stage(directory: &Directory, plan: Uuid, account: AccountId) -> Option<MigrationStage> {
    stored_user(directory, plan, account.0).map(|user| user.stage)
}
