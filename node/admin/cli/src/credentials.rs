//! `posthouse auth …`: app passwords, two-factor authentication, lockouts and access rules.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{
    AccessRuleInput, AccessRuleView, AppPasswordInput, AppPasswordView, CredentialsView,
    NewAppPassword, UnlockInput,
};
use serde_json::{Value, json};

use super::{
    CliSession,
    accounts::set_fields,
    format_utc,
    lookup::pick,
    output::{TableColumn, sanitized},
};

const APP_PASSWORDS: &[TableColumn<AppPasswordView>] = &[
    ("NAME", |one| json!(one.name)),
    ("SERVICES", |one| list_or(&one.services, "all but http")),
    ("CREATED", |one| json!(format_utc(one.created))),
    ("LAST USED", |one| json!(one.last_used.map(format_utc))),
    ("FROM", |one| json!(one.last_address)),
    ("ID", |one| json!(one.id)),
];

const ACCESS_RULES: &[TableColumn<AccessRuleView>] = &[
    ("NAME", |rule| json!(rule.name)),
    ("ENABLED", |rule| json!(!rule.disabled)),
    ("USERS", |rule| match (&rule.group_name, rule.group) {
        (Some(name), _) => json!(name),
        (None, Some(_)) => json!("(removed group)"),
        (None, None) => json!("all"),
    }),
    ("SERVICES", |rule| list_or(&rule.services, "all")),
    ("NETWORKS", |rule| list_or(&rule.networks, "none")),
];

fn list_or(items: &[String], if_empty: &str) -> Value {
    if items.is_empty() { json!(if_empty) } else { json!(items) }
}

#[derive(Debug, Subcommand)]
pub enum CredentialCommand {
    /// Manage app passwords, for clients that cannot prompt for a second factor.
    #[command(subcommand, name = "app-password")]
    AppPassword(AppPasswordCommand),
    /// Manage two-factor authentication for the web UI.
    #[command(subcommand)]
    Totp(TotpCommand),
    /// Clear the lockout of a user or an IP address on all nodes.
    #[command(after_help = "Examples:
  posthouse auth unlock anna
  posthouse auth unlock 192.0.2.7 --json")]
    Unlock {
        /// A user name or an IP address.
        name: String,
    },
    /// End all web and mail client sessions of a user on all nodes.
    #[command(
        name = "sign-out",
        after_help = "Examples:
  posthouse auth sign-out anna"
    )]
    SignOut {
        /// The user.
        user: String,
    },
    /// Restrict the networks from which services may be used.
    #[command(subcommand)]
    Access(AccessCommand),
}

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:
  posthouse auth app-password list anna
  posthouse auth app-password add anna 'scanner in the hall' --service smtp
  posthouse auth app-password revoke anna 'scanner in the hall'")]
pub enum AppPasswordCommand {
    /// List a user's app passwords.
    List {
        /// The user.
        user: String,
    },
    /// Create an app password. It is shown only once.
    Add {
        /// The user.
        user: String,
        /// A name for the app password.
        name: String,
        /// Restrict it to this service: imap, pop3, smtp, ldap, dav, jmap, activesync, ews, nntp
        /// or http. Access to http must be granted explicitly. Can be repeated.
        #[arg(long = "service")]
        services: Vec<String>,
    },
    /// Revoke an app password and end the sessions that use it.
    Revoke {
        /// The user.
        user: String,
        /// Name or id of the app password.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:
  posthouse auth totp status anna
  posthouse auth totp off anna        after the user has lost the phone")]
pub enum TotpCommand {
    /// Show whether a user has two-factor authentication enabled.
    Status {
        /// The user.
        user: String,
    },
    /// Disable a user's two-factor authentication.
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
pub enum AccessCommand {
    /// List the access rules.
    List,
    /// Add a rule that allows a group, or all users, to use a service only from the given networks.
    Add {
        /// A name for the rule.
        name: String,
        /// imap, pop3, smtp, ldap, dav, jmap, activesync, ews, nntp or http. Defaults to all
        /// services. Can be repeated.
        #[arg(long = "service")]
        services: Vec<String>,
        /// Apply the rule only to members of this group.
        #[arg(long)]
        group: Option<String>,
        /// An allowed network. Without any, access is denied from all networks. Can be repeated.
        #[arg(long = "network")]
        networks: Vec<String>,
    },
    /// Change fields of a rule: `disabled=true 'networks=["10.0.0.0/8"]'`. Open sessions that the
    /// rule forbids are closed.
    Set {
        /// Name or id of the rule.
        name: String,
        /// Fields as `name=value`, named as in the output of `list --json`. A value that is valid JSON is
        /// parsed as JSON.
        #[arg(required = true)]
        fields: Vec<String>,
    },
    /// Remove a rule.
    Remove {
        /// Name or id of the rule.
        name: String,
    },
}

async fn find_rule(session: &CliSession, name: &str) -> Result<AccessRuleView> {
    let rules = session.get_as::<Vec<AccessRuleView>>("access-rules").await?.body;
    pick(rules, "access rule", name, |rule| (rule.id, rule.name.clone()))
}

async fn credentials_of(session: &CliSession, user_id: &str) -> Result<CredentialsView> {
    Ok(session.get_as(&format!("users/{user_id}/credentials")).await?.body)
}

pub(super) async fn credentials(session: &CliSession, command: CredentialCommand) -> Result<()> {
    match command {
        CredentialCommand::AppPassword(command) => app_password(session, command).await,
        CredentialCommand::Totp(command) => totp(session, command).await,
        CredentialCommand::Unlock { name } => {
            session.post("unlock", &UnlockInput { name: name.clone() }).await?;
            session.print_success(&format!("{name} is not locked out."), &Value::Null)
        }
        CredentialCommand::SignOut { user } => {
            let id = session.id("users", &user).await?;
            let response = session.post(&format!("users/{id}/sign-out"), &json!({})).await?;
            let sites = super::users::unreachable_sites(session).await;
            let notice = super::users::pending_notice(response.clone(), &sites);
            let text = format!("{user} was signed out of all sessions.{notice}");
            session.print_success(&text, &response)
        }
        CredentialCommand::Access(command) => access(session, command).await,
    }
}

async fn app_password(session: &CliSession, command: AppPasswordCommand) -> Result<()> {
    match command {
        AppPasswordCommand::List { user } => {
            let id = session.id("users", &user).await?;
            let all = credentials_of(session, &id).await?;
            session.print_rows(&json!(all.app_passwords), &all.app_passwords, None, APP_PASSWORDS)
        }
        AppPasswordCommand::Add { user, name, services } => {
            let id = session.id("users", &user).await?;
            let body = AppPasswordInput { name, services };
            let path = format!("users/{id}/app-passwords");
            let created = session.add_with_secret::<NewAppPassword>(&path, &body).await?;
            let Some(created) = created else { return Ok(()) };
            let password = sanitized(&created.password);
            session.print_success(
                &format!("{password}\nThis app password is shown only once."),
                &created.json,
            )
        }
        AppPasswordCommand::Revoke { user, name } => {
            let id = session.id("users", &user).await?;
            let all = credentials_of(session, &id).await?;
            let credential =
                pick(all.app_passwords, "app password", &name, |one| (one.id, one.name.clone()))?
                    .id;
            session.delete(&format!("users/{id}/app-passwords/{credential}")).await?;
            session.print_success(&format!("The app password {name} was revoked."), &Value::Null)
        }
    }
}

async fn totp(session: &CliSession, command: TotpCommand) -> Result<()> {
    match command {
        TotpCommand::Status { user } => {
            let id = session.id("users", &user).await?;
            let all = credentials_of(session, &id).await?;
            let state = json!({"totp": all.totp, "recovery_codes": all.recovery_codes});
            let text = match all.totp {
                true => format!("{user} uses an authenticator app."),
                false => format!("{user} has no authenticator app."),
            };
            let (passkeys, codes) = (all.passkeys.len(), all.recovery_codes);
            let text = format!("{text}\nPasskeys: {passkeys}\nUnused recovery codes: {codes}");
            session.print_success(&text, &state)
        }
        TotpCommand::Off { user } => {
            let id = session.id("users", &user).await?;
            session.delete_if_present(&format!("users/{id}/totp")).await?;
            session.print_success(
                &format!("Two-factor authentication was disabled for {user}."),
                &Value::Null,
            )
        }
    }
}

async fn access(session: &CliSession, command: AccessCommand) -> Result<()> {
    match command {
        AccessCommand::List => {
            let rules = session.get_as::<Vec<AccessRuleView>>("access-rules").await?;
            session.print_rows(&rules.json, &rules.body, None, ACCESS_RULES)
        }
        AccessCommand::Add { name, services, group, networks } => {
            let group = session.optional_uuid("groups", group.as_deref()).await?;
            let body = AccessRuleInput { name, services, group, networks, disabled: false };
            let created = session.post("access-rules", &body).await?;
            session.print_success("The access rule was added on all nodes.", &created)
        }
        AccessCommand::Set { name, fields } => {
            let rule = find_rule(session, &name).await?;
            let (path, mut rule) = (format!("access-rules/{}", rule.id), json!(rule));
            set_fields(&mut rule, &fields)?;
            session.resolve_field(&mut rule, "/group", "groups").await?;
            session.client.use_list_version(&path);
            let created = session.put(&path, &rule).await?;
            session.print_success("The access rule was changed on all nodes.", &created)
        }
        AccessCommand::Remove { name } => {
            let id = find_rule(session, &name).await?.id;
            session.delete(&format!("access-rules/{id}")).await?;
            session.print_success("The access rule was removed.", &Value::Null)
        }
    }
}
