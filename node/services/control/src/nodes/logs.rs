//! Searches the logs of all nodes, and switches their debug logging.

use anyhow::Result;
use posthouse_api_types::{DebugLoggingInput, LogLine, LogLines, LogSearch, NodeDebugLogging};
use posthouse_logging::LOG_BUFFER;
use serde::{Deserialize, Serialize};

use super::{Answers, Nodes, Query};

#[derive(Serialize, Deserialize)]
pub(super) struct Log(LogSearch);

impl Query for Log {
    type Item = LogLine;
    const NAME: &'static str = "Log";

    async fn answer(&self, node: &Nodes) -> Result<Vec<LogLine>> {
        let (search, auth) = (self.0.clone(), node.state.auth.clone());
        let find = move || LOG_BUFFER.find(&search, |text| auth.mask_log_line(text));
        let lines = tokio::task::spawn_blocking(find).await?;
        Ok(lines.into_iter().map(|line| LogLine { node: node.host.clone(), ..line }).collect())
    }
}

impl Nodes {
    /// Returns the newest matching log lines of all nodes.
    pub async fn search_logs(&self, search: LogSearch) -> LogLines {
        let limit = search.limit;
        let Answers { mut items, silent } = self.ask_all(Log(search)).await;
        items.sort_by_key(|line| std::cmp::Reverse(line.at));
        items.truncate(limit);
        LogLines { items, silent }
    }
}

/// Applies the change, if there is one, and returns a node's debug topics.
#[derive(Serialize, Deserialize)]
pub struct DebugTopics(pub Option<DebugLoggingInput>);

impl Query for DebugTopics {
    type Item = NodeDebugLogging;
    const NAME: &'static str = "DebugLogging";

    async fn answer(&self, node: &Nodes) -> Result<Vec<NodeDebugLogging>> {
        if let Some(change) = &self.0 {
            posthouse_logging::set_debug_topics(change);
        }
        Ok(vec![posthouse_logging::debug_topics(&node.host)])
    }
}
