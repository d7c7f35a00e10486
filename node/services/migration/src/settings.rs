//! Applies the settings of a source mailbox: rules, the out-of-office reply, delegates and the
//! permissions of mail folders. A setting follows the source only as long as it still has the value
//! that the migration gave it.

mod delegates;
pub(crate) mod kerio;
mod rules;
mod script;

use std::collections::{BTreeMap, HashMap};

use posthouse_directory::Account;
use posthouse_import::settings::MailboxSettings;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    MigrationJob,
    context::SourceRun,
    folder_names::{is_excluded, map_names},
    ledger::{FolderMapping, Ledger, LedgerRecord, ShortHash},
    permissions::SharedFolder,
    retry::RetryingSource,
    target::RunError,
    tracker::display_name,
};

/// The values that the migration has most recently given the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AppliedSettings {
    rules: Option<ShortHash>,
    out_of_office: Option<ShortHash>,
    /// Whether each delegate may see private items.
    delegates: BTreeMap<Uuid, bool>,
}

/// The local name of each source mail folder, by key.
type LocalNames<'a> = HashMap<&'a str, String>;

pub(crate) async fn import(
    source_run: &SourceRun<'_>,
    source: &mut RetryingSource,
    ledger: &mut Ledger,
) -> Result<(), RunError> {
    let run = source_run.run;
    let Some(owner) = run.owner().filter(|_| run.syncs_changes) else { return Ok(()) };
    let Some(mut settings) = source.settings().await? else { return Ok(()) };
    kerio::convert(&mut settings);
    run.tracker.report_problems("", &settings.problems);
    run.tracker.report_notes("", &settings.notes);
    let local_folders = run.target.mail_folders().await?;
    let by_use = local_folders.iter().rev().map(|folder| (folder.purpose, folder.name.clone()));
    let mapped =
        settings.mail_folders.iter().zip(map_names(&settings.mail_folders, &by_use.collect()));
    let names: LocalNames<'_> = mapped.map(|(folder, it)| (folder.key.as_str(), it.name)).collect();
    share_mail_folders(source_run, &settings, &names, &local_folders, ledger).await;
    apply(source_run, &owner, &settings, &names, ledger).await
}

async fn apply(
    source_run: &SourceRun<'_>,
    owner: &Account,
    settings: &MailboxSettings,
    names: &LocalNames<'_>,
    ledger: &mut Ledger,
) -> Result<(), RunError> {
    let run = source_run.run;
    let own =
        ledger.settings.iter().filter(|(origin, _)| !source_run.other_sources.contains(origin));
    let own = own.max_by_key(|(origin, _)| **origin == source_run.origin);
    let before = own.map(|(_, applied)| applied.clone()).unwrap_or_default();
    let mut applied = before.clone();
    script::sync(run, owner, settings, names, &mut applied).await?;
    if let Some(all) = &settings.delegates {
        delegates::sync(run, owner, all, &mut applied.delegates).await;
    }
    if run.job == MigrationJob::Copy && applied != before {
        ledger.record(LedgerRecord::Settings(source_run.origin, applied));
    }
    Ok(())
}

/// Shares mail folders that another source has created, and that are therefore found by name.
async fn share_mail_folders(
    source_run: &SourceRun<'_>,
    settings: &MailboxSettings,
    names: &LocalNames<'_>,
    local_folders: &[posthouse_store::Folder],
    ledger: &mut Ledger,
) {
    let run = source_run.run;
    for (key, acl) in &settings.mail_permissions {
        let Some(folder) = settings.mail_folders.iter().find(|one| one.key == *key) else {
            continue;
        };
        let folder_key = source_run.folder_key(folder);
        let mapped = ledger.folders.get(&folder_key).map(|state| state.mapping.target);
        if acl.is_empty() && mapped.is_none()
            || run.excluded_folders.iter().any(|it| is_excluded(folder, it))
        {
            continue;
        }
        let name = names.get(key.as_str());
        let local = match mapped {
            Some(id) => local_folders.iter().find(|local| local.id.0 == id),
            None => local_folders.iter().find(|local| Some(&local.name) == name),
        };
        match local.filter(|_| mapped.is_none()) {
            _ if run.job != MigrationJob::Copy || mapped.is_some() => {}
            Some(local) => {
                let mapping = FolderMapping {
                    origin: source_run.origin,
                    target: local.id.0,
                    ..FolderMapping::default()
                };
                ledger.record(LedgerRecord::Folder(folder_key, Some(mapping)));
            }
            None => {
                let reason = "the folder does not exist on this server: migrate its mail first";
                run.tracker.report_missing(&display_name(folder), "the permissions", reason);
                continue;
            }
        }
        let is_merged = names.values().filter(|other| Some(*other) == name).count() > 1;
        let shared =
            SharedFolder { folder, folder_key, is_merged, exists_locally: local.is_some() };
        shared.apply(run, acl, ledger).await;
    }
}
