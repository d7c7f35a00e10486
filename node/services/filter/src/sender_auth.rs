//! Sender authentication with SPF (RFC 7208), DKIM (RFC 6376), DMARC (RFC 9989) and ARC (RFC 8617).
//!
//! This module confines the use of `mail-auth` for verification, because that crate renames its API
//! in most releases. A DNS server that does not respond causes a temporary error, never a failure,
//! and no check runs past the caller's deadline.

mod arc;
mod dkim;
mod dmarc;
mod dmarc_records;
mod policy_override;
mod spf;

use std::net::IpAddr;

use hickory_resolver::TokioResolver;
use mail_auth::MessageAuthenticator;
use posthouse_mime::{Header, is_same_organisation};
use tokio::time::{Instant, timeout_at};

use self::dkim::{SignedMessage, unverified_signature};
pub use self::{
    arc::ArcCheck,
    dkim::DkimCheck,
    dmarc::{DmarcCheck, DmarcPolicy},
    spf::Record as SpfRecord,
};
pub(crate) use self::{arc::MAX_ARC_SETS, dkim::trim_trailing_blank_lines};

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

/// All sender authentication results for a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SenderAuth {
    pub spf: SpfCheck,
    /// The DKIM results, in the order of the signatures.
    pub signatures: Vec<DkimCheck>,
    pub dmarc: DmarcCheck,
    pub arc: ArcCheck,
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
            arc: ArcCheck::without_chain(AuthResult::None),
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

/// Runs the SPF, DKIM, DMARC and ARC checks. A check that has not finished at `deadline` yields a
/// temporary error, which ARC counts as a failure.
///
/// A forger chooses the envelope sender and the signatures, and can make their name servers stall.
/// Lookups outside the author's organisation therefore end earlier, and never excuse a DMARC failure.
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

    let mut all = SignedMessage::parse(message);
    dmarc::use_displayed_authors(&mut all.whole, &Header::parse(message));
    let author = dmarc::author_domain(&all.whole);
    let is_aligned = |domain: &str| is_same_organisation(domain, author);
    let early = deadline - deadline.saturating_duration_since(Instant::now()) / 4;
    let until = |is_aligned: bool| if is_aligned { deadline } else { early };
    let (is_spf_aligned, are_all_aligned) = (is_aligned(domain), all.signers().all(is_aligned));
    let (spf, signatures, arc) = tokio::join!(
        timeout_at(until(is_spf_aligned), spf::check(dns, client, helo, identity)),
        timeout_at(until(are_all_aligned), all.verify(&authenticator)),
        arc::check(&authenticator, &all, early)
    );
    let unverified = signatures.is_err().then(|| unverified_signature(&all.whole)).flatten();
    let aligned = (signatures.is_err() && !are_all_aligned)
        .then(|| SignedMessage::parse(message).only_signed_by(is_aligned));
    let signatures = match &aligned {
        Some(aligned) => timeout_at(deadline, aligned.verify(&authenticator)).await,
        None => signatures,
    };
    let timed_out = spf.is_err() && is_spf_aligned || signatures.is_err();
    let signatures = signatures.unwrap_or_default();
    let spf = SpfCheck {
        outcome: spf.unwrap_or(AuthResult::TempError),
        domain: domain.to_owned(),
        is_helo_identity,
    };
    let dmarc =
        dmarc::check(&authenticator, &all.whole, &spf, &signatures, timed_out, deadline).await;
    let signatures = signatures.iter().filter_map(DkimCheck::from_output);
    SenderAuth { spf, signatures: signatures.chain(unverified).collect(), dmarc, arc }
}

#[cfg(test)]
mod tests;
