//! Connects to a source as its bind account, to read single entries.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{SourceId, SourceSpec};
use posthouse_sources::{EntryLookup, SourceError, SourceOptions};

use crate::{context::AuthContext, machine_account::bind_password};

/// How long a rejected password of a source's bind account is not retried.
const BIND_FAILURE_BACKOFF: Duration = Duration::from_secs(300);

/// For each source, the encrypted password of its bind account if the directory rejected it, and the
/// time until which it is not retried.
#[derive(Default)]
pub(crate) struct RefusedBinds(Mutex<HashMap<SourceId, (Vec<u8>, Timestamp)>>);

impl AuthContext {
    /// Opens a connection. The error is meant for an administrator.
    pub(crate) async fn open_lookup(&self, spec: &SourceSpec) -> Result<EntryLookup, String> {
        let options = self.directory.get::<SourceOptions>(spec.id);
        let options = options.map_err(|error| error.to_string())?.unwrap_or_default();
        let password = bind_password(self, spec).ok_or("the bind password cannot be decrypted")?;
        let opened = self.unless_refused(spec, EntryLookup::open(spec, options, password));
        opened.await.map_err(|error| error.to_string())
    }

    /// Runs a bind as the source's account unless its password has just been rejected. Otherwise
    /// clients could get that account locked.
    pub(crate) async fn unless_refused<T>(
        &self,
        source: &SourceSpec,
        bind: impl Future<Output = Result<T, SourceError>>,
    ) -> Result<T, SourceError> {
        let (now, RefusedBinds(refused)) = (self.now(), &self.refused_binds);
        let known = refused.lock().get(&source.id).cloned();
        if known.is_some_and(|(secret, until)| secret == source.bind_secret && until > now) {
            return Err(SourceError::WrongPassword);
        }
        bind.await.inspect_err(|error| {
            if *error == SourceError::WrongPassword
                && !error.should_fail_over_for(&source.bind_name)
            {
                let until = now.after(BIND_FAILURE_BACKOFF);
                refused.lock().insert(source.id, (source.bind_secret.clone(), until));
            }
        })
    }
}
