//! What an administrator says of a move: from where, who, and how far each of them is.

use posthouse_directory::{AccountId, Directory, Space};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::Origin;

/// What can be chosen of a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MigrationSettings)]
pub struct Settings {
    /// For people.
    pub name: String,
    /// Where mail, calendars and contacts are: 8 at most.
    pub origins: Vec<Origin>,
    /// So many people at a time, 1 to 32.
    #[serde(default = "at_once")]
    pub at_once: u32,
    /// Minutes from the end of a person's run to the next one.
    #[serde(default = "every_minutes")]
    pub every_minutes: u32,
    /// The node that does the work: the one that has the files. Without one, the node that leads.
    #[serde(default)]
    pub node: Option<u64>,
    /// Whether mail for who is not switched goes on to the other server of their domain.
    #[serde(default)]
    pub shares_domain: bool,
}

fn at_once() -> u32 {
    4
}

fn every_minutes() -> u32 {
    60
}

impl Settings {
    /// With what is usual.
    pub fn new(name: &str, origins: Vec<Origin>) -> Self {
        let (at_once, every_minutes) = (at_once(), every_minutes());
        Self {
            name: name.to_owned(),
            origins,
            at_once,
            every_minutes,
            node: None,
            shares_domain: false,
        }
    }
}

/// What a move does without being asked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = MigrationState)]
pub enum State {
    /// Nothing is repeated.
    #[default]
    Prepared,
    /// Who is not switched is brought up to date again and again.
    Running,
    /// Nothing runs, no last run either.
    Stopped,
    /// Over: the passwords are gone, the reports are there.
    Finished,
}

/// A move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MigrationPlan)]
pub struct Plan {
    /// Its id.
    pub id: Uuid,
    /// What was chosen.
    pub settings: Settings,
    /// What it does.
    pub state: State,
    /// For each origin, whether the password of its administrator is there.
    pub has_passwords: Vec<bool>,
}

/// Where somebody works.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = MigrationStage)]
pub enum Stage {
    /// At the old server, where new mail goes. What changes there changes here.
    #[default]
    Before,
    /// Here; the last run is not done yet.
    Switching,
    /// Here. A run that is asked for brings what is new there, and changes nothing else.
    Switched,
}

/// Somebody who moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MigrationPerson)]
pub struct Person {
    /// The user here.
    pub account: Uuid,
    /// The name there.
    pub login: String,
    /// Whether a password of their own is kept.
    pub has_password: bool,
    /// How far they are.
    pub stage: Stage,
    /// What the runs did.
    pub progress: crate::Progress,
}

/// A plan as the directory has it. Key: its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptPlan {
    /// The settings of the migration.
    pub settings: Settings,
    /// The state of the migration.
    pub state: State,
    /// Sealed, one for each origin; empty where there is none.
    pub passwords: Vec<Vec<u8>>,
    /// The store that remembers what was brought.
    pub store: u64,
}

/// A person as the directory has them. Key: plan, then account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptPerson {
    /// The user name on the source server.
    pub login: String,
    /// Sealed; empty: none.
    pub password: Vec<u8>,
    /// The servers that it was entered for: it goes to no other.
    #[serde(default)]
    pub password_for: Vec<String>,
    /// The progress of the cutover for this user.
    pub stage: Stage,
    /// Since when, in milliseconds.
    pub since: u64,
}

pub(crate) fn key(plan: Uuid, account: Uuid) -> Vec<u8> {
    [plan.into_bytes(), account.into_bytes()].concat()
}

pub(crate) fn kept_plan(directory: &Directory, plan: Uuid) -> Option<KeptPlan> {
    serde_json::from_str(&directory.document(Space::Migration, plan.as_bytes())?).ok()
}

pub(crate) fn kept_plans(directory: &Directory) -> Vec<(Uuid, KeptPlan)> {
    let all = directory.documents(Space::Migration, &[]).into_iter();
    all.filter_map(|(key, text)| {
        Some((Uuid::from_slice(&key).ok()?, serde_json::from_str(&text).ok()?))
    })
    .collect()
}

pub(crate) fn kept_person(directory: &Directory, plan: Uuid, account: Uuid) -> Option<KeptPerson> {
    serde_json::from_str(&directory.document(Space::Migration, &key(plan, account))?).ok()
}

/// Also those whose account is gone.
pub(crate) fn kept_people(directory: &Directory, plan: Uuid) -> Vec<(Uuid, KeptPerson)> {
    let all = directory.documents(Space::Migration, plan.as_bytes()).into_iter();
    all.filter_map(|(key, text)| {
        Some((Uuid::from_slice(key.get(16..)?).ok()?, serde_json::from_str(&text).ok()?))
    })
    .collect()
}

/// How far somebody is in a move.
pub fn stage(directory: &Directory, plan: Uuid, account: AccountId) -> Option<Stage> {
    kept_person(directory, plan, account.0).map(|person| person.stage)
}
