//! Searches the logs of all nodes, and switches their debug logging.

use posthouse_api_types::{
    DebugLogging, DebugLoggingInput, LogLine, LogLines, LogSearch, NodeDebugLogging,
};
use posthouse_logging::LOG_BUFFER;

use super::{Cluster, requests::NodeRequest};

impl Cluster {
    pub(super) async fn local_log(&self, search: LogSearch) -> Vec<LogLine> {
        let found = self.parts.env.blocking(move || LOG_BUFFER.find(&search)).await;
        let lines = found.unwrap_or_default().into_iter();
        lines.map(|line| LogLine { node: self.config.host.clone(), ..line }).collect()
    }

    pub(crate) async fn search_logs(&self, search: LogSearch) -> LogLines {
        let limit = search.limit;
        let request = match (search.since, search.until) {
            (None, None) => NodeRequest::Log(search.clone()),
            _ => NodeRequest::LogRange(search.clone()),
        };
        let (mut items, (others, silent)) =
            tokio::join!(self.local_log(search), self.query_peers::<LogLine>(&request));
        items.extend(others);
        items.sort_by_key(|line| std::cmp::Reverse(line.at));
        items.truncate(limit);
        LogLines { items, silent }
    }

    /// Applies `change`, if there is one, and returns the debug topics of this node.
    pub(super) fn local_debug_logging(
        &self,
        change: Option<&DebugLoggingInput>,
    ) -> NodeDebugLogging {
        if let Some(change) = change {
            posthouse_logging::set_debug_topics(change);
        }
        posthouse_logging::debug_topics(&self.config.host)
    }

    /// Applies `change`, if there is one, on all nodes and returns their debug topics.
    pub(crate) async fn debug_logging(&self, change: Option<DebugLoggingInput>) -> DebugLogging {
        let own = self.local_debug_logging(change.as_ref());
        let request = NodeRequest::DebugLogging(change);
        let (mut nodes, silent) = self.query_peers::<NodeDebugLogging>(&request).await;
        nodes.insert(0, own);
        DebugLogging { nodes, silent }
    }
}
