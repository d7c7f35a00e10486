//! `posthouse template`: templates for new users.

use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Subcommand;
use posthouse_api_types::TemplateView;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{CliSession, input_file::read_json_file, output::TableColumn};

const TEMPLATES: &[TableColumn<TemplateView>] = &[
    ("TEMPLATE", |view| json!(view.template.name)),
    ("RIGHTS", |view| json!(view.template.rights)),
    ("QUOTA", |view| json!(view.template.quota_bytes)),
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
        /// The JSON file. Groups are given by name or id.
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
            // Read the file as untyped JSON, because it may name groups, whereas a `Template` needs
            // their ids.
            let mut body = read_json_file(&file)?;
            if let Some(groups) = body.get_mut("groups").and_then(Value::as_array_mut) {
                for group in groups {
                    let name = group.as_str().unwrap_or_default().to_owned();
                    if !is_id(&name) {
                        *group = json!(session.id("groups", &name).await?);
                    }
                }
            }
            let name = body["name"].as_str().unwrap_or_default().to_owned();
            let created = match template_id(session, &name).await? {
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

fn is_id(text: &str) -> bool {
    text.len() == 36 && text.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-')
}

async fn template_id(session: &CliSession, name: &str) -> Result<Option<Uuid>> {
    let all = session.get_as::<Vec<TemplateView>>("templates").await?;
    Ok(all.iter().find(|view| view.template.name == name).map(|view| view.id))
}

/// Returns the id of a template, or an error if the template does not exist.
pub(super) async fn require_template_id(session: &CliSession, name: &str) -> Result<Uuid> {
    template_id(session, name).await?.with_context(|| format!("template {name} was not found"))
}
