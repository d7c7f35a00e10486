//! Synchronises external directories, and implements the source operations of the admin API.

use std::sync::Arc;

use posthouse_api_types::{SourceEntryPreview, SourcePreview, SourceReport};
use posthouse_cluster::{NodeId, env::BoxFuture};
use posthouse_directory::{SourceId, SourceSpec};
use posthouse_jobs::NodeState;
use posthouse_sources::{
    SourceOptions, SourceStatus, Syncer, SyncerOptions, preview_entry, preview_in,
};

use crate::interface::SourceControl;

/// The synchronisers of all sources. They stop when this value is dropped.
pub struct LocalSources {
    parts: NodeState,
    syncer: Syncer,
}

impl LocalSources {
    /// Starts synchronising the sources that the directory lists.
    pub fn start(parts: &NodeState) -> Arc<Self> {
        let auth = parts.auth.clone();
        let unseal = move |spec: &SourceSpec| auth.bind_password(spec);
        let options = SyncerOptions { node: NodeId(parts.node), unseal: Arc::new(unseal) };
        let syncer = Syncer::start(parts.directory.clone(), options);
        Arc::new(Self { parts: parts.clone(), syncer })
    }

    fn mail_domain(&self, spec: &SourceSpec) -> String {
        let domains = self.parts.directory.domains();
        let domain = domains.iter().find(|domain| domain.id == spec.domain);
        domain.map(|domain| domain.name.clone()).unwrap_or_default()
    }
}

impl SourceControl for LocalSources {
    fn preview(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
    ) -> BoxFuture<Result<SourcePreview, String>> {
        let directory = self.parts.directory.clone();
        Box::pin(async move {
            match preview_in(&directory, &spec, &options, &password).await {
                Ok(preview) => Ok(preview.into()),
                Err(error) => Err(format!("{error}. {}", error.remedy())),
            }
        })
    }

    fn preview_entry(
        &self,
        spec: SourceSpec,
        options: SourceOptions,
        password: String,
        entry: String,
    ) -> BoxFuture<Result<Option<SourceEntryPreview>, String>> {
        let domain = self.mail_domain(&spec);
        Box::pin(async move {
            let found = preview_entry(&spec, &options, &domain, &password, &entry).await;
            found.map(|found| found.map(Into::into)).map_err(|error| error.explain())
        })
    }

    fn sync(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>> {
        let syncer = self.syncer.clone();
        Box::pin(async move { Ok(to_source_report(syncer.sync_now(id).await?)) })
    }

    fn confirm_removals(&self, id: SourceId) -> BoxFuture<Result<SourceReport, String>> {
        let syncer = self.syncer.clone();
        Box::pin(async move { Ok(to_source_report(syncer.confirm_removals(id).await?)) })
    }
}

fn to_source_report(status: SourceStatus) -> SourceReport {
    let mut notes = status.warnings;
    let mut missing = 0;
    if let Some(withheld) = status.withheld {
        missing = withheld.missing;
        let of = withheld.total;
        notes.push(format!(
            "{missing} of {of} accounts are no longer in the directory; they are kept until you \
             confirm their removal"
        ));
    }
    SourceReport {
        changed: status.changed,
        disabled: status.disabled,
        withheld: missing,
        notes,
        ..SourceReport::default()
    }
}
