//! Takes the tracking logs of all nodes through a backup and a restore.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use anyhow::Result;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use posthouse_backup::{SavedQueue, TrackingSource};
use posthouse_mta::tracking::{TrackingImport, TrackingPart};
use serde::{Deserialize, Serialize};

use super::{Nodes, Query, SCAN_TIMEOUT, message_tracking::FOLDER};

/// Returns the next part of each log. It has the position of each node that has more, or is `None`
/// at the beginning.
#[derive(Serialize, Deserialize)]
pub(super) struct Export(Option<BTreeMap<String, i64>>);

impl Query for Export {
    type Item = (String, TrackingPart);
    const NAME: &'static str = "TrackingExport";
    const TIMEOUT: Duration = SCAN_TIMEOUT;

    async fn answer(&self, node: &Nodes) -> Result<Vec<Self::Item>> {
        let after = self.0.as_ref().map_or(Some(0), |all| all.get(&node.host).copied());
        let Some(after) = after else { return Ok(Vec::new()) };
        Ok(vec![(node.host.clone(), node.read_tracking(move |log| log.export(after)).await?)])
    }
}

/// A node that is down does not fail the backup, whose purpose is the mail.
async fn next_parts(nodes: &Nodes, query: Export) -> Option<(Vec<Bytes>, Export)> {
    if query.0.as_ref().is_some_and(BTreeMap::is_empty) {
        return None;
    }
    let answers = nodes.ask_all(query).await;
    for host in &answers.silent {
        tracing::warn!(target: "warning", host, "the backup lacks the message tracking log of a node");
    }
    let positions =
        answers.items.iter().filter_map(|(host, part)| Some((host.clone(), part.next?)));
    let parts = answers.items.iter().filter_map(|(_, part)| serde_json::to_vec(part).ok());
    Some((parts.map(Bytes::from).collect(), Export(Some(positions.collect()))))
}

/// Returns the source from which backups read the logs.
pub fn source(nodes: Arc<Nodes>) -> TrackingSource {
    Arc::new(move || {
        let next = |(nodes, query): (Arc<Nodes>, Export)| async move {
            let (parts, query) = next_parts(&nodes, query).await?;
            Some((stream::iter(parts), (nodes, query)))
        };
        stream::unfold((nodes.clone(), Export(None)), next).flatten().boxed()
    })
}

/// Writes the logs of a backup to the data directory of a node that is being restored.
pub async fn restore(saved: &SavedQueue, data: &Path) -> Result<()> {
    let folder = data.join(FOLDER);
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    std::fs::create_dir(&folder)?;
    let (mut import, mut after) = (TrackingImport::begin(&folder)?, 0);
    while let Some(part) = saved.next_tracking_part(&mut after).await? {
        import.add(serde_json::from_slice(&part)?)?;
    }
    Ok(tokio::task::spawn_blocking(|| import.finish()).await??)
}
