//! The identity with which a migration signs in to a source.

use std::path::Path;

use posthouse_import::KerioRoute;

/// The user for whom a source is opened, with the available credentials.
pub(crate) struct SourceCredentials<'a> {
    /// The user name on the source server.
    pub login: &'a str,
    pub user_password: Option<&'a str>,
    pub administrator_password: Option<&'a str>,
    /// A directory on this node for unpacking files.
    pub scratch: &'a Path,
    /// The source user names of all users of the migration. Only file sources need them.
    pub all_logins: &'a [String],
    /// The link to the user's other sources, if a Kerio Connect server and its store are combined.
    pub kerio_route: Option<KerioRoute>,
}
