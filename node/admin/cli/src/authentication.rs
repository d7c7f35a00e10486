//! `posthouse auth proxy` and `posthouse auth certificate`: proxy authorization and client
//! certificates.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use clap::Subcommand;
use posthouse_api_types::{
    CertificateInput, CertificateView, ClientCertificates, ProxyInput, ProxyView, TrustedCaInput,
    TrustedCaView,
};
use posthouse_net::percent;
use posthouse_remote_storage::net;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde_json::{Value, json};

use super::{CliSession, format_utc, input_file::read_pem, lookup::pick, output::TableColumn};

const PROXIES: &[TableColumn<ProxyView>] = &[
    ("NAME", |proxy| json!(proxy.name)),
    ("KIND", |proxy| json!(proxy.kind)),
    ("NETWORKS", |proxy| json!(proxy.networks)),
    ("SERVICES", |proxy| json!(proxy.services)),
    ("ACTS AS", |proxy| json!(proxy.account_names)),
    ("DOMAINS", |proxy| json!(proxy.domain_names)),
];
const CERTIFICATES: &[TableColumn<CertificateView>] = &[
    ("LABEL", |certificate| json!(certificate.label)),
    ("SUBJECT", |certificate| json!(certificate.subject)),
    ("SHA-256", |certificate| json!(certificate.fingerprint)),
    ("REGISTERED", |certificate| json!(format_utc(certificate.registered))),
    ("EXPIRES", |certificate| json!(certificate.ends.map(format_utc))),
    ("ID", |certificate| json!(certificate.id)),
];
const CA_COLUMNS: &[TableColumn<TrustedCaView>] = &[
    ("SUBJECT", |ca| json!(ca.subject)),
    ("SHA-256", |ca| json!(ca.fingerprint)),
    ("EXPIRES", |ca| json!(format_utc(ca.ends))),
];

#[derive(Debug, Subcommand)]
pub enum ProxyCommand {
    /// List the accounts that may act as other users.
    List,
    /// Allow a service account to sign in as other users (SASL authorization identity). Each use is
    /// recorded in the audit log.
    #[command(after_help = "\
Examples:
  posthouse auth proxy grant migration --from 192.0.2.7
  posthouse auth proxy grant gateways --group --from 10.0.0.0/8,2001:db8::/32
  posthouse auth proxy grant scanner --service smtp --as sales --as anna
  posthouse auth proxy grant archive --domain example.test")]
    Grant {
        /// The user or, with --group, the group whose members get the permission.
        name: String,
        /// The name refers to a group.
        #[arg(long)]
        group: bool,
        /// Comma-separated networks and IP addresses from which this is allowed. Defaults to all.
        #[arg(long, default_value = "")]
        from: String,
        /// Restrict the permission to this service: imap, pop3, smtp, ldap or dav. Can be repeated.
        #[arg(long = "service")]
        services: Vec<String>,
        /// Allow acting only as this user or as members of this group. Can be repeated.
        #[arg(long = "as")]
        accounts: Vec<String>,
        /// Allow acting only as users of this domain. Can be repeated.
        #[arg(long = "domain")]
        domains: Vec<String>,
    },
    /// Revoke the permission to act as other users.
    Revoke {
        /// The user or, with --group, the group.
        name: String,
        /// The name refers to a group.
        #[arg(long)]
        group: bool,
    },
}

#[derive(Debug, Subcommand)]
pub enum ClientCertificateCommand {
    /// List a user's client certificates.
    List {
        /// The user.
        name: String,
    },
    /// Register a client certificate. Anyone who has its private key can sign in as the user.
    Add {
        /// The user.
        name: String,
        /// The certificate, in PEM format.
        file: PathBuf,
        /// A label for the certificate.
        #[arg(long, default_value = "")]
        label: String,
    },
    /// Remove a client certificate and end the sessions that were authenticated with it.
    Remove {
        /// The user.
        name: String,
        /// The label or id that `list` shows.
        certificate: String,
    },
    /// List the CAs that are trusted to issue client certificates for users.
    #[command(name = "cas")]
    Authorities,
    /// Trust a CA to issue client certificates. Anyone who controls the CA can sign in as any user.
    Trust {
        /// The CA certificate, in PEM format.
        file: PathBuf,
    },
    /// Stop trusting a CA.
    Distrust {
        /// SHA-256 fingerprint of the CA certificate, a prefix of it, or the subject.
        fingerprint: String,
    },
}

pub(super) async fn proxy(session: &CliSession, command: ProxyCommand) -> Result<()> {
    let kind = |group| if group { "groups" } else { "users" };
    match command {
        ProxyCommand::List => {
            let proxies = session.get_as::<Vec<ProxyView>>("proxies").await?;
            session.print_rows(&proxies.json, &proxies.body, None, PROXIES)
        }
        ProxyCommand::Grant { name, group, from, services, accounts, domains } => {
            let id = session.id(kind(group), &name).await?;
            let accounts = session.member_ids(&accounts).await?;
            let mut domain_ids = Vec::new();
            for domain in &domains {
                domain_ids.push(session.uuid("domains", domain).await?);
            }
            let body = ProxyInput { networks: from, services, accounts, domains: domain_ids };
            session.put(&format!("proxies/{id}"), &body).await?;
            session.print_success(&format!("{name} may act as other users."), &Value::Null)
        }
        ProxyCommand::Revoke { name, group } => {
            let id = session.id(kind(group), &name).await?;
            session.delete_if_present(&format!("proxies/{id}")).await?;
            session
                .print_success(&format!("{name} may no longer act as other users."), &Value::Null)
        }
    }
}

pub(super) async fn certificate(
    session: &CliSession,
    command: ClientCertificateCommand,
) -> Result<()> {
    match command {
        ClientCertificateCommand::List { name } => {
            let id = session.id("users", &name).await?;
            let path = format!("users/{id}/certificates");
            let list = session.get_as::<Vec<CertificateView>>(&path).await?;
            session.print_rows(&list.json, &list.body, None, CERTIFICATES)
        }
        ClientCertificateCommand::Add { name, file, label } => {
            register(session, &name, &file, label).await
        }
        ClientCertificateCommand::Remove { name, certificate } => {
            let path = format!("users/{}/certificates", session.id("users", &name).await?);
            let all = session.get_as::<Vec<CertificateView>>(&path).await?.body;
            let id = pick(all, "certificate", &certificate, |one| (one.id, one.label.clone()))?.id;
            let path = format!("{path}?certificate={id}");
            session.delete(&path).await?;
            session.print_success("The client certificate was removed.", &Value::Null)
        }
        ClientCertificateCommand::Authorities => {
            let all = authorities(session).await?;
            session.print_rows(&json!(all), &all, None, CA_COLUMNS)
        }
        ClientCertificateCommand::Trust { file } => {
            let body = TrustedCaInput { certificate: read_pem(&file)? };
            session.post("client-certificates/cas", &body).await?;
            session.print_success("The CA is now trusted.", &Value::Null)
        }
        ClientCertificateCommand::Distrust { fingerprint } => {
            let all = authorities(session).await?;
            let fingerprint = find_fingerprint_by_prefix(&all, &fingerprint)?;
            let path =
                format!("client-certificates/cas?fingerprint={}", percent::encode(&fingerprint));
            session.delete(&path).await?;
            session.print_success("The CA is no longer trusted.", &Value::Null)
        }
    }
}

/// A certificate is identified by its fingerprint, so that its successor can have the same label.
async fn register(session: &CliSession, user: &str, file: &Path, label: String) -> Result<()> {
    let path = format!("users/{}/certificates", session.id("users", user).await?);
    let certificate = read_pem(file)?;
    let der = CertificateDer::from_pem_slice(certificate.as_bytes()).ok();
    let fingerprint = der.map(|der| net::fingerprint(&der));
    let all = session.get_as::<Vec<CertificateView>>(&path).await?.body;
    if let Some(known) = all.iter().find(|one| fingerprint.as_ref() == Some(&one.fingerprint)) {
        ensure!(
            known.label == label,
            "the certificate is already registered with the label {:?}; remove it first",
            known.label
        );
        session.override_changed(false);
    } else {
        session.post(&path, &CertificateInput { certificate, label }).await?;
    }
    session.print_success("The client certificate was registered.", &Value::Null)
}

async fn authorities(session: &CliSession) -> Result<Vec<TrustedCaView>> {
    Ok(session.get_as::<ClientCertificates>("client-certificates").await?.body.authorities)
}

/// Returns the fingerprint of the only CA whose subject is `text` or whose fingerprint starts with
/// it. A prefix is accepted because tables truncate fingerprints.
fn find_fingerprint_by_prefix(authorities: &[TrustedCaView], text: &str) -> Result<String> {
    let text = text.trim_end_matches('…').to_uppercase();
    ensure!(!text.is_empty(), "specify a fingerprint or a subject");
    let mut matching = authorities
        .iter()
        .filter(|ca| ca.fingerprint.starts_with(&text) || ca.subject.to_uppercase() == text);
    match (matching.next(), matching.next()) {
        (Some(ca), None) => Ok(ca.fingerprint.clone()),
        (None, _) => bail!("no trusted CA has this fingerprint or subject"),
        (Some(_), Some(_)) => {
            bail!("several CAs match this prefix: specify more of the fingerprint")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ca_is_found_by_fingerprint_prefix() {
        let all = ["AA:01", "AA:02"].map(|fingerprint| TrustedCaView {
            subject: format!("CN=Root {fingerprint}"),
            fingerprint: fingerprint.to_owned(),
            ends: 0,
        });
        assert_eq!(find_fingerprint_by_prefix(&all, "aa:01").unwrap(), "AA:01");
        assert_eq!(find_fingerprint_by_prefix(&all, "AA:0").ok(), None);
        assert_eq!(find_fingerprint_by_prefix(&all, "AA:02…").unwrap(), "AA:02");
        assert_eq!(find_fingerprint_by_prefix(&all, "cn=root aa:02").unwrap(), "AA:02");
        assert!(find_fingerprint_by_prefix(&all, "BB").is_err());
    }
}
