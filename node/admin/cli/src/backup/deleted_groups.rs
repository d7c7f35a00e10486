//! `posthouse backup deleted-groups` and `posthouse backup restore-group`. `point` is the API path
//! of a restore point.

use anyhow::{Result, ensure};
use posthouse_backup::restore::deleted_groups::{DeletedGroup, DeletedGroupList};
use posthouse_directory::name;
use serde_json::json;

use super::granular_restore::unique;
use crate::{CliSession, output::TableColumn, prompt::confirm};

const COLUMNS: &[TableColumn<DeletedGroup>] = &[
    ("NAME", |group| json!(group.name)),
    ("KIND", |group| json!(group.kind)),
    ("MEMBERS", |group| json!(group.members.len() + group.subscribers)),
    ("ID", |group| json!(group.id)),
];

pub(super) async fn list(session: &CliSession, point: &str) -> Result<()> {
    let list = session.get_as::<DeletedGroupList>(&format!("{point}/deleted-groups")).await?;
    session.print_rows(&list.json, &list.items, None, COLUMNS)
}

pub(super) async fn restore(
    session: &CliSession,
    point: &str,
    name: &str,
    yes: bool,
) -> Result<()> {
    let list = session.get_as::<DeletedGroupList>(&format!("{point}/deleted-groups")).await?;
    let is_match = |group: &&DeletedGroup| {
        let local = group.name.split('@').next().unwrap_or_default();
        [&group.name, local, &group.id.to_string()].iter().any(|it| name::is_same(it, name))
    };
    let id = unique(
        list.items.iter().filter(is_match).map(|group| group.id),
        format!(
            "{name} was not deleted after this restore point: select an older one with --point"
        ),
        format!("several deleted groups match {name}; specify one of these ids"),
    )?;
    if !session.json {
        session.print_object(&json!(list.items.iter().find(|group| group.id == id)))?;
        say!(
            "Administrative rights, shared folders and memberships in other groups are not restored."
        );
    }
    ensure!(yes || confirm("Restore it?", session.json)?, "nothing was restored");
    let restored =
        session.post(&format!("{point}/deleted-groups/{id}/restore"), &json!({})).await?;
    session.print_success(&format!("{name} was restored."), &restored)
}
