//! `posthouse auth two-factor`, `auth passkey` and `auth oidc`.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use posthouse_api_types::{
    CredentialsView, OidcLinkInput, OidcProviderInput, OidcProviderView, OidcSettings,
    TwoFactorPolicyInput, TwoFactorPolicyView,
};
use serde_json::json;

use super::{
    CliSession,
    input_file::{read_pem, read_unicode},
    layout::hanging,
    lookup::pick,
    output::sanitized,
    time::format_utc,
};

const POLICY: &str = "two-factor-policy";

#[derive(Debug, Subcommand)]
pub enum SignInCommand {
    /// Require two-factor authentication of groups or administrators.
    #[command(subcommand)]
    TwoFactor(TwoFactorCommand),
    /// Manage the passkeys of users.
    #[command(subcommand)]
    Passkey(PasskeyCommand),
    /// Configure sign-in with an OpenID Connect provider.
    #[command(subcommand)]
    Oidc(OidcCommand),
}

#[derive(Debug, Subcommand)]
pub enum TwoFactorCommand {
    /// Show the policy, and the users who have yet to set up a second factor.
    Show,
    /// Replace the policy.
    #[command(
        after_help = "Example:\n  posthouse auth two-factor require --administrators --group finance"
    )]
    Require(Requirement),
    /// Stop requiring two-factor authentication.
    Off,
}

#[derive(Debug, Default, Args)]
pub struct Requirement {
    /// Require it of all users.
    #[arg(long, required_unless_present_any = ["administrators", "group"])]
    everyone: bool,
    /// Require it of the users who have an administrative role.
    #[arg(long)]
    administrators: bool,
    /// Require it of the members of this group. Can be repeated.
    #[arg(long)]
    group: Vec<String>,
    /// The number of days until a new requirement is enforced.
    #[arg(long, default_value_t = 14)]
    grace_days: u32,
    /// Let mail and calendar clients continue to sign in with Kerberos tickets.
    #[arg(long)]
    allow_kerberos: bool,
}

#[derive(Debug, Subcommand)]
pub enum PasskeyCommand {
    /// List the passkeys of a user.
    List {
        /// The user.
        user: String,
    },
    /// Remove a passkey, and end the sessions that were started with it.
    Remove {
        /// The user.
        user: String,
        /// Name or ID of the passkey.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum OidcCommand {
    /// Show the provider's settings and the redirect URIs.
    Show,
    /// Change the provider's settings. Omitted options keep their values.
    #[command(after_help = "Example:
  posthouse auth oidc set --issuer https://id.example.com/realms/staff --client-id posthouse --secret-file secret.txt --enabled true")]
    Set(Box<OidcOptions>),
    /// Remove the provider.
    Remove,
    /// Let a user of the provider sign in to an account.
    Link {
        /// The account.
        user: String,
        /// The value of the subject claim.
        subject: String,
    },
    /// Remove an account's link to the provider.
    Unlink {
        /// The account.
        user: String,
    },
}

#[derive(Debug, Args)]
pub struct OidcOptions {
    /// The name on the sign-in button.
    #[arg(long)]
    name: Option<String>,
    /// Whether users can sign in.
    #[arg(long)]
    enabled: Option<bool>,
    /// The issuer URL, exactly as the provider states it.
    #[arg(long)]
    issuer: Option<String>,
    /// The client ID (application ID).
    #[arg(long)]
    client_id: Option<String>,
    /// A file that contains the client secret.
    #[arg(long)]
    secret_file: Option<PathBuf>,
    /// A PEM file with the CAs of the provider's certificate.
    #[arg(long)]
    ca_file: Option<PathBuf>,
    /// The scopes to request, separated by spaces.
    #[arg(long)]
    scopes: Option<String>,
    /// The claim that identifies a user permanently.
    #[arg(long)]
    subject_claim: Option<String>,
    /// The claim that is matched against login names at a user's first sign-in.
    #[arg(long)]
    login_claim: Option<String>,
    /// Whether the provider requires a second factor for every sign-in.
    #[arg(long)]
    enforces_mfa: Option<bool>,
    /// The audience of the access tokens of mail clients.
    #[arg(long)]
    mail_audience: Option<String>,
    /// The scope that the access tokens of mail clients must have.
    #[arg(long)]
    mail_scope: Option<String>,
}

impl OidcOptions {
    fn apply(self, old: OidcSettings) -> Result<OidcProviderInput> {
        let settings = OidcSettings {
            name: self.name.unwrap_or(old.name),
            enabled: self.enabled.unwrap_or(old.enabled),
            issuer: self.issuer.unwrap_or(old.issuer),
            client_id: self.client_id.unwrap_or(old.client_id),
            ca: self.ca_file.as_deref().map(read_pem).transpose()?.unwrap_or(old.ca),
            scopes: self.scopes.unwrap_or(old.scopes),
            subject_claim: self.subject_claim.unwrap_or(old.subject_claim),
            login_claim: self.login_claim.unwrap_or(old.login_claim),
            enforces_mfa: self.enforces_mfa.unwrap_or(old.enforces_mfa),
            mail_audience: self.mail_audience.unwrap_or(old.mail_audience),
            mail_scope: self.mail_scope.unwrap_or(old.mail_scope),
        };
        Ok(OidcProviderInput {
            settings,
            client_secret: self.secret_file.as_deref().map(read_unicode).transpose()?,
        })
    }
}

pub(super) async fn run(session: &CliSession, command: SignInCommand) -> Result<()> {
    match command {
        SignInCommand::TwoFactor(TwoFactorCommand::Show) => {
            let policy = session.get_as::<TwoFactorPolicyView>(POLICY).await?;
            session.print_success(&describe_policy(&policy), &policy.json)
        }
        SignInCommand::TwoFactor(TwoFactorCommand::Require(wanted)) => {
            require(session, wanted).await
        }
        SignInCommand::TwoFactor(TwoFactorCommand::Off) => {
            require(session, Requirement::default()).await
        }
        SignInCommand::Passkey(command) => passkey(session, command).await,
        SignInCommand::Oidc(command) => oidc(session, command).await,
    }
}

async fn require(session: &CliSession, wanted: Requirement) -> Result<()> {
    let Requirement { everyone, administrators, group, grace_days, allow_kerberos } = wanted;
    let mut groups = Vec::new();
    for name in group {
        groups.push(session.uuid("groups", &name).await?);
    }
    let input =
        TwoFactorPolicyInput { everyone, administrators, groups, grace_days, allow_kerberos };
    let policy = session.put_as::<TwoFactorPolicyView>(POLICY, &input).await?;
    let text = format!("The policy was saved.\n{}", describe_policy(&policy));
    session.print_success(&text, &policy.json)
}

fn describe_policy(policy: &TwoFactorPolicyView) -> String {
    let line = |who: &str, from: u64| format!("  {}, from {}", sanitized(who), format_utc(from));
    let mut lines = Vec::from_iter(policy.everyone.map(|from| line("all users", from)));
    lines.extend(policy.administrators.map(|from| line("administrators", from)));
    lines.extend(policy.groups.iter().map(|group| match group.name.as_str() {
        "" => line("a deleted group", group.enforced_from),
        name => line(&format!("the group {name}"), group.enforced_from),
    }));
    if lines.is_empty() {
        return "The policy requires a second factor of nobody.".to_owned();
    }
    lines.insert(0, "The policy requires a second factor of:".to_owned());
    if policy.allow_kerberos {
        lines.push("Mail and calendar clients may sign in with Kerberos instead.".to_owned());
    }
    lines.push(format!("Users who have yet to set one up: {}", policy.unenrolled_total));
    let names = Vec::from_iter(policy.unenrolled.iter().map(|user| user.name.as_str()));
    lines.extend(hanging("  ", &names.join(", ")));
    lines.join("\n")
}

async fn passkey(session: &CliSession, command: PasskeyCommand) -> Result<()> {
    match command {
        PasskeyCommand::List { user } => {
            let path = format!("users/{}/credentials", session.id("users", &user).await?);
            let credentials = session.get_as::<CredentialsView>(&path).await?;
            session.print_rows(
                &credentials.json["passkeys"],
                &credentials.passkeys,
                None,
                &[
                    ("NAME", |passkey| json!(passkey.name)),
                    ("HOST", |passkey| json!(passkey.host)),
                    ("CREATED", |passkey| json!(format_utc(passkey.created))),
                    ("ID", |passkey| json!(passkey.id)),
                ],
            )
        }
        PasskeyCommand::Remove { user, name } => {
            let home = format!("users/{}", session.id("users", &user).await?);
            let all = session.get_as::<CredentialsView>(&format!("{home}/credentials")).await?.body;
            let id = pick(all.passkeys, "passkey", &name, |one| (one.id, one.name.clone()))?.id;
            let path = format!("{home}/passkeys/{id}");
            session.print_success("The passkey was removed.", &session.delete(&path).await?)
        }
    }
}

async fn oidc(session: &CliSession, command: OidcCommand) -> Result<()> {
    match command {
        OidcCommand::Show => {
            let provider = session.get_as::<OidcProviderView>("oidc").await?;
            if provider.configured {
                return session.print_object(&provider.json);
            }
            let text = format!("No identity provider is configured.{}", redirect_uris(&provider));
            session.print_success(&text, &provider.json)
        }
        OidcCommand::Set(options) => {
            let old = session.get_as::<OidcProviderView>("oidc").await?.body.settings;
            let saved = session.put_as::<OidcProviderView>("oidc", &options.apply(old)?).await?;
            let text = format!("The identity provider was saved.{}", redirect_uris(&saved));
            session.print_success(&text, &saved.json)
        }
        OidcCommand::Remove => session
            .print_success("The identity provider was removed.", &session.delete("oidc").await?),
        OidcCommand::Link { user, subject } => {
            let path = format!("users/{}/oidc-link", session.id("users", &user).await?);
            let response = session.put(&path, &OidcLinkInput { subject }).await?;
            session.print_success("The account was linked.", &response)
        }
        OidcCommand::Unlink { user } => {
            let path = format!("users/{}/oidc-link", session.id("users", &user).await?);
            session.print_success("The link was removed.", &session.delete_if_present(&path).await?)
        }
    }
}

/// Returns a line for each redirect URI, each after a line break.
fn redirect_uris(provider: &OidcProviderView) -> String {
    let lines =
        provider.redirect_uris.iter().map(|uri| format!("Redirect URI: {}", sanitized(uri)));
    lines.fold(String::new(), |text, line| text + "\n" + &line)
}
