//! `posthouse outlook`: the Group Policy files and the Internet free/busy URL for classic Outlook.

use std::{
    fs::OpenOptions,
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use posthouse_api_types::{DEFAULT_OUTLOOK_PROFILE_PATH, FreeBusyView};
use posthouse_net::percent;
use serde_json::json;

use super::CliSession;

#[derive(Debug, Args)]
pub struct DomainArgument {
    /// The domain of the users. Defaults to the primary domain.
    #[arg(long)]
    domain: Option<String>,
}

impl DomainArgument {
    fn query(&self) -> String {
        let pair = |domain: &str| format!("domain={}", percent::encode(domain));
        self.domain.as_deref().map(pair).unwrap_or_default()
    }
}

#[derive(Debug, Subcommand)]
pub enum OutlookCommand {
    /// Save the logon script that sets up mail, calendars, contacts and tasks through Group Policy.
    #[command(after_help = "\
The ZIP archive has the PowerShell script, its settings and the profile file. Calendars, contacts and
tasks need the add-in CalDav Synchronizer.

Example:
  posthouse outlook package /tmp/posthouse-outlook.zip")]
    Package {
        /// The ZIP archive to create. It must not exist.
        #[arg(default_value = "posthouse-outlook.zip")]
        file: PathBuf,
        /// Sign in to IMAP and SMTP with NTLM, which must be enabled in auth.ntlm.networks.
        #[arg(long)]
        ntlm: bool,
        #[command(flatten)]
        domain: DomainArgument,
    },
    /// Save the registry file and the profile file that set up Outlook through Group Policy.
    #[command(after_help = "\
The profile file has an IMAP account for %USERNAME%@DOMAIN and the LDAP address book. The registry
file makes Outlook import it at its first start, and sets the Internet free/busy URL.

Example:
  posthouse outlook policy /tmp --profile-path '\\\\example.com\\NETLOGON\\posthouse-outlook.prf'")]
    Policy {
        /// The folder for posthouse-outlook.reg and posthouse-outlook.prf. They must not exist.
        #[arg(default_value = ".")]
        folder: PathBuf,
        /// The local or UNC path at which Outlook finds the profile file.
        #[arg(long, default_value = DEFAULT_OUTLOOK_PROFILE_PATH)]
        profile_path: String,
        #[command(flatten)]
        domain: DomainArgument,
    },
    /// Show the Internet free/busy URL.
    FreeBusyUrl {
        /// Replace the secret in the URL. The previous URLs of all domains stop working.
        #[arg(long)]
        regenerate: bool,
        #[command(flatten)]
        domain: DomainArgument,
    },
}

pub(super) async fn outlook(session: &CliSession, command: OutlookCommand) -> Result<()> {
    match command {
        OutlookCommand::Package { file, ntlm, domain } => {
            let path = format!("outlook/package?ntlm={ntlm}&{}", domain.query());
            save(session, &path, &file).await?;
            let file = file.display().to_string();
            session.print_success(&format!("Saved {file}."), &json!({ "package": file }))
        }
        OutlookCommand::Policy { folder, profile_path, domain } => {
            let (query, path) = (domain.query(), percent::encode(&profile_path));
            let [registry, profile] = ["reg", "prf"]
                .map(|extension| folder.join(format!("posthouse-outlook.{extension}")));
            let registry_path = format!("outlook/registry-file?profile_path={path}&{query}");
            save(session, &registry_path, &registry).await?;
            save(session, &format!("outlook/profile-file?{query}"), &profile).await?;
            let (registry, profile) = (registry.display(), profile.display());
            let text = format!(
                "Saved {registry} and {profile}. Outlook expects the second file at {profile_path}."
            );
            let files = json!({ "registry": registry.to_string(), "profile": profile.to_string() });
            session.print_success(&text, &files)
        }
        OutlookCommand::FreeBusyUrl { regenerate, domain } => {
            let query = domain.query();
            let response = if regenerate {
                let path = format!("outlook/free-busy/secret?{query}");
                session.post_as::<FreeBusyView>(&path, &json!({})).await?
            } else {
                session.get_as(&format!("outlook/free-busy?{query}")).await?
            };
            let off = "Free/busy publishing is off: see the setting calendar.publish_free_busy.";
            session.print_success(response.url.as_deref().unwrap_or(off), &response.json)
        }
    }
}

/// Only the owner may read the file, because it can contain the secret of the free/busy URL.
async fn save(session: &CliSession, path: &str, file: &Path) -> Result<()> {
    let mut content = Vec::new();
    session.client.download(path, |chunk| content.write_all(chunk)).await?;
    let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file);
    let written = created.and_then(|mut created| created.write_all(&content));
    written.with_context(|| format!("cannot create {}", file.display()))
}
