//! The TLS policy for a mail host: whether an administrator, DANE or MTA-STS makes TLS mandatory.

use std::sync::Arc;

use posthouse_directory::{RelayDkim, RelayTls, UnreadableDocument};
use posthouse_net::tls;

use super::{
    QueueContext,
    client::{ClientError, SmtpClient},
    dane::{self, DaneResult},
    mx_lookup::Candidate,
    relay::RelayTarget,
    retry::DeliveryFailure,
};
use crate::partner_tls::PartnerPolicy;

/// The TLS requirement for a connection.
pub(super) enum TlsPolicy {
    /// TLS is used if it is available.
    Opportunistic,
    /// TLS is mandatory, and the certificate must verify with this configuration.
    Required { tls: Arc<rustls::ClientConfig>, server_name: String },
    /// Mail must not be sent to this host, at least for now.
    Defer(DeliveryFailure),
}

impl QueueContext {
    /// Returns the TLS policy for a host of `domain`. The administrator's policy `partner` never
    /// permits a host that the domain itself excludes.
    pub(super) async fn tls_policy(
        &self,
        domain: &str,
        host: &str,
        partner: Option<&PartnerPolicy>,
    ) -> TlsPolicy {
        let published = self.published_policy(domain, host).await;
        let Some(partner) = partner else { return published };
        let tls = match published {
            TlsPolicy::Defer(_) => return published,
            TlsPolicy::Required { .. } if !partner.tls.verify => return published,
            _ if !partner.tls.verify => Ok(self.tls.clone()),
            _ if partner.tls.ca.is_empty() => self.sts.tls(),
            _ => tls::verifying(&partner.tls.ca),
        };
        match tls {
            Ok(tls) => TlsPolicy::Required { tls, server_name: host.to_owned() },
            Err(text) => {
                TlsPolicy::Defer(DeliveryFailure::local("4.7.5", format!("{partner}: {text}")))
            }
        }
    }

    /// Returns the administrator's policy for `domain`, and applies it to a relay host that is
    /// configured without TLS. The other modes always verify the certificate.
    pub(super) fn partner_policy(
        &self,
        domain: &str,
        relay: Option<&mut RelayTarget>,
    ) -> Result<Option<PartnerPolicy>, UnreadableDocument> {
        let Some(partner) = PartnerPolicy::find(&self.directory, domain)? else { return Ok(None) };
        if let Some(relay) = relay.filter(|relay| relay.tls_mode == RelayTls::None) {
            relay.tls_mode = RelayTls::StartTls;
            if !partner.tls.verify {
                relay.tls = self.tls.clone();
            }
        }
        Ok(Some(partner))
    }

    /// Returns the policy that `domain` publishes for a host. DANE takes precedence over MTA-STS
    /// (RFC 8461 §2).
    async fn published_policy(&self, domain: &str, host: &str) -> TlsPolicy {
        let required = |tls, server_name| TlsPolicy::Required { tls, server_name };
        let without_sts = match self.dane(domain, host).await {
            Ok(DaneResult::Required { tls, base_domain }) => return required(tls, base_domain),
            Ok(DaneResult::Unusable) => required(self.tls.clone(), host.to_owned()),
            Ok(DaneResult::NotApplicable) => TlsPolicy::Opportunistic,
            Err(text) => {
                let text = format!("{host}: temporary failure of the TLSA lookup (DANE): {text}");
                return TlsPolicy::Defer(DeliveryFailure::local("4.7.5", text));
            }
        };
        let Some(policy) = self.policy(domain).await.filter(|policy| policy.enforce) else {
            return without_sts;
        };
        if !policy.allows(host) {
            let text =
                format!("the MTA-STS policy of {domain} does not list the mail server {host}");
            return TlsPolicy::Defer(DeliveryFailure::local("4.7.5", text));
        }
        match self.sts.tls() {
            Ok(tls) => required(tls, host.to_owned()),
            Err(text) => TlsPolicy::Defer(DeliveryFailure::local("4.7.5", text)),
        }
    }

    async fn dane(&self, domain: &str, host: &str) -> Result<DaneResult, String> {
        if domain.starts_with('[') {
            return Ok(DaneResult::NotApplicable);
        }
        match self.validating_resolver(domain).await? {
            Some(dns) => dane::lookup(&dns, domain, host).await,
            None => Ok(DaneResult::NotApplicable),
        }
    }

    /// Connects with mandatory TLS.
    pub(super) async fn connect_with_tls(
        &self,
        to: &Candidate,
        tls: Arc<rustls::ClientConfig>,
        server_name: String,
    ) -> Result<SmtpClient, ClientError> {
        let relay = RelayTarget {
            host: server_name,
            port: to.address.port(),
            tls_mode: RelayTls::StartTls,
            tls,
            credentials: None,
            dkim: RelayDkim::Both,
            transcript: None,
        };
        SmtpClient::connect_relay(to.address, &self.host, &relay, &self.stop).await
    }
}
