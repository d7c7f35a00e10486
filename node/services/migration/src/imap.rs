//! Builds the IMAP account of one user from the server settings that the administrator entered.

use posthouse_import::{
    Source, Trouble,
    imap::{self, Account, Imap, Proof},
};
use posthouse_remote_storage::net;
use zeroize::Zeroizing;

use crate::{Security, SignOn, origin::Whose};

/// The fields of [`crate::MigrationSource::Imap`].
pub(crate) struct Server<'a> {
    pub host: &'a str,
    pub port: u16,
    pub security: Security,
    pub fingerprint: Option<&'a str>,
    pub sign_on: &'a SignOn,
}

impl Server<'_> {
    pub(crate) fn check(&self) -> Result<(), String> {
        net::check_host(self.host).map_err(|error| error.what)?;
        net::pinned(self.fingerprint).map_err(|error| error.what)?;
        let is_name =
            |text: &str| (1..=256).contains(&text.len()) && !text.contains(char::is_control);
        let is_id = |text: &str| {
            is_name(text) && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c))
        };
        let (is_good, why) = match self.sign_on {
            _ if self.port == 0 => (false, "the port is 1 to 65535"),
            SignOn::Own | SignOn::Kerio => (true, ""),
            SignOn::Administrator { name } | SignOn::Exchange { name } => {
                (is_name(name), "the administrator needs a name")
            }
            SignOn::Master { name, separator } => (
                is_name(name) && is_name(separator),
                "the master user needs a name and a separator",
            ),
            SignOn::Microsoft { tenant, client } => {
                (is_id(tenant) && is_id(client), "tenant and application are given by their ids")
            }
        };
        if is_good { Ok(()) } else { Err(why.into()) }
    }

    pub(crate) fn account(&self, whose: &Whose<'_>) -> Result<Account, Trouble> {
        let person = whose.login.to_owned();
        let (login, proof) = match self.sign_on {
            SignOn::Own => (person, Proof::Login),
            SignOn::Administrator { name } => (person, Proof::ActingFor(name.clone())),
            SignOn::Master { name, separator } => {
                (format!("{person}{separator}{name}"), Proof::Login)
            }
            SignOn::Exchange { name } => (format!("{name}/{person}"), Proof::Login),
            SignOn::Kerio => (person, Proof::Kerio),
            SignOn::Microsoft { tenant, client } => {
                let url = format!("https://login.microsoftonline.com/{tenant}/oauth2/v2.0/token");
                let scope = "https://outlook.office365.com/.default".to_owned();
                (person, Proof::Application { url, client: client.clone(), scope })
            }
        };
        let password = match self.sign_on {
            SignOn::Own => whose.own.ok_or("this person's password there is missing: enter it"),
            _ => {
                whose.administrator.ok_or("the administrator's password there is missing: enter it")
            }
        };
        let password = password.map_err(|why| Trouble::Lasting(why.into()))?;
        let security = match self.security {
            Security::Tls => imap::Security::Tls,
            Security::Starttls => imap::Security::Starttls,
            Security::None => imap::Security::None,
        };
        Ok(Account {
            host: self.host.to_owned(),
            port: self.port,
            security,
            fingerprint: self.fingerprint.map(str::to_owned),
            login,
            proof,
            password: Zeroizing::new(password.to_owned()),
        })
    }

    pub(crate) fn open(&self, whose: &Whose<'_>) -> Result<Box<dyn Source>, Trouble> {
        Ok(Box::new(Imap::new(self.account(whose)?)))
    }
}
