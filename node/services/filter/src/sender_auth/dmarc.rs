//! Evaluates DMARC (RFC 9989) from the results of SPF and DKIM.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use mail_auth::{
    AuthenticatedMessage, DkimOutput, DmarcResult, MessageAuthenticator, Parameters, SpfOutput,
    SpfResult,
    dmarc::{Policy as PublishedPolicy, verify::DmarcParameters},
};
use posthouse_mime::Header;
use tokio::time::{Instant, timeout_at};

use super::{AuthResult, SpfCheck, dmarc_records::PolicyRecords};

/// The maximum number of domains in `From` whose policies are looked up.
const MAX_AUTHOR_DOMAINS: usize = 5;

/// The handling that the `From` domain requests for mail that fails DMARC, in order of severity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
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

/// Replaces the authors that `mail-auth` has found with the domains that users see in `From`. That
/// crate joins the parts of a malformed field, so it would authenticate `<a@bank.test> <.evil.test>`
/// as a subdomain of `evil.test`.
///
/// If `header` shows no domain, the authors are kept, so that their policy still protects clients
/// that do find an address.
pub(super) fn use_displayed_authors(message: &mut AuthenticatedMessage<'_>, header: &Header<'_>) {
    let mut authors = Vec::new();
    for host in header.addresses("From").filter_map(|author| author.host) {
        // Either domain of `a@bank.test@evil.test` may be taken for the author's, so both count.
        let domains = host.split('@').filter(|domain| !domain.is_empty());
        authors.extend(domains.map(|domain| format!("@{}", domain.to_lowercase())));
    }
    if !authors.is_empty() {
        message.from = authors;
    }
}

/// Returns the domain of the first `From` address, or an empty string if there is none.
pub(super) fn author_domain<'a>(message: &'a AuthenticatedMessage<'_>) -> &'a str {
    message.from.iter().find_map(|from| from.rsplit_once('@')).map_or("", |(_, domain)| domain)
}

/// Evaluates DMARC. If `From` has several domains, none of them is authenticated, and the strictest
/// policy that fails applies. Otherwise a second author would cancel the policy of the first.
pub(super) async fn check(
    authenticator: &MessageAuthenticator,
    message: &AuthenticatedMessage<'_>,
    spf: &SpfCheck,
    signatures: &[DkimOutput<'_>],
    timed_out: bool,
    deadline: Instant,
) -> DmarcCheck {
    let domains = message.from.iter().filter_map(|from| Some(from.rsplit_once('@')?.1));
    let domains = BTreeSet::from_iter(domains);
    if domains.len() < 2 {
        return check_domain(authenticator, message, spf, signatures, timed_out, deadline).await;
    }
    let without_domain = |outcome, policy| DmarcCheck { outcome, domain: String::new(), policy };
    if domains.len() > MAX_AUTHOR_DOMAINS {
        // Any of them may publish this policy, which further authors must not weaken.
        return without_domain(AuthResult::Fail, DmarcPolicy::Reject);
    }
    let with_author = |domain: &str| {
        let mut single = message.clone();
        single.from = vec![format!("@{domain}")];
        single
    };
    let singles: Vec<_> = domains.into_iter().map(with_author).collect();
    let mut checks = Vec::new();
    for single in &singles {
        checks.push(check_domain(authenticator, single, spf, signatures, timed_out, deadline));
    }
    let failure = |one: DmarcCheck| match one.outcome {
        AuthResult::Fail => Some(one),
        // The name server of a forger's own domain can use up the time of all lookups.
        AuthResult::TempError => Some(without_domain(AuthResult::Fail, DmarcPolicy::Quarantine)),
        _ => None,
    };
    let failed = join_all(checks).await.into_iter().filter_map(failure);
    let strictest = failed.max_by_key(|one| one.policy);
    strictest.unwrap_or_else(|| without_domain(AuthResult::None, DmarcPolicy::None))
}

/// Looks up the policy of the only `From` domain and checks identifier alignment. If SPF or DKIM
/// has `timed_out`, a failure counts as a temporary error.
async fn check_domain<'x>(
    authenticator: &MessageAuthenticator,
    message: &'x AuthenticatedMessage<'x>,
    spf: &SpfCheck,
    signatures: &'x [DkimOutput<'x>],
    timed_out: bool,
    deadline: Instant,
) -> DmarcCheck {
    let spf_output = SpfOutput::new(spf.domain.clone()).with_result(match spf.outcome {
        AuthResult::Pass => SpfResult::Pass,
        AuthResult::TempError => SpfResult::TempError,
        _ => SpfResult::None,
    });
    let parameters = DmarcParameters {
        message,
        dkim_output: signatures,
        dkim2_output: None,
        rfc5321_mail_from_domain: &spf.domain,
        spf_output: &spf_output,
    };
    let domain = author_domain(message);
    let verify = async {
        let records = PolicyRecords::lookup(&authenticator.0, domain).await;
        authenticator.verify_dmarc(Parameters::new(parameters).with_txt_cache(&records)).await
    };
    match timeout_at(deadline, verify).await {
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
            let domain = domain.to_owned();
            DmarcCheck { outcome: AuthResult::TempError, domain, policy: DmarcPolicy::None }
        }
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
