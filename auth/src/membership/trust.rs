//! Trust in domain controller certificates. A source that pins one controller's certificate is
//! switched to the issuing CAs, and upcoming expiry is reported in advance.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, SourceSpec};
use posthouse_sources::join::{self, CaDiscovery, DomainProbe, JoinTarget};

use super::{CheckStatus, Membership, MembershipError, findings::Findings};

const DAY: i64 = 86_400;
/// How long before expiry a warning is given for trust that must be renewed manually. Windows
/// renews controller certificates six weeks before they expire.
const MANUAL_RENEWAL_WARNING: i64 = 60 * DAY;
/// How long before expiry a warning is given for a certificate that should have been renewed
/// automatically.
const AUTO_RENEWAL_WARNING: i64 = 30 * DAY;

/// The remedy for a source that pins one controller's certificate.
const PROVIDE_CA_REMEDY: &str = "Provide the certificate (PEM) of the CA that issues the domain \
     controllers' certificates. For a joined Active Directory domain, run posthouse directory \
     join --replace --ca-file FILE. Otherwise, edit the directory connection under Authentication \
     › Directories.";

impl Membership {
    /// Returns the certificates to trust for a domain, and an optional warning. These are the CAs
    /// that issued the controller certificate that the administrator accepted. If no CA is found,
    /// the target's configured certificate is returned, with a warning if it pins a single
    /// controller.
    pub(super) async fn discover_cas(
        &self,
        target: &JoinTarget,
        user: &str,
        password: &str,
    ) -> (String, Option<String>) {
        let ca = || target.ca.clone();
        match join::discover_cas(target, user, password).await {
            Ok(None) => (ca(), None),
            Ok(Some(CaDiscovery::Found(found))) => (found, None),
            Ok(Some(CaDiscovery::PinnedOnly { host, not_after, cause, remedy })) => {
                let (days, remedy) =
                    (days(not_after, self.now()), remedy.unwrap_or(PROVIDE_CA_REMEDY));
                let text = format!(
                    "Only the current certificate of {host} is trusted ({cause}). Synchronisation \
                     and sign-in will fail when it is renewed, in {days} days at the latest. \
                     {remedy}"
                );
                (ca(), Some(text))
            }
            Err(error) => {
                let text = format!(
                    "Only the current certificate of one domain controller is trusted, because \
                     its CA could not be read from the directory ({error}). The health check \
                     retries every hour."
                );
                (ca(), Some(text))
            }
        }
    }

    /// Returns the trust relationships of a domain, as seen by its source's bind account. The list
    /// is empty if the domain has no source.
    pub async fn trusts(&self, domain: &str) -> Vec<String> {
        let Some(spec) = &self.source_of_domain(domain) else { return Vec::new() };
        let Some(password) = self.bind_password(spec) else { return Vec::new() };
        join::list_trusts(&JoinTarget::from_source(spec), &spec.bind_name, &password)
            .await
            .unwrap_or_default()
    }

    /// Replaces a pinned controller certificate with its issuing CAs while the pinned certificate
    /// is still valid. Returns the cause and remedy if that fails, and otherwise `None`.
    pub(super) async fn replace_pin_with_cas(
        &self,
        spec: &SourceSpec,
    ) -> Option<(String, &'static str)> {
        if !join::is_pinned(&spec.ca) {
            return None;
        }
        let Some(password) = self.bind_password(spec) else {
            return Some((MembershipError::NoPassword.to_string(), PROVIDE_CA_REMEDY));
        };
        match join::discover_cas(&JoinTarget::from_source(spec), &spec.bind_name, &password).await {
            Ok(None) => None,
            Ok(Some(CaDiscovery::PinnedOnly { cause, remedy, .. })) => {
                Some((cause, remedy.unwrap_or(PROVIDE_CA_REMEDY)))
            }
            Ok(Some(CaDiscovery::Found(ca))) => {
                let failed = self.store_cas(spec, ca).await.err();
                failed.map(|error| (error.to_string(), PROVIDE_CA_REMEDY))
            }
            Err(error) => Some((error.to_string(), PROVIDE_CA_REMEDY)),
        }
    }

    async fn store_cas(&self, spec: &SourceSpec, ca: String) -> Result<(), MembershipError> {
        let _lease = self.lease().await?;
        // Nothing is stored if the source was removed, or its trusted certificates were changed,
        // while the CAs were being looked up.
        let Some(now) = self.source(spec.id).filter(|now| now.ca == spec.ca) else { return Ok(()) };
        let text = format!(
            "the directory connection {} now trusts the CAs of {} instead of the certificate of \
             one domain controller",
            spec.name, spec.directory_domain
        );
        let changed = SourceSpec { ca, ..now.as_ref().clone() };
        let changes = vec![Change::PutSource(Box::new(changed)), Change::Audit(text)];
        self.write(Actor::System("health check".to_owned()), changes).await
    }
}

/// Adds the health check's certificate finding. If the certificate is pinned, `pinned` holds the
/// reason why no CA is known, and the remedy.
pub(super) fn check_certificate(
    probe: &DomainProbe,
    ca: &str,
    pinned: Option<(&str, &str)>,
    now: Timestamp,
    findings: &mut Findings,
) {
    let mut warn = |detail: String, remedy: &str| {
        findings.add("certificate", CheckStatus::Warning, detail, remedy)
    };
    if !probe.trusted {
        let detail = probe.certificate_error.clone();
        findings.add("certificate", CheckStatus::Failed, detail, &probe.remedy);
        return;
    }
    let Some(shown) = &probe.certificate else { return };
    let subject = &shown.subject;
    let left = days(probe.chain_expiry.unwrap_or(shown.not_after), now);
    let stored = join::trust_expiry(ca).map(|end| days(end, now));
    match (pinned, stored) {
        (Some((cause, remedy)), _) if left * DAY < MANUAL_RENEWAL_WARNING => warn(
            format!(
                "only the certificate {subject} is trusted ({cause}), and it expires in {left} \
                 days; synchronisation and sign-in will fail when it is renewed"
            ),
            remedy,
        ),
        (None, Some(stored)) if stored * DAY < MANUAL_RENEWAL_WARNING => warn(
            format!("the trusted CA certificate expires in {stored} days"),
            "Renew the CA certificate and provide the new one as well. For a joined Active \
             Directory domain, run posthouse directory join --replace --ca-file FILE. Otherwise, \
             edit the directory connection under Authentication › Directories.",
        ),
        (None, _) if left * DAY < AUTO_RENEWAL_WARNING => warn(
            format!("the certificate {subject} expires in {left} days"),
            "Renew the certificate on the domain controller. It has not been renewed \
             automatically.",
        ),
        (pinned, _) => {
            let how = if pinned.is_some() { "trusted (pinned)" } else { "trusted" };
            findings.ok("certificate", format!("{how}; {subject} is valid for {left} days"));
        }
    }
}

fn days(end: i64, now: Timestamp) -> i64 {
    (end - (now.0 / 1_000) as i64) / DAY
}

#[cfg(test)]
mod tests {
    use posthouse_sources::join::CertificateInfo;

    use super::*;

    #[test]
    fn pinned_certificate_warns_before_automatic_renewal() {
        let shown = |days: i64| CertificateInfo {
            subject: "CN=dc1".into(),
            issuer: "CN=ca".into(),
            fingerprint: String::new(),
            not_after: days * DAY,
            is_ca: false,
            pem: String::new(),
        };
        for (days, pinned, verdict, part) in [
            (61, Some(("why", "how")), CheckStatus::Ok, "pinned"),
            (59, Some(("why", "how")), CheckStatus::Warning, "fail when it is renewed"),
            (59, None, CheckStatus::Ok, "59 days"),
            (29, None, CheckStatus::Warning, "CN=dc1 expires in 29 days"),
        ] {
            let probe = DomainProbe {
                trusted: true,
                certificate: Some(shown(days)),
                ..DomainProbe::default()
            };
            let mut findings = Findings::new("ad.test");
            check_certificate(&probe, "", pinned, Timestamp(0), &mut findings);
            let found = &findings.all[0];
            assert!(found.verdict == verdict && found.detail.contains(part), "{found:?}");
        }
    }
}
