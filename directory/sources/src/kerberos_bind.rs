//! Binds as a computer account with Kerberos (SASL GSSAPI, RFC 4752), as domain members do.
//!
//! TLS protects the connection, so no SASL security layer is negotiated. `ldap3` sends the
//! tls-server-end-point channel binding (MS-ADTS §5.1.2.2).

use std::time::Duration;

use futures_util::{FutureExt, future::BoxFuture};
use ldap3::{Ldap, LdapError, Scope};
use libgssapi_ldap3::{
    context::{ClientCtx, CtxFlags},
    credential::{Cred, CredUsage},
    error::Error as GssError,
    name::Name,
    oid::{GSS_MECH_KRB5, GSS_NT_KRB5_PRINCIPAL, OidSet},
};
use posthouse_directory::{SourceKind, SourceSpec, name};
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};
use zeroize::Zeroizing;

use crate::{connection::parse_entry, error::sanitize_message};

/// Limits the threads that wait for a KDC, because a timeout does not interrupt the library.
static KDC_REQUESTS: Semaphore = Semaphore::const_new(8);

/// The method by which a bind account authenticates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum BindMethod {
    /// A simple bind, because the account is not a computer account.
    #[default]
    Simple,
    Kerberos,
    /// A simple bind, because the Kerberos bind has failed.
    SimpleFallback(KerberosBindError),
}

/// The reason why a Kerberos bind failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KerberosBindError {
    #[error("the domain controller does not report its host name")]
    NoHostName,
    #[error("cannot obtain a ticket: {0}")]
    NoTicket(String),
    /// The KDC has accepted the password, but the LDAP exchange has failed.
    #[error("the domain controller did not accept the ticket: {0}")]
    Rejected(String),
    #[error("the KDC or the domain controller did not respond in time")]
    Timeout,
}

/// Binds with Kerberos if the source's bind account is a computer account. Unless the result is
/// [`BindMethod::Kerberos`], the caller must continue with a simple bind.
pub async fn try_kerberos_bind(
    ldap: &mut Ldap,
    spec: &SourceSpec,
    password: &str,
    time_limit: Duration,
) -> BindMethod {
    let Some(account) = computer_account(spec) else { return BindMethod::Simple };
    let realm = spec.directory_domain.to_uppercase();
    // Boxing keeps the exchange out of the futures of the many callers.
    let exchange: BoxFuture<'_, _> = bind(ldap, account, &realm, password).boxed();
    match timeout(time_limit, exchange).await.unwrap_or(Err(KerberosBindError::Timeout)) {
        Ok(()) => BindMethod::Kerberos,
        Err(error) => {
            tracing::debug!(target: "debug", account, %error, "falling back to a simple bind");
            BindMethod::SimpleFallback(error)
        }
    }
}

/// Returns the sAMAccountName of the bind account if it is a computer in the source's domain.
fn computer_account(spec: &SourceSpec) -> Option<&str> {
    let (account, domain) = spec.bind_name.trim().split_once('@')?;
    let is_computer = spec.kind == SourceKind::ActiveDirectory
        && account.ends_with('$')
        && domain.eq_ignore_ascii_case(&spec.directory_domain);
    is_computer.then_some(account)
}

async fn bind(
    ldap: &mut Ldap,
    account: &str,
    realm: &str,
    password: &str,
) -> Result<(), KerberosBindError> {
    let host = host_name(ldap).await.ok_or(KerberosBindError::NoHostName)?;
    // The realm is explicit because a node need not have a default realm.
    let server = format!("{host}@{realm}");
    let client = format!("{account}@{realm}");
    let credential = request_ticket(client, password, format!("ldap/{server}")).await?;
    let rejected =
        |error: LdapError| KerberosBindError::Rejected(sanitize_message(&error.to_string()));
    let response = ldap.sasl_gssapi_cred_bind(credential.into(), &server).await;
    response.map_err(rejected)?.success().map(drop).map_err(rejected)
}

/// Reads the controller's own name. The configured name may be an alias, which has no SPN.
async fn host_name(ldap: &mut Ldap) -> Option<String> {
    let found = ldap.search("", Scope::Base, "(objectClass=*)", ["dnsHostName"]).await.ok()?;
    let root = parse_entry(found.0.into_iter().next()?)?;
    name::domain(root.text("dnshostname"))
}

/// Runs [`acquire_credential`] on a blocking thread.
async fn request_ticket(
    client: String,
    password: &str,
    service: String,
) -> Result<Cred, KerberosBindError> {
    let password = Zeroizing::new(password.to_owned());
    let permit = KDC_REQUESTS.acquire().await;
    let request = spawn_blocking(move || {
        let _permit = permit;
        // The library keeps its error messages per thread.
        acquire_credential(&client, &password, &service).map_err(|error| error.to_string())
    });
    let result = request.await.unwrap_or_else(|error| Err(error.to_string()));
    result.map_err(|text| KerberosBindError::NoTicket(sanitize_message(&text)))
}

/// Returns a credential whose memory cache already holds a ticket for `service`. `ldap3` would
/// otherwise request that ticket with a blocking call on an asynchronous thread.
fn acquire_credential(client: &str, password: &str, service: &str) -> Result<Cred, GssError> {
    let mut mechanisms = OidSet::new()?;
    mechanisms.add(&GSS_MECH_KRB5)?;
    let client = Name::new(client.as_bytes(), Some(&GSS_NT_KRB5_PRINCIPAL))?;
    let service = Name::new(service.as_bytes(), Some(&GSS_NT_KRB5_PRINCIPAL))?;
    let usage = CredUsage::Initiate;
    let credential =
        Cred::acquire_with_password(Some(&client), password, None, usage, Some(&mechanisms))?;
    ClientCtx::new(Some(credential.clone()), service, CtxFlags::empty(), Some(&GSS_MECH_KRB5))
        .step(None, None)?;
    Ok(credential)
}

#[cfg(test)]
mod tests {
    use posthouse_directory::SourceTls;

    use super::*;
    use crate::join::JoinTarget;

    #[test]
    fn only_computer_accounts_of_the_domain_use_kerberos() {
        let target = JoinTarget {
            domain: "ad.test".to_owned(),
            controllers: Vec::new(),
            tls: SourceTls::Ldaps,
            ca: String::new(),
        };
        for (kind, bind_name, expected) in [
            (SourceKind::ActiveDirectory, "POSTHOUSE$@ad.test", Some("POSTHOUSE$")),
            (SourceKind::ActiveDirectory, " MAIL$@AD.TEST ", Some("MAIL$")),
            (SourceKind::ActiveDirectory, "POSTHOUSE$@other.test", None),
            (SourceKind::ActiveDirectory, "reader@ad.test", None),
            (SourceKind::ActiveDirectory, "CN=reader,DC=ad,DC=test", None),
            (SourceKind::Ldap, "POSTHOUSE$@ad.test", None),
        ] {
            let spec = SourceSpec { kind, ..target.to_source_spec(bind_name) };
            assert_eq!(computer_account(&spec), expected, "{bind_name}");
        }
    }
}
