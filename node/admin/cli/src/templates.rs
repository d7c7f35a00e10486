//! `posthouse template`: templates for new users.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::TemplateView;
use posthouse_directory::name::is_same;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    CliSession, input_file::read_json_file, lookup::pick, output::TableColumn, units::format_size,
};

const TEMPLATES: &[TableColumn<TemplateView>] = &[
    ("TEMPLATE", |view| json!(view.template.name)),
    ("RIGHTS", |view| json!(view.template.rights)),
    ("QUOTA", |view| json!(view.template.quota_bytes.map(describe_quota))),
    ("ADDRESSES", |view| json!(view.template.addresses)),
    ("PROTOCOLS OFF", |view| json!(disabled_protocols(view))),
    ("DESCRIPTION", |view| json!(view.template.description)),
];

#[derive(Debug, Subcommand)]
pub enum TemplateCommand {
    /// List templates.
    List,
    /// Add or replace a template from a JSON file (`-` for standard input).
    #[command(after_help = "\
Example file:
  { \"name\": \"sales\", \"quota_bytes\": 5000000000, \"groups\": [\"sales\"],
    \"addresses\": [\"{given}.{surname}\"], \"protocols\": { \"pop3\": false } }")]
    Put {
        /// The JSON file. The domain and the groups are given by name or ID.
        file: PathBuf,
    },
    /// Remove a template. Users created from it are not affected.
    Remove {
        /// Name of the template.
        name: String,
    },
}

pub(super) async fn template(session: &CliSession, command: TemplateCommand) -> Result<()> {
    match command {
        TemplateCommand::List => {
            let templates = session.get_as::<Vec<TemplateView>>("templates").await?;
            session.print_rows(&templates.json, &templates.body, None, TEMPLATES)
        }
        TemplateCommand::Put { file } => {
            // A `Template` would accept no names in place of ids, and would hide unknown fields.
            let mut body = read_json_file(&file)?;
            session.resolve_field(&mut body, "/domain", "domains").await?;
            for index in 0..body["groups"].as_array().map_or(0, Vec::len) {
                session.resolve_field(&mut body, &format!("/groups/{index}"), "groups").await?;
            }
            let name = body["name"].as_str().unwrap_or_default().to_owned();
            let all = session.get_as::<Vec<TemplateView>>("templates").await?.body;
            let stored = all.iter().find(|view| is_same(&view.template.name, &name));
            let created = match stored.map(|view| view.id) {
                Some(id) => session.put(&format!("templates/{id}"), &body).await?,
                None => session.post("templates", &body).await?,
            };
            session.print_success(&format!("The template {name} was saved."), &created)
        }
        TemplateCommand::Remove { name } => {
            let id = require_template_id(session, &name).await?;
            session.delete(&format!("templates/{id}")).await?;
            session.print_success(&format!("The template {name} was removed."), &Value::Null)
        }
    }
}

fn disabled_protocols(view: &TemplateView) -> Vec<&String> {
    let protocols = view.template.protocols.iter();
    protocols.filter(|(_, is_on)| !**is_on).map(|(keyword, _)| keyword).collect()
}

fn describe_quota(bytes: u64) -> String {
    if bytes == 0 { "unlimited".to_owned() } else { format_size(bytes) }
}

/// Returns the id of a template, or an error if the template does not exist.
pub(super) async fn require_template_id(session: &CliSession, name: &str) -> Result<Uuid> {
    let all = session.get_as::<Vec<TemplateView>>("templates").await?.body;
    Ok(pick(all, "template", name, |view| (view.id, view.template.name.clone()))?.id)
}
