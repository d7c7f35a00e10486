//! Who a message is from: SPF (RFC 7208), DKIM (RFC 6376) and DMARC (RFC 9989).
//!
//! The only file that knows the crate which checks signatures and policies: it renames its parts in most releases. A name
//! server that does not answer makes an outcome temporary, never a failure, and nothing takes longer than the caller allows.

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

/// Most signatures of a message that are checked.
const MAX_SIGNATURES: usize = 10;

/// What a check came to (RFC 8601 §2.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Proven.
    Pass,
    /// The domain says that it is not so.
    Fail,
    /// It says so, but is not sure.
    SoftFail,
    /// It says neither.
    Neutral,
    /// There is nothing to check.
    None,
    /// Nobody could say at the moment.
    TempError,
    /// What the domain publishes cannot be read.
    PermError,
}

impl Outcome {
    /// As it is written in `Authentication-Results`.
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

/// How a message came.
#[derive(Clone, Copy, Debug)]
pub struct Connection<'a> {
    /// Address of the client.
    pub client: IpAddr,
    /// What it calls itself.
    pub helo: &'a str,
    /// What this host is called.
    pub host: &'a str,
    /// Envelope sender; empty: nobody.
    pub sender: &'a str,
}

/// Whether the client may send for the domain of the envelope sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Spf {
    /// What came of it.
    pub outcome: Outcome,
    /// That domain, or the one that the client calls itself by where there is no sender.
    pub domain: String,
    /// It is the latter.
    pub by_helo: bool,
}

/// A signature of the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// What came of it. A broken one says nothing (RFC 6376 §6.1).
    pub outcome: Outcome,
    /// Who has signed.
    pub domain: String,
    /// With which key.
    pub selector: String,
}

/// What the domain of `From` wants to be done with what does not come from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Policy {
    /// Nothing.
    #[default]
    None,
    /// Set aside.
    Quarantine,
    /// Refused.
    Reject,
}

/// Whether the message is from the domain that people see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dmarc {
    /// What came of it.
    pub outcome: Outcome,
    /// Domain of `From`; empty if there is none.
    pub domain: String,
    /// What it wants to be done.
    pub policy: Policy,
}

/// All that is known of who sent a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sender {
    /// By the way that it came.
    pub spf: Spf,
    /// By its signatures, in their order.
    pub signatures: Vec<Signature>,
    /// By what people see.
    pub dmarc: Dmarc,
}

impl Sender {
    /// Of a message that nobody could be asked about.
    pub fn unknown() -> Self {
        Self {
            spf: Spf { outcome: Outcome::None, domain: String::new(), by_helo: false },
            signatures: Vec::new(),
            dmarc: Dmarc { outcome: Outcome::None, domain: String::new(), policy: Policy::None },
        }
    }

    /// Domain of `From`, if the message is proven to be from there. Where the domain has no policy, its own signature or host is as good.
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

/// Whether two hosts belong to one organisation, as far as names tell.
pub fn is_related(host: &str, other: &str) -> bool {
    let owner = |host: &str| {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        psl::domain_str(&host).map_or_else(|| host.clone(), str::to_owned)
    };
    owner(host) == owner(other)
}

/// Whether an address may send for a domain, as others ask it.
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

/// Finds out who sent a message, until then at the latest.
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
    // the crate hashes lines of spaces at the end of a body, which a relaxed body does not have (RFC 6376 §3.4.4)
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

/// The first signature of a message whose keys did not come in time.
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

/// Checks signatures; those that fail for the body only, once more without the blank lines at its end.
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

/// Leaves out lines at the end that hold nothing but white space.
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
