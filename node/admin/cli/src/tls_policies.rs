//! `posthouse tls-policy`: required TLS for partner domains.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{TlsPolicyInput, TlsPolicyLevel, TlsPolicyView};
use serde_json::json;

use super::{CliSession, input_file::read_pem, mail::percent_encode_all, output::TableColumn};

const COLUMNS: &[TableColumn<TlsPolicyView>] = &[
    ("DOMAIN", |view| json!(view.domain)),
    ("LEVEL", |view| {
        view.policy.as_ref().map_or(json!("unreadable"), |policy| json!(policy.level))
    }),
    ("SUBDOMAINS", |view| json!(view.policy.as_ref().map(|policy| policy.subdomains))),
    ("INBOUND", |view| json!(view.policy.as_ref().map(|policy| policy.inbound))),
];

#[derive(Debug, Subcommand)]
pub enum TlsPolicyCommand {
    /// List the partner domains for which TLS is required.
    List,
    /// Require TLS for mail to a domain. This replaces the previous policy of the domain.
    #[command(
        after_help = "Example:\n  posthouse tls-policy set bank.example --verify --subdomains"
    )]
    Set {
        /// The partner domain.
        domain: String,
        /// Also require a trusted certificate for the host name of the mail server.
        #[arg(long)]
        verify: bool,
        /// Trust the CA certificates in this PEM file instead of the public CAs.
        #[arg(long, value_name = "FILE", requires = "verify")]
        ca: Option<PathBuf>,
        /// Apply the policy to subdomains too.
        #[arg(long)]
        subdomains: bool,
        /// Reject mail from the domain unless it arrives over TLS.
        #[arg(long)]
        inbound: bool,
    },
    /// Stop requiring TLS for a domain.
    Remove {
        /// The partner domain.
        domain: String,
    },
}

pub(super) async fn tls_policy(session: &CliSession, command: TlsPolicyCommand) -> Result<()> {
    match command {
        TlsPolicyCommand::List => {
            let policies = session.get_as::<Vec<TlsPolicyView>>("tls-policies").await?;
            session.print_rows(&policies.json, &policies.body, None, COLUMNS)
        }
        TlsPolicyCommand::Set { domain, verify, ca, subdomains, inbound } => {
            let ca = ca.as_deref().map(read_pem).transpose()?.unwrap_or_default();
            let level = if verify { TlsPolicyLevel::Verify } else { TlsPolicyLevel::Encrypt };
            let input = TlsPolicyInput { level, ca, subdomains, inbound };
            let response = session.put(&path(&domain), &input).await?;
            session.print_success(&format!("Mail for {domain} now requires TLS."), &response)
        }
        TlsPolicyCommand::Remove { domain } => {
            let response = session.delete(&path(&domain)).await?;
            session.print_success(&format!("The TLS policy for {domain} was removed."), &response)
        }
    }
}

fn path(domain: &str) -> String {
    format!("tls-policies/{}", percent_encode_all(domain))
}
