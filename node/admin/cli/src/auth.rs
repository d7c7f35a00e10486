//! `posthouse auth`: sign-in diagnostics, the keytab, and the dispatch of the other subcommands.

use std::path::PathBuf;

use anyhow::{Result, bail};
use clap::Subcommand;
use hyper::Method;
use posthouse_api_types::{FailureList, FindingView};
use posthouse_net::percent;
use serde_json::Value;

use super::{
    CliSession, input_file::read_bytes, layout::fitted, output::sanitized, time::format_utc,
};

#[derive(Debug, Subcommand)]
pub enum AuthCommand {
    /// Explain why sign-ins failed and how to fix the cause.
    Explain {
        /// A user, or `last` for the most recent failures of all users.
        #[arg(default_value = "last")]
        name: String,
        /// Maximum number of failures.
        #[arg(long, default_value_t = 5)]
        limit: usize,
    },
    /// Check everything that sign-in depends on, to find problems before users do.
    Doctor,
    /// Manage service accounts that may act as other users.
    #[command(subcommand)]
    Proxy(super::authentication::ProxyCommand),
    /// Manage the client certificates that users sign in with.
    #[command(subcommand)]
    Certificate(super::authentication::ClientCertificateCommand),
    /// List the Kerberos keys of this cluster.
    Keytab,
    /// Install a keytab on all nodes.
    PutKeytab {
        /// The keytab file.
        file: PathBuf,
    },
    #[command(flatten)]
    Credentials(super::credentials::CredentialCommand),
    #[command(flatten)]
    SignIn(super::sign_in::SignInCommand),
}

pub(super) async fn auth(session: &CliSession, command: AuthCommand) -> Result<()> {
    match command {
        AuthCommand::Explain { name, limit } => {
            let mut path = format!("failures?limit={limit}");
            if name != "last" {
                path += &format!("&name={}", percent::encode(&name));
            }
            explain(session, &session.get_as(&path).await?.body)
        }
        AuthCommand::Doctor => doctor(session).await,
        AuthCommand::Proxy(command) => super::authentication::proxy(session, command).await,
        AuthCommand::Certificate(command) => {
            super::authentication::certificate(session, command).await
        }
        AuthCommand::Credentials(command) => {
            super::credentials::credentials(session, command).await
        }
        AuthCommand::SignIn(command) => super::sign_in::run(session, command).await,
        AuthCommand::Keytab => session.print_object(&session.get("keytab").await?),
        AuthCommand::PutKeytab { file } => {
            let keytab = read_bytes(&file)?;
            let response = session
                .client
                .send(Method::PUT, "keytab", "application/octet-stream", keytab)
                .await?;
            let response = serde_json::from_slice(&response).unwrap_or(Value::Null);
            session.print_object(&response)?;
            if !session.json {
                say!("The keytab was installed.");
            }
            Ok(())
        }
    }
}

async fn doctor(session: &CliSession) -> Result<()> {
    let findings = session.get_as::<Vec<FindingView>>("doctor").await?;
    let failed = findings.iter().filter(|finding| finding.verdict == "failed").count();
    if session.json {
        session.print_object(&findings.json)?;
    } else {
        findings.iter().for_each(print_finding);
    }
    if failed > 0 {
        bail!("{failed} checks failed");
    }
    Ok(())
}

fn print_finding(finding: &FindingView) {
    let FindingView { verdict, check, detail, directory, remedy } = finding;
    let [verdict, check, detail, directory, remedy] =
        [verdict, check, detail, directory, remedy].map(|text| sanitized(text));
    say!("{}", fitted(&format!("{verdict:8} {check:12} "), &detail).join("\n"));
    if !remedy.is_empty() {
        let directory = if directory.is_empty() { directory } else { format!("{directory}: ") };
        say!("{}", fitted(&" ".repeat(22), &format!("{directory}{remedy}")).join("\n"));
    }
}

fn explain(session: &CliSession, failures: &FailureList) -> Result<()> {
    for node in &failures.silent {
        eprintln!("{} did not respond; its failed sign-ins are not listed.", sanitized(node));
    }
    if session.json {
        return session.print_object(&serde_json::to_value(&failures.items)?);
    }
    if failures.items.is_empty() {
        say!("No failed sign-ins are recorded.");
    }
    for failure in &failures.items {
        say!(
            "{}  {} {} from {} ({}) at {}",
            format_utc(failure.at),
            failure.service.escape_debug(),
            failure.mechanism.escape_debug(),
            failure.address.escape_debug(),
            failure.name.escape_debug(),
            failure.node.escape_debug()
        );
        say!("  {} [{}]", failure.reason.escape_debug(), failure.codes.join(", "));
        for finding in &failure.findings {
            say!("  - {finding}");
        }
        for remedy in &failure.remedies {
            say!("  → {remedy}");
        }
    }
    Ok(())
}
