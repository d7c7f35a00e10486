//! The TLS policy for a mail host: whether DANE or MTA-STS makes verified TLS mandatory.

use std::sync::Arc;

use posthouse_directory::{RelayDkim, RelayTls};

use super::{
    QueueContext,
    client::{ClientError, SmtpClient},
    dane::{self, DaneResult},
    mx_lookup::Candidate,
    relay::RelayTarget,
    retry::DeliveryFailure,
};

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
    /// Returns the TLS policy for a host of `domain`. DANE takes precedence over MTA-STS
    /// (RFC 8461 §2).
    pub(super) async fn tls_policy(&self, domain: &str, host: &str) -> TlsPolicy {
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
