//! `posthouse appearance`: the appearance of the webmail and the features that users may use.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use serde_json::{Value, json};

use super::CliSession;

#[derive(Debug, Args)]
pub struct AppearanceScope {
    /// Apply to this domain only. Fields that the domain does not set are inherited from the global
    /// settings.
    #[arg(long)]
    domain: Option<String>,
}

#[derive(Debug, Args)]
pub struct AppearanceFields {
    /// Name that is shown instead of the product name.
    #[arg(long)]
    name: Option<String>,
    /// Primary colour, such as '#1d5888'.
    #[arg(long)]
    colour: Option<String>,
    /// A notice on the sign-in page.
    #[arg(long)]
    notice: Option<String>,
    /// A link on the sign-in page and in the menu. Can be repeated.
    #[arg(long = "link", value_name = "LABEL=URL")]
    links: Vec<String>,
    /// A host name that shows this domain's sign-in page. Can be repeated.
    #[arg(long = "host", value_name = "HOST", requires = "domain")]
    hosts: Vec<String>,
    /// Fallback language, such as de, for browsers that request no supported language.
    #[arg(long)]
    language: Option<String>,
    /// Show mail in conversation view by default.
    #[arg(long)]
    conversations: Option<bool>,
    /// Allow users to create and run mail rules.
    #[arg(long)]
    rules: Option<bool>,
    /// Allow users' rules to forward mail to external addresses.
    #[arg(long)]
    forward_outside: Option<bool>,
    /// Allow users to load remote images in messages.
    #[arg(long)]
    remote_pictures: Option<bool>,
    /// Allow browsers to store mail for offline use.
    #[arg(long)]
    offline: Option<bool>,
    /// Maximum size of an attachment in the webmail.
    #[arg(long)]
    max_attachment_mb: Option<u32>,
    /// Default signature for users who have none.
    #[arg(long)]
    signature: Option<String>,
    /// Maximum session lifetime. Applies only if it is shorter than the global setting.
    #[arg(long)]
    session_hours: Option<u32>,
    /// Idle timeout of a session. Applies only if it is shorter than the global setting.
    #[arg(long)]
    idle_minutes: Option<u32>,
    /// Unset this field, named as in the output of `show`. Can be repeated.
    #[arg(long, value_name = "FIELD")]
    unset: Vec<String>,
}

impl AppearanceFields {
    /// Applies the given options to `form` and leaves its other fields unchanged.
    fn apply(self, form: &mut Value) -> Result<()> {
        let Some(form) = form.as_object_mut() else { bail!("the node's answer is not understood") };
        for field in &self.unset {
            form.remove(field).with_context(|| format!("there is no field {field:?}"))?;
        }
        let link = |text: &String| {
            let (label, url) = text.split_once('=').context("a link is written as LABEL=URL")?;
            Ok(json!({ "label": label, "url": url }))
        };
        let links: Vec<Value> = self.links.iter().map(link).collect::<Result<_>>()?;
        let scaled =
            |number: Option<u32>, unit: u64| json!(number.map(|one| u64::from(one) * unit));
        let given = [
            ("name", json!(self.name)),
            ("colour", json!(self.colour)),
            ("notice", json!(self.notice)),
            ("links", json!(links)),
            ("hosts", json!(self.hosts)),
            ("language", json!(self.language)),
            ("conversations", json!(self.conversations)),
            ("rules", json!(self.rules)),
            ("forward_outside", json!(self.forward_outside)),
            ("remote_pictures", json!(self.remote_pictures)),
            ("offline", json!(self.offline)),
            ("max_attachment_bytes", scaled(self.max_attachment_mb, 1 << 20)),
            ("signature", json!(self.signature)),
            ("session_seconds", scaled(self.session_hours, 3_600)),
            ("idle_seconds", scaled(self.idle_minutes, 60)),
        ];
        for (field, value) in given {
            if !value.is_null() && value != json!([]) {
                form.insert(field.to_owned(), value);
            }
        }
        Ok(())
    }
}

#[derive(Debug, Subcommand)]
pub enum AppearanceCommand {
    /// Show the current settings.
    Show(AppearanceScope),
    /// Change settings.
    #[command(
        after_help = "Examples:\n  posthouse appearance set --name 'Example Mail' --colour '#0b6b3a' --link 'Help desk=tel:+49301234'\n  posthouse appearance set --domain example.com --forward-outside false --unset colour"
    )]
    Set {
        #[command(flatten)]
        fields: Box<AppearanceFields>,
        #[command(flatten)]
        whose: AppearanceScope,
    },
    /// Set or remove the logo.
    Logo {
        /// A PNG, JPEG or SVG file of at most 100 KB.
        #[arg(required_unless_present = "remove", conflicts_with = "remove")]
        file: Option<PathBuf>,
        /// Remove the logo.
        #[arg(long)]
        remove: bool,
        #[command(flatten)]
        whose: AppearanceScope,
    },
}

pub(super) async fn appearance(session: &CliSession, command: AppearanceCommand) -> Result<()> {
    match command {
        AppearanceCommand::Show(whose) => {
            session.print_object(&session.get(&path(session, &whose).await?).await?)
        }
        AppearanceCommand::Set { fields, whose } => {
            let path = path(session, &whose).await?;
            let mut form = session.get(&path).await?;
            fields.apply(&mut form)?;
            session.print_success("The appearance was changed.", &session.put(&path, &form).await?)
        }
        AppearanceCommand::Logo { file, remove, whose } => {
            let read = |file: &PathBuf| {
                std::fs::read(file).with_context(|| format!("{} cannot be read", file.display()))
            };
            let picture = file.as_ref().map(read).transpose()?.unwrap_or_default();
            if picture.is_empty() && !remove {
                bail!("the file is empty");
            }
            let path = format!("{}/logo", path(session, &whose).await?);
            let response = session
                .client
                .send(Method::PUT, &path, "application/octet-stream", picture)
                .await?;
            let text = if remove { "The logo was removed." } else { "The logo was set." };
            session.print_success(text, &serde_json::from_slice(&response)?)
        }
    }
}

async fn path(session: &CliSession, whose: &AppearanceScope) -> Result<String> {
    Ok(match &whose.domain {
        Some(domain) => format!("domains/{}/appearance", session.id("domains", domain).await?),
        None => "appearance".to_owned(),
    })
}
