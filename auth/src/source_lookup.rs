//! Connects to a source as its bind account, to read single entries.

use posthouse_directory::SourceSpec;
use posthouse_sources::{EntryLookup, SourceOptions};

use crate::{context::AuthContext, machine_account::bind_password};

impl AuthContext {
    /// Opens a connection. The error is meant for an administrator.
    pub(crate) async fn open_lookup(&self, spec: &SourceSpec) -> Result<EntryLookup, String> {
        let options = self.directory.get::<SourceOptions>(spec.id);
        let options = options.map_err(|error| error.to_string())?.unwrap_or_default();
        let password = bind_password(self, spec).ok_or("the bind password cannot be decrypted")?;
        EntryLookup::open(spec, options, password).await.map_err(|error| error.to_string())
    }
}
