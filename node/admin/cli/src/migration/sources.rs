//! The command-line options that define the sources of a migration.

use anyhow::{Context, Result, bail};
use clap::{ArgGroup, Args};
use posthouse_migration::{MigrationLogin, MigrationSource, Security};
use serde_json::json;
use zeroize::Zeroizing;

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
    /// Allow the servers to use TLS 1.0 and 1.1, CBC cipher suites and RSA key exchange, as Windows
    /// Server 2012 R2 and older require. Certificates are verified as usual.
    #[arg(long)]
    allow_older_ciphers: bool,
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
    /// The tenant and id of an application that is registered with Microsoft 365.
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
    /// The URL of Exchange Web Services, for calendars, contacts, tasks, notes, permissions,
    /// delegates, rules, out-of-office replies and public folders. It uses the account of
    /// --exchange, or else each user's own password.
    #[arg(long, value_name = "URL")]
    ews: Option<String>,
    /// Another service account for --ews, with the role ApplicationImpersonation or full access to
    /// the mailboxes.
    #[arg(long, value_name = "DOMAIN/NAME", requires = "ews")]
    ews_administrator: Option<String>,
    /// A storage location with mbox, Maildir, .eml, .pst, .ics and .vcf files, or a Kerio Connect
    /// store.
    #[arg(long, value_name = "LOCATION", long_help = backup_target::TARGET_HELP)]
    files: Option<String>,
    #[command(flatten)]
    secret: TargetSecret,
    /// Read the passwords from standard input, one per line: first for --imap, then for --dav,
    /// then for --ews-administrator.
    #[arg(long)]
    password_stdin: bool,
}

/// The sources of a migration, and the password of each.
#[derive(Default)]
pub(super) struct SourcesWithPasswords {
    pub origins: Vec<MigrationSource>,
    pub passwords: Vec<Option<Zeroizing<String>>>,
}

impl MigrationSources {
    fn login_method(&self) -> Result<MigrationLogin> {
        Ok(if let Some(name) = &self.administrator {
            MigrationLogin::Administrator { name: name.clone() }
        } else if let Some(name) = &self.master {
            MigrationLogin::Master { name: name.clone(), separator: "*".to_owned() }
        } else if let Some(name) = &self.exchange {
            MigrationLogin::Exchange { name: name.clone() }
        } else if let Some(ids) = &self.microsoft {
            let (tenant, client) =
                ids.split_once('/').context("--microsoft takes two ids: TENANT/APPLICATION")?;
            MigrationLogin::Microsoft { tenant: tenant.to_owned(), client: client.to_owned() }
        } else if self.kerio {
            MigrationLogin::Kerio
        } else {
            MigrationLogin::Own
        })
    }

    /// Returns the sources and their passwords. Prompts for the passwords.
    pub(super) fn read(&self) -> Result<SourcesWithPasswords> {
        let has_server = self.imap.is_some() || !self.dav.is_empty() || self.ews.is_some();
        let allow_older_ciphers = self.allow_older_ciphers;
        for (option, is_given) in [
            ("--fingerprint", self.fingerprint.is_some()),
            ("--allow-older-ciphers", allow_older_ciphers),
        ] {
            if is_given && !has_server {
                bail!(
                    "{option} requires a server: also specify --imap, --dav or --ews with their options"
                );
            }
        }
        let password_of = |user: Option<&str>| {
            user.map(|user| password(user, self.password_stdin).map(Zeroizing::new)).transpose()
        };
        let mut all = SourcesWithPasswords::default();
        if let Some(server) = &self.imap {
            let ((host, port), login_method) = (host_and_port(server)?, self.login_method()?);
            let security: Security = serde_json::from_value(json!(self.tls))?;
            let port = port.unwrap_or(if security == Security::Tls { 993 } else { 143 });
            let user = (login_method != MigrationLogin::Own)
                .then(|| format!("the administrator of {host}"));
            all.passwords.push(password_of(user.as_deref())?);
            let fingerprint = self.fingerprint.clone();
            all.origins.push(MigrationSource::Imap {
                host,
                port,
                security,
                fingerprint,
                allow_older_ciphers,
                login_method,
            });
        }
        if !self.dav.is_empty() {
            all.passwords.push(password_of(self.dav_administrator.as_deref())?);
            all.origins.push(MigrationSource::Dav {
                urls: self.dav.clone(),
                fingerprint: self.fingerprint.clone(),
                allow_older_ciphers,
                administrator: self.dav_administrator.clone(),
            });
        }
        if let Some(url) = &self.ews {
            let password = match (&self.ews_administrator, &self.exchange) {
                (None, Some(_)) => all.passwords.first().cloned().flatten(),
                (own, _) => password_of(own.as_deref())?,
            };
            all.passwords.push(password);
            all.origins.push(MigrationSource::Ews {
                url: url.clone(),
                fingerprint: self.fingerprint.clone(),
                allow_older_ciphers,
                administrator: self.ews_administrator.clone().or_else(|| self.exchange.clone()),
            });
        }
        if let Some(files) = &self.files {
            let place = backup_target::parse_target(files)?;
            all.passwords.push(Some(self.secret.read_for(&place)?));
            all.origins.push(MigrationSource::Files { place });
        }
        Ok(all)
    }
}
