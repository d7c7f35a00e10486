//! Sender authentication with SPF (RFC 7208), DKIM (RFC 6376) and DMARC (RFC 9989).
//!
//! This module confines the use of `mail-auth` for verification, because that crate renames its API
//! in most releases. A DNS server that does not respond causes a temporary error, never a failure,
//! and no check runs past the caller's deadline.

mod spf;

use std::net::IpAddr;

use hickory_resolver::TokioResolver;
use mail_auth::{
    AuthenticatedMessage, DkimOutput, DkimResult, DmarcResult, Error, MessageAuthenticator,
    SpfOutput, SpfResult,
    dkim::{Canonicalization, DkimError},
    dmarc::{Policy as PublishedPolicy, verify::DmarcParameters},
};
use posthouse_mime::is_same_organisation;
use tokio::time::{Instant, timeout_at};

pub use self::spf::Record as SpfRecord;

/// Maximum number of DKIM signatures that are verified in one message.
const MAX_SIGNATURES: usize = 10;

/// The result of an authentication check (RFC 8601 §2.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthResult {
    /// The check succeeded.
    Pass,
    /// The check failed.
    Fail,
    /// The domain states that the client is probably not authorised.
    SoftFail,
    /// The check is inconclusive.
    Neutral,
    /// There is no record or signature to check.
    None,
    /// A temporary error prevented the check.
    TempError,
    /// The record that the domain publishes is invalid.
    PermError,
}

impl AuthResult {
    /// Returns the keyword that `Authentication-Results` uses.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::SoftFail => "softfail",
            Self::Neutral => "neutral",
            Self::None => "none",
            Self::TempError => "temperror",
            Self::PermError => "permerror",
        }
    }
}

/// The SMTP session in which a message arrived.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionInfo<'a> {
    /// The client's IP address.
    pub client: IpAddr,
    /// The client's HELO name.
    pub helo: &'a str,
    /// The host name of this server.
    pub host: &'a str,
    /// The envelope sender, which is empty for the null sender.
    pub sender: &'a str,
}

/// The SPF result, which states whether the client may send mail for the domain of the envelope
/// sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpfCheck {
    pub outcome: AuthResult,
    /// The domain of the envelope sender, or the HELO name for the null sender.
    pub domain: String,
    /// Whether `domain` is the HELO name.
    pub is_helo_identity: bool,
}

/// The verification result of one DKIM signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DkimCheck {
    /// The result. A broken signature is treated like no signature (RFC 6376 §6.1).
    pub outcome: AuthResult,
    /// The signing domain (`d=`).
    pub domain: String,
    /// The key selector (`s=`).
    pub selector: String,
}

/// The handling that the `From` domain requests for mail that fails DMARC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DmarcPolicy {
    /// No special handling.
    #[default]
    None,
    /// Treat the message as suspicious.
    Quarantine,
    /// Reject the message.
    Reject,
}

/// The DMARC result, which states whether the message comes from the domain in `From`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DmarcCheck {
    pub outcome: AuthResult,
    /// The domain in `From`, or empty if there is none.
    pub domain: String,
    /// The policy that the domain publishes.
    pub policy: DmarcPolicy,
}

/// All sender authentication results for a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SenderAuth {
    pub spf: SpfCheck,
    /// The DKIM results, in the order of the signatures.
    pub signatures: Vec<DkimCheck>,
    pub dmarc: DmarcCheck,
}

impl SenderAuth {
    /// Returns the results for a message whose sender could not be checked.
    pub fn unknown() -> Self {
        Self {
            spf: SpfCheck {
                outcome: AuthResult::None,
                domain: String::new(),
                is_helo_identity: false,
            },
            signatures: Vec::new(),
            dmarc: DmarcCheck {
                outcome: AuthResult::None,
                domain: String::new(),
                policy: DmarcPolicy::None,
            },
        }
    }

    /// Returns the domain in `From` if the message is authenticated as coming from it. If the
    /// domain has no DMARC policy, an aligned DKIM or SPF pass is sufficient.
    pub fn authenticated_domain(&self) -> Option<&str> {
        let from = Some(self.dmarc.domain.as_str()).filter(|domain| !domain.is_empty())?;
        let is_authenticated = match self.dmarc.outcome {
            AuthResult::Pass => true,
            AuthResult::None => {
                let SpfCheck { outcome, domain, is_helo_identity } = &self.spf;
                let spf_domain =
                    (*outcome == AuthResult::Pass && !is_helo_identity).then_some(domain.as_str());
                let signed = self.signatures.iter().filter(|one| one.outcome == AuthResult::Pass);
                let mut domains = signed.map(|one| one.domain.as_str()).chain(spf_domain);
                domains.any(|domain| is_same_organisation(domain, from))
            }
            _ => false,
        };
        is_authenticated.then_some(from)
    }
}

/// Evaluates SPF for an IP address and a domain, as a receiving server would.
pub async fn check_spf(
    dns: &TokioResolver,
    client: IpAddr,
    host: &str,
    domain: &str,
    deadline: Instant,
) -> AuthResult {
    let sender = format!("postmaster@{domain}");
    let result = timeout_at(deadline, spf::check(dns, client, host, &sender)).await;
    result.unwrap_or(AuthResult::TempError)
}

/// Runs the SPF, DKIM and DMARC checks. A check that has not finished at `deadline` yields a
/// temporary error.
pub async fn authenticate(
    dns: &TokioResolver,
    connection: &ConnectionInfo<'_>,
    message: &[u8],
    deadline: Instant,
) -> SenderAuth {
    let authenticator = MessageAuthenticator(dns.clone());
    let ConnectionInfo { client, helo, sender, .. } = *connection;
    let is_helo_identity = sender.is_empty();
    let identity = if is_helo_identity { helo } else { sender };
    let domain = sender.rsplit_once('@').map_or(helo, |(_, domain)| domain);

    let whole = parse_message(message);
    // `mail-auth` hashes whitespace-only lines at the end of the body, which relaxed
    // canonicalisation removes (RFC 6376 §3.4.4).
    let trimmed = trim_trailing_blank_lines(message);
    let shorter = (trimmed.len() < message.len()).then(|| parse_message(trimmed));
    let (spf, signatures) = tokio::join!(
        timeout_at(deadline, spf::check(dns, client, helo, identity)),
        timeout_at(deadline, verify_signatures(&authenticator, &whole, shorter.as_ref()))
    );
    let timed_out = spf.is_err() || signatures.is_err();
    let unverified = signatures.is_err().then(|| unverified_signature(&whole)).flatten();
    let signatures = signatures.unwrap_or_default();
    let spf = SpfCheck {
        outcome: spf.unwrap_or(AuthResult::TempError),
        domain: domain.to_owned(),
        is_helo_identity,
    };
    let spf_output = SpfOutput::new(spf.domain.clone()).with_result(match spf.outcome {
        AuthResult::Pass => SpfResult::Pass,
        AuthResult::TempError => SpfResult::TempError,
        _ => SpfResult::None,
    });
    let parameters = DmarcParameters {
        message: &whole,
        dkim_output: &signatures,
        dkim2_output: None,
        rfc5321_mail_from_domain: domain,
        spf_output: &spf_output,
    };
    let dmarc = timeout_at(deadline, authenticator.verify_dmarc(parameters)).await;
    let dmarc = match dmarc {
        Ok(output) => DmarcCheck {
            outcome: match from_dmarc_result(&output.result()) {
                AuthResult::Fail if timed_out => AuthResult::TempError,
                outcome => outcome,
            },
            domain: output.domain().to_owned(),
            policy: match output.policy() {
                PublishedPolicy::Reject => DmarcPolicy::Reject,
                PublishedPolicy::Quarantine => DmarcPolicy::Quarantine,
                PublishedPolicy::None | PublishedPolicy::Unspecified => DmarcPolicy::None,
            },
        },
        Err(_) => {
            let domain = whole.from.first().and_then(|from| from.rsplit_once('@'));
            let domain = domain.map(|(_, domain)| domain.to_owned()).unwrap_or_default();
            DmarcCheck { outcome: AuthResult::TempError, domain, policy: DmarcPolicy::None }
        }
    };
    let signatures = signatures.iter().filter_map(|output| {
        let signature = output.signature()?;
        Some(DkimCheck {
            outcome: from_dkim_result(output.result()),
            domain: signature.d.clone(),
            selector: signature.s.clone(),
        })
    });
    SenderAuth { spf, signatures: signatures.chain(unverified).collect(), dmarc }
}

/// Returns a temporary error for the first signature of a message whose key lookups timed out.
fn unverified_signature(message: &AuthenticatedMessage<'_>) -> Option<DkimCheck> {
    let first = &message.dkim_headers.first()?.header;
    let (domain, selector) = (first.d.clone(), first.s.clone());
    Some(DkimCheck { outcome: AuthResult::TempError, domain, selector })
}

fn parse_message(message: &[u8]) -> AuthenticatedMessage<'_> {
    let mut parsed = AuthenticatedMessage::parse(message).unwrap_or_default();
    parsed.dkim_headers.truncate(MAX_SIGNATURES);
    parsed
}

/// Verifies the DKIM signatures. Those that fail only on the body hash are verified again without
/// the trailing blank lines.
async fn verify_signatures<'x>(
    authenticator: &MessageAuthenticator,
    whole: &'x AuthenticatedMessage<'x>,
    shorter: Option<&'x AuthenticatedMessage<'x>>,
) -> Vec<DkimOutput<'x>> {
    let mut found = authenticator.verify_dkim(whole).await;
    let is_body_hash_failure = |output: &DkimOutput<'_>| {
        let relaxed =
            |signature: &mail_auth::dkim::Signature| signature.cb == Canonicalization::Relaxed;
        let failed = Error::Dkim(DkimError::FailedBodyHashMatch);
        matches!(output.result(), DkimResult::Neutral(error) if *error == failed)
            && output.signature().is_some_and(relaxed)
    };
    let Some(shorter) = shorter.filter(|_| found.iter().any(is_body_hash_failure)) else {
        return found;
    };
    let again = authenticator.verify_dkim(shorter).await;
    for output in found.iter_mut().filter(|output| is_body_hash_failure(output)) {
        let same = |other: &&DkimOutput<'x>| {
            *other.result() == DkimResult::Pass && other.signature() == output.signature()
        };
        if let Some(passed) = again.iter().find(same) {
            *output = passed.clone();
        }
    }
    found
}

/// Removes trailing lines that contain only whitespace.
pub(crate) fn trim_trailing_blank_lines(message: &[u8]) -> &[u8] {
    let mut end = message.len();
    while let Some(line) = message.get(..end).and_then(|rest| rest.strip_suffix(b"\n")) {
        let start = line.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        if start == 0 || !line.get(start..).unwrap_or_default().trim_ascii().is_empty() {
            break;
        }
        end = start;
    }
    message.get(..end).unwrap_or(message)
}

fn from_dkim_result(result: &DkimResult) -> AuthResult {
    match result {
        DkimResult::Pass => AuthResult::Pass,
        DkimResult::Fail(_) => AuthResult::Fail,
        DkimResult::Neutral(_) => AuthResult::Neutral,
        DkimResult::None => AuthResult::None,
        DkimResult::TempError(_) => AuthResult::TempError,
        DkimResult::PermError(_) => AuthResult::PermError,
    }
}

fn from_dmarc_result(result: &DmarcResult) -> AuthResult {
    match result {
        DmarcResult::Pass => AuthResult::Pass,
        DmarcResult::Fail(_) => AuthResult::Fail,
        DmarcResult::None => AuthResult::None,
        DmarcResult::TempError(_) => AuthResult::TempError,
        DmarcResult::PermError(_) => AuthResult::PermError,
    }
}

#[cfg(test)]
mod tests;
