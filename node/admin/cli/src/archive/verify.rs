//! `posthouse archive verify`.

use std::{fs, io::BufReader, path::Path};

use anyhow::{Context, Result, ensure};
use posthouse_archive::{EXPORT_AUDIT_PREFIX, ExportVerification, verify_export};
use posthouse_datadir::client::AdminClient;
use posthouse_net::percent;
use serde_json::{Value, json};

use super::CliSession;
use crate::output::sanitize_char;

pub(super) async fn read(file: &Path) -> Result<ExportVerification> {
    let opened =
        fs::File::open(file).with_context(|| format!("{} cannot be read", file.display()))?;
    let checked =
        tokio::task::spawn_blocking(move || verify_export(BufReader::new(opened))).await?;
    checked.with_context(|| format!("{} is no whole export of the archive", file.display()))
}

/// Prints the result of checking an export, and fails if the export is invalid. `logged` is whether
/// the audit log contains its fingerprint, or `None` if the log was not consulted.
pub(super) fn print_result(
    checked: &ExportVerification,
    logged: Option<bool>,
    json: bool,
) -> Result<()> {
    if json {
        let mut all = json!(checked);
        all["in_audit_log"] = json!(logged);
        say!("{all:#}");
    } else {
        for problem in &checked.problems {
            say!("{}", problem.chars().map(sanitize_char).collect::<String>());
        }
        say!("{} messages fit their hashes and envelopes.", checked.messages);
        say!("Fingerprint: {}", checked.fingerprint);
        match logged {
            Some(true) => say!("The audit log has this fingerprint."),
            Some(false) => {}
            None => say!("Whoever gets the file can compare this with the one in the audit log."),
        }
    }
    ensure!(checked.problems.is_empty(), "the export is not what was archived");
    ensure!(
        logged != Some(false),
        "the audit log here has no such fingerprint: the export was changed, or is of another server"
    );
    Ok(())
}

pub(super) async fn export(data: &Path, file: &Path, json: bool) -> Result<()> {
    let checked = read(file).await?;
    let Ok(client) = AdminClient::new(data) else { return print_result(&checked, None, json) };
    let line = format!("{EXPORT_AUDIT_PREFIX}{}", checked.fingerprint);
    let lines =
        CliSession { client, json }.get(&format!("audit?search={}", percent::encode(&line))).await;
    // A search for this text is itself logged, so only an entry that starts with the text counts.
    let is_match = |one: &Value| one["text"].as_str().is_some_and(|text| text.starts_with(&line));
    print_result(
        &checked,
        lines.ok().map(|all| all.as_array().into_iter().flatten().any(is_match)),
        json,
    )
}

pub(super) async fn volumes(session: &CliSession, against: Option<&Path>) -> Result<()> {
    let read = |file: &Path| {
        let saved = fs::read(file).map_err(anyhow::Error::from);
        let saved = saved.and_then(|bytes| Ok(serde_json::from_slice::<Vec<Value>>(&bytes)?));
        saved.with_context(|| {
            format!("{} is not what posthouse archive volumes --json prints", file.display())
        })
    };
    let saved = against.map(read).transpose()?.unwrap_or_default();
    let mut all: Vec<Value> = serde_json::from_value(session.get("archive/volumes").await?)?;
    let missing = |one: &&Value| {
        !one["seal"].is_null() && all.iter().all(|current| current["id"] != one["id"])
    };
    let missing: Vec<_> = saved.iter().filter(missing).cloned().collect();
    all.extend(missing);
    let (mut results, mut wrong) = (Vec::new(), 0);
    for volume in &all {
        let id = volume["id"].as_str().context("a volume has no id")?;
        let seal = saved.iter().find(|one| one["id"] == id).map(|one| &one["seal"]);
        let seal = seal.and_then(|seal| {
            Some(format!("&seal={}:{}", seal["number"], percent::encode(seal["hash"].as_str()?)))
        });
        let (mut next, mut messages, mut erased, mut problems) = (Some(0), 0, 0, Vec::new());
        while let Some(after) = next {
            let seal = seal.as_deref().unwrap_or_default();
            let part = session
                .get(&format!("archive/volumes/{}/check?after={after}{seal}", percent::encode(id)))
                .await?;
            messages += part["messages"].as_u64().unwrap_or(0);
            erased += part["erased"].as_u64().unwrap_or(0);
            problems.extend(serde_json::from_value::<Vec<String>>(part["problems"].clone())?);
            next = part["next"].as_u64();
        }
        wrong += usize::from(!problems.is_empty());
        if !session.json {
            let month = volume["month"].as_str().unwrap_or_default();
            say!("{month} {id}: {messages} messages read, {erased} erased by retention");
            for problem in &problems {
                say!("  {problem}");
            }
        }
        results.push(
            json!({ "id": id, "messages": messages, "erased": erased, "problems": problems }),
        );
    }
    if session.json || wrong == 0 {
        session.print_success("The archive is unchanged.", &json!(results))?;
    }
    ensure!(wrong == 0, "{wrong} volumes are not what they were: keep the backups that you have");
    Ok(())
}
