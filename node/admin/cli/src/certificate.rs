//! `posthouse certificate`: the TLS certificate that all nodes present to clients.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::Subcommand;
use hyper::Method;
use posthouse_api_types::{TlsInput, TlsView};
use serde_json::Value;

use super::CliSession;

#[derive(Debug, Subcommand)]
pub enum CertificateCommand {
    /// Show the certificate that clients see, and the host names that it does not cover.
    Show,
    /// Install a certificate on all nodes.
    #[command(after_help = "\
Example:
  posthouse certificate set fullchain.pem privkey.pem

The certificate should cover every node and every name in the setting tls.names; a wildcard is accepted. Repeat the command after each renewal.

To obtain and renew certificates automatically (ACME):
  posthouse setting set tls.acme.agreed true")]
    Set {
        /// The certificate and its intermediate certificates, in PEM format.
        certificate: PathBuf,
        /// The unencrypted private key, in PEM format.
        key: PathBuf,
        /// A second certificate and its key, for clients that support only the other key type. One
        /// certificate must be RSA and the other ECDSA.
        #[arg(long, num_args = 2, value_names = ["CERTIFICATE", "KEY"])]
        second: Option<Vec<PathBuf>>,
    },
    /// Revert to certificates issued by the built-in CA.
    Reset,
    /// Print the certificate of the built-in CA, for clients to trust.
    #[command(after_help = "Example:\n  posthouse certificate ca > posthouse-ca.pem")]
    #[command(name = "ca", alias = "authority")]
    Authority,
}

pub(super) async fn certificate(session: &CliSession, command: CertificateCommand) -> Result<()> {
    match command {
        CertificateCommand::Show => session.print_object(&session.get("tls").await?),
        CertificateCommand::Set { certificate, key, second } => {
            let mut input = TlsInput {
                certificate: read_file(&certificate)?,
                key: read_file(&key)?.into(),
                second_certificate: None,
                second_key: None,
            };
            if let Some([certificate, key]) = second.as_deref() {
                input.second_certificate = Some(read_file(certificate)?);
                input.second_key = Some(read_file(key)?.into());
            }
            let response = session.put_as::<TlsView>("tls", &input).await?;
            let warning = match response.missing.as_slice() {
                [] => String::new(),
                names => format!(
                    " It does not cover {}, so clients that use these names show a warning.",
                    names.join(", ")
                ),
            };
            session.print_success(
                &format!("All nodes will use the certificate within seconds.{warning}"),
                &response.json,
            )
        }
        CertificateCommand::Reset => {
            session.delete("tls").await?;
            session.print_success(
                "The nodes now use certificates issued by the built-in CA.",
                &Value::Null,
            )
        }
        CertificateCommand::Authority => {
            let pem = session.client.send(Method::GET, "tls/authority", "", Vec::new());
            say!("{}", String::from_utf8_lossy(&pem.await?).trim_end());
            Ok(())
        }
    }
}

fn read_file(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}
