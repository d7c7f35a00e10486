//! The import and export of users.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The error for a file that exceeds [`crate::MAX_BODY`].
pub const TABLE_TOO_LARGE: &str =
    "the file is larger than 1 MB: split it into several files, and repeat the header line in each";

/// A table of users.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ImportInput {
    /// The text of the file. Use `POST /users/import/text` to convert a file that is not UTF-8. The
    /// first line names the columns: Name (required), Password, FullName, Description, MailAddress,
    /// Groups, GivenName, Surname, Title, Department, Company, Office, Phone, Mobile, Fax,
    /// HomePhone, PostalAddress, Enabled, Quota, ItemLimit, ForwardTo and RecipientTypeDetails. The
    /// column names in exports of other mail servers are also recognised. The text can also be a
    /// table of groups (with Members) or aliases (with Target), Kerio's `users.cfg`, the output of
    /// Zimbra's `zmprov`, a passwd-file, or a Postfix `aliases` or `virtual` file.
    pub text: String,
    /// The domain for names that have none. The default is the primary domain.
    #[serde(default)]
    pub domain: Option<Uuid>,
    /// The template to apply to the new users.
    #[serde(default)]
    pub template: Option<Uuid>,
    /// The numbers of the rows to import, at most 100 per request. If the list is empty, the table
    /// is only validated.
    #[serde(default)]
    pub make: Vec<usize>,
    /// Generates a password for each user who has none in the table. It appears only in this
    /// response.
    #[serde(default)]
    pub generate_passwords: bool,
    /// Creates the missing groups that the Groups column names. They are added as extra rows after
    /// the last one.
    #[serde(default)]
    pub make_groups: Option<bool>,
    /// Applies the quotas, the forwarding and the disabled state of a row to a user who already
    /// exists, such as one from Active Directory. Nothing else is changed, and no user is enabled.
    #[serde(default)]
    pub update_existing: Option<bool>,
    /// Whether the text was decoded with a guessed charset. A password that is not ASCII is then
    /// refused, because no preview shows it.
    #[serde(default)]
    pub guessed: Option<bool>,
}

/// The kind of account in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RowKind {
    /// A user.
    User,
    /// A group.
    Group,
    /// An alias, or a list with external members.
    Alias,
    /// A shared mailbox.
    SharedMailbox,
    /// A room.
    Room,
    /// A piece of equipment.
    Equipment,
}

/// The import status of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RowState {
    /// The account can be created.
    New,
    /// The account was created by this request.
    Made,
    /// An account with this name already exists.
    Exists,
    /// The account cannot be created.
    Bad,
    /// The user exists, and lacks some settings of the row. This requires `update_existing`.
    Outdated,
    /// The existing user was given the settings by this request.
    Updated,
}

/// The settings that a row gives to a new user.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct ImportSettings {
    /// Whether the user is disabled.
    pub disabled: bool,
    /// The storage quota in bytes; 0 means unlimited.
    pub quota_bytes: Option<u64>,
    /// The maximum number of items; 0 means unlimited.
    pub quota_items: Option<u64>,
    /// The addresses to which a mail rule forwards all mail.
    pub forward_to: Vec<String>,
    /// Whether that rule also moves the mail to the Trash folder.
    pub forward_only: bool,
}

/// A row of the table.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ImportRow {
    /// The line or spreadsheet row, or a sequence number for Kerio and Zimbra files. Rows must be
    /// imported in the order in which they are listed.
    pub line: usize,
    /// The kind of account.
    pub kind: RowKind,
    /// The login name. It includes the domain if that differs from the domain of the import.
    pub name: String,
    /// The display name.
    pub display_name: String,
    /// The import status.
    pub state: RowState,
    /// The reason why the account cannot be created; otherwise empty.
    pub problem: String,
    /// The state, quotas and forwarding with which the account is created or updated.
    #[serde(default)]
    pub settings: ImportSettings,
    /// The values that are not imported although the account is, one sentence each.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The generated password. It is present only if the user was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(format = Password)]
    pub password: Option<String>,
}

/// The result of validating or importing a table.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ImportReport {
    /// The columns that were not recognised and are ignored.
    pub unknown_columns: Vec<String>,
    /// Notes about the file, one sentence each.
    pub notes: Vec<String>,
    /// The rows. If `make` was given, only those rows are listed.
    pub rows: Vec<ImportRow>,
}

/// The text of a table.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TableText {
    /// The decoded text, for `POST /users/import`.
    pub text: String,
    /// The charset that was used.
    pub charset: String,
    /// Whether the charset was guessed. If so, check the names that are not ASCII in the preview.
    #[serde(default)]
    #[schema(required)]
    pub guessed: bool,
}

/// Users as a table.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserTable {
    /// CSV with a header line, for `POST /users/import` and spreadsheet applications. It contains
    /// no passwords.
    pub table: String,
    /// The number of users in the table.
    pub users: usize,
}

/// The users of a directory.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DirectoryTable {
    /// CSV tables, each with a header line, for `POST /users/import`.
    pub tables: Vec<String>,
    /// The number of users in the tables.
    pub users: usize,
    /// The number of users who are disabled in the directory and were omitted.
    pub disabled: usize,
    /// Warnings, one sentence each.
    pub notes: Vec<String>,
}

/// A table of the users to add to a migration.
// This type holds secrets, so it must not implement `Debug`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MigrationUserTable {
    /// CSV with the columns User, Source username and Source password, of which only the first is
    /// required. Without a header line, the columns are in this order. Use
    /// `POST /users/import/text` to convert a file that is not UTF-8.
    pub text: String,
    /// Only validates the table.
    #[serde(default)]
    pub dry_run: bool,
}

/// A row of a table of users to migrate.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MigrationUserRow {
    /// The line or spreadsheet row.
    pub line: usize,
    /// The address of the local user. It is empty if the row is invalid, because the cell might be
    /// a password.
    pub address: String,
    /// The username on the source server. If it is empty, the stored one or the address is used.
    pub login: String,
    /// Whether the row has a password.
    pub has_password: bool,
    /// The reason why the row is invalid; otherwise empty.
    pub problem: String,
    /// What may be unintended in a valid row; otherwise empty.
    pub warning: String,
}

/// The result of validating or importing a table of users to migrate.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MigrationUserPreview {
    /// The columns that were not recognised and are ignored.
    pub unknown_columns: Vec<String>,
    /// The rows.
    pub rows: Vec<MigrationUserRow>,
}
