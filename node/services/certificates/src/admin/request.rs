//! Certificate signing requests (RFC 2986). The private key is stored as an encrypted secret, so
//! any node can complete a request, and the API never returns the key.

use std::process::Stdio;

use posthouse_api_types::{
    InvalidField, SignedCertificateInput, SigningRequestInput, SigningRequestView, TlsKeyType,
    validate,
};
use posthouse_directory::{Actor, parse_hosts};
use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, string::PrintableString};
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use zeroize::Zeroizing;

use super::{CertificateContext, check_acme_disabled, check_unexpired, install};
use crate::{
    CertificateError,
    chain::{self, ChainError},
};

/// The name of the secret that holds the [`PendingRequest`].
const REQUEST_SECRET: &str = "tls.request";
const MAX_NAMES: usize = 100;
/// The maximum length of a common name (RFC 5280 appendix A.1).
const MAX_COMMON_NAME_LEN: usize = 64;

/// A request whose certificate has not been installed yet.
#[derive(Serialize, Deserialize)]
struct PendingRequest {
    request: SigningRequestView,
    /// The private key in PEM.
    key: Zeroizing<String>,
}

fn load(context: &CertificateContext) -> Option<PendingRequest> {
    serde_json::from_slice(&context.auth.secret(REQUEST_SECRET)?).ok()
}

pub(super) fn pending(context: &CertificateContext) -> Option<SigningRequestView> {
    load(context).map(|pending| pending.request)
}

/// Fails if a request is pending, because replacing its key would make the certificate that a CA
/// issues for it useless.
fn check_none_pending(context: &CertificateContext) -> Result<(), CertificateError> {
    if load(context).is_none() { Ok(()) } else { Err(CertificateError::RequestPending) }
}

/// Creates a private key and a signing request.
pub async fn create_request(
    context: &CertificateContext,
    actor: Actor,
    input: &SigningRequestInput,
) -> Result<SigningRequestView, CertificateError> {
    let names = validate_names(&input.names)?;
    let subject = subject(input, &names)?;
    let key = generate_key(input.key_type).await?;
    let pem = sign(&names, subject, &key).map_err(CertificateError::internal)?;
    let created = context.env.clock.now().0;
    let request = SigningRequestView { names, key_type: input.key_type, created, pem };
    let pending = PendingRequest { request, key };
    let stored = serde_json::to_vec(&pending);
    let stored = Zeroizing::new(stored.map_err(CertificateError::internal)?);
    // The check comes last, because another request can be created while the key is generated.
    check_none_pending(context)?;
    context.auth.put_secret(actor, REQUEST_SECRET, &stored).await?;
    Ok(pending.request)
}

/// Installs the certificate that a CA issued for the pending request.
pub async fn complete_request(
    context: &CertificateContext,
    actor: Actor,
    input: &SignedCertificateInput,
) -> Result<(), CertificateError> {
    check_acme_disabled(context)?;
    let key = load(context).ok_or(CertificateError::NoRequest)?.key;
    let invalid = |message: &str| CertificateError::invalid("certificate", message);
    let pair = chain::read_pair(&input.certificate, &key).map_err(|error| match error {
        ChainError::KeyMismatch => {
            invalid("the certificate was not issued for the pending request")
        }
        ChainError::NoCertificate => invalid("this is neither a certificate nor a PKCS #7 bundle"),
        other => invalid(&other.to_string()),
    })?;
    check_unexpired(context, &pair, "certificate")?;
    install(context, actor.clone(), &pair).await?;
    context.auth.put_secret(actor, REQUEST_SECRET, b"").await?;
    Ok(())
}

/// Deletes the pending request and its private key.
pub async fn remove_request(
    context: &CertificateContext,
    actor: Actor,
) -> Result<(), CertificateError> {
    if load(context).is_none() {
        return Err(CertificateError::NoRequest);
    }
    // Secrets cannot be removed, so store an empty value.
    context.auth.put_secret(actor, REQUEST_SECRET, b"").await?;
    Ok(())
}

/// Returns the distinct names in lower-case A-labels. A name may start with `*.`.
fn validate_names(given: &[String]) -> Result<Vec<String>, CertificateError> {
    if !(1..=MAX_NAMES).contains(&given.len()) {
        return Err(CertificateError::invalid(
            "names",
            format!("enter 1 to {MAX_NAMES} host names"),
        ));
    }
    let mut names = Vec::new();
    for name in given {
        let name = validate::line("names", name)?;
        let (wildcard, host) =
            name.strip_prefix("*.").map_or(("", name.as_str()), |host| ("*.", host));
        let hosts = parse_hosts(host).unwrap_or_default();
        let [host] = hosts.as_slice() else {
            let message = format!("{name:?} is not a host name such as mail.example.com");
            return Err(CertificateError::invalid("names", message));
        };
        let name = format!("{wildcard}{host}");
        if !names.contains(&name) {
            names.push(name);
        }
    }
    Ok(names)
}

fn subject(
    input: &SigningRequestInput,
    names: &[String],
) -> Result<DistinguishedName, CertificateError> {
    let mut subject = DistinguishedName::new();
    let country = input.country.trim().to_ascii_uppercase();
    if !country.is_empty() {
        let is_code = country.len() == 2 && country.bytes().all(|byte| byte.is_ascii_uppercase());
        let code =
            PrintableString::try_from(country).ok().filter(|_| is_code).ok_or_else(|| {
                CertificateError::invalid(
                    "country",
                    "the country must be a two-letter code such as DE",
                )
            })?;
        subject.push(DnType::CountryName, DnValue::PrintableString(code));
    }
    for (kind, field, value) in [
        (DnType::StateOrProvinceName, "state", &input.state),
        (DnType::LocalityName, "locality", &input.locality),
        (DnType::OrganizationName, "organization", &input.organization),
    ] {
        let value = validate::line(field, value)?;
        if !value.is_empty() {
            subject.push(kind, value);
        }
    }
    if let Some(name) = names.iter().find(|name| name.len() <= MAX_COMMON_NAME_LEN) {
        subject.push(DnType::CommonName, name.as_str());
    }
    Ok(subject)
}

fn sign(names: &[String], subject: DistinguishedName, key: &str) -> Result<String, rcgen::Error> {
    let mut params = CertificateParams::new(names.to_vec())?;
    params.distinguished_name = subject;
    params.serialize_request(&rcgen::KeyPair::from_pem(key)?)?.pem()
}

/// Generates a private key in PEM.
async fn generate_key(key_type: TlsKeyType) -> Result<Zeroizing<String>, CertificateError> {
    match key_type {
        TlsKeyType::Rsa2048 => generate_rsa_key(2048).await,
        TlsKeyType::Rsa4096 => generate_rsa_key(4096).await,
        TlsKeyType::Ecdsa => crate::generate_key()
            .map(|key| Zeroizing::new(key.serialize_pem()))
            .map_err(CertificateError::internal),
    }
}

/// Runs openssl, as the node does for its own RSA key, because ring cannot generate RSA keys.
async fn generate_rsa_key(bits: u32) -> Result<Zeroizing<String>, CertificateError> {
    let mut openssl = Command::new("openssl");
    openssl.args(["genpkey", "-algorithm", "RSA", "-pkeyopt"]);
    openssl.arg(format!("rsa_keygen_bits:{bits}")).stdin(Stdio::null()).kill_on_drop(true);
    let output = openssl.output().await.map_err(|error| {
        InvalidField::new("key_type", format!("RSA keys require the openssl program: {error}"))
            .remedy("Install openssl on this node, or choose an ECDSA key.")
    })?;
    if !output.status.success() {
        return Err(CertificateError::internal(String::from_utf8_lossy(&output.stderr)));
    }
    let key = String::from_utf8(output.stdout).map(Zeroizing::new);
    key.map_err(CertificateError::internal)
}
