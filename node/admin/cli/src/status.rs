//! `posthouse status`: the status of the node.

use anyhow::Result;
use serde_json::json;

use super::{CliSession, time::format_timestamp};

pub(super) async fn status(session: &CliSession) -> Result<()> {
    let mut status = session.get("status").await?;
    if !session.json {
        for key in ["now", "started"] {
            status[key] = json!(format_timestamp(&status[key]));
        }
        let free = status["disk_free"].as_u64().map(super::cluster_status::format_size);
        status["disk_free"] = json!(free);
    }
    session.print_object(&status)
}
