//! The certificate that clients of all nodes see.

mod ending;
mod kept;
mod names;

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, header},
    response::IntoResponse,
};
use posthouse_auth::{Misfit, Presented, ServerTls, key_kind};
use posthouse_directory::{NodeInfo, hosts, key};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zeroize::Zeroizing;

pub use ending::Ending;
pub use kept::{CERTIFICATE_ORDERS, CLIENT_AUTHORITY, CLIENT_CERTIFICATE, KeyPair, Ordering};
pub use names::OrderedNames;

use super::status::StatusProblem;
use crate::{Caller, Context, Input, Problem};

/// The certificate that clients see.
#[derive(Serialize, ToSchema)]
pub(crate) struct TlsView {
    /// Whether an administrator gave one for all nodes; otherwise each node has one of the domain's own authority.
    given: bool,
    /// Whether it was ordered from an authority by itself.
    ordered: bool,
    /// That it ends soon, in words; missing while there is time.
    warning: Option<String>,
    /// Names that it is good for; of own ones those that all nodes have.
    names: Vec<String>,
    /// Hosts of nodes, and further names from the settings, that it is not good for: clients that ask for them are warned.
    missing: Vec<String>,
    /// Who certifies it.
    issuer: String,
    /// Last day, in milliseconds since the Unix epoch; missing for own ones, which renew themselves.
    ends: Option<u64>,
    /// SHA-256 of the given certificate, or of the own authority.
    fingerprint: String,
    /// Kinds of keys that the node that answers has certificates for, the most wanted first: each client is shown the first that it
    /// can use.
    kinds: Vec<String>,
    /// Clients that could not connect to the node that answers in the last days, the newest first.
    misfits: Vec<MisfitView>,
    /// Orders of certificates.
    orders: OrdersView,
}

/// A client that could not connect.
#[derive(Serialize, ToSchema)]
pub(crate) struct MisfitView {
    /// Where it came from.
    address: String,
    /// When it tried last, in milliseconds since the Unix epoch.
    at: u64,
    /// What was in the way.
    reason: String,
}

impl MisfitView {
    fn of(misfit: Misfit, now: u64) -> Self {
        let age = u64::try_from(misfit.age.as_millis()).unwrap_or(u64::MAX);
        Self {
            address: misfit.address.to_string(),
            at: now.saturating_sub(age),
            reason: misfit.obstacle.words().to_owned(),
        }
    }
}

/// How ordering certificates goes (ACME, RFC 8555).
#[derive(Serialize, ToSchema)]
pub(crate) struct OrdersView {
    /// Whether certificates are ordered: an administrator has agreed to the terms of the authority.
    agreed: bool,
    /// Directory URL of the authority.
    directory: String,
    /// Names of nodes that no public authority certifies, and that are not ordered therefore.
    left_out: Vec<String>,
    /// Where its terms of service can be read; empty until it was asked.
    terms: String,
    /// Why the last attempt failed; empty if it did not.
    problem: String,
    /// When it is tried again after a failure, in milliseconds since the Unix epoch.
    next: Option<u64>,
}

/// A certificate for all nodes.
#[derive(Deserialize, ToSchema)]
pub(crate) struct TlsInput {
    /// The certificate and those between it and its authority, in PEM.
    certificate: String,
    /// Its private key, in PEM, without a password.
    #[schema(value_type = String)]
    key: Zeroizing<String>,
    /// A second certificate with its chain, for clients that cannot use the key of the first one: one has an RSA key, the other one an
    /// ECDSA key. Without it the node makes one itself, by the domain's own authority.
    second_certificate: Option<String>,
    /// Its private key, in PEM, without a password.
    #[schema(value_type = Option<String>)]
    second_key: Option<Zeroizing<String>>,
}

/// What clients see.
#[utoipa::path(get, path = "/tls", tag = "settings", responses((status = 200, body = TlsView)))]
pub(crate) async fn get_tls(State(context): State<Arc<Context>>) -> Result<Json<TlsView>, Problem> {
    view(&context).map(Json)
}

/// Takes a certificate into use on all nodes, within seconds.
#[utoipa::path(put, path = "/tls", tag = "settings", request_body = TlsInput,
    responses((status = 200, body = TlsView)))]
pub(crate) async fn put_tls(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<TlsInput>,
) -> Result<Json<TlsView>, Problem> {
    not_ordered(&context)?;
    let now = (context.env.clock.now().0 / 1000) as i64;
    let mut given = pair(input.certificate, input.key, ["certificate", "key"], now)?;
    given.second = match (input.second_certificate, input.second_key) {
        (None, None) => None,
        (certificate, key) => {
            let fields = ["second_certificate", "second_key"];
            let second =
                pair(certificate.unwrap_or_default(), key.unwrap_or_default(), fields, now)?;
            let kinds = [&given, &second].map(|pair| key_kind(pair.key.as_bytes()).ok());
            if kinds[0] == kinds[1] {
                return Err(Problem::invalid(
                    "second_key",
                    "both keys are of the same kind: one has to be RSA, the other one ECDSA",
                ));
            }
            Some(Box::new(second))
        }
    };
    let auth = &context.auth;
    auth.put_secret(caller.actor, CLIENT_CERTIFICATE, &given.to_bytes()).await?;
    view(&context).map(Json)
}

/// Goes back to certificates of the domain's own authority.
#[utoipa::path(delete, path = "/tls", tag = "settings", responses((status = 200, body = TlsView)))]
pub(crate) async fn remove_tls(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<Json<TlsView>, Problem> {
    not_ordered(&context)?;
    // a secret is replaced, never removed
    context.auth.put_secret(caller.actor, CLIENT_CERTIFICATE, b"").await?;
    view(&context).map(Json)
}

/// A certificate and its key that can be used now.
fn pair(
    certificate: String,
    key: Zeroizing<String>,
    [of_certificate, of_key]: [&str; 2],
    now: i64,
) -> Result<KeyPair, Problem> {
    let found = Presented::read(certificate.as_bytes())
        .map_err(|error| Problem::invalid(of_certificate, error.to_string()))?;
    if found.valid.1 < now {
        return Err(Problem::invalid(of_certificate, "this certificate has ended"));
    }
    ServerTls::new(certificate.as_bytes(), key.as_bytes())
        .map_err(|error| Problem::invalid(of_key, error.to_string()))?;
    Ok(KeyPair { certificate, key, ..KeyPair::default() })
}

/// What is ordered would take the place of what is given soon.
fn not_ordered(context: &Context) -> Result<(), Problem> {
    if !context.directory.flag(key::ACME) {
        return Ok(());
    }
    let message = "certificates are ordered from an authority at present";
    let remedy = format!("Set {} to false first.", key::ACME);
    Err(Problem::new(StatusCode::CONFLICT, "ordered", message).remedy(remedy))
}

/// The domain's own authority, for clients to trust.
#[utoipa::path(get, path = "/tls/authority", tag = "settings",
    responses((status = 200, content_type = "application/x-pem-file", body = String)))]
pub(crate) async fn get_tls_authority(
    State(context): State<Arc<Context>>,
) -> Result<impl IntoResponse, Problem> {
    let authority = secret(&context, CLIENT_AUTHORITY);
    let authority = authority.ok_or_else(|| Problem::not_found("authority"))?;
    let disposition = "attachment; filename=\"posthouse-ca.pem\"";
    let headers = [
        (header::CONTENT_TYPE, "application/x-pem-file"),
        (header::CONTENT_DISPOSITION, disposition),
    ];
    Ok((headers, authority.certificate))
}

/// The domain's own authority, where it is what clients have to trust.
pub(super) fn authority(context: &Context) -> Option<CertificateDer<'static>> {
    if secret(context, CLIENT_CERTIFICATE).is_some() {
        return None;
    }
    let authority = secret(context, CLIENT_AUTHORITY)?;
    CertificateDer::from_pem_slice(authority.certificate.as_bytes()).ok()
}

fn secret(context: &Context, name: &str) -> Option<KeyPair> {
    context.auth.secret(name).and_then(|bytes| KeyPair::from_bytes(&bytes).ok())
}

fn view(context: &Context) -> Result<TlsView, Problem> {
    let further = hosts(&context.directory.text(key::TLS_NAMES)).unwrap_or_default();
    let now = context.env.clock.now().0;
    let kinds = context.tls.kinds().into_iter().map(str::to_owned).collect();
    let misfits = context.tls.misfits().into_iter();
    let misfits = misfits.map(|misfit| MisfitView::of(misfit, now)).collect();
    let orders = orders_view(context);
    let warning = ending(context).map(|ending| ending.message);
    let read = |pair: &KeyPair| {
        Presented::read(pair.certificate.as_bytes())
            .map_err(|error| Problem::internal(&error.to_string()))
    };
    if let Some(given) = secret(context, CLIENT_CERTIFICATE) {
        let found = read(&given)?;
        let nodes = context.directory.nodes().into_iter().filter(NodeInfo::is_member);
        let wanted = nodes.map(|node| node.host).chain(further);
        return Ok(TlsView {
            given: true,
            ordered: given.ordered.is_some(),
            warning,
            missing: wanted.filter(|name| !found.is_for(name)).collect(),
            names: found.names,
            issuer: found.issuer,
            ends: u64::try_from(found.valid.1).ok().map(|seconds| seconds * 1000),
            fingerprint: found.fingerprint,
            kinds,
            misfits,
            orders,
        });
    }
    let authority = secret(context, CLIENT_AUTHORITY).as_ref().map(read).transpose()?;
    Ok(TlsView {
        given: false,
        ordered: false,
        warning,
        names: further,
        missing: Vec::new(),
        issuer: authority.as_ref().map(|found| found.issuer.clone()).unwrap_or_default(),
        ends: None,
        fingerprint: authority.map(|found| found.fingerprint).unwrap_or_default(),
        kinds,
        misfits,
        orders,
    })
}

fn orders_view(context: &Context) -> OrdersView {
    let found = orders(context);
    let agreed = found.is_some();
    let found = found.unwrap_or_default();
    let left_out = if agreed { OrderedNames::of(&context.directory).left_out } else { Vec::new() };
    OrdersView {
        agreed,
        left_out,
        directory: context.directory.text(key::ACME_DIRECTORY),
        terms: found.terms,
        next: (found.failures > 0 && !found.asks_consent).then_some(found.next),
        problem: found.problem,
    }
}

/// How ordering goes; `None` where nothing is ordered.
fn orders(context: &Context) -> Option<Ordering> {
    if !context.directory.flag(key::ACME) {
        return None;
    }
    let kept = context.auth.secret(CERTIFICATE_ORDERS);
    let kept = kept.map(|bytes| Ordering::from_bytes(&bytes)).unwrap_or_default();
    if OrderedNames::of(&context.directory).names.is_empty() {
        let problem = format!(
            "no node has a name that a public authority certifies: put one that is in the public DNS into {} or {}",
            key::TLS_NAMES,
            key::ACME_NAMES
        );
        return Some(Ordering { problem, failures: 0, ..kept });
    }
    Some(kept)
}

/// What to say of the certificate that this node shows, if it ends soon.
fn ending(context: &Context) -> Option<Ending> {
    let now = (context.env.clock.now().0 / 1000) as i64;
    Ending::of(&context.tls.presented()?, &context.directory, &context.auth, now)
}

/// An administrator has agreed to the terms, maybe once more: what was in the way is tried again at once.
pub(super) async fn agreed(context: &Context, caller: &Caller) -> Result<(), Problem> {
    let Some(kept) = context.auth.secret(CERTIFICATE_ORDERS) else { return Ok(()) };
    let again =
        Ordering { wish: String::new(), asks_consent: false, ..Ordering::from_bytes(&kept) };
    let actor = caller.actor.clone();
    Ok(context.auth.put_secret(actor, CERTIFICATE_ORDERS, &again.to_bytes()).await?)
}

/// What administrators have to see of certificates before clients do.
pub(super) fn problems(context: &Context) -> Vec<StatusProblem> {
    let mut problems = Vec::new();
    if let Some(Ending { grave, message, remedy, .. }) = ending(context) {
        problems.push(StatusProblem { grave, message, remedy });
    }
    if let Some(orders) = orders(context).filter(|orders| !orders.problem.is_empty()) {
        problems.push(StatusProblem {
            grave: false,
            message: format!("no certificate could be ordered: {}", orders.problem),
            remedy: match orders.failures > 0 && !orders.asks_consent {
                true => "It is tried again by itself. The page Certificate says when.",
                false => "It is tried again when that is done.",
            }
            .to_owned(),
        });
    }
    problems
}
