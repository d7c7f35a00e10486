//! The support bundle: a ZIP file with the status, the settings, the log and the protocol traces,
//! without secrets or mail.

use std::{
    io::{self, Cursor, Write},
    sync::Arc,
};

use axum::{extract::State, response::Response};
use futures_util::future::join_all;
use posthouse_api_macros::operation;
use posthouse_api_types::LogSearch;
use posthouse_directory::SETTINGS;
use posthouse_logging::{Redactor, shareable_text};
use serde::Serialize;
use serde_json::{Value, json};
use zip::{ZipWriter, write::SimpleFileOptions};

use super::{
    cluster::audit,
    logs::{LogExcerpt, MAX_FILE_LINES, attachment},
    mobile_devices::trace_text,
    settings::redactor,
    status,
};
use crate::{Caller, ClusterError, HttpContext, Problem};

/// Limits the size of a bundle, because each trace can have 2 MiB from each node.
const MAX_TRACES: usize = 10;

/// Returns a ZIP file with the version, status, cluster state, services, settings, recent log lines
/// and protocol traces. It contains no secrets and no mail. The download is recorded in the audit
/// log or, without a quorum, in the node's log.
#[operation(GET "/support-bundle", Full, tag = "status",
    responses((status = 200, content_type = "application/zip", body = Vec<u8>)))]
async fn download_support_bundle(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Response, Problem> {
    audit(&context, &caller, "downloaded a support bundle".to_owned()).await;
    let reports = reports(&context).await;
    let search = LogSearch { limit: MAX_FILE_LINES, ..LogSearch::default() };
    let mut log = LogExcerpt::collect(&context, search).await;
    for line in &mut log.lines {
        line.text = shareable_text(&line.level, &line.category, &line.text);
    }
    let redactor = redactor(&context);
    let traces = traces(&context).await;
    let packed = context.env.blocking(move || pack(reports, &log, &traces, &redactor)).await;
    let bytes = packed
        .and_then(|written| written.map_err(|error| error.to_string()))
        .map_err(|cause| Problem::internal(&cause))?;
    Ok(attachment(&context, ("support", "zip"), "application/zip", bytes))
}

/// Returns the JSON files of the bundle with their names.
async fn reports(context: &Arc<HttpContext>) -> Vec<(&'static str, Value)> {
    let node = status::status(State(context.clone())).await.0;
    let cluster = report(context.cluster.status().await);
    let updates = report(context.updates.status().await);
    vec![
        ("status.json", json!(node)),
        ("cluster.json", cluster),
        ("updates.json", updates),
        ("services.json", json!((context.nodes.services)())),
        ("settings.json", settings(context)),
    ]
}

/// A part that fails is replaced by its error, because a bundle is needed most when something is
/// broken.
fn report(outcome: Result<impl Serialize, ClusterError>) -> Value {
    match outcome {
        Ok(value) => json!(value),
        Err(error) => json!({ "error": Problem::from(error).message }),
    }
}

/// Returns the value of each setting. Passwords and keys are stored elsewhere.
fn settings(context: &HttpContext) -> Value {
    let values = SETTINGS.iter().map(|spec| {
        let stored = context.directory.setting(spec.name);
        let value = serde_json::from_str::<Value>(stored.as_deref().unwrap_or(spec.default));
        (spec.name.to_owned(), value.unwrap_or_default())
    });
    Value::Object(values.collect())
}

/// Returns the most recent protocol traces from all nodes.
async fn traces(context: &HttpContext) -> String {
    let users = context.devices.traced_users();
    let pending: Vec<_> =
        users.iter().take(MAX_TRACES).map(|user| trace_text(context, *user)).collect();
    let mut texts = join_all(pending).await;
    for user in users.iter().skip(MAX_TRACES) {
        let name = context.devices.user_name(*user);
        texts.push(format!("# The trace of {name} is omitted. Download it separately.\n"));
    }
    texts.join("\n")
}

fn pack(
    reports: Vec<(&str, Value)>,
    log: &LogExcerpt,
    traces: &str,
    redactor: &Redactor,
) -> io::Result<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, mut report) in reports {
        redactor.redact_json(&mut report);
        zip.start_file(name, SimpleFileOptions::default())?;
        zip.write_all(format!("{report:#}\n").as_bytes())?;
    }
    zip.start_file("log.txt", SimpleFileOptions::default())?;
    zip.write_all(redactor.redact(&log.text()).as_bytes())?;
    if !traces.is_empty() {
        zip.start_file("protocol-traces.txt", SimpleFileOptions::default())?;
        zip.write_all(redactor.redact(traces).as_bytes())?;
    }
    Ok(zip.finish()?.into_inner())
}
