//! Orders one certificate (RFC 8555 §7).

use std::{fmt, time::Duration};

use anyhow::{Result, anyhow};
use data_encoding::HEXLOWER;
use http_body_util::Empty;
use hyper::{Request, body::Bytes};
use instant_acme::{
    Account, AccountCredentials, AuthorizationStatus, ChallengeType, Error, Identifier, NewAccount,
    NewOrder, Order, OrderStatus, Problem, RetryPolicy,
};
use rcgen::{CertificateParams, DistinguishedName};
use ring::digest;
use serde_json::Value;
use zeroize::Zeroizing;

use super::{http::AcmeHttpClient, renewal::certificate_id};
use crate::{AcmeState, KeyPair};

/// How long the CA is polled while it validates the challenges and while it issues the certificate.
const POLL_POLICY: RetryPolicy =
    RetryPolicy::new().initial_delay(Duration::from_secs(1)).timeout(Duration::from_secs(300));

/// The desired certificate and ACME account, derived from the settings and the node names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AcmeConfig {
    pub(super) directory: String,
    pub(super) names: Vec<String>,
    pub(super) contact: String,
    pub(super) ca_pem: String,
    pub(super) challenge: ChallengeType,
}

impl AcmeConfig {
    /// Returns a string that changes whenever the configuration changes.
    pub(super) fn fingerprint(&self) -> String {
        let Self { directory, names, contact, ca_pem, challenge } = self;
        let ca_pem = digest::digest(&digest::SHA256, ca_pem.as_bytes());
        // The default adds nothing, so that nodes of earlier releases compute the same string.
        let suffix = if *challenge == ChallengeType::Http01 { " http-01" } else { "" };
        format!(
            "{directory} {} {contact} {}{suffix}",
            names.join(","),
            HEXLOWER.encode(ca_pem.as_ref())
        )
    }

    /// Returns the contact address as the `mailto:` URL that ACME requires.
    fn contact_url(&self) -> Option<String> {
        (!self.contact.is_empty()).then(|| format!("mailto:{}", self.contact))
    }
}

/// The reason why an ACME request failed.
#[derive(Debug, Default)]
pub(super) struct AcmeError {
    /// The CA's error message, with advice for the administrator.
    pub(super) problem: String,
    /// The delay that the CA requested with `Retry-After`, or zero.
    pub(super) retry_after: Duration,
    /// The names that the CA rejected or could not validate.
    pub(super) failed_names: Vec<String>,
}

impl AcmeError {
    fn new(error: &anyhow::Error, https: &AcmeHttpClient) -> Self {
        let (problem, failed_names) = match (error.downcast_ref(), error.downcast_ref()) {
            (Some(Error::Api(problem)), _) => (explain_problem(problem), rejected_names(problem)),
            (_, Some(ValidationErrors(errors))) => {
                (error.to_string(), errors.iter().map(|(name, _)| name.clone()).collect())
            }
            _ => (format!("{error:#}"), Vec::new()),
        };
        Self { problem, retry_after: https.retry_after(), failed_names }
    }
}

/// The names whose authorization failed, each with the reason.
#[derive(Debug)]
struct ValidationErrors(Vec<(String, String)>);

impl fmt::Display for ValidationErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let errors: Vec<_> =
            self.0.iter().map(|(name, reason)| format!("{name}: {reason}")).collect();
        f.write_str(&errors.join("; "))
    }
}

/// Distributes challenge responses to all nodes.
pub(super) trait ChallengePublisher {
    /// Publishes the challenges in `state`, and returns when all nodes can respond to them.
    async fn publish(&self, state: &AcmeState) -> Result<()>;
}

/// Returns whether the contact address of the ACME account differs from the configured one.
pub(super) fn contact_changed(config: &AcmeConfig, state: &AcmeState) -> bool {
    let has_account = state.account.is_some() && state.directory == config.directory;
    has_account && state.contact != config.contact
}

/// Updates the contact address of the ACME account.
pub(super) async fn update_contact(
    config: &AcmeConfig,
    state: &mut AcmeState,
) -> Result<(), AcmeError> {
    let https = https(config)?;
    let updated = async {
        let account = account(config, state, &https).await?;
        let contact = config.contact_url();
        account.update_contacts(&contact.as_deref().into_iter().collect::<Vec<_>>()).await?;
        state.contact.clone_from(&config.contact);
        anyhow::Ok(())
    };
    let updated: Result<()> = updated.await;
    updated.map_err(|error| AcmeError::new(&error, &https))
}

fn https(config: &AcmeConfig) -> Result<AcmeHttpClient, AcmeError> {
    AcmeHttpClient::new(&config.ca_pem)
        .map_err(|error| AcmeError { problem: format!("{error:#}"), ..AcmeError::default() })
}

/// Orders a certificate to replace `current`. The caller must persist `state` afterwards, even
/// after a failure.
pub(super) async fn order(
    config: &AcmeConfig,
    current: Option<&KeyPair>,
    state: &mut AcmeState,
    publish: &impl ChallengePublisher,
) -> Result<KeyPair, AcmeError> {
    let https = https(config)?;
    let done = attempt(config, current, state, publish, &https).await;
    done.map_err(|error| AcmeError::new(&error, &https))
}

async fn attempt(
    config: &AcmeConfig,
    current: Option<&KeyPair>,
    state: &mut AcmeState,
    publish: &impl ChallengePublisher,
    https: &AcmeHttpClient,
) -> Result<KeyPair> {
    state.terms = fetch_terms_url(https, &config.directory).await?;
    let account = account(config, state, https).await?;
    let replaced = current.filter(|pair| pair.ordered.as_ref() == Some(&config.directory));
    let order = new_order(&account, &config.names, replaced).await;
    if let Err(Error::Api(problem)) = &order {
        state.asks_consent = problem_type(problem) == "userActionRequired";
        // The CA no longer knows the account, or the account accepted outdated terms. The next
        // attempt creates a new one.
        if state.asks_consent || problem_type(problem) == "accountDoesNotExist" {
            state.account = None;
        }
    }
    let mut order = order?;
    complete_challenges(&mut order, &config.challenge, state, publish).await?;
    // The key of an uploaded certificate is not reused, because other servers may have it too.
    let previous = current.filter(|pair| pair.ordered.is_some());
    let key = finalize(&mut order, &config.names, previous).await?;
    let certificate = order.poll_certificate(&POLL_POLICY).await?;
    let key = Zeroizing::new(key.serialize_pem());
    Ok(KeyPair { certificate, key, ordered: Some(config.directory.clone()), ..KeyPair::default() })
}

/// Creates an order. Naming the replaced certificate (RFC 9773 §5) exempts a renewal from rate
/// limits, but the CA may refuse the field, for example if another account ordered that certificate.
pub(super) async fn new_order(
    account: &Account,
    names: &[String],
    replaced: Option<&KeyPair>,
) -> Result<Order, Error> {
    let identifiers: Vec<_> = names.iter().cloned().map(Identifier::Dns).collect();
    if let Some(id) = replaced.and_then(|pair| certificate_id(&pair.certificate)) {
        match account.new_order(&NewOrder::new(&identifiers).replaces(id)).await {
            Err(error) if !is_problem(&error, &["rateLimited"]) => {}
            result => return result,
        }
    }
    account.new_order(&NewOrder::new(&identifiers)).await
}

/// Submits the CSR and returns its key. The previous key is kept so that published TLSA records stay
/// valid (RFC 7671 §8.1), unless the CA rejects it, as it does after a key compromise.
pub(super) async fn finalize(
    order: &mut Order,
    names: &[String],
    previous: Option<&KeyPair>,
) -> Result<rcgen::KeyPair> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    if let Some(key) = previous.and_then(|pair| rcgen::KeyPair::from_pem(&pair.key).ok()) {
        match order.finalize_csr(params.serialize_request(&key)?.der()).await {
            Ok(()) => return Ok(key),
            // The order stays ready for an amended CSR (RFC 8555 §7.4).
            Err(error) if is_problem(&error, &["badCSR", "badPublicKey"]) => {
                tracing::warn!(target: "warning",
                    "the CA rejected the current TLS key ({error}), so a new key is used: update \
                     the TLSA records if you publish any");
            }
            Err(error) => return Err(error.into()),
        }
    }
    let key = crate::generate_key()?;
    order.finalize_csr(params.serialize_request(&key)?.der()).await?;
    Ok(key)
}

/// Fetches the URL of the terms of service (RFC 8555 §7.1.1). Returns an empty string if there are
/// none.
async fn fetch_terms_url(https: &AcmeHttpClient, directory: &str) -> Result<String> {
    let request = Request::get(directory).body(Empty::<Bytes>::new());
    let mut response =
        https.send(request.map_err(|_| anyhow!("{directory:?} is not a valid URL"))?).await?;
    let body = response.body.into_bytes().await.map_err(|error| anyhow!("{error}"))?;
    let read = serde_json::from_slice::<Value>(&body).ok();
    let read =
        read.filter(|read| response.parts.status.is_success() && read["newOrder"].is_string());
    let read = read.ok_or_else(|| {
        anyhow!(
            "{directory} is not an ACME directory URL (the server responded with {})",
            response.parts.status
        )
    })?;
    // The URL becomes a link in the web UI, so only HTTPS is accepted.
    let terms = read["meta"]["termsOfService"].as_str().filter(|url| url.starts_with("https://"));
    Ok(terms.unwrap_or_default().to_owned())
}

/// Returns the stored ACME account, or creates a new one.
async fn account(
    config: &AcmeConfig,
    state: &mut AcmeState,
    https: &AcmeHttpClient,
) -> Result<Account> {
    let builder = Account::builder_with_http(Box::new(https.clone()));
    let stored = state.account.as_ref().filter(|_| state.directory == config.directory);
    let stored = stored.and_then(|stored| serde_json::from_str::<AccountCredentials>(stored).ok());
    if let Some(stored) = stored {
        return Ok(builder.from_credentials(stored).await?);
    }
    let contact = config.contact_url();
    let contact: Vec<&str> = contact.as_deref().into_iter().collect();
    let new = NewAccount {
        contact: &contact,
        terms_of_service_agreed: true,
        only_return_existing: false,
    };
    let (account, credentials) = builder.create(&new, config.directory.clone(), None).await?;
    state.account = Some(Zeroizing::new(serde_json::to_string(&credentials)?));
    state.directory.clone_from(&config.directory);
    state.contact.clone_from(&config.contact);
    state.asks_consent = false;
    Ok(account)
}

/// Proves control of each name with a challenge of this kind.
async fn complete_challenges(
    order: &mut Order,
    kind: &ChallengeType,
    state: &mut AcmeState,
    publish: &impl ChallengePublisher,
) -> Result<()> {
    state.clear_challenges();
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status != AuthorizationStatus::Pending {
            // Only a pending authorization needs a challenge. The CA may reuse one from an earlier
            // order.
            continue;
        }
        let name = authorization.identifier().to_string();
        let challenge = authorization.challenge(kind.clone());
        let challenge = challenge.ok_or_else(|| {
            anyhow!(
                "this CA does not offer the selected challenge for {name}: change \
                 tls.acme.challenge, or choose another CA"
            )
        })?;
        let response = challenge.key_authorization();
        if *kind == ChallengeType::Http01 {
            state.http_challenges.push((challenge.token.clone(), response.as_str().to_owned()));
        } else {
            state.challenges.push((name, HEXLOWER.encode(response.digest().as_ref())));
        }
    }
    if state.challenges.is_empty() && state.http_challenges.is_empty() {
        return Ok(());
    }
    publish.publish(state).await?;
    validate(order, kind).await
}

/// Asks the CA to validate the pending challenges, and waits for the result.
pub(super) async fn validate(order: &mut Order, kind: &ChallengeType) -> Result<()> {
    let status = async {
        let mut authorizations = order.authorizations();
        while let Some(authorization) = authorizations.next().await {
            let mut authorization = authorization?;
            if authorization.status == AuthorizationStatus::Pending
                && let Some(mut challenge) = authorization.challenge(kind.clone())
            {
                // This call already fails if the CA completes the validation before it responds.
                challenge.set_ready().await?;
            }
        }
        order.poll_ready(&POLL_POLICY).await
    };
    let error = match status.await {
        Ok(OrderStatus::Ready) => return Ok(()),
        Ok(_) => anyhow!("the CA rejected the order without giving a reason"),
        Err(error @ Error::Api(_)) => error.into(),
        Err(error) => return Err(error.into()),
    };
    // Only the authorizations show which names have failed.
    Err(validation_errors(order).await.map_or(error, anyhow::Error::msg))
}

/// Collects the validation errors of all authorizations, if there are any.
async fn validation_errors(order: &mut Order) -> Option<ValidationErrors> {
    let mut problems = Vec::new();
    let mut authorizations = order.authorizations();
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        let Ok(state) = authorization.refresh().await else { continue };
        let name = state.identifier().to_string();
        let errors = state.challenges.iter().filter_map(|challenge| challenge.error.as_ref());
        problems.extend(errors.map(|problem| (name.clone(), explain_problem(problem))));
    }
    (!problems.is_empty()).then_some(ValidationErrors(problems))
}

/// Returns the names to which the subproblems refer (RFC 8555 §6.7.1).
fn rejected_names(problem: &Problem) -> Vec<String> {
    let names = problem.subproblems.iter().filter_map(|it| match &it.identifier {
        Some(Identifier::Dns(name)) => Some(name.clone()),
        _ => None,
    });
    names.collect()
}

fn is_problem(error: &Error, types: &[&str]) -> bool {
    matches!(error, Error::Api(problem) if types.contains(&problem_type(problem)))
}

/// Returns the last segment of the problem type URN (RFC 8555 §6.7).
fn problem_type(problem: &Problem) -> &str {
    let kind = problem.r#type.as_deref().unwrap_or_default();
    kind.rsplit(':').next().unwrap_or_default()
}

/// Formats the CA's error message with advice for the administrator.
fn explain_problem(problem: &Problem) -> String {
    let said = problem.detail.as_deref().unwrap_or("no reason given").trim_end_matches('.');
    let todo = match problem_type(problem) {
        "connection" | "unauthorized" | "incorrectResponse" | "tls" => {
            "Every public DNS address of the name must reach port 443 of the nodes from the \
             Internet, and any proxy or load balancer must pass TLS through unchanged. If \
             tls.acme.challenge is http-01, the addresses must reach port 80 instead"
        }
        "dns" => "The name needs an A or AAAA record in public DNS",
        "caa" => "The CAA record of the domain does not allow this CA",
        "rejectedIdentifier" | "unsupportedIdentifier" => {
            "List in tls.acme.names only names that this CA certifies, and no internal names"
        }
        "rateLimited" => "The CA's rate limit was reached: the order will be retried later",
        "externalAccountRequired" => {
            "This CA requires external account binding, which Posthouse does not support: choose \
             another CA"
        }
        "invalidContact" | "unsupportedContact" => "Check tls.acme.contact",
        "userActionRequired" => {
            "The terms of service have changed: read them, and set tls.acme.agreed again"
        }
        _ => return format!("the CA reported: {said}"),
    };
    format!("the CA reported: {said}. {todo}")
}
