//! `posthouse appearance`: the appearance of the webmail and the features that users may use.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use posthouse_api_types::{AppearanceForm, AppearanceLink};
use serde_json::Value;

use super::{CliSession, input_file::read_bytes, units};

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
    /// Maximum size of an attachment in webmail.
    #[arg(long, value_parser = units::parse_megabytes)]
    max_attachment_mb: Option<u32>,
    /// Default signature for users who have none.
    #[arg(long)]
    signature: Option<String>,
    /// Maximum session lifetime. Applies only if it is shorter than the global setting.
    #[arg(long, value_parser = units::parse_hours)]
    session_hours: Option<u32>,
    /// Idle timeout of a session. Applies only if it is shorter than the global setting.
    #[arg(long, value_parser = units::parse_minutes)]
    idle_minutes: Option<u32>,
    /// Unset this field, named as in the output of `show`. Can be repeated.
    #[arg(long, value_name = "FIELD")]
    unset: Vec<String>,
}

impl AppearanceFields {
    /// Applies the given options to the `current` form and leaves its other fields unchanged.
    fn apply(self, mut current: Value) -> Result<AppearanceForm> {
        // `--unset` names fields as they appear in JSON.
        let fields =
            current.as_object_mut().context("the node's response has an unexpected format")?;
        for field in &self.unset {
            fields.remove(field).with_context(|| format!("unknown field {field:?}"))?;
        }
        let form: AppearanceForm = serde_json::from_value(current)
            .context("the node's response has an unexpected format")?;
        let link = |text: &String| {
            let (label, url) =
                text.split_once('=').context("--link must have the form LABEL=URL")?;
            Ok(AppearanceLink { label: label.to_owned(), url: url.to_owned() })
        };
        let links: Vec<_> = self.links.iter().map(link).collect::<Result<_>>()?;
        let scaled = |number: Option<u32>, unit: u64| number.map(|one| u64::from(one) * unit);
        Ok(AppearanceForm {
            name: self.name.or(form.name),
            colour: self.colour.or(form.colour),
            logo: form.logo,
            links: if links.is_empty() { form.links } else { Some(links) },
            notice: self.notice.or(form.notice),
            hosts: if self.hosts.is_empty() { form.hosts } else { self.hosts },
            language: self.language.or(form.language),
            conversations: self.conversations.or(form.conversations),
            rules: self.rules.or(form.rules),
            forward_outside: self.forward_outside.or(form.forward_outside),
            remote_pictures: self.remote_pictures.or(form.remote_pictures),
            offline: self.offline.or(form.offline),
            max_attachment_bytes: scaled(self.max_attachment_mb, 1 << 20)
                .or(form.max_attachment_bytes),
            signature: self.signature.or(form.signature),
            session_seconds: scaled(self.session_hours, 3_600).or(form.session_seconds),
            idle_seconds: scaled(self.idle_minutes, 60).or(form.idle_seconds),
        })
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
            let form = fields.apply(session.get(&path).await?)?;
            session.print_success("The appearance was changed.", &session.put(&path, &form).await?)
        }
        AppearanceCommand::Logo { file, remove, whose } => {
            let picture = file.as_deref().map(read_bytes).transpose()?.unwrap_or_default();
            if picture.is_empty() && !remove {
                bail!("the logo file is empty");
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
