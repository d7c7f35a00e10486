//! `posthouse status`: the state of the server on one screen.

mod findings;
mod parts;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::Result;
use posthouse_api_types::{ClusterStatus, MailStatistics, SourceView, Status};
use serde::de::DeserializeOwned;

use super::CliSession;

/// The lines of a standard terminal, less one for the next prompt.
const MAX_LINES: usize = 23;
/// The width of the column of labels.
const MARGIN: usize = 13;
/// The width of the text beside the labels.
const TEXT_COLUMNS: usize = crate::layout::COLUMNS - MARGIN;
/// The timeout of an additional request. The cluster status waits up to 3 seconds for a leader.
const DETAIL_TIMEOUT: Duration = Duration::from_secs(4);

/// The response to an additional request, or the reason why there is none.
type Detail<T> = Result<T, String>;

/// Everything that the screen shows.
struct Overview {
    status: Status,
    cluster: Detail<ClusterStatus>,
    sources: Detail<Vec<SourceView>>,
    today: Detail<MailStatistics>,
}

pub(super) async fn status(session: &CliSession) -> Result<()> {
    // This request goes first and alone, so that a wrong token is presented only once.
    let status = session.get_as::<Status>("status").await?;
    if session.json {
        return session.print_object(&status.json);
    }
    let (cluster, sources, today) = tokio::join!(
        detail(session, "cluster"),
        detail(session, "sources"),
        detail(session, "messages/statistics?by=day&days=1"),
    );
    for line in screen(&Overview { status: status.body, cluster, sources, today }) {
        say!("{line}");
    }
    Ok(())
}

/// Requests a detail. The status is needed most during an outage, so this never fails the command.
async fn detail<T: DeserializeOwned>(session: &CliSession, path: &str) -> Detail<T> {
    match tokio::time::timeout(DETAIL_TIMEOUT, session.get_as::<T>(path)).await {
        Ok(Ok(response)) => Ok(response.body),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no response in {} seconds", DETAIL_TIMEOUT.as_secs())),
    }
}

/// Renders the screen. The other parts have a bounded height, and the findings get the rest.
fn screen(overview: &Overview) -> Vec<String> {
    let parts = parts::lines(overview);
    let mut lines = findings::lines(overview, MAX_LINES - 1 - parts.len());
    lines.push(String::new());
    lines.extend(parts);
    lines
}
