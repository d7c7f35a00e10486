//! `posthouse status`: the status of the node.

use anyhow::Result;
use posthouse_api_types::Status;
use serde_json::json;

use super::{CliSession, cluster_status::format_size, time::format_utc};

pub(super) async fn status(session: &CliSession) -> Result<()> {
    let mut status = session.get_as::<Status>("status").await?;
    if !session.json {
        status.json["now"] = json!(format_utc(status.now));
        status.json["started"] = json!(format_utc(status.started));
        status.json["disk_free"] = json!(status.disk_free.map(format_size));
    }
    session.print_object(&status.json)
}
