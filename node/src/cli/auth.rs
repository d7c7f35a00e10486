//! `posthouse auth …`: application passwords, second factors, lock-outs, access rules.

use anyhow::{Result, bail};
use clap::Subcommand;
use serde_json::{Value, json};

use super::{Session, accounts::set_fields, output::visible};

#[derive(Debug, Subcommand)]
pub(crate) enum CredentialCommand {
    /// Application passwords: for programs that cannot ask for a second factor.
    #[command(subcommand, name = "app-password")]
    AppPassword(AppPasswordCommand),
    /// Second factors of web sign-on.
    #[command(subcommand)]
    Totp(TotpCommand),
    /// End the lock-out of a user or of an address, on all nodes.
    #[command(after_help = "Examples:
  posthouse auth unlock anna
  posthouse auth unlock 192.0.2.7 --json")]
    Unlock {
        /// A user's name, or an address.
        name: String,
    },
    /// End all sessions of a user, of the web and of mail programs, on all nodes.
    #[command(
        name = "sign-out",
        after_help = "Examples:
  posthouse auth sign-out anna"
    )]
    SignOut {
        /// The user.
        user: String,
    },
    /// From where services may be used.
    #[command(subcommand)]
    Access(AccessCommand),
}

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:
  posthouse auth app-password list anna
  posthouse auth app-password add anna 'scanner in the hall' --service smtp
  posthouse auth app-password revoke anna 'scanner in the hall'")]
pub(crate) enum AppPasswordCommand {
    /// List a user's.
    List {
        /// The user.
        user: String,
    },
    /// Make one; it is shown once.
    Add {
        /// The user.
        user: String,
        /// What to call it.
        name: String,
        /// Only for this service: imap, pop3, smtp, ldap, dav, jmap, http (which must be named). May be given several times.
        #[arg(long = "service")]
        services: Vec<String>,
    },
    /// Take one back; sessions that were begun with it end.
    Revoke {
        /// The user.
        user: String,
        /// Its name or id.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:
  posthouse auth totp status anna
  posthouse auth totp off anna        the telephone is lost")]
pub(crate) enum TotpCommand {
    /// Whether a user has a second factor.
    Status {
        /// The user.
        user: String,
    },
    /// Turn a user's second factor off.
    Off {
        /// The user.
        user: String,
    },
}

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:
  posthouse auth access list
  posthouse auth access add 'IMAP from the office' --service imap --network 10.0.0.0/8
  posthouse auth access add 'travellers' --service imap --group travel --network 0.0.0.0/0 --network ::/0
  posthouse auth access set 'IMAP from the office' disabled=true
  posthouse auth access remove 'IMAP from the office'")]
pub(crate) enum AccessCommand {
    /// List the rules.
    List,
    /// Make a rule: the service works for the group (or everybody) only from these networks.
    Add {
        /// What to call it.
        name: String,
        /// imap, pop3, smtp, ldap, dav, jmap, http; all if left out. May be given several times.
        #[arg(long = "service")]
        services: Vec<String>,
        /// Only for members of this group.
        #[arg(long)]
        group: Option<String>,
        /// A network; none: from nowhere. May be given several times.
        #[arg(long = "network")]
        networks: Vec<String>,
    },
    /// Change fields of a rule: `disabled=true 'networks=["10.0.0.0/8"]'`. Open sessions that it forbids end.
    Set {
        /// Its name or id.
        name: String,
        /// Fields as `name=value`, as the list has them; a value that is JSON is taken as such.
        #[arg(required = true)]
        fields: Vec<String>,
    },
    /// Remove a rule.
    Remove {
        /// Its name or id.
        name: String,
    },
}

/// The id of the one thing of that name or id in a list.
fn named(list: &Value, name: &str) -> Result<String> {
    let fits = |one: &&Value| one["name"] == name || one["id"] == name;
    let mut found = list.as_array().into_iter().flatten().filter(fits);
    match (found.next(), found.next()) {
        (Some(one), None) => Ok(one["id"].as_str().unwrap_or_default().to_owned()),
        (None, _) => bail!("there is no {name:?}"),
        (Some(_), Some(_)) => bail!("there are several {name:?}; use the id"),
    }
}

pub(super) async fn credentials(session: &Session, command: CredentialCommand) -> Result<()> {
    match command {
        CredentialCommand::AppPassword(command) => app_password(session, command).await,
        CredentialCommand::Totp(command) => totp(session, command).await,
        CredentialCommand::Unlock { name } => {
            session.post("unlock", &json!({"name": name})).await?;
            session.done(&format!("{name} is not locked out."), &Value::Null)
        }
        CredentialCommand::SignOut { user } => {
            let id = session.id("users", &user).await?;
            session.post(&format!("users/{id}/sign-out"), &json!({})).await?;
            session.done(&format!("All sessions of {user} are ended."), &Value::Null)
        }
        CredentialCommand::Access(command) => access(session, command).await,
    }
}

async fn app_password(session: &Session, command: AppPasswordCommand) -> Result<()> {
    match command {
        AppPasswordCommand::List { user } => {
            let id = session.id("users", &user).await?;
            let all = session.get(&format!("users/{id}/credentials")).await?;
            session.print_object(&all["app_passwords"])
        }
        AppPasswordCommand::Add { user, name, services } => {
            let id = session.id("users", &user).await?;
            let body = json!({"name": name, "services": services});
            let made = session.post(&format!("users/{id}/app-passwords"), &body).await?;
            let password = made["password"].as_str().unwrap_or_default();
            let password: String = password.chars().map(visible).collect();
            session.done(&format!("{password}\nIt is shown this once."), &made)
        }
        AppPasswordCommand::Revoke { user, name } => {
            let id = session.id("users", &user).await?;
            let all = session.get(&format!("users/{id}/credentials")).await?;
            let credential = named(&all["app_passwords"], &name)?;
            session.delete(&format!("users/{id}/app-passwords/{credential}")).await?;
            session.done(&format!("{name} works no more."), &Value::Null)
        }
    }
}

async fn totp(session: &Session, command: TotpCommand) -> Result<()> {
    match command {
        TotpCommand::Status { user } => {
            let id = session.id("users", &user).await?;
            let all = session.get(&format!("users/{id}/credentials")).await?;
            let state = json!({"totp": all["totp"], "recovery_codes": all["recovery_codes"]});
            session.print_object(&state)
        }
        TotpCommand::Off { user } => {
            let id = session.id("users", &user).await?;
            session.delete(&format!("users/{id}/totp")).await?;
            session.done(&format!("{user} has no second factor now."), &Value::Null)
        }
    }
}

async fn access(session: &Session, command: AccessCommand) -> Result<()> {
    match command {
        AccessCommand::List => session.print_object(&session.get("access-rules").await?),
        AccessCommand::Add { name, services, group, networks } => {
            let group = match group {
                Some(group) => Some(session.id("groups", &group).await?),
                None => None,
            };
            let body =
                json!({"name": name, "services": services, "group": group, "networks": networks});
            let made = session.post("access-rules", &body).await?;
            session.done("The rule holds on all nodes.", &made)
        }
        AccessCommand::Set { name, fields } => {
            let rules = session.get("access-rules").await?;
            let id = named(&rules, &name)?;
            let rule = rules.as_array().into_iter().flatten().find(|rule| rule["id"] == id);
            let mut rule = rule.cloned().unwrap_or_default();
            set_fields(&mut rule, &fields)?;
            let made = session.put(&format!("access-rules/{id}"), &rule).await?;
            session.done("The rule is changed on all nodes.", &made)
        }
        AccessCommand::Remove { name } => {
            let id = named(&session.get("access-rules").await?, &name)?;
            session.delete(&format!("access-rules/{id}")).await?;
            session.done("The rule is removed.", &Value::Null)
        }
    }
}
