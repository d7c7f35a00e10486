//! The admin API's requests and responses for migrations and their users.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{MigrationJob, MigrationPlan, MigrationSettings, MigrationUser};

/// All migrations.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MigrationList {
    /// The migrations, oldest first.
    pub items: Vec<MigrationPlan>,
}

/// A migration to create or update.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MigrationInput {
    /// The migration settings.
    pub settings: MigrationSettings,
    /// One secret for each source in `origins`: the administrator's password, or the secret of the
    /// storage location. `null` keeps the secret that is stored for the same address.
    #[serde(default)]
    #[schema(value_type = Vec<Option<String>>)]
    pub passwords: Vec<Option<Zeroizing<String>>>,
}

/// A user in a migration.
#[derive(Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MigrationUserView {
    #[serde(flatten)]
    pub person: MigrationUser,
    /// The local address.
    pub address: String,
    /// The display name.
    pub name: String,
    /// The local domain.
    pub domain: Uuid,
    /// Whether incoming mail is forwarded to the old server.
    pub mail_goes_there: bool,
}

/// The users of a migration.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MigrationUserList {
    /// The users, sorted by address.
    pub items: Vec<MigrationUserView>,
}

/// A user to migrate.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MigrationUserInput {
    /// The local user: ID, name or address.
    pub user: String,
    /// The login name on the old server. If omitted, it is unchanged or defaults to the local
    /// address.
    #[serde(default)]
    pub login: String,
    /// The user's password on the old server. If omitted, it is unchanged; an empty string removes
    /// it.
    #[schema(value_type = Option<String>)]
    pub password: Option<Zeroizing<String>>,
}

/// Users to add or update.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MigrationUsersInput {
    /// Individual users.
    #[serde(default)]
    pub people: Vec<MigrationUserInput>,
    /// Also adds all users of this domain, and its rooms if the migration has an EWS source.
    pub domain: Option<Uuid>,
    /// Whether the users of `domain` sign in to the old server with their names rather than their
    /// addresses.
    #[serde(default)]
    pub short_names: bool,
}

/// A migration run to start.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MigrationRunInput {
    /// The kind of run.
    pub job: MigrationJob,
    /// The users to process. The default is all users.
    pub users: Option<Vec<Uuid>>,
}

/// The users whose mail delivery is switched from the old server to this one. If neither `users`
/// nor `domain` is given, all users are switched.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MigrationCutoverInput {
    /// Switches these users.
    pub users: Option<Vec<Uuid>>,
    /// Switches all users of this domain.
    pub domain: Option<Uuid>,
    /// Switches the users back to the old server.
    pub back: bool,
}

/// A person whose files were found at a migration source.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DiscoveredOwner {
    /// The name at the source.
    pub login: String,
    /// The owner's directories and files.
    pub paths: Vec<String>,
    /// The local user with this name or address.
    pub user: Option<String>,
}

/// The owners of files at the sources of a migration.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DiscoveredOwnerList {
    /// The owners, sorted by name.
    pub items: Vec<DiscoveredOwner>,
    /// The locations that could not be read.
    pub problems: Vec<String>,
}
