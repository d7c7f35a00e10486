//! Opens a TLS connection to a directory server and binds.

use std::{io, sync::Arc, time::Duration};

use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, LdapError, StdStream};
use posthouse_directory::{SourceSpec, SourceTls};
use rustls::ClientConfig;
use tokio::{net::TcpStream, time::timeout};

use crate::{
    SourceError,
    cert_error::ServerCertError,
    error::sanitize_message,
    kerberos_bind::{BindMethod, KerberosBindError, try_kerberos_bind},
    locate::{Controller, resolve},
    trust,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for the TLS handshake, and for the bind response.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// LDAP result codes (RFC 4511 §4.1.9).
pub(crate) mod code {
    pub(crate) const SUCCESS: u32 = 0;
    pub(crate) const SIZE_LIMIT_EXCEEDED: u32 = 4;
    pub(crate) const REFERRAL: u32 = 10;
    pub(crate) const ADMIN_LIMIT_EXCEEDED: u32 = 11;
    pub(crate) const NO_SUCH_OBJECT: u32 = 32;
    pub(crate) const INVALID_DN_SYNTAX: u32 = 34;
    pub(crate) const INVALID_CREDENTIALS: u32 = 49;
}

/// Returns the TLS configuration for the source's CAs, or `None` to use the system's CAs.
/// Certificates are always verified.
pub(crate) fn tls_config(spec: &SourceSpec) -> Result<Option<Arc<ClientConfig>>, SourceError> {
    trust::client_config(&spec.ca).map_err(|_| SourceError::InvalidCa)
}

/// Connects to one server and binds.
pub(crate) async fn connect(
    spec: &SourceSpec,
    controller: &Controller,
    config: &Option<Arc<ClientConfig>>,
    password: &str,
) -> Result<(Ldap, BindMethod), SourceError> {
    // A bind with an empty password would succeed without authenticating (RFC 4513 §5.1.2).
    if password.is_empty() || spec.bind_name.trim().is_empty() {
        return Err(SourceError::WrongPassword);
    }
    let mut ldap = connect_tls(spec, controller, config).await?;
    let method = try_kerberos_bind(&mut ldap, spec, password, HANDSHAKE_TIMEOUT).await;
    if method != BindMethod::Kerberos {
        let bound = simple_bind(&mut ldap, spec, controller, password).await;
        bound.map_err(|error| combine_errors(error, &method, controller))?;
    }
    Ok((ldap, method))
}

/// Returns the error to report for a failed simple bind, which may have followed a Kerberos bind.
fn combine_errors(
    simple: SourceError,
    method: &BindMethod,
    controller: &Controller,
) -> SourceError {
    let BindMethod::SimpleFallback(kerberos) = method else { return simple };
    let host = controller.to_string();
    // The KDC has accepted the password, so it is not wrong and another controller may be tried.
    if simple == SourceError::WrongPassword && matches!(kerberos, KerberosBindError::Rejected(_)) {
        let text = format!("the simple bind failed, and {kerberos}");
        return SourceError::Refused { host, code: code::INVALID_CREDENTIALS, text };
    }
    // This is not a warning, because each key rotation first tries a password that is not yet set.
    tracing::info!(target: "security", host, %kerberos, %simple, "both LDAP bind methods failed");
    simple
}

async fn simple_bind(
    ldap: &mut Ldap,
    spec: &SourceSpec,
    controller: &Controller,
    password: &str,
) -> Result<(), SourceError> {
    let unreachable =
        |cause: String| SourceError::Unreachable { host: controller.to_string(), cause };
    let response = timeout(HANDSHAKE_TIMEOUT, ldap.simple_bind(spec.bind_name.trim(), password))
        .await
        .map_err(|_| unreachable("the LDAP bind timed out".into()))?
        .map_err(|e| unreachable(sanitize_message(&e.to_string())))?;
    match response.rc {
        code::SUCCESS => Ok(()),
        code::INVALID_CREDENTIALS => Err(bind_error(&response.text)),
        other => Err(SourceError::Refused {
            host: controller.to_string(),
            code: other,
            text: sanitize_message(&response.text),
        }),
    }
}

/// Connects to one server over TLS, without binding.
pub(crate) async fn connect_tls(
    spec: &SourceSpec,
    controller: &Controller,
    config: &Option<Arc<ClientConfig>>,
) -> Result<Ldap, SourceError> {
    let stream = connect_tcp(controller).await?;
    let host = &controller.host;
    let unreachable =
        |cause: String| SourceError::Unreachable { host: controller.to_string(), cause };
    let stream = stream.into_std().map_err(|e| unreachable(e.to_string()))?;
    let mut settings = LdapConnSettings::new()
        .set_std_stream(StdStream::Tcp(stream))
        .set_starttls(spec.tls == SourceTls::StartTls);
    if let Some(config) = config {
        settings = settings.set_config(config.clone());
    }
    let scheme = match spec.tls {
        SourceTls::Ldaps => "ldaps",
        SourceTls::StartTls => "ldap",
    };
    let name = if host.contains(':') { format!("[{host}]") } else { host.clone() };
    let url = format!("{scheme}://{name}:{}", controller.port);
    let (connection, ldap) =
        timeout(HANDSHAKE_TIMEOUT, LdapConnAsync::with_settings(settings, &url))
            .await
            .map_err(|_| unreachable("the TLS handshake timed out".into()))?
            .map_err(|e| tls_error(host, e))?;
    tokio::spawn(async move {
        if let Err(error) = connection.drive().await {
            tracing::debug!(target: "debug", ?error, "directory connection closed");
        }
    });
    Ok(ldap)
}

pub(crate) async fn connect_tcp(controller: &Controller) -> Result<TcpStream, SourceError> {
    let mut cause = "the host has no IP address".to_owned();
    for address in resolve(controller).await? {
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => cause = format!("{address}: {error}"),
            Err(_) => cause = format!("{address}: connection timed out"),
        }
    }
    Err(SourceError::Unreachable { host: controller.to_string(), cause })
}

/// Classifies a failed bind. The number after `data` in the diagnostic message is a hexadecimal
/// Windows error code.
fn bind_error(text: &str) -> SourceError {
    let data = text.split("data ").nth(1).and_then(|rest| rest.split([',', ' ']).next());
    SourceError::AccountRefused(
        match data {
            Some("530" | "531") => "sign-in is not permitted at this time or from this host",
            Some("532") => "its password has expired",
            Some("533") => "it is disabled",
            Some("701") => "it has expired",
            Some("773") => "its password must be changed first",
            Some("775") => "it is locked out",
            _ => return SourceError::WrongPassword,
        }
        .to_owned(),
    )
}

/// Converts an error from connection setup, preserving the specific reason why a certificate was
/// rejected.
pub fn tls_error(host: &str, error: LdapError) -> SourceError {
    let host = host.to_owned();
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
    use super::*;

    #[test]
    fn password_that_the_kdc_accepted_is_not_reported_as_wrong() {
        let controller = Controller::parse("dc1.ad.test", SourceTls::Ldaps);
        let after = |kerberos| {
            let method = BindMethod::SimpleFallback(kerberos);
            combine_errors(SourceError::WrongPassword, &method, &controller)
        };
        let error = after(KerberosBindError::Rejected("data 80090346".to_owned()));
        assert!(error.should_fail_over() && error.to_string().contains("80090346"), "{error}");
        // Key rotation relies on this error to learn which password the directory has.
        for kerberos in [KerberosBindError::NoTicket(String::new()), KerberosBindError::Timeout] {
            assert_eq!(after(kerberos), SourceError::WrongPassword);
        }
    }

    #[test]
    fn bind_failure_reasons_are_distinguished() {
        let text = |data| {
            format!(
                "80090308: LdapErr: DSID-0C0903A9, comment: AcceptSecurityContext error, data {data}, v1db1"
            )
        };
        for (data, want) in [
            ("52e", "the name or password"),
            ("525", "the name or password"),
            ("533", "disabled"),
            ("532", "password has expired"),
            ("701", "it has expired"),
            ("773", "must be changed"),
            ("775", "locked out"),
        ] {
            let error = bind_error(&text(data)).to_string();
            assert!(error.contains(want), "{data}: {error}");
        }
        assert_eq!(bind_error(""), SourceError::WrongPassword);
    }
}
