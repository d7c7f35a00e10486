//! `posthouse disclaimer`: the disclaimer that is added to the mail of a domain's users.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use posthouse_api_types::{DisclaimerForm, DisclaimerPreview, DisclaimerPreviewInput};

use super::{CliSession, input_file::read_unicode, output::sanitized};

#[derive(Debug, Args)]
pub struct DisclaimerTemplates {
    /// The plain text template. An empty value derives the text from the HTML template.
    #[arg(long, allow_hyphen_values = true)]
    text: Option<String>,
    /// Read the plain text template from this file.
    #[arg(long, value_name = "FILE", conflicts_with = "text")]
    text_file: Option<PathBuf>,
    /// The HTML template. An empty value derives the HTML from the plain text template.
    #[arg(long)]
    html: Option<String>,
    /// Read the HTML template from this file.
    #[arg(long, value_name = "FILE", conflicts_with = "html")]
    html_file: Option<PathBuf>,
}

impl DisclaimerTemplates {
    /// Replaces the templates of `form` for which an option was given.
    fn apply(self, form: DisclaimerForm) -> Result<DisclaimerForm> {
        // A wrongly guessed charset would appear in every message.
        let read = |file: Option<PathBuf>| file.as_deref().map(read_unicode).transpose();
        Ok(DisclaimerForm {
            text: read(self.text_file)?.or(self.text).unwrap_or(form.text),
            html: read(self.html_file)?.or(self.html).unwrap_or(form.html),
            ..form
        })
    }
}

#[derive(Debug, Subcommand)]
pub enum DisclaimerCommand {
    /// Show the disclaimer of a domain.
    Show {
        /// Name of the domain.
        domain: String,
    },
    /// Change the disclaimer of a domain. Options that are omitted keep their value.
    #[command(
        after_help = "Placeholders:\n  {name} {given_name} {surname} {mail} {title} {department} {company} {office} {phone} {mobile} {fax} {postal_address}\n\nExample:\n  posthouse disclaimer set example.com --html-file disclaimer.html --external-only true --enabled true"
    )]
    Set {
        /// Name of the domain.
        domain: String,
        #[command(flatten)]
        templates: DisclaimerTemplates,
        /// Add the disclaimer to messages.
        #[arg(long)]
        enabled: Option<bool>,
        /// Add the disclaimer only for recipients outside the local domains.
        #[arg(long)]
        external_only: Option<bool>,
        /// Replace the users and groups whose mail gets no disclaimer. Without a name, nobody is
        /// exempt.
        #[arg(long, value_name = "NAME", num_args = 0..)]
        exempt: Option<Vec<String>>,
    },
    /// Show the disclaimer as recipients get it. Templates that are given here are not saved.
    Preview {
        /// Name of the domain.
        domain: String,
        #[command(flatten)]
        templates: DisclaimerTemplates,
        /// Fill in the directory fields of this address instead of sample values.
        #[arg(long, value_name = "ADDRESS")]
        sender: Option<String>,
    },
}

pub(super) async fn disclaimer(session: &CliSession, command: DisclaimerCommand) -> Result<()> {
    let (DisclaimerCommand::Show { domain }
    | DisclaimerCommand::Set { domain, .. }
    | DisclaimerCommand::Preview { domain, .. }) = &command;
    let path = format!("domains/{}/disclaimer", session.id("domains", domain).await?);
    let current = session.get_as::<DisclaimerForm>(&path).await?;
    match command {
        DisclaimerCommand::Show { .. } => session.print_success(&describe(&current), &current.json),
        DisclaimerCommand::Set { templates, enabled, external_only, exempt, .. } => {
            let mut form = templates.apply(current.body)?;
            form.enabled = enabled.unwrap_or(form.enabled);
            form.external_only = external_only.unwrap_or(form.external_only);
            form.exempt_senders = match exempt {
                Some(names) => Some(session.member_ids(&names).await?),
                None => None,
            };
            let text = match form.enabled {
                true => "The disclaimer was saved and is enabled.",
                false => "The disclaimer was saved and is disabled. Enable it with --enabled true.",
            };
            session.print_success(text, &session.put(&path, &form).await?)
        }
        DisclaimerCommand::Preview { templates, sender, .. } => {
            let disclaimer = templates.apply(current.body)?;
            let is_empty = disclaimer.text.is_empty() && disclaimer.html.is_empty();
            ensure!(!is_empty, "the domain has no disclaimer: see posthouse disclaimer set");
            let input = DisclaimerPreviewInput { disclaimer, sender };
            let preview =
                session.post_as::<DisclaimerPreview>(&format!("{path}/preview"), &input).await?;
            session
                .print_success(&both_forms(&preview.body.text, &preview.body.html), &preview.json)
        }
    }
}

fn describe(form: &DisclaimerForm) -> String {
    let DisclaimerForm { enabled, text, html, external_only, exempt_sender_names, .. } = form;
    if text.is_empty() && html.is_empty() {
        return "No disclaimer is set.".to_owned();
    }
    let [enabled, external] = [enabled, external_only].map(|is| if *is { "yes" } else { "no" });
    let exempt = exempt_sender_names.as_ref();
    let exempt = exempt.map_or_else(|| "none".to_owned(), |names| sanitized(&names.join(", ")));
    format!(
        "Enabled: {enabled}\nExternal recipients only: {external}\nExempt senders: {exempt}\n\n{}",
        both_forms(text, html)
    )
}

fn both_forms(text: &str, html: &str) -> String {
    let indent = |text: &str| -> String {
        if text.is_empty() {
            return " derived from the other form".to_owned();
        }
        text.lines().map(|line| format!("\n  {}", sanitized(&line.replace('\t', " ")))).collect()
    };
    format!("Plain text:{}\n\nHTML:{}", indent(text), indent(html))
}
