//! Required TLS for partner domains.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{TlsPolicyInput, TlsPolicyLevel, TlsPolicyView};
use posthouse_directory::{Change, name};
use posthouse_mta::PartnerTls;
use posthouse_net::tls;

use super::relay::apply_audited;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

fn view(domain: String, stored: Option<PartnerTls>) -> TlsPolicyView {
    let policy = stored.map(|PartnerTls { verify, ca, subdomains, inbound }| {
        let level = if verify { TlsPolicyLevel::Verify } else { TlsPolicyLevel::Encrypt };
        TlsPolicyInput { level, ca, subdomains, inbound }
    });
    TlsPolicyView { domain, policy }
}

fn parse_domain(text: &str) -> Result<String, Problem> {
    name::domain(text.trim()).ok_or_else(|| {
        let text = format!("{text:?} is not a valid domain name, such as example.com");
        Problem::invalid("domain", text)
    })
}

fn validate_policy(input: TlsPolicyInput) -> Result<PartnerTls, Problem> {
    let TlsPolicyInput { level, ca, subdomains, inbound } = input;
    let verify = level == TlsPolicyLevel::Verify;
    let ca = ca.trim().to_owned();
    if !ca.is_empty() {
        if !verify {
            return Err(Problem::invalid("ca", "only the level verify uses CA certificates"));
        }
        if !ca.contains("-----BEGIN CERTIFICATE-----") {
            return Err(Problem::invalid("ca", "the text contains no certificate in PEM format"));
        }
        tls::verifying(&ca).map_err(|error| Problem::invalid("ca", error))?;
    }
    Ok(PartnerTls { verify, ca, subdomains, inbound })
}

/// Lists the partner domains for which TLS is required.
#[operation(GET "/tls-policies", Read, tag = "mail")]
async fn list_tls_policies(State(context): State<Arc<HttpContext>>) -> Json<Vec<TlsPolicyView>> {
    let stored = context.directory.scan::<PartnerTls>(&[]).into_iter();
    Json(stored.map(|(domain, policy)| view(domain, policy.ok())).collect())
}

/// Requires TLS for a partner domain.
#[operation(PUT "/tls-policies/{domain}", Full, tag = "mail")]
async fn put_tls_policy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(domain): PathParams<String>,
    Input(input): Input<TlsPolicyInput>,
) -> Result<Json<TlsPolicyView>, Problem> {
    let domain = parse_domain(&domain)?;
    let policy = validate_policy(input)?;
    let level = if policy.verify { "verify" } else { "encrypt" };
    let text = format!("set the TLS policy for {domain} to {level}");
    apply_audited(&context, caller, Change::put(domain.clone(), &policy), text).await?;
    Ok(Json(view(domain, Some(policy))))
}

/// Removes the TLS policy of a partner domain.
#[operation(DELETE "/tls-policies/{domain}", Full, tag = "mail", responses((status = 204)))]
async fn remove_tls_policy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(domain): PathParams<String>,
) -> Result<StatusCode, Problem> {
    let domain = parse_domain(&domain)?;
    if !context.directory.contains::<PartnerTls>(domain.clone()) {
        return Err(Problem::not_found("TLS policy"));
    }
    let text = format!("removed the TLS policy for {domain}");
    apply_audited(&context, caller, Change::remove::<PartnerTls>(domain), text).await?;
    Ok(StatusCode::NO_CONTENT)
}
