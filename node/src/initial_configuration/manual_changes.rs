//! Finds the changes that were made by hand while the file waited, and that it may overwrite.

use anyhow::{Result, bail, ensure};
use posthouse_directory::{Actor, AuditEntry, AuditObject, Directory};

/// A node with more manual changes than this is in use, whatever they concern.
const MAX_ENTRIES: usize = 500;

/// Fails if the file with this text may overwrite a manual change.
pub(super) async fn ensure_none(directory: &Directory, text: &str) -> Result<()> {
    let entries = directory.search_audit_log(None, MAX_ENTRIES, is_manual_change).await?;
    ensure!(entries.len() < MAX_ENTRIES, "the server was configured by hand while the file waited");
    let sources = directory.sources();
    let is_source = |object: &AuditObject| sources.iter().any(|one| Some(one.id.0) == object.id);
    if let Some(entry) = first_conflict(&entries, &text.to_lowercase(), is_source) {
        bail!("the file may overwrite a change that was made while it waited: {}", entry.text);
    }
    Ok(())
}

fn is_manual_change(entry: &AuditEntry) -> bool {
    let is_job = matches!(&entry.actor, Actor::System(name) if name != "command line");
    let is_bare = entry.details.objects.is_empty() && entry.details.changes.is_empty();
    !is_job && !is_bare
}

/// The file is not pruned, so it leaves alone what it does not mention. In doubt, it mentions it.
fn first_conflict<'a>(
    entries: &'a [AuditEntry],
    text: &str,
    is_source: impl Fn(&AuditObject) -> bool,
) -> Option<&'a AuditEntry> {
    // The file may omit the domain of an account, and write a setting as nested tables.
    let is_mentioned = |object: &AuditObject| {
        let local = object.name.split('@').next().unwrap_or_default();
        text.contains(&local.rsplit('.').next().unwrap_or_default().to_lowercase())
    };
    // The file waits for the join, whose entries share the time of the one about the source.
    let of_sources = entries.iter().filter(|entry| entry.details.objects.iter().any(&is_source));
    let joins = Vec::from_iter(of_sources.map(|entry| entry.at));
    entries.iter().find(|entry| {
        let objects = &entry.details.objects;
        match joins.contains(&entry.at) {
            true => text.contains("[sources") || text.contains("[directories"),
            false => objects.is_empty() || objects.iter().any(is_mentioned),
        }
    })
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::Timestamp;
    use posthouse_directory::{AuditDetails, Difference, ValueChange};

    use super::*;

    #[test]
    fn only_a_manual_change_of_what_the_file_may_mention_stops_it() {
        let file = "[users.anna]\n[settings.smtp]\nmax_recipients = 5\n[domains.\"x.test\"]\n";
        let with_source = "[sources.\"ad.test\"]\n";
        for (actor, object, has_values, text, expected) in [
            ("command line", Some("Anna@x.test"), true, file, true),
            ("command line", Some("smtp.max_recipients"), true, file, true),
            ("command line", None, true, file, true),
            ("command line", None, false, file, false),
            ("command line", Some("ben@x.test"), true, file, false),
            ("command line", Some("ad.test"), true, file, false),
            ("command line", Some("ad.test"), true, with_source, true),
            ("setup", Some("anna@x.test"), true, file, false),
        ] {
            let named = object.map(|name: &str| AuditObject { name: name.to_owned(), id: None });
            let change = ValueChange { field: "a".to_owned(), difference: Difference::Hidden };
            let details = AuditDetails {
                objects: Vec::from_iter(named),
                changes: Vec::from_iter(has_values.then_some(change)),
                ..AuditDetails::default()
            };
            let (actor, at) = (Actor::System(actor.to_owned()), Timestamp(0));
            let entry = AuditEntry { sequence: 1, at, actor, text: String::new(), details };
            let entries = Vec::from_iter(Some(entry).filter(is_manual_change));
            let found = first_conflict(&entries, text, |one| one.name == "ad.test");
            assert_eq!(found.is_some(), expected, "{object:?} {has_values} {text}");
        }
    }
}
