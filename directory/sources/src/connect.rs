//! Opens a connection to one directory server, and reads what the server tells any client.

use std::{io, time::Duration};

use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, Scope, StdStream, ldap_escape};
use posthouse_directory::{SourceKind, SourceSpec, SourceTls};
use posthouse_net::{egress, tls::Mismatch};
use tokio::{net::TcpStream, time::timeout};

pub(crate) use crate::result_codes::code;
use crate::{
    SourceError,
    ad::LdapEntry,
    cert_error::ServerCertError,
    connection::parse_entry,
    error::sanitize_message,
    locate::{Controller, ldap_ping, resolve},
    trust,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for the TLS handshake, and for reading the root DSE.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection on which nobody has authenticated. With [`SourceTls::Kerberos`] it is not
/// encrypted, so the client inside is available only if TLS protects it.
pub struct UnboundConnection {
    pub(crate) ldap: Ldap,
    pub(crate) controller: Controller,
    pub(crate) protection: SourceTls,
    pub(crate) kind: SourceKind,
    /// The DNS name of the directory's domain.
    pub(crate) domain: String,
}

impl UnboundConnection {
    /// Connects to one server of a source. A certificate is always verified.
    pub async fn open(spec: &SourceSpec, controller: &Controller) -> Result<Self, SourceError> {
        let mut settings = LdapConnSettings::new().set_starttls(spec.tls == SourceTls::StartTls);
        if let Some(config) = trust::client_config(&spec.ca).map_err(|_| SourceError::InvalidCa)? {
            settings = settings.set_config(config);
        }
        let unreachable =
            |cause: String| SourceError::Unreachable { host: controller.to_string(), cause };
        let stream = connect_tcp(controller).await?;
        let stream = stream.into_std().map_err(|error| unreachable(error.to_string()))?;
        let settings = settings.set_std_stream(StdStream::Tcp(stream));
        let scheme = if spec.tls == SourceTls::Ldaps { "ldaps" } else { "ldap" };
        let url = format!("{scheme}://{}", controller.address());
        let (connection, ldap) =
            timeout(HANDSHAKE_TIMEOUT, LdapConnAsync::with_settings(settings, &url))
                .await
                .map_err(|_| unreachable("the TLS handshake timed out".into()))?
                .map_err(|error| tls_error(&controller.host, error))?;
        spawn_driver(connection);
        let domain = spec.directory_domain.trim_end_matches('.').to_lowercase();
        let controller = controller.clone();
        Ok(Self { ldap, controller, protection: spec.tls, kind: spec.kind, domain })
    }

    /// Returns a client for the connection if TLS protects it, so that it may carry a password.
    pub fn over_tls(&self) -> Option<Ldap> {
        (self.protection != SourceTls::Kerberos).then(|| self.ldap.clone())
    }

    /// Checks that the server answers requests. Any result counts, because a server may refuse
    /// anonymous clients.
    pub async fn check(&mut self) -> Result<(), SourceError> {
        self.root_dse(&["namingContexts"]).await.map(drop)
    }

    /// Reads the root DSE (RFC 4512 §5.1). It is empty if the server does not show it.
    pub(crate) async fn root_dse(&mut self, attributes: &[&str]) -> Result<LdapEntry, SourceError> {
        self.search_root("(objectClass=*)", attributes).await
    }

    /// Returns whether the server is a read-only domain controller.
    pub(crate) async fn is_read_only(&mut self) -> Result<bool, SourceError> {
        Ok(self.ping().await?.is_some_and(|response| !response.is_writable))
    }

    /// Sends an LDAP ping on this connection (MS-ADTS §6.3.3).
    pub(crate) async fn ping(&mut self) -> Result<Option<ldap_ping::PingResponse>, SourceError> {
        if self.kind != SourceKind::ActiveDirectory {
            return Ok(None);
        }
        let filter = format!(r"(&(DnsDomain={})(NtVer=\06\00\00\00))", ldap_escape(&self.domain));
        let entry = self.search_root(&filter, &["Netlogon"]).await?;
        Ok(entry.bytes("netlogon").and_then(ldap_ping::parse_netlogon))
    }

    async fn search_root(
        &mut self,
        filter: &str,
        attributes: &[&str],
    ) -> Result<LdapEntry, SourceError> {
        let search = self.ldap.search("", Scope::Base, filter, attributes.to_vec());
        let found = timeout(HANDSHAKE_TIMEOUT, search)
            .await
            .map_err(|_| self.unreachable("the request timed out"))?
            .map_err(|error| self.unreachable(&error.to_string()))?;
        Ok(found.0.into_iter().next().and_then(parse_entry).unwrap_or_default())
    }

    /// Returns the error for a request on this connection that has failed.
    pub fn unreachable(&self, cause: &str) -> SourceError {
        let (host, cause) = (self.controller.to_string(), sanitize_message(cause));
        SourceError::Unreachable { host, cause }
    }
}

/// Runs a connection until its last client is dropped.
pub(crate) fn spawn_driver(connection: LdapConnAsync) {
    tokio::spawn(async move {
        if let Err(error) = connection.drive().await {
            tracing::debug!(target: "debug", ?error, "directory connection closed");
        }
    });
}

/// Connects to the first address of a server that accepts the connection.
pub async fn connect_tcp(controller: &Controller) -> Result<TcpStream, SourceError> {
    egress::admit()?;
    let mut cause = "the host has no IP address".to_owned();
    for address in resolve(controller).await? {
        match timeout(CONNECT_TIMEOUT, egress::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => cause = format!("{address}: {error}"),
            Err(_) => cause = format!("{address}: connection timed out"),
        }
    }
    Err(SourceError::Unreachable { host: controller.to_string(), cause })
}

/// Converts an error from connection setup, preserving the specific reason why a certificate was
/// rejected.
fn tls_error(host: &str, error: LdapError) -> SourceError {
    let host = host.to_owned();
    if let LdapError::Io { source } = &error
        && let Some(mismatch) = Mismatch::of(source)
    {
        return SourceError::Tls { host, cause: mismatch.explain() };
    }
    let found = match &error {
        LdapError::Rustls { source } => Some(source),
        LdapError::Io { source } => inner_tls_error(source),
        LdapError::LdapResult { result } => {
            return SourceError::Tls {
                host,
                cause: format!("the server rejected StartTLS: {}", sanitize_message(&result.text)),
            };
        }
        _ => None,
    };
    let Some(found) = found else {
        return SourceError::Tls { host, cause: sanitize_message(&error.to_string()) };
    };
    match found {
        rustls::Error::InvalidCertificate(error) => {
            SourceError::Certificate { host, reason: ServerCertError::from_rustls(error) }
        }
        other => SourceError::Tls { host, cause: other.to_string() },
    }
}

fn inner_tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;
    use crate::join::JoinTarget;

    async fn open(tls: SourceTls, ca: &str) -> Result<UnboundConnection, SourceError> {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        open_at(server.local_addr().unwrap().port(), tls, ca).await
    }

    async fn open_at(
        port: u16,
        tls: SourceTls,
        ca: &str,
    ) -> Result<UnboundConnection, SourceError> {
        let target =
            JoinTarget { domain: "ad.test".into(), controllers: Vec::new(), tls, ca: ca.into() };
        let controller = Controller { host: "127.0.0.1".into(), port };
        UnboundConnection::open(&target.to_source_spec(""), &controller).await
    }

    #[tokio::test]
    async fn invalid_ca_does_not_fall_back_to_system_roots() {
        let ca = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert_eq!(open(SourceTls::Ldaps, ca).await.err(), Some(SourceError::InvalidCa));
    }

    #[tokio::test]
    async fn controller_without_a_common_cipher_suite_is_explained() {
        // OpenSSL sends the alert `handshake_failure`, and Windows only closes the connection.
        for answer in [&[21_u8, 3, 3, 0, 2, 2, 40][..], &[]] {
            let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let port = server.local_addr().unwrap().port();
            tokio::spawn(async move {
                let mut stream = server.accept().await.unwrap().0;
                stream.write_all(answer).await.unwrap();
                stream.shutdown().await.unwrap();
                let _ = stream.read_to_end(&mut Vec::new()).await;
            });
            let text = open_at(port, SourceTls::Ldaps, "").await.err().unwrap().explain();
            assert!(text.contains("cipher suites") && text.contains(Mismatch::REMEDY), "{text}");
        }
    }

    #[tokio::test]
    async fn connection_without_tls_offers_no_client_for_a_simple_bind() {
        assert!(open(SourceTls::Kerberos, "").await.unwrap().over_tls().is_none());
    }
}
