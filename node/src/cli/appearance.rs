//! `posthouse appearance`: what the webmail looks like, and what users may do there.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use serde_json::{Value, json};

use super::Session;

#[derive(Debug, Args)]
pub(super) struct Whose {
    /// Only for this domain. What it leaves out is taken from what is set for all.
    #[arg(long)]
    domain: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct Fields {
    /// Stands where the product's name would.
    #[arg(long)]
    name: Option<String>,
    /// The main colour, such as '#1d5888'.
    #[arg(long)]
    colour: Option<String>,
    /// A line on the sign-on page.
    #[arg(long)]
    notice: Option<String>,
    /// A link on the sign-on page and in the menu. May be given several times.
    #[arg(long = "link", value_name = "LABEL=URL")]
    links: Vec<String>,
    /// A host name whose sign-on page is this domain's. May be given several times.
    #[arg(long = "host", value_name = "HOST", requires = "domain")]
    hosts: Vec<String>,
    /// Language of those whose browser asks for none that there is, such as de.
    #[arg(long)]
    language: Option<String>,
    /// Show mail in conversations to those who have not chosen.
    #[arg(long)]
    conversations: Option<bool>,
    /// Take and run users' mail rules.
    #[arg(long)]
    rules: Option<bool>,
    /// Let their rules pass mail on to other servers.
    #[arg(long)]
    forward_outside: Option<bool>,
    /// Let them see pictures that mail names at other servers.
    #[arg(long)]
    remote_pictures: Option<bool>,
    /// Let browsers keep mail.
    #[arg(long)]
    offline: Option<bool>,
    /// Largest file that is attached on the pages.
    #[arg(long)]
    max_attachment_mb: Option<u32>,
    /// Signature of those who have none.
    #[arg(long)]
    signature: Option<String>,
    /// Longest session, if that is shorter than the setting's.
    #[arg(long)]
    session_hours: Option<u32>,
    /// Longest time without a key or a click, if that is shorter than the setting's.
    #[arg(long)]
    idle_minutes: Option<u32>,
    /// Set this no longer; named as `show` does. May be given several times.
    #[arg(long, value_name = "FIELD")]
    unset: Vec<String>,
}

impl Fields {
    /// Changes what was named, and leaves the rest.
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
        let times = |number: Option<u32>, unit: u64| json!(number.map(|one| u64::from(one) * unit));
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
            ("max_attachment_bytes", times(self.max_attachment_mb, 1 << 20)),
            ("signature", json!(self.signature)),
            ("session_seconds", times(self.session_hours, 3_600)),
            ("idle_seconds", times(self.idle_minutes, 60)),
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
pub(super) enum AppearanceCommand {
    /// Show what is set.
    Show(Whose),
    /// Change some of it.
    #[command(
        after_help = "Examples:\n  posthouse appearance set --name 'Example Mail' --colour '#0b6b3a' --link 'Help desk=tel:+49301234'\n  posthouse appearance set --domain example.com --forward-outside false --unset colour"
    )]
    Set {
        #[command(flatten)]
        fields: Box<Fields>,
        #[command(flatten)]
        whose: Whose,
    },
    /// Set or remove the logo.
    Logo {
        /// A PNG, JPEG or SVG of at most 100 KB.
        #[arg(required_unless_present = "remove", conflicts_with = "remove")]
        file: Option<PathBuf>,
        /// Remove it.
        #[arg(long)]
        remove: bool,
        #[command(flatten)]
        whose: Whose,
    },
}

pub(super) async fn appearance(session: &Session, command: AppearanceCommand) -> Result<()> {
    match command {
        AppearanceCommand::Show(whose) => {
            session.print_object(&session.get(&path(session, &whose).await?).await?)
        }
        AppearanceCommand::Set { fields, whose } => {
            let path = path(session, &whose).await?;
            let mut form = session.get(&path).await?;
            fields.apply(&mut form)?;
            session.done("The appearance was changed.", &session.put(&path, &form).await?)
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
            let answer = session
                .client
                .send(Method::PUT, &path, "application/octet-stream", picture)
                .await?;
            let text = if remove { "The logo was removed." } else { "The logo was set." };
            session.done(text, &serde_json::from_slice(&answer)?)
        }
    }
}

async fn path(session: &Session, whose: &Whose) -> Result<String> {
    Ok(match &whose.domain {
        Some(domain) => format!("domains/{}/appearance", session.id("domains", domain).await?),
        None => "appearance".to_owned(),
    })
}
