//! Orders one certificate (RFC 8555 §7).

use std::time::Duration;

use anyhow::{Result, anyhow};
use http_body_util::Empty;
use hyper::{Request, body::Bytes};
use instant_acme::{
    Account, AccountCredentials, AuthorizationStatus, ChallengeType, Error, Identifier, NewAccount,
    NewOrder, Order, OrderStatus, Problem, RetryPolicy,
};
use posthouse_http::{KeyPair, Ordering};
use rcgen::{CertificateParams, DistinguishedName};
use ring::digest;
use serde_json::Value;
use zeroize::Zeroizing;

use super::{http::Https, questions::to_hex};

/// How long the CA is polled while it validates the challenges and while it issues the certificate.
const THINKS: RetryPolicy =
    RetryPolicy::new().initial_delay(Duration::from_secs(1)).timeout(Duration::from_secs(300));

/// The desired certificate and ACME account, derived from the settings and the node names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Wish {
    pub(super) directory: String,
    pub(super) names: Vec<String>,
    pub(super) contact: String,
    pub(super) authorities: String,
}

impl Wish {
    /// Returns a string that changes whenever the configuration changes.
    pub(super) fn text(&self) -> String {
        let Self { directory, names, contact, authorities } = self;
        let authorities = digest::digest(&digest::SHA256, authorities.as_bytes());
        format!("{directory} {} {contact} {}", names.join(","), to_hex(authorities.as_ref()))
    }

    /// Returns the contact address as the `mailto:` URL that ACME requires.
    fn contact_url(&self) -> Option<String> {
        (!self.contact.is_empty()).then(|| format!("mailto:{}", self.contact))
    }
}

/// The reason why an ACME request failed.
#[derive(Debug)]
pub(super) struct Refused {
    /// The CA's error message, with advice for the administrator.
    pub(super) problem: String,
    /// The delay that the CA requested with `Retry-After`, or zero.
    pub(super) rest: Duration,
}

/// Distributes challenge responses to all nodes.
pub(super) trait Publish {
    /// Publishes each name in `state` with its key authorization digest, and returns when all nodes
    /// can respond to the challenges.
    async fn publish(&self, state: &Ordering) -> Result<()>;
}

/// Returns whether the contact address of the ACME account differs from the configured one.
pub(super) fn has_moved(wish: &Wish, state: &Ordering) -> bool {
    let has_account = state.account.is_some() && state.directory == wish.directory;
    has_account && state.contact != wish.contact
}

/// Updates the contact address of the ACME account.
pub(super) async fn move_to(wish: &Wish, state: &mut Ordering) -> Result<(), Refused> {
    let https = https(wish)?;
    let told = async {
        let account = account(wish, state, &https).await?;
        let contact = wish.contact_url();
        account.update_contacts(&contact.as_deref().into_iter().collect::<Vec<_>>()).await?;
        state.contact.clone_from(&wish.contact);
        anyhow::Ok(())
    };
    let told: Result<()> = told.await;
    told.map_err(|error| Refused { problem: words(&error), rest: https.rest() })
}

fn https(wish: &Wish) -> Result<Https, Refused> {
    Https::new(&wish.authorities)
        .map_err(|error| Refused { problem: format!("{error:#}"), rest: Duration::ZERO })
}

/// Orders a certificate. The caller must persist `state` afterwards, even after a failure.
pub(super) async fn order(
    wish: &Wish,
    state: &mut Ordering,
    publish: &impl Publish,
) -> Result<KeyPair, Refused> {
    let https = https(wish)?;
    let done = attempt(wish, state, publish, &https).await;
    done.map_err(|error| Refused { problem: words(&error), rest: https.rest() })
}

async fn attempt(
    wish: &Wish,
    state: &mut Ordering,
    publish: &impl Publish,
    https: &Https,
) -> Result<KeyPair> {
    state.terms = terms(https, &wish.directory).await?;
    let account = account(wish, state, https).await?;
    let identifiers: Vec<_> = wish.names.iter().cloned().map(Identifier::Dns).collect();
    let order = account.new_order(&NewOrder::new(&identifiers)).await;
    if let Err(Error::Api(problem)) = &order {
        state.asks_consent = kind(problem) == "userActionRequired";
        // The CA no longer knows the account, or the account accepted outdated terms. The next
        // attempt creates a new one.
        if state.asks_consent || kind(problem) == "accountDoesNotExist" {
            state.account = None;
        }
    }
    let mut order = order?;
    prove(&mut order, state, publish).await?;
    let key = rcgen::KeyPair::generate()?;
    let mut params = CertificateParams::new(wish.names.clone())?;
    params.distinguished_name = DistinguishedName::new();
    order.finalize_csr(params.serialize_request(&key)?.der()).await?;
    let certificate = order.poll_certificate(&THINKS).await?;
    let key = Zeroizing::new(key.serialize_pem());
    Ok(KeyPair { certificate, key, ordered: Some(wish.directory.clone()), ..KeyPair::default() })
}

/// Fetches the URL of the terms of service (RFC 8555 §7.1.1). Returns an empty string if there are
/// none.
async fn terms(https: &Https, directory: &str) -> Result<String> {
    let request = Request::get(directory).body(Empty::<Bytes>::new());
    let mut answer = https.ask(request.map_err(|_| anyhow!("{directory:?} is no URL"))?).await?;
    let body = answer.body.into_bytes().await.map_err(|error| anyhow!("{error}"))?;
    let read = serde_json::from_slice::<Value>(&body).ok();
    let read = read.filter(|read| answer.parts.status.is_success() && read["newOrder"].is_string());
    let read = read.ok_or_else(|| {
        anyhow!(
            "{directory} is not the directory URL of an authority (it answers {})",
            answer.parts.status
        )
    })?;
    // The URL becomes a link in the web UI, so only HTTPS is accepted.
    let terms = read["meta"]["termsOfService"].as_str().filter(|url| url.starts_with("https://"));
    Ok(terms.unwrap_or_default().to_owned())
}

/// Returns the stored ACME account, or creates a new one.
async fn account(wish: &Wish, state: &mut Ordering, https: &Https) -> Result<Account> {
    let builder = Account::builder_with_http(Box::new(https.clone()));
    let kept = state.account.as_ref().filter(|_| state.directory == wish.directory);
    let kept = kept.and_then(|kept| serde_json::from_str::<AccountCredentials>(kept).ok());
    if let Some(kept) = kept {
        return Ok(builder.from_credentials(kept).await?);
    }
    let contact = wish.contact_url();
    let contact: Vec<&str> = contact.as_deref().into_iter().collect();
    let new = NewAccount {
        contact: &contact,
        terms_of_service_agreed: true,
        only_return_existing: false,
    };
    let (account, credentials) = builder.create(&new, wish.directory.clone(), None).await?;
    state.account = Some(Zeroizing::new(serde_json::to_string(&credentials)?));
    state.directory.clone_from(&wish.directory);
    state.contact.clone_from(&wish.contact);
    state.asks_consent = false;
    Ok(account)
}

/// Proves control of each name with the tls-alpn-01 challenge.
async fn prove(order: &mut Order, state: &mut Ordering, publish: &impl Publish) -> Result<()> {
    state.questions.clear();
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status != AuthorizationStatus::Pending {
            // The CA has cached an earlier authorization.
            continue;
        }
        let name = authorization.identifier().to_string();
        let challenge = authorization.challenge(ChallengeType::TlsAlpn01);
        let challenge = challenge.ok_or_else(|| {
            anyhow!(
                "this authority does not ask port 443 (tls-alpn-01) for {name}: choose another one"
            )
        })?;
        let hash = to_hex(challenge.key_authorization().digest().as_ref());
        state.questions.push((name, hash));
    }
    if state.questions.is_empty() {
        return Ok(());
    }
    publish.publish(state).await?;
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status == AuthorizationStatus::Pending
            && let Some(mut challenge) = authorization.challenge(ChallengeType::TlsAlpn01)
        {
            challenge.set_ready().await?;
        }
    }
    match order.poll_ready(&THINKS).await {
        Ok(OrderStatus::Ready) => Ok(()),
        // The error details are in the authorization of each name, not in the order.
        Ok(_) | Err(Error::Api(_)) => Err(failed(order).await),
        Err(error) => Err(error.into()),
    }
}

/// Collects the validation errors of all authorizations.
async fn failed(order: &mut Order) -> anyhow::Error {
    let mut problems = Vec::new();
    let mut authorizations = order.authorizations();
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        let Ok(state) = authorization.refresh().await else { continue };
        let name = state.identifier().to_string();
        let said = state.challenges.iter().filter_map(|challenge| challenge.error.as_ref());
        problems.extend(said.map(|problem| format!("{name}: {}", explained(problem))));
    }
    match problems.as_slice() {
        [] => anyhow!("the authority refuses the order and does not say why"),
        problems => anyhow!("{}", problems.join("; ")),
    }
}

fn words(error: &anyhow::Error) -> String {
    match error.downcast_ref::<Error>() {
        Some(Error::Api(problem)) => explained(problem),
        _ => format!("{error:#}"),
    }
}

/// Returns the last segment of the problem type URN (RFC 8555 §6.7).
fn kind(problem: &Problem) -> &str {
    let kind = problem.r#type.as_deref().unwrap_or_default();
    kind.rsplit(':').next().unwrap_or_default()
}

/// Formats the CA's error message with advice for the administrator.
fn explained(problem: &Problem) -> String {
    let said = problem.detail.as_deref().unwrap_or("no reason given").trim_end_matches('.');
    let todo = match kind(problem) {
        "connection" | "unauthorized" | "incorrectResponse" | "tls" => {
            "Each address that the name has in the public DNS must lead to port 443 of the nodes from outside, and what stands in front has to pass TLS on as it is"
        }
        "dns" => "The name needs an address in the public DNS",
        "caa" => "The CAA record of the domain does not allow this authority",
        "rejectedIdentifier" | "unsupportedIdentifier" => {
            "Name in tls.acme.names only what this authority certifies: no internal names"
        }
        "rateLimited" => "The authority had too many orders: it is asked again when it has rested",
        "externalAccountRequired" => {
            "This authority wants an account that was made there, which is not possible here: choose another one"
        }
        "invalidContact" | "unsupportedContact" => "Look at tls.acme.contact",
        "userActionRequired" => {
            "The terms of service have changed: read them, and set tls.acme.agreed again"
        }
        _ => return format!("the authority says: {said}"),
    };
    format!("the authority says: {said}. {todo}")
}
