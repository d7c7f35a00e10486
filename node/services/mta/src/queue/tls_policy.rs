//! The TLS policy for a mail host: whether DANE or MTA-STS makes verified TLS mandatory.

use std::sync::Arc;

use posthouse_directory::{RelayDkim, RelayTls};

use super::{
    QueueContext,
    client::{ClientError, SmtpClient},
    dane::DaneResult,
    mx_lookup::Candidate,
    relay::RelayTarget,
    retry::DeliveryFailure,
};

/// The TLS requirement for a connection.
pub(super) enum TlsPolicy {
    /// TLS is used if it is available.
    Opportunistic,
    /// TLS is mandatory, and the certificate must verify with this configuration.
    Verified(Arc<rustls::ClientConfig>),
    /// Mail must not be sent to this host, at least for now.
    Defer(DeliveryFailure),
}

impl QueueContext {
    /// Returns the TLS policy for a host of `domain`. DANE takes precedence over MTA-STS
    /// (RFC 8461 §2).
    pub(super) async fn tls_policy(&self, domain: &str, host: &str) -> TlsPolicy {
        let now = self.env.clock.monotonic();
        let server = self.resolver.first_address();
        match self.dane.lookup(server, (domain, host), now).await {
            DaneResult::Required(tls) => return TlsPolicy::Verified(tls),
            DaneResult::TempError(text) => {
                let text = format!("{host}: temporary failure of the TLSA lookup (DANE): {text}");
                return TlsPolicy::Defer(DeliveryFailure::local("4.7.5", text));
            }
            DaneResult::NotApplicable => {}
        }
        let Some(policy) = self.policy(domain).await.filter(|policy| policy.enforce) else {
            return TlsPolicy::Opportunistic;
        };
        if !policy.allows(host) {
            let text =
                format!("the MTA-STS policy of {domain} does not list the mail server {host}");
            return TlsPolicy::Defer(DeliveryFailure::local("4.7.5", text));
        }
        match self.sts.tls() {
            Ok(tls) => TlsPolicy::Verified(tls),
            Err(text) => TlsPolicy::Defer(DeliveryFailure::local("4.7.5", text)),
        }
    }

    /// Connects with mandatory TLS and certificate verification.
    pub(super) async fn connect_verified(
        &self,
        to: &Candidate,
        tls: Arc<rustls::ClientConfig>,
    ) -> Result<SmtpClient, ClientError> {
        let relay = RelayTarget {
            host: to.host.to_string(),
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
