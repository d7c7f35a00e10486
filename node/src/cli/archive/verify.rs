//! `posthouse archive verify`.

use std::{fs, io::BufReader, path::Path};

use anyhow::{Context, Result, ensure};
use posthouse_archive::{CheckedExport, EXPORT_DONE, check_export};
use posthouse_datadir::client::Client;
use serde_json::{Value, json};

use super::Session;
use crate::cli::{accounts::encode, output::visible};

pub(super) async fn read(file: &Path) -> Result<CheckedExport> {
    let opened =
        fs::File::open(file).with_context(|| format!("{} cannot be read", file.display()))?;
    let checked = tokio::task::spawn_blocking(move || check_export(BufReader::new(opened))).await?;
    checked.with_context(|| format!("{} is no whole export of the archive", file.display()))
}

/// Prints the result of checking an export, and fails if the export is invalid. `logged` is whether
/// the audit log contains its fingerprint, or `None` if the log was not consulted.
pub(super) fn tell(checked: &CheckedExport, logged: Option<bool>, json: bool) -> Result<()> {
    if json {
        let mut all = json!(checked);
        all["in_audit_log"] = json!(logged);
        say!("{all:#}");
    } else {
        for problem in &checked.problems {
            say!("{}", problem.chars().map(visible).collect::<String>());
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
    let Ok(client) = Client::of(data) else { return tell(&checked, None, json) };
    let line = format!("{EXPORT_DONE}{}", checked.fingerprint);
    let lines = Session { client, json }.get(&format!("audit?search={}", encode(&line))).await;
    // A search for this text is itself logged, so only an entry that starts with the text counts.
    let is_it = |one: &Value| one["text"].as_str().is_some_and(|text| text.starts_with(&line));
    tell(&checked, lines.ok().map(|all| all.as_array().into_iter().flatten().any(is_it)), json)
}

pub(super) async fn volumes(session: &Session, against: Option<&Path>) -> Result<()> {
    let read = |file: &Path| {
        let kept = fs::read(file).map_err(anyhow::Error::from);
        let kept = kept.and_then(|bytes| Ok(serde_json::from_slice::<Vec<Value>>(&bytes)?));
        kept.with_context(|| {
            format!("{} is not what posthouse archive volumes --json prints", file.display())
        })
    };
    let kept = against.map(read).transpose()?.unwrap_or_default();
    let mut all: Vec<Value> = serde_json::from_value(session.get("archive/volumes").await?)?;
    let gone =
        |one: &&Value| !one["seal"].is_null() && all.iter().all(|there| there["id"] != one["id"]);
    let gone: Vec<_> = kept.iter().filter(gone).cloned().collect();
    all.extend(gone);
    let (mut results, mut wrong) = (Vec::new(), 0);
    for volume in &all {
        let id = volume["id"].as_str().context("a volume has no id")?;
        let seal = kept.iter().find(|one| one["id"] == id).map(|one| &one["seal"]);
        let seal = seal.and_then(|seal| {
            Some(format!("&seal={}:{}", seal["number"], encode(seal["hash"].as_str()?)))
        });
        let (mut next, mut messages, mut erased, mut problems) = (Some(0), 0, 0, Vec::new());
        while let Some(after) = next {
            let seal = seal.as_deref().unwrap_or_default();
            let part = session
                .get(&format!("archive/volumes/{}/check?after={after}{seal}", encode(id)))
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
        session.done("The archive is unchanged.", &json!(results))?;
    }
    ensure!(wrong == 0, "{wrong} volumes are not what they were: keep the backups that you have");
    Ok(())
}
