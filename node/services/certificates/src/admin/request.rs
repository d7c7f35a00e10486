//! Certificate signing requests (RFC 2986). The private key is stored as an encrypted secret, so
//! any node can complete a request, and the API never returns the key.

use std::{process::Stdio, sync::Arc};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    SignedCertificateInput, SigningRequestInput, SigningRequestView, TlsKeyType, TlsView,
};
use posthouse_directory::parse_hosts;
use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, string::PrintableString};
use serde::{Deserialize, Serialize};
use tokio::process::Command;
use zeroize::Zeroizing;

use super::{chain, check_acme_disabled, install, view};
use crate::{Caller, HttpContext, Input, Problem, validate};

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

fn load(context: &HttpContext) -> Option<PendingRequest> {
    serde_json::from_slice(&context.auth.secret(REQUEST_SECRET)?).ok()
}

pub(super) fn pending(context: &HttpContext) -> Option<SigningRequestView> {
    load(context).map(|pending| pending.request)
}

fn no_request() -> Problem {
    Problem::not_found("certificate signing request")
}

/// Fails if a request is pending, because replacing its key would make the certificate that a CA
/// issues for it useless.
fn check_none_pending(context: &HttpContext) -> Result<(), Problem> {
    if load(context).is_none() {
        return Ok(());
    }
    let message = "a certificate signing request is already pending";
    Err(Problem::new(StatusCode::CONFLICT, "exists", message)
        .remedy("Complete or delete that request first."))
}

/// Creates a private key and a certificate signing request (CSR). The current certificate stays in
/// use until the request is completed.
#[operation(POST "/tls/request", Full, tag = "settings")]
async fn create_tls_request(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<SigningRequestInput>,
) -> Result<Json<SigningRequestView>, Problem> {
    let names = validate_names(&input.names)?;
    let subject = subject(&input, &names)?;
    let key = generate_key(input.key_type).await?;
    let pem = sign(&names, subject, &key).map_err(|error| Problem::internal(&error.to_string()))?;
    let created = context.env.clock.now().0;
    let request = SigningRequestView { names, key_type: input.key_type, created, pem };
    let pending = PendingRequest { request, key };
    let stored = serde_json::to_vec(&pending);
    let stored = Zeroizing::new(stored.map_err(|error| Problem::internal(&error.to_string()))?);
    // The check comes last, because another request can be created while the key is generated.
    check_none_pending(&context)?;
    context.auth.put_secret(caller.actor, REQUEST_SECRET, &stored).await?;
    Ok(Json(pending.request))
}

/// Completes the pending request: installs the certificate that a CA issued for it. All nodes use
/// it within seconds.
#[operation(PUT "/tls/request/certificate", Full, tag = "settings")]
async fn complete_tls_request(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<SignedCertificateInput>,
) -> Result<Json<TlsView>, Problem> {
    check_acme_disabled(&context)?;
    let key = load(&context).ok_or_else(no_request)?.key;
    let invalid = |message: &str| Problem::invalid("certificate", message);
    let certificates = chain::read_certificates(&input.certificate)
        .map_err(|_| invalid("this is neither a certificate nor a PKCS #7 bundle"))?;
    let chain = chain::for_key(&certificates, &key)
        .ok_or_else(|| invalid("the certificate was not issued for the pending request"))?;
    install(&context, &caller, chain, key, "certificate").await?;
    context.auth.put_secret(caller.actor, REQUEST_SECRET, b"").await?;
    view(&context).map(Json)
}

/// Deletes the pending request and its private key.
#[operation(DELETE "/tls/request", Full, tag = "settings", responses((status = 204)))]
async fn remove_tls_request(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    if load(&context).is_none() {
        return Err(no_request());
    }
    // Secrets cannot be removed, so store an empty value.
    context.auth.put_secret(caller.actor, REQUEST_SECRET, b"").await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the distinct names in lower-case A-labels. A name may start with `*.`.
fn validate_names(given: &[String]) -> Result<Vec<String>, Problem> {
    if !(1..=MAX_NAMES).contains(&given.len()) {
        return Err(Problem::invalid("names", format!("enter 1 to {MAX_NAMES} host names")));
    }
    let mut names = Vec::new();
    for name in given {
        let name = validate::line("names", name)?;
        let (wildcard, host) =
            name.strip_prefix("*.").map_or(("", name.as_str()), |host| ("*.", host));
        let hosts = parse_hosts(host).unwrap_or_default();
        let [host] = hosts.as_slice() else {
            let message = format!("{name:?} is not a host name such as mail.example.com");
            return Err(Problem::invalid("names", message));
        };
        let name = format!("{wildcard}{host}");
        if !names.contains(&name) {
            names.push(name);
        }
    }
    Ok(names)
}

fn subject(input: &SigningRequestInput, names: &[String]) -> Result<DistinguishedName, Problem> {
    let mut subject = DistinguishedName::new();
    let country = input.country.trim().to_ascii_uppercase();
    if !country.is_empty() {
        let is_code = country.len() == 2 && country.bytes().all(|byte| byte.is_ascii_uppercase());
        let code =
            PrintableString::try_from(country).ok().filter(|_| is_code).ok_or_else(|| {
                Problem::invalid("country", "the country must be a two-letter code such as DE")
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
async fn generate_key(key_type: TlsKeyType) -> Result<Zeroizing<String>, Problem> {
    match key_type {
        TlsKeyType::Rsa2048 => generate_rsa_key(2048).await,
        TlsKeyType::Rsa4096 => generate_rsa_key(4096).await,
        TlsKeyType::Ecdsa => rcgen::KeyPair::generate()
            .map(|key| Zeroizing::new(key.serialize_pem()))
            .map_err(|error| Problem::internal(&error.to_string())),
    }
}

/// Runs openssl, as the node does for its own RSA key, because ring cannot generate RSA keys.
async fn generate_rsa_key(bits: u32) -> Result<Zeroizing<String>, Problem> {
    let mut openssl = Command::new("openssl");
    openssl.args(["genpkey", "-algorithm", "RSA", "-pkeyopt"]);
    openssl.arg(format!("rsa_keygen_bits:{bits}")).stdin(Stdio::null()).kill_on_drop(true);
    let output = openssl.output().await.map_err(|error| {
        Problem::invalid("key_type", format!("RSA keys require the openssl program: {error}"))
            .remedy("Install openssl on this node, or choose an ECDSA key.")
    })?;
    if !output.status.success() {
        return Err(Problem::internal(&String::from_utf8_lossy(&output.stderr)));
    }
    let key = String::from_utf8(output.stdout).map(Zeroizing::new);
    key.map_err(|error| Problem::internal(&error.to_string()))
}
