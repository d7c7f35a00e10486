//! Administration of the TLS certificate that all nodes present to clients.

mod coverage;
mod import;
mod pkcs12;
mod request;
mod validity;

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{
    AcmeOrdersView, HandshakeFailureView, PresentedCertificate, TlsInput, TlsView,
};
use posthouse_auth::{Authenticator, CertificateInfo, HandshakeFailure, ServerTls, key_type};
use posthouse_cluster::Environment;
use posthouse_directory::{Actor, Change, Directory, Writes, key, note_write};
use rustls_pki_types::{CertificateDer, pem::PemObject};

use crate::{
    ACME_STATE_SECRET, AcmeNames, AcmeState, CertificateError, ExpiryWarning, INTERNAL_CA_SECRET,
    KeyPair, SERVER_CERTIFICATE_SECRET,
    chain::{self, ChainError},
};

pub use import::install_pkcs12;
pub use request::{complete_request, create_request, remove_request};

/// The state of the node on which certificates are administered.
pub struct CertificateContext {
    pub directory: Directory,
    pub auth: Authenticator,
    /// The certificates of this node's listeners.
    pub tls: ServerTls,
    pub env: Environment,
    /// The host name of this node.
    pub host: String,
}

fn handshake_failure_view(failure: HandshakeFailure, now: u64) -> HandshakeFailureView {
    let age = u64::try_from(failure.age.as_millis()).unwrap_or(u64::MAX);
    HandshakeFailureView {
        address: failure.address.to_string(),
        at: now.saturating_sub(age),
        reason: failure.cause.description().to_owned(),
    }
}

/// Installs one or two certificates for all nodes.
pub async fn install_pem(
    context: &CertificateContext,
    actor: Actor,
    input: TlsInput,
) -> Result<(), CertificateError> {
    check_acme_disabled(context)?;
    let mut given = read_pem(context, &input.certificate, &input.key, ["certificate", "key"])?;
    given.second = match (input.second_certificate, input.second_key) {
        (None, None) => None,
        (certificate, key) => {
            let fields = ["second_certificate", "second_key"];
            let (certificate, key) = (certificate.unwrap_or_default(), key.unwrap_or_default());
            let second = read_pem(context, &certificate, &key, fields)?;
            let kinds = [&given, &second].map(|pair| key_type(pair.key.as_bytes()).ok());
            if kinds[0] == kinds[1] {
                return Err(CertificateError::invalid(
                    "second_key",
                    "both keys have the same type: one must be RSA and the other ECDSA",
                ));
            }
            Some(Box::new(second))
        }
    };
    install(context, actor, &given).await
}

/// Removes the installed certificate, if any. All nodes issue new ones from the internal CA.
pub async fn reset(context: &CertificateContext, actor: Actor) -> Result<(), CertificateError> {
    check_acme_disabled(context)?;
    // Secrets cannot be removed, so store an empty value.
    let text = "reverted the TLS certificate to the built-in CA".to_owned();
    store(context, actor, b"", text).await
}

/// Returns the installed certificates and their private keys, once the audit entry is stored.
pub async fn export(
    context: &CertificateContext,
    actor: Actor,
) -> Result<TlsInput, CertificateError> {
    let pair = secret(context, SERVER_CERTIFICATE_SECRET).ok_or(CertificateError::NotInstalled)?;
    let info = leaf_info(&pair)?;
    let text = format!("exported the TLS certificate {} with its private key", info.fingerprint);
    context.directory.change(actor, Change::Audit(text)).await?;
    let (second_certificate, second_key) =
        pair.second.map(|second| (second.certificate, second.key)).unzip();
    Ok(TlsInput { certificate: pair.certificate, key: pair.key, second_certificate, second_key })
}

/// Parses arbitrary bytes as a PFX file and as a certificate or PKCS #7 bundle, for fuzzing.
#[doc(hidden)]
pub fn fuzz_certificate_file(bytes: &[u8]) {
    let _ = pkcs12::read(bytes, "");
    let _ = chain::read_certificates(&chain::to_pem("CERTIFICATE", bytes));
}

/// Reads an uploaded pair. Errors refer to the request field at fault.
fn read_pem(
    context: &CertificateContext,
    certificate: &str,
    key: &str,
    [certificate_field, key_field]: [&str; 2],
) -> Result<KeyPair, CertificateError> {
    let pair = chain::read_pair(certificate, key).map_err(|error| {
        let field = if error == ChainError::NoCertificate { certificate_field } else { key_field };
        CertificateError::invalid(field, error.to_string())
    })?;
    check_unexpired(context, &pair, certificate_field)?;
    Ok(pair)
}

fn leaf_info(pair: &KeyPair) -> Result<CertificateInfo, CertificateError> {
    CertificateInfo::from_pem(pair.certificate.as_bytes()).map_err(CertificateError::internal)
}

fn check_unexpired(
    context: &CertificateContext,
    pair: &KeyPair,
    field: &str,
) -> Result<(), CertificateError> {
    if leaf_info(pair)?.validity.1 < context.env.clock.now().seconds() as i64 {
        return Err(CertificateError::invalid(field, "the certificate has expired"));
    }
    Ok(())
}

/// Installs a pair for all nodes.
async fn install(
    context: &CertificateContext,
    actor: Actor,
    pair: &KeyPair,
) -> Result<(), CertificateError> {
    let info = leaf_info(pair)?;
    let bytes = pair.to_bytes();
    // An outdated replica must not decide that a certificate is installed already.
    let is_installed = || context.auth.secret(SERVER_CERTIFICATE_SECRET).as_ref() == Some(&bytes);
    if is_installed() && context.directory.catch_up().await.is_ok() && is_installed() {
        note_write(Writes::Unchanged);
        return Ok(());
    }
    let text = format!(
        "installed the TLS certificate {} for {}, issued by {} and valid until {}",
        info.fingerprint,
        info.names.join(", "),
        info.issuer,
        validity::date(info.validity.1)
    );
    store(context, actor, &bytes, text).await
}

/// Replaces the certificate for all nodes, together with an audit entry that describes the change.
async fn store(
    context: &CertificateContext,
    actor: Actor,
    stored: &[u8],
    description: String,
) -> Result<(), CertificateError> {
    let ciphertext = context.auth.seal(SERVER_CERTIFICATE_SECRET, stored);
    let put = Change::PutSecret { name: SERVER_CERTIFICATE_SECRET.to_owned(), ciphertext };
    context.directory.change(actor, Change::All(vec![put, Change::Audit(description)])).await?;
    Ok(())
}

/// Fails while ACME is enabled, because an ordered certificate would soon replace an installed one.
fn check_acme_disabled(context: &CertificateContext) -> Result<(), CertificateError> {
    if context.directory.flag(key::ACME) { Err(CertificateError::AcmeEnabled) } else { Ok(()) }
}

/// Returns the certificate of the internal CA in PEM.
pub fn internal_ca_pem(context: &CertificateContext) -> Option<String> {
    secret(context, INTERNAL_CA_SECRET).map(|ca| ca.certificate)
}

/// Returns the certificate of the internal CA if clients have to trust it.
pub fn internal_ca(context: &CertificateContext) -> Option<CertificateDer<'static>> {
    if secret(context, SERVER_CERTIFICATE_SECRET).is_some() {
        return None;
    }
    internal_ca_der(context)
}

/// Returns the certificate of the internal CA in DER.
pub fn internal_ca_der(context: &CertificateContext) -> Option<CertificateDer<'static>> {
    let ca = secret(context, INTERNAL_CA_SECRET)?;
    CertificateDer::from_pem_slice(ca.certificate.as_bytes()).ok()
}

fn secret(context: &CertificateContext, name: &str) -> Option<KeyPair> {
    context.auth.secret(name).and_then(|bytes| KeyPair::from_bytes(&bytes).ok())
}

/// Describes the certificates, the ACME orders and the pending signing request.
pub fn view(context: &CertificateContext) -> Result<TlsView, CertificateError> {
    let now = context.env.clock.now().0;
    let kinds = context.tls.key_types().into_iter().map(str::to_owned).collect();
    let handshake_failures = context.tls.handshake_failures().into_iter();
    let handshake_failures =
        handshake_failures.map(|failure| handshake_failure_view(failure, now)).collect();
    let orders = orders_view(context);
    let request = request::pending(context);
    let presented = context.tls.certificate_info().map(|found| PresentedCertificate {
        node: context.host.clone(),
        names: found.names,
        ends: u64::try_from(found.validity.1).unwrap_or_default() * 1000,
    });
    if let Some(given) = secret(context, SERVER_CERTIFICATE_SECRET) {
        let found = leaf_info(&given)?;
        // Just after an installation, the listeners still present the previous certificate.
        let expiry = expiry_of(context, &found);
        return Ok(TlsView {
            given: true,
            ordered: given.ordered.is_some(),
            warning: expiry
                .map(|expiry| expiry.message)
                .or_else(|| coverage::incomplete_chain(context)),
            missing: coverage::missing_names(context, &found),
            names: found.names,
            issuer: found.issuer,
            ends: u64::try_from(found.validity.1).ok().map(|seconds| seconds * 1000),
            fingerprint: found.fingerprint,
            kinds,
            handshake_failures,
            orders,
            presented,
            request,
        });
    }
    let ca = secret(context, INTERNAL_CA_SECRET).as_ref().map(leaf_info).transpose()?;
    Ok(TlsView {
        given: false,
        ordered: false,
        warning: expiry_warning(context).map(|expiry| expiry.message),
        names: context.directory.shared_certificate_names(),
        missing: Vec::new(),
        issuer: ca.as_ref().map(|found| found.issuer.clone()).unwrap_or_default(),
        ends: None,
        fingerprint: ca.map(|found| found.fingerprint).unwrap_or_default(),
        kinds,
        handshake_failures,
        orders,
        presented,
        request,
    })
}

fn orders_view(context: &CertificateContext) -> AcmeOrdersView {
    let found = orders(context);
    let agreed = found.is_some();
    let found = found.unwrap_or_default();
    let left_out =
        if agreed { AcmeNames::from_settings(&context.directory).omitted } else { Vec::new() };
    AcmeOrdersView {
        agreed,
        left_out,
        directory: context.directory.text(key::ACME_DIRECTORY),
        terms: found.terms,
        next: (found.failures > 0 && !found.asks_consent).then_some(found.next),
        problem: found.problem,
    }
}

/// Returns the ACME state, or `None` if ACME is disabled.
fn orders(context: &CertificateContext) -> Option<AcmeState> {
    if !context.directory.flag(key::ACME) {
        return None;
    }
    let stored = context.auth.secret(ACME_STATE_SECRET);
    let stored = stored.map(|bytes| AcmeState::from_bytes(&bytes)).unwrap_or_default();
    if AcmeNames::from_settings(&context.directory).names.is_empty() {
        let problem = format!(
            "no node has a host name that a public CA can certify: add a name from the public \
             DNS to {} or {}",
            key::TLS_NAMES,
            key::ACME_NAMES
        );
        return Some(AcmeState { problem, failures: 0, ..stored });
    }
    Some(stored)
}

/// Returns a warning if the certificate that this node presents expires soon.
fn expiry_warning(context: &CertificateContext) -> Option<ExpiryWarning> {
    expiry_of(context, &context.tls.certificate_info()?)
}

fn expiry_of(context: &CertificateContext, info: &CertificateInfo) -> Option<ExpiryWarning> {
    let now = context.env.clock.now().seconds() as i64;
    ExpiryWarning::for_certificate(info, &context.directory, &context.auth, now)
}

/// Records that an administrator has accepted the ACME CA's terms of service, so that an order that
/// was waiting for consent is retried immediately.
pub async fn record_acme_consent(
    context: &CertificateContext,
    actor: Actor,
) -> Result<(), CertificateError> {
    let Some(stored) = context.auth.secret(ACME_STATE_SECRET) else { return Ok(()) };
    let reset = AcmeState {
        last_request: String::new(),
        asks_consent: false,
        ..AcmeState::from_bytes(&stored)
    };
    Ok(context.auth.put_secret(actor, ACME_STATE_SECRET, &reset.to_bytes()).await?)
}

/// Returns the certificate problems that administrators should see before clients are affected.
pub fn findings(context: &CertificateContext) -> Vec<Finding> {
    let mut all = Vec::from_iter(expiry_warning(context).map(ExpiryWarning::into_finding));
    all.extend(validity::not_yet_valid(context));
    all.extend(validity::ca_expiry(context));
    all.extend(coverage::uncovered_names(context));
    if let Some(orders) = orders(context).filter(|orders| !orders.problem.is_empty()) {
        let remedy = match orders.failures > 0 && !orders.asks_consent {
            true => {
                "The order is retried automatically. System › TLS certificate shows the time of \
                 the next attempt."
            }
            false => "The order is retried when this is resolved.",
        };
        let message = format!("the ACME certificate order failed: {}", orders.problem);
        all.push(Finding::new(kind::ACME_FAILED, "", message, remedy));
    }
    all
}
