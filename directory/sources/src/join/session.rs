//! A bound connection to a domain controller, used to read the root DSE and to modify entries.

use std::{collections::HashSet, time::Duration};

use ldap3::{Ldap, Mod, Scope, SearchEntry};
use posthouse_directory::{DomainId, SourceId, SourceKind, SourceSpec, SourceTls, new_id};

use super::{JoinError, controller_host, names};
use crate::{
    BindMethod, BindPassword, BoundConnection, SourceError, UnboundConnection,
    ad::LdapEntry,
    error::{catch_panic, sanitize_message},
    failover::{first_available, first_writable},
    locate::{self, Controller},
    options,
    result_codes::{SignInRefusal, code},
};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of entries in one search result.
const MAX_ENTRIES: usize = 1_000;

/// ERROR_DS_MACHINE_ACCOUNT_QUOTA_EXCEEDED (MS-ERREF §2.2), as it appears in a diagnostic message.
const QUOTA_EXCEEDED: &str = "0000216D";

/// The connection settings for a domain.
#[derive(Clone, Debug)]
pub struct JoinTarget {
    /// The DNS name of the domain.
    pub domain: String,
    /// The domain controllers as `host` or `host:port`. If the list is empty, they are located
    /// through SRV records.
    pub controllers: Vec<String>,
    pub tls: SourceTls,
    /// The trusted certificates (PEM); see [`crate::client_config`]. If it is empty, the system's
    /// CAs are used.
    pub ca: String,
}

impl JoinTarget {
    pub fn from_source(spec: &SourceSpec) -> Self {
        Self {
            domain: spec.directory_domain.clone(),
            controllers: spec.controllers.clone(),
            tls: spec.tls,
            ca: spec.ca.clone(),
        }
    }

    /// Converts the target to the `SourceSpec` that the connection code expects.
    pub fn to_source_spec(&self, bind_name: &str) -> SourceSpec {
        SourceSpec {
            directory_domain: self.domain.to_lowercase(),
            controllers: self.controllers.clone(),
            tls: self.tls,
            ca: self.ca.clone(),
            bind_name: bind_name.to_owned(),
            enabled: false,
            ..SourceSpec::new(
                SourceId(new_id()),
                DomainId(new_id()),
                self.domain.clone(),
                SourceKind::ActiveDirectory,
            )
        }
    }
}

/// The values read from a domain controller's root DSE.
#[derive(Clone, Debug, Default)]
pub(crate) struct RootDse {
    /// The default naming context.
    pub(crate) base: String,
    /// The configuration naming context.
    pub(crate) configuration: String,
    /// The server's clock, in seconds since the Unix epoch.
    pub(crate) time: Option<i64>,
}

impl RootDse {
    fn from_entry(entry: &LdapEntry) -> Self {
        Self {
            base: entry.text("defaultnamingcontext").to_owned(),
            configuration: entry.text("configurationnamingcontext").to_owned(),
            time: parse_time_seconds(entry.text("currenttime")),
        }
    }
}

/// A bound connection to a domain controller.
pub(crate) struct JoinSession {
    ldap: Ldap,
    pub(crate) controller: Controller,
    target: JoinTarget,
    pub(crate) user: String,
    pub(crate) root: RootDse,
    pub(crate) bind: BindMethod,
    /// See [`BoundConnection::used_other_password`].
    pub(crate) used_other_password: bool,
}

/// What a session is used for, which determines the controllers that can serve it.
#[derive(Clone, Copy)]
pub(crate) enum Access {
    Read,
    Write,
}

impl JoinSession {
    /// Binds to the first available domain controller that allows the access.
    pub(crate) async fn open(
        target: &JoinTarget,
        access: Access,
        user: &str,
        password: impl Into<BindPassword>,
    ) -> Result<Self, JoinError> {
        let (mut target, password) = (target.clone(), password.into());
        let mut bound = bind(&target, access, user, &password).await;
        // A member of Protected Users needs Kerberos, which Samba may refuse over TLS. Only this
        // session is then sealed, and the source keeps TLS.
        if matches!(bound, Err(SourceError::AccountRefused(SignInRefusal::TicketsOnly))) {
            let controllers = target.controllers.iter().map(|one| controller_host(one)).collect();
            target = JoinTarget { controllers, tls: SourceTls::Kerberos, ..target };
            bound = bind(&target, access, user, &password).await;
        }
        let user = user.to_owned();
        let BoundConnection { ldap, controller, method: bind, used_other_password } = match bound {
            Ok(bound) => bound,
            Err(SourceError::WrongPassword) => return Err(JoinError::WrongPassword(user)),
            Err(SourceError::AccountRefused(cause)) => {
                return Err(JoinError::AccountRefused { user, cause });
            }
            Err(error) => return Err(error.into()),
        };
        let root = RootDse::default();
        let mut session = Self { ldap, controller, target, user, root, bind, used_other_password };
        session.root = session.read_root_dse().await?;
        Ok(session)
    }

    /// Returns the connection settings restricted to this domain controller. Later connections must
    /// use it too, because this session's changes have not yet replicated to the other controllers.
    pub(crate) fn target(&self) -> JoinTarget {
        JoinTarget { controllers: vec![self.controller.address()], ..self.target.clone() }
    }

    async fn read_root_dse(&mut self) -> Result<RootDse, JoinError> {
        let entry = self.read_entry("", ROOT_DSE_ATTRIBUTES).await?.unwrap_or_default();
        let root = RootDse::from_entry(&entry);
        if root.base.is_empty() || root.configuration.is_empty() {
            return Err(invalid_root_dse_error(&self.controller));
        }
        Ok(root)
    }

    /// Reads the entry with this DN, if it exists.
    pub(crate) async fn read_entry(
        &mut self,
        base: &str,
        attributes: &[&str],
    ) -> Result<Option<LdapEntry>, JoinError> {
        let found = self.search(base, Scope::Base, "(objectClass=*)", attributes).await;
        match found {
            Ok(entries) => Ok(entries.into_iter().next()),
            Err(JoinError::Source(SourceError::NoSuchBase(_))) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Searches the whole domain.
    pub(crate) async fn search_domain(
        &mut self,
        filter: &str,
        attributes: &[&str],
    ) -> Result<Vec<LdapEntry>, JoinError> {
        let base = self.root.base.clone();
        self.search(&base, Scope::Subtree, filter, attributes).await
    }

    pub(crate) async fn search(
        &mut self,
        base: &str,
        scope: Scope,
        filter: &str,
        attributes: &[&str],
    ) -> Result<Vec<LdapEntry>, JoinError> {
        let (mut ldap, host) = (self.ldap.clone(), self.controller.host.clone());
        let operation = search(&mut ldap, &host, base, scope, filter, attributes);
        Ok(catch_panic(&host, operation).await?)
    }

    pub(crate) async fn add(
        &mut self,
        dn: &str,
        attributes: Vec<(Vec<u8>, HashSet<Vec<u8>>)>,
        operation: &str,
    ) -> Result<(), JoinError> {
        let response = self.ldap.with_timeout(RESPONSE_TIMEOUT).add(dn, attributes).await;
        self.check_result(response, operation)
    }

    pub(crate) async fn modify(
        &mut self,
        dn: &str,
        changes: Vec<Mod<Vec<u8>>>,
        operation: &str,
    ) -> Result<(), JoinError> {
        let response = self.ldap.with_timeout(RESPONSE_TIMEOUT).modify(dn, changes).await;
        self.check_result(response, operation)
    }

    pub(crate) async fn delete(&mut self, dn: &str, operation: &str) -> Result<(), JoinError> {
        let response = self.ldap.with_timeout(RESPONSE_TIMEOUT).delete(dn).await;
        self.check_result(response, operation)
    }

    fn check_result(
        &self,
        response: Result<ldap3::LdapResult, ldap3::LdapError>,
        operation: &str,
    ) -> Result<(), JoinError> {
        let response = response.map_err(|e| interrupted(&self.controller.host, &e.to_string()))?;
        let (operation, text) = (operation.to_owned(), sanitize_message(&response.text));
        match response.rc {
            code::SUCCESS => Ok(()),
            _ if response.text.contains(QUOTA_EXCEEDED) => {
                Err(JoinError::QuotaExceeded(self.user.clone()))
            }
            code::INSUFFICIENT_RIGHTS => {
                Err(JoinError::AccessDenied { user: self.user.clone(), operation, text })
            }
            code => Err(JoinError::Refused { operation, code, text }),
        }
    }
}

async fn bind(
    target: &JoinTarget,
    access: Access,
    user: &str,
    password: &BindPassword,
) -> Result<BoundConnection, SourceError> {
    let spec = &target.to_source_spec(&names::bind_name(user, &target.domain));
    let bind = |mut connection: UnboundConnection| async move {
        connection.bind(&spec.bind_name, password).await
    };
    match access {
        Access::Read => first_available(spec, locate::controllers(spec).await?, bind).await,
        Access::Write => first_writable(spec, bind).await,
    }
}

/// Returns whether an error may concern individual attributes, so that a request with fewer
/// attributes may succeed.
pub(crate) fn is_attribute_rejection(error: &JoinError) -> bool {
    matches!(
        error,
        JoinError::AccessDenied { .. }
            | JoinError::Refused {
                code: code::CONSTRAINT_VIOLATION | code::UNWILLING_TO_PERFORM,
                ..
            }
    )
}

/// Reads a domain controller's root DSE without binding.
pub(crate) async fn read_root_dse_anonymously(
    spec: &SourceSpec,
    controller: &Controller,
) -> Result<RootDse, SourceError> {
    let query = async {
        let mut connection = UnboundConnection::open(spec, controller).await?;
        let root = RootDse::from_entry(&connection.root_dse(ROOT_DSE_ATTRIBUTES).await?);
        if root.base.is_empty() {
            let cause = "its rootDSE has no defaultNamingContext".to_owned();
            return Err(SourceError::InvalidResponse { host: controller.to_string(), cause });
        }
        Ok(root)
    };
    catch_panic(&controller.host, query).await
}

const ROOT_DSE_ATTRIBUTES: &[&str] =
    &["defaultNamingContext", "configurationNamingContext", "currentTime"];

async fn search(
    ldap: &mut Ldap,
    host: &str,
    base: &str,
    scope: Scope,
    filter: &str,
    attributes: &[&str],
) -> Result<Vec<LdapEntry>, SourceError> {
    let interrupted = |e: ldap3::LdapError| SourceError::Interrupted {
        host: host.to_owned(),
        cause: sanitize_message(&e.to_string()),
    };
    let attributes: Vec<&str> = attributes.to_vec();
    let started =
        ldap.with_timeout(RESPONSE_TIMEOUT).streaming_search(base, scope, filter, attributes);
    let mut stream = started.await.map_err(interrupted)?;
    let mut entries = Vec::new();
    while let Some(found) = stream.next().await.map_err(interrupted)? {
        if found.is_ref() || found.is_intermediate() {
            continue;
        }
        // `construct` panics on malformed entries. The callers catch the panic.
        let found = SearchEntry::construct(found);
        let texts = found.attrs.into_iter().map(|(name, values)| {
            (name, values.into_iter().map(String::into_bytes).collect::<Vec<_>>())
        });
        entries.push(LdapEntry::new(&found.dn, texts.chain(found.bin_attrs)));
        if entries.len() > MAX_ENTRIES {
            return Err(SourceError::TooLarge(format!(
                "{MAX_ENTRIES} entries in one search result"
            )));
        }
    }
    let result = stream.finish().await;
    match result.rc {
        code::SUCCESS => Ok(entries),
        code::NO_SUCH_OBJECT => Err(SourceError::NoSuchBase(base.to_owned())),
        code::REFERRAL => {
            let (host, base) = (host.to_owned(), base.to_owned());
            Err(SourceError::Referral { host, base, to: sanitize_message(&result.refs.join(", ")) })
        }
        code => {
            let (host, text) = (host.to_owned(), sanitize_message(&result.text));
            Err(SourceError::Refused { host, code, text })
        }
    }
}

fn invalid_root_dse_error(controller: &Controller) -> JoinError {
    let cause = "its rootDSE has no naming contexts".to_owned();
    SourceError::InvalidResponse { host: controller.to_string(), cause }.into()
}

fn interrupted(host: &str, cause: &str) -> JoinError {
    SourceError::Interrupted { host: host.to_owned(), cause: sanitize_message(cause) }.into()
}

/// Parses a GeneralizedTime (RFC 4517 §3.3.13), such as `20261124161137.0Z`, into seconds since the
/// Unix epoch.
pub(crate) fn parse_time_seconds(text: &str) -> Option<i64> {
    i64::try_from(options::parse_generalized_time(text)? / 1_000).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_time_is_parsed() {
        for (text, want) in [
            ("19700101000000.0Z", Some(0)),
            ("20000229120000.0Z", Some(951_825_600)),
            ("20261124161137.0Z", Some(1_795_536_697)),
            ("20261124161137Z", Some(1_795_536_697)),
            ("20261324161137.0Z", None),
            ("20261124161137.0+0100", None),
            ("2026", None),
            ("", None),
        ] {
            assert_eq!(parse_time_seconds(text), want, "{text}");
        }
    }
}
