//! Responds to tls-alpn-01 and http-01 challenges. The CA may connect to any node, so every node
//! holds the responses.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use data_encoding::HEXLOWER_PERMISSIVE;
use posthouse_auth::{Authenticator, ServerTls};
use posthouse_jobs::{Job, NodeState};
use rcgen::{CertificateParams, CustomExtension};

use crate::{ACME_STATE_SECRET, AcmeState};

/// The interval at which the directory is checked for new challenges.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps this node's challenge responses in sync with the directory until the future is dropped.
pub(crate) async fn run(parts: NodeState, tls: ServerTls) {
    let mut seen: Option<Arc<Vec<u8>>> = None;
    let mut installed = Vec::new();
    let mut job = Job::every(POLL_INTERVAL, &parts.env).start_immediately();
    while job.next_run().await {
        let sealed = parts.directory.secret(ACME_STATE_SECRET);
        if sealed != seen {
            seen = sealed;
            let orders = parts.auth.secret(ACME_STATE_SECRET);
            let orders = orders.map(|bytes| AcmeState::from_bytes(&bytes)).unwrap_or_default();
            if orders.challenges != installed {
                if let Err(error) = install_challenges(&tls, &orders.challenges) {
                    tracing::error!(target: "error",
                        "cannot respond to an ACME challenge: {error:#}");
                }
                installed = orders.challenges;
            }
        }
    }
}

/// Returns the response to the http-01 challenge `token`, from this node's copy of the directory.
pub fn http_challenge_response(auth: &Authenticator, token: &str) -> Option<String> {
    let state = AcmeState::from_bytes(&auth.secret(ACME_STATE_SECRET)?);
    let found = state.http_challenges.into_iter().find(|(pending, _)| pending == token);
    found.map(|(_, response)| response)
}

fn install_challenges(tls: &ServerTls, challenges: &[(String, String)]) -> Result<()> {
    let certificates = challenges.iter().map(|(name, hash)| challenge_certificate(name, hash));
    Ok(tls.set_acme_challenges(certificates.collect::<Result<_>>()?)?)
}

/// Creates the self-signed certificate for `name` that contains the key authorization digest
/// (RFC 8737 §3).
fn challenge_certificate(name: &str, hash: &str) -> Result<(String, Vec<u8>, Vec<u8>)> {
    let hash = HEXLOWER_PERMISSIVE.decode(hash.as_bytes()).context("the hash is damaged")?;
    ensure!(hash.len() == 32, "the hash is not a SHA-256 hash");
    let mut params = CertificateParams::new(vec![name.to_owned()])?;
    params.custom_extensions = vec![CustomExtension::new_acme_identifier(&hash)];
    let key = crate::generate_key()?;
    let certificate = params.self_signed(&key)?;
    Ok((name.to_owned(), certificate.der().to_vec(), key.serialize_der()))
}
