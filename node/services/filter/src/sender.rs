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
    dmarc::{Policy as Wanted, verify::DmarcParameters},
};
use tokio::time::{Instant, timeout_at};

pub use self::spf::Record as SpfRecord;

/// Maximum number of DKIM signatures that are verified in one message.
const MAX_SIGNATURES: usize = 10;

/// The result of an authentication check (RFC 8601 §2.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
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

impl Outcome {
    /// Returns the keyword that `Authentication-Results` uses.
    pub fn word(self) -> &'static str {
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
pub struct Connection<'a> {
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
pub struct Spf {
    pub outcome: Outcome,
    /// The domain of the envelope sender, or the HELO name for the null sender.
    pub domain: String,
    /// Whether `domain` is the HELO name.
    pub by_helo: bool,
}

/// The verification result of one DKIM signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The result. A broken signature is treated like no signature (RFC 6376 §6.1).
    pub outcome: Outcome,
    /// The signing domain (`d=`).
    pub domain: String,
    /// The key selector (`s=`).
    pub selector: String,
}

/// The handling that the `From` domain requests for mail that fails DMARC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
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
pub struct Dmarc {
    pub outcome: Outcome,
    /// The domain in `From`, or empty if there is none.
    pub domain: String,
    /// The policy that the domain publishes.
    pub policy: Policy,
}

/// All sender authentication results for a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sender {
    pub spf: Spf,
    /// The DKIM results, in the order of the signatures.
    pub signatures: Vec<Signature>,
    pub dmarc: Dmarc,
}

impl Sender {
    /// Returns the results for a message whose sender could not be checked.
    pub fn unknown() -> Self {
        Self {
            spf: Spf { outcome: Outcome::None, domain: String::new(), by_helo: false },
            signatures: Vec::new(),
            dmarc: Dmarc { outcome: Outcome::None, domain: String::new(), policy: Policy::None },
        }
    }

    /// Returns the domain in `From` if the message is authenticated as coming from it. If the
    /// domain has no DMARC policy, an aligned DKIM or SPF pass is sufficient.
    pub fn proven(&self) -> Option<&str> {
        let from = Some(self.dmarc.domain.as_str()).filter(|domain| !domain.is_empty())?;
        let is_proven = match self.dmarc.outcome {
            Outcome::Pass => true,
            Outcome::None => {
                let Spf { outcome, domain, by_helo } = &self.spf;
                let way = (*outcome == Outcome::Pass && !by_helo).then_some(domain.as_str());
                let signed = self.signatures.iter().filter(|one| one.outcome == Outcome::Pass);
                let mut domains = signed.map(|one| one.domain.as_str()).chain(way);
                domains.any(|domain| is_related(domain, from))
            }
            _ => false,
        };
        is_proven.then_some(from)
    }
}

/// Returns whether two hosts have the same organisational domain.
pub fn is_related(host: &str, other: &str) -> bool {
    let owner = |host: &str| {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        psl::domain_str(&host).map_or_else(|| host.clone(), str::to_owned)
    };
    owner(host) == owner(other)
}

/// Evaluates SPF for an IP address and a domain, as a receiving server would.
pub async fn may_send_for(
    dns: &TokioResolver,
    client: IpAddr,
    host: &str,
    domain: &str,
    until: Instant,
) -> Outcome {
    let sender = format!("postmaster@{domain}");
    let answer = timeout_at(until, spf::check(dns, client, host, &sender)).await;
    answer.unwrap_or(Outcome::TempError)
}

/// Runs the SPF, DKIM and DMARC checks. A check that has not finished at `deadline` yields a
/// temporary error.
pub async fn authenticate(
    dns: &TokioResolver,
    connection: &Connection<'_>,
    message: &[u8],
    until: Instant,
) -> Sender {
    let checks = MessageAuthenticator(dns.clone());
    let Connection { client, helo, sender, .. } = *connection;
    let by_helo = sender.is_empty();
    let identity = if by_helo { helo } else { sender };
    let domain = sender.rsplit_once('@').map_or(helo, |(_, domain)| domain);

    let whole = parsed(message);
    // `mail-auth` hashes whitespace-only lines at the end of the body, which relaxed
    // canonicalisation removes (RFC 6376 §3.4.4).
    let cut = without_blank_end(message);
    let shorter = (cut.len() < message.len()).then(|| parsed(cut));
    let (spf, signatures) = tokio::join!(
        timeout_at(until, spf::check(dns, client, helo, identity)),
        timeout_at(until, signatures(&checks, &whole, shorter.as_ref()))
    );
    let late = spf.is_err() || signatures.is_err();
    let unread = signatures.is_err().then(|| unread(&whole)).flatten();
    let signatures = signatures.unwrap_or_default();
    let spf =
        Spf { outcome: spf.unwrap_or(Outcome::TempError), domain: domain.to_owned(), by_helo };
    let spf_output = SpfOutput::new(spf.domain.clone()).with_result(match spf.outcome {
        Outcome::Pass => SpfResult::Pass,
        Outcome::TempError => SpfResult::TempError,
        _ => SpfResult::None,
    });
    let parameters = DmarcParameters {
        message: &whole,
        dkim_output: &signatures,
        dkim2_output: None,
        rfc5321_mail_from_domain: domain,
        spf_output: &spf_output,
    };
    let dmarc = timeout_at(until, checks.verify_dmarc(parameters)).await;
    let dmarc = match dmarc {
        Ok(output) => Dmarc {
            outcome: match of_dmarc(&output.result()) {
                Outcome::Fail if late => Outcome::TempError,
                outcome => outcome,
            },
            domain: output.domain().to_owned(),
            policy: match output.policy() {
                Wanted::Reject => Policy::Reject,
                Wanted::Quarantine => Policy::Quarantine,
                Wanted::None | Wanted::Unspecified => Policy::None,
            },
        },
        Err(_) => {
            let domain = whole.from.first().and_then(|from| from.rsplit_once('@'));
            let domain = domain.map(|(_, domain)| domain.to_owned()).unwrap_or_default();
            Dmarc { outcome: Outcome::TempError, domain, policy: Policy::None }
        }
    };
    let signatures = signatures.iter().filter_map(|output| {
        let signature = output.signature()?;
        Some(Signature {
            outcome: of_dkim(output.result()),
            domain: signature.d.clone(),
            selector: signature.s.clone(),
        })
    });
    Sender { spf, signatures: signatures.chain(unread).collect(), dmarc }
}

/// Returns a temporary error for the first signature of a message whose key lookups timed out.
fn unread(message: &AuthenticatedMessage<'_>) -> Option<Signature> {
    let first = &message.dkim_headers.first()?.header;
    let (domain, selector) = (first.d.clone(), first.s.clone());
    Some(Signature { outcome: Outcome::TempError, domain, selector })
}

fn parsed(message: &[u8]) -> AuthenticatedMessage<'_> {
    let mut parsed = AuthenticatedMessage::parse(message).unwrap_or_default();
    parsed.dkim_headers.truncate(MAX_SIGNATURES);
    parsed
}

/// Verifies the DKIM signatures. Those that fail only on the body hash are verified again without
/// the trailing blank lines.
async fn signatures<'x>(
    checks: &MessageAuthenticator,
    whole: &'x AuthenticatedMessage<'x>,
    shorter: Option<&'x AuthenticatedMessage<'x>>,
) -> Vec<DkimOutput<'x>> {
    let mut found = checks.verify_dkim(whole).await;
    let is_of_body = |output: &DkimOutput<'_>| {
        let relaxed =
            |signature: &mail_auth::dkim::Signature| signature.cb == Canonicalization::Relaxed;
        let failed = Error::Dkim(DkimError::FailedBodyHashMatch);
        matches!(output.result(), DkimResult::Neutral(error) if *error == failed)
            && output.signature().is_some_and(relaxed)
    };
    let Some(shorter) = shorter.filter(|_| found.iter().any(is_of_body)) else { return found };
    let again = checks.verify_dkim(shorter).await;
    for output in found.iter_mut().filter(|output| is_of_body(output)) {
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
pub(crate) fn without_blank_end(message: &[u8]) -> &[u8] {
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

fn of_dkim(result: &DkimResult) -> Outcome {
    match result {
        DkimResult::Pass => Outcome::Pass,
        DkimResult::Fail(_) => Outcome::Fail,
        DkimResult::Neutral(_) => Outcome::Neutral,
        DkimResult::None => Outcome::None,
        DkimResult::TempError(_) => Outcome::TempError,
        DkimResult::PermError(_) => Outcome::PermError,
    }
}

fn of_dmarc(result: &DmarcResult) -> Outcome {
    match result {
        DmarcResult::Pass => Outcome::Pass,
        DmarcResult::Fail(_) => Outcome::Fail,
        DmarcResult::None => Outcome::None,
        DmarcResult::TempError(_) => Outcome::TempError,
        DmarcResult::PermError(_) => Outcome::PermError,
    }
}

#[cfg(test)]
mod tests;
