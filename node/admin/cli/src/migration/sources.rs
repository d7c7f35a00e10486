//! The command-line options that define the sources of a migration.

use anyhow::{Context, Result, bail};
use clap::{ArgGroup, Args};
use serde_json::{Value, json};

use crate::{
    backup_target::{self, TargetSecret},
    relay::{host_and_port, password},
};

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("sign_on").requires("imap").args(["administrator", "master", "exchange", "kerio", "microsoft"])))]
pub struct MigrationSources {
    /// The IMAP server, as HOST or HOST:PORT. Without an administrator account, each user's own
    /// password is required.
    #[arg(long, value_name = "HOST")]
    imap: Option<String>,
    /// TLS mode of the connection.
    #[arg(long, default_value = "tls", value_parser = ["tls", "starttls", "none"])]
    tls: String,
    /// SHA-256 fingerprint of the certificate to trust, if no known CA issued it. `survey` shows
    /// the fingerprint.
    #[arg(long)]
    fingerprint: Option<String>,
    /// An administrator who may act as any user (Dovecot, Zimbra, Cyrus).
    #[arg(long, value_name = "NAME")]
    administrator: Option<String>,
    /// A Dovecot master user, who signs in as user*NAME.
    #[arg(long, value_name = "NAME")]
    master: Option<String>,
    /// An Exchange account with full access to the mailboxes.
    #[arg(long, value_name = "DOMAIN/NAME")]
    exchange: Option<String>,
    /// Sign in with the master password of Kerio Connect.
    #[arg(long)]
    kerio: bool,
    /// An application that is registered with Microsoft 365.
    #[arg(long, value_name = "TENANT/APPLICATION")]
    microsoft: Option<String>,
    /// The CalDAV or CardDAV URL of calendars or contacts. {name} stands for the user's name on the
    /// source server. Can be repeated.
    #[arg(long, value_name = "URL")]
    dav: Vec<String>,
    /// An account that signs in to the DAV server for all users. Without it, each user's own
    /// password is required.
    #[arg(long, value_name = "NAME", requires = "dav")]
    dav_administrator: Option<String>,
    /// A storage location with mbox, Maildir, .eml, .pst, .ics and .vcf files, or a Kerio Connect
    /// store.
    #[arg(long, value_name = "PLACE", long_help = backup_target::TARGET_HELP)]
    files: Option<String>,
    #[command(flatten)]
    secret: TargetSecret,
    /// Read the passwords from standard input, one per line: first for --imap, then for --dav.
    #[arg(long)]
    password_stdin: bool,
}

impl MigrationSources {
    fn auth_method(&self) -> Result<Value> {
        Ok(if let Some(name) = &self.administrator {
            json!({ "by": "administrator", "name": name })
        } else if let Some(name) = &self.master {
            json!({ "by": "master", "name": name, "separator": "*" })
        } else if let Some(name) = &self.exchange {
            json!({ "by": "exchange", "name": name })
        } else if let Some(ids) = &self.microsoft {
            let (tenant, client) =
                ids.split_once('/').context("--microsoft takes two ids: TENANT/APPLICATION")?;
            json!({ "by": "microsoft", "tenant": tenant, "client": client })
        } else {
            json!({ "by": if self.kerio { "kerio" } else { "own" } })
        })
    }

    /// Returns the sources and their passwords in the API's format. Prompts for the passwords.
    pub(super) fn read(&self) -> Result<(Vec<Value>, Vec<Option<String>>)> {
        if self.fingerprint.is_some() && self.imap.is_none() && self.dav.is_empty() {
            bail!("--fingerprint needs its server: give --imap or --dav and their options too");
        }
        let mut all = Vec::new();
        if let Some(server) = &self.imap {
            let ((host, port), auth) = (host_and_port(server)?, self.auth_method()?);
            let port = port.unwrap_or(if self.tls == "tls" { 993 } else { 143 });
            let whose = (auth["by"] != "own").then(|| format!("the administrator of {host}"));
            let origin = json!({
                "kind": "imap", "host": host, "port": port, "security": self.tls,
                "fingerprint": self.fingerprint, "sign_on": auth,
            });
            all.push((origin, whose));
        }
        if !self.dav.is_empty() {
            let origin = json!({
                "kind": "dav", "urls": self.dav, "fingerprint": self.fingerprint,
                "administrator": self.dav_administrator,
            });
            all.push((origin, self.dav_administrator.clone()));
        }
        let with_password = |(origin, whose): (Value, Option<String>)| {
            Ok((origin, whose.map(|whose| password(&whose, self.password_stdin)).transpose()?))
        };
        let mut all = all.into_iter().map(with_password).collect::<Result<Vec<_>>>()?;
        if let Some(files) = &self.files {
            let place = backup_target::parse_target(files)?;
            let secret = self.secret.read_for(&place)?.to_string();
            all.push((json!({ "kind": "files", "place": place }), Some(secret)));
        }
        Ok(all.into_iter().unzip())
    }
}
