//! `posthouse auth two-factor`, `auth passkey` and `auth oidc`.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use posthouse_api_types::{
    CredentialsView, OidcLinkInput, OidcProviderInput, OidcProviderView, OidcSettings,
    TwoFactorPolicyInput,
};
use serde_json::json;
use uuid::Uuid;

use super::{
    CliSession,
    input_file::{read_pem, read_unicode},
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
        /// The id of the passkey.
        id: Uuid,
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
            session.print_object(&session.get(POLICY).await?)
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
    session.print_object(&session.put(POLICY, &input).await?)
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
                    ("ID", |passkey| json!(passkey.id)),
                    ("NAME", |passkey| json!(passkey.name)),
                    ("HOST", |passkey| json!(passkey.host)),
                    ("CREATED", |passkey| json!(passkey.created)),
                ],
            )
        }
        PasskeyCommand::Remove { user, id } => {
            let path = format!("users/{}/passkeys/{id}", session.id("users", &user).await?);
            session.print_success("The passkey was removed.", &session.delete(&path).await?)
        }
    }
}

async fn oidc(session: &CliSession, command: OidcCommand) -> Result<()> {
    match command {
        OidcCommand::Show => session.print_object(&session.get("oidc").await?),
        OidcCommand::Set(options) => {
            let old = session.get_as::<OidcProviderView>("oidc").await?.body.settings;
            session.print_object(&session.put("oidc", &options.apply(old)?).await?)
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
            session.print_success("The link was removed.", &session.delete(&path).await?)
        }
    }
}
