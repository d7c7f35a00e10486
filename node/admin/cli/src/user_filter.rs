//! The filters that `user list` and `user export` share.

use anyhow::Result;
use clap::Args;
use posthouse_net::percent;

use super::{CliSession, sources::source_id, units};

#[derive(Debug, Args)]
pub struct UserFilterArguments {
    /// Only users with this status.
    #[arg(long, value_parser = ["enabled", "disabled", "locked", "expired", "shared"])]
    status: Option<String>,
    /// Only direct and nested members of this group.
    #[arg(long)]
    group: Option<String>,
    /// Only users of this domain.
    #[arg(long)]
    domain: Option<String>,
    /// Only users from this source: `local`, `directory` or the name of a directory connection.
    #[arg(long)]
    source: Option<String>,
    /// Only users of this site.
    #[arg(long)]
    site: Option<String>,
    /// Only users who have existed for this many days and have not signed in during that time.
    #[arg(long, value_parser = units::parse_days)]
    idle_days: Option<u32>,
    /// Let the search text also match the department and the job title.
    #[arg(long)]
    search_job: bool,
}

impl UserFilterArguments {
    /// Returns the query parameters, each with a leading `&`.
    pub(super) async fn query(self, session: &CliSession) -> Result<String> {
        let group = session.optional_uuid("groups", self.group.as_deref()).await?;
        let domain = session.optional_uuid("domains", self.domain.as_deref()).await?;
        let source = match self.source.as_deref() {
            None | Some("local" | "directory") => self.source.clone(),
            Some(name) => Some(source_id(session, name).await?.to_string()),
        };
        let parameters = [
            ("status", self.status),
            ("group", group.map(|id| id.to_string())),
            ("domain", domain.map(|id| id.to_string())),
            ("source", source),
            ("site", self.site),
            ("search_job", self.search_job.then(|| "true".to_owned())),
            ("idle_days", self.idle_days.map(|days| days.to_string())),
        ];
        let encoded = parameters
            .into_iter()
            .filter_map(|(name, value)| Some(format!("&{name}={}", percent::encode(&value?))));
        Ok(encoded.collect())
    }
}
