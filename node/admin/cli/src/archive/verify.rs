//! `posthouse archive verify`.

use std::{fs, io::BufReader, path::Path};

use anyhow::{Context, Result, ensure};
use posthouse_api_types::AuditEntryView;
use posthouse_archive::{
    EXPORT_AUDIT_PREFIX, ExportVerification, Seal, VerificationReport, api::ArchiveVolume,
    verify_export,
};
use posthouse_net::percent;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{CliSession, Target};
use crate::output::sanitized;

pub(super) async fn read(file: &Path) -> Result<ExportVerification> {
    let opened = fs::File::open(file).with_context(|| format!("cannot read {}", file.display()))?;
    let checked =
        tokio::task::spawn_blocking(move || verify_export(BufReader::new(opened))).await?;
    checked.with_context(|| format!("{} is not a complete archive export", file.display()))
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
            say!("{}", sanitized(problem));
        }
        say!("{} messages match their hashes and envelopes.", checked.messages);
        say!("Fingerprint: {}", checked.fingerprint);
        match logged {
            Some(true) => say!("The audit log contains this fingerprint."),
            Some(false) => {}
            None => {
                say!("The recipient of the file can compare this fingerprint with the audit log.")
            }
        }
    }
    ensure!(checked.problems.is_empty(), "the export does not match the archived messages");
    ensure!(
        logged != Some(false),
        "the fingerprint is not in the audit log: the export was modified or comes from another \
         server"
    );
    Ok(())
}

pub(super) async fn export(target: &Target, file: &Path, json: bool) -> Result<()> {
    let checked = read(file).await?;
    let Ok(client) = target.client() else { return print_result(&checked, None, json) };
    let line = format!("{EXPORT_AUDIT_PREFIX}{}", checked.fingerprint);
    let path = format!("audit?search={}", percent::encode(&line));
    let lines = CliSession { client, json }.get_as::<Vec<AuditEntryView>>(&path).await;
    // Accept only an entry that starts with the text, because an archive search for the same text
    // would also leave a matching audit log entry.
    let logged = lines.ok().map(|lines| lines.iter().any(|entry| entry.text.starts_with(&line)));
    print_result(&checked, logged, json)
}

/// The fields of an [`ArchiveVolume`] that verification needs. A saved list of volumes may come
/// from an earlier release, so it is not parsed as the API type.
#[derive(Deserialize)]
struct VolumeSeal {
    id: String,
    #[serde(default)]
    month: String,
    seal: Option<Seal>,
}

/// The result of verifying a whole volume.
#[derive(Default, Serialize)]
struct VolumeResult {
    id: String,
    messages: u64,
    erased: u64,
    problems: Vec<String>,
}

pub(super) async fn volumes(session: &CliSession, against: Option<&Path>) -> Result<()> {
    let saved = against.map(read_saved_volumes).transpose()?.unwrap_or_default();
    let current = session.get_as::<Vec<ArchiveVolume>>("archive/volumes").await?.body;
    let current: Vec<_> = current
        .into_iter()
        .map(|ArchiveVolume { id, month, seal, .. }| VolumeSeal { id, month, seal })
        .collect();
    let missing = saved
        .iter()
        .filter(|old| old.seal.is_some() && current.iter().all(|volume| volume.id != old.id));
    let mut results = Vec::new();
    for VolumeSeal { id, month, .. } in current.iter().chain(missing) {
        let seal = saved.iter().find(|old| old.id == *id).and_then(|old| old.seal.as_ref());
        let result = verify_volume(session, id, seal).await?;
        if !session.json {
            let VolumeResult { messages, erased, problems, .. } = &result;
            say!("{month} {id}: {messages} messages read, {erased} purged by retention");
            for problem in problems {
                say!("  {}", sanitized(problem));
            }
        }
        results.push(result);
    }
    let wrong = results.iter().filter(|result| !result.problems.is_empty()).count();
    if session.json || wrong == 0 {
        session.print_success("The archive is unchanged.", &json!(results))?;
    }
    ensure!(wrong == 0, "{wrong} volumes failed verification: keep your existing backups");
    Ok(())
}

fn read_saved_volumes(file: &Path) -> Result<Vec<VolumeSeal>> {
    let saved = serde_json::from_str::<Vec<VolumeSeal>>(&crate::input_file::read_unicode(file)?);
    saved.with_context(|| {
        format!(
            "{} does not contain the output of `posthouse archive volumes --json`",
            file.display()
        )
    })
}

/// Verifies a volume, one part per request. `seal` is a previously saved record hash that the
/// volume must still match.
async fn verify_volume(
    session: &CliSession,
    id: &str,
    seal: Option<&Seal>,
) -> Result<VolumeResult> {
    let seal = seal.map(|seal| format!("&seal={}:{}", seal.number, percent::encode(&seal.hash)));
    let seal = seal.unwrap_or_default();
    let mut result = VolumeResult { id: id.to_owned(), ..VolumeResult::default() };
    let mut next = Some(0);
    while let Some(after) = next {
        let path = format!("archive/volumes/{}/check?after={after}{seal}", percent::encode(id));
        let part = session.get_as::<VerificationReport>(&path).await?.body;
        result.messages += u64::from(part.messages);
        result.erased += part.erased;
        result.problems.extend(part.problems);
        next = part.next;
    }
    Ok(result)
}
