//! Verifies a password with an LDAP simple bind (RFC 4513 §5.1.3, MS-ADTS §5.1.1.1.1), always over
//! TLS.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use ldap3::{LdapConnAsync, LdapConnSettings, SearchEntry};
use parking_lot::Mutex;
use posthouse_directory::{SourceId, SourceSpec, SourceTls};
use posthouse_sources::{locate_controllers, tls_error};
use rustls::ClientConfig;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};

use super::ppolicy;
use crate::{
    AuthError,
    verify::password::{
        bind_result::{check_bind_result, code},
        circuit_breaker::CircuitBreakers,
        entry::UserEntry,
        verify_error::VerifyError,
    },
};

/// The timeout for a verification across all controllers, including queueing. It is below the five
/// seconds that a login may take, to leave time for checking the cached verifier.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout for connecting to one controller.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The delay after which a connection to the next controller is started in parallel.
const HEDGE_DELAY: Duration = Duration::from_millis(300);
/// The timeout for DNS discovery of controllers. After it, the previous result is used.
const DISCOVERY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long DNS discovery is skipped after a failure.
const DISCOVERY_BACKOFF: Duration = Duration::from_secs(60);
/// The maximum number of controllers that are tried.
const MAX_CONTROLLERS: usize = 8;

/// The maximum number of concurrent binds across all sources.
const MAX_CONCURRENT_BINDS: usize = 32;

/// The outcome of a bind on one controller.
enum BindAttempt {
    /// The controller has or may have checked the password. The result is final, because a retry
    /// would submit the password twice.
    Final(Result<Option<SearchEntry>, VerifyError>),
    /// The controller did not check the password.
    NotProcessed(String),
}

type PreparedBind<'a> = (SemaphorePermit<'a>, Option<Arc<ClientConfig>>, VecDeque<String>);

/// The cached result of controller discovery for a source.
#[derive(Clone)]
struct DiscoveredControllers {
    /// The source's configured controllers at the time. The result is invalid if they change.
    listed: Vec<String>,
    domain: String,
    controllers: Vec<String>,
    /// The time of the last DNS failure.
    dns_failed_at: Option<Instant>,
}

impl DiscoveredControllers {
    fn is_for(&self, source: &SourceSpec) -> bool {
        self.listed == source.controllers && self.domain == source.directory_domain
    }
}

/// Performs LDAP binds as users, and remembers which controller responded last.
pub(crate) struct LdapBinder {
    last_good: Mutex<HashMap<SourceId, String>>,
    /// The last discovery result for each source.
    discovery_cache: Mutex<HashMap<SourceId, DiscoveredControllers>>,
    breakers: CircuitBreakers,
    permits: Semaphore,
}

impl Default for LdapBinder {
    fn default() -> Self {
        Self {
            last_good: Mutex::default(),
            discovery_cache: Mutex::default(),
            breakers: CircuitBreakers::default(),
            permits: Semaphore::new(MAX_CONCURRENT_BINDS),
        }
    }
}

impl LdapBinder {
    /// Tries the controllers until one has received the password, and then reads the user's own
    /// entry. Returns [`VerifyError::Unreachable`] if none received it before the deadline, and
    /// [`VerifyError::NoResponse`] if one did but did not respond.
    pub(crate) async fn bind(
        &self,
        source: &SourceSpec,
        entry: &UserEntry,
        password: &str,
        deadline: Instant,
    ) -> Result<Option<SearchEntry>, VerifyError> {
        let (_permit, tls, mut candidates) = self.prepare(source, deadline).await?;
        loop {
            let reached = self.connect_any(source, &tls, &mut candidates, deadline).await;
            let (controller, mut ldap) = reached.map_err(VerifyError::Unreachable)?;
            match timeout_at(deadline, try_bind(&mut ldap, entry, password)).await {
                Ok(BindAttempt::Final(result)) => {
                    self.last_good.lock().insert(source.id, controller);
                    return result;
                }
                Ok(BindAttempt::NotProcessed(error)) => {
                    tracing::warn!(target: "warning", controller, error, "domain controller busy");
                    self.open_breaker(&controller, source.tls, &tls);
                }
                // The controller may have received the password and counted a failure, so no other
                // controller is tried.
                Err(_) => {
                    self.open_breaker(&controller, source.tls, &tls);
                    return Err(VerifyError::NoResponse(format!(
                        "{controller} did not respond in time"
                    )));
                }
            }
        }
    }

    /// Returns a permit and a connection to one reachable controller, for operations that must not
    /// be retried on another.
    pub(crate) async fn connection(
        &self,
        source: &SourceSpec,
        deadline: Instant,
    ) -> Result<(SemaphorePermit<'_>, ldap3::Ldap), VerifyError> {
        let (permit, tls, mut candidates) = self.prepare(source, deadline).await?;
        let reached = self.connect_any(source, &tls, &mut candidates, deadline).await;
        reached.map(|(_, ldap)| (permit, ldap)).map_err(VerifyError::Unreachable)
    }

    /// Acquires a permit and returns it with the TLS configuration and the candidate controllers.
    async fn prepare(
        &self,
        source: &SourceSpec,
        deadline: Instant,
    ) -> Result<PreparedBind<'_>, VerifyError> {
        let permit = match timeout_at(deadline, self.permits.acquire()).await {
            Ok(Ok(permit)) => permit,
            Ok(Err(_)) | Err(_) => return Err(VerifyError::NotSent(AuthError::Busy)),
        };
        let tls = client_config(&source.ca)?;
        let controllers = timeout_at(deadline, self.controllers(source))
            .await
            .unwrap_or_else(|_| Err("domain controller discovery timed out".to_owned()))
            .map_err(VerifyError::Unreachable)?;
        let candidates: VecDeque<String> =
            controllers.into_iter().filter(|one| !self.breakers.is_open(one)).collect();
        if candidates.is_empty() {
            let text = "no domain controller is responding; they are retried every few seconds";
            return Err(VerifyError::Unreachable(text.to_owned()));
        }
        Ok((permit, tls, candidates))
    }

    /// Starts staggered connection attempts to the candidates and returns the first that succeeds.
    async fn connect_any(
        &self,
        source: &SourceSpec,
        tls: &Option<Arc<ClientConfig>>,
        candidates: &mut VecDeque<String>,
        deadline: Instant,
    ) -> Result<(String, ldap3::Ldap), String> {
        let mut problem = "no domain controller is available".to_owned();
        let mut in_flight: HashSet<String> = HashSet::new();
        let mut tasks = JoinSet::new();
        let mut next = Instant::now();
        loop {
            if tasks.is_empty() {
                if candidates.is_empty() {
                    return Err(problem);
                }
                next = Instant::now();
            }
            tokio::select! {
                biased;
                Some(done) = tasks.join_next(), if !tasks.is_empty() => {
                    let Ok((controller, connected)): Result<(String, _), _> = done else { continue };
                    in_flight.remove(&controller);
                    match connected {
                        Ok(ldap) => return Ok((controller, ldap)),
                        Err(error) => {
                            tracing::warn!(target: "warning", controller, error,
                                "cannot connect to domain controller");
                            problem = format!("{controller}: {error}");
                            self.open_breaker(&controller, source.tls, tls);
                        }
                    }
                }
                () = tokio::time::sleep_until(next), if !candidates.is_empty() => {
                    if let Some(controller) = candidates.pop_front() {
                        in_flight.insert(controller.clone());
                        let (tls, config) = (source.tls, tls.clone());
                        tasks.spawn(async move {
                            let connected = connect_with_timeout(&controller, tls, &config).await;
                            (controller, connected)
                        });
                    }
                    next = Instant::now() + HEDGE_DELAY;
                }
                () = tokio::time::sleep_until(deadline) => {
                    for controller in &in_flight {
                        self.open_breaker(controller, source.tls, tls);
                    }
                    return Err("timed out connecting to the domain controllers".to_owned());
                }
            }
        }
    }

    /// Skips a controller until it has responded to an anonymous probe.
    fn open_breaker(&self, controller: &str, tls: SourceTls, config: &Option<Arc<ClientConfig>>) {
        self.last_good.lock().retain(|_, last_good| last_good != controller);
        let (name, config) = (controller.to_owned(), config.clone());
        self.breakers.open(controller, move || {
            let (name, config) = (name.clone(), config.clone());
            async move { probe(&name, tls, &config).await }
        });
    }

    /// Returns the controllers as `host` or `host:port`. The one that responded most recently comes
    /// first, followed by the others from nearest to farthest.
    pub(crate) async fn controllers(&self, source: &SourceSpec) -> Result<Vec<String>, String> {
        let cached = self.discovery_cache.lock().get(&source.id).cloned();
        let cached = cached.filter(|cached| cached.is_for(source));
        if let Some(DiscoveredControllers {
            controllers, dns_failed_at: Some(dns_failed_at), ..
        }) = &cached
            && dns_failed_at.elapsed() < DISCOVERY_BACKOFF
        {
            return Ok(controllers.clone());
        }
        let last = self.last_good.lock().get(&source.id).cloned();
        let query = timeout(DISCOVERY_TIMEOUT, locate_controllers(source, last.as_deref())).await;
        let query = query.unwrap_or_else(|_| Err("the DNS query timed out".to_owned()));
        let (controllers, dns_failed_at) = match (query, cached) {
            (Ok(mut found), _) => {
                found.truncate(MAX_CONTROLLERS);
                (found, None)
            }
            // The cached result is used without querying DNS until the backoff has passed.
            (Err(_), Some(cached)) => (cached.controllers, Some(Instant::now())),
            (Err(error), None) => return Err(error),
        };
        let (listed, domain) = (source.controllers.clone(), source.directory_domain.clone());
        let discovered = DiscoveredControllers {
            listed,
            domain,
            controllers: controllers.clone(),
            dns_failed_at,
        };
        self.discovery_cache.lock().insert(source.id, discovered);
        Ok(controllers)
    }
}

async fn try_bind(ldap: &mut ldap3::Ldap, entry: &UserEntry, password: &str) -> BindAttempt {
    match ldap.with_controls(ppolicy::request()).simple_bind(&entry.name, password).await {
        // The controller has not checked the password.
        Ok(result) if matches!(result.rc, code::BUSY | code::UNAVAILABLE) => {
            BindAttempt::NotProcessed(format!("LDAP result code {}", result.rc))
        }
        Ok(result) => match check_bind_result(&result) {
            Ok(()) => BindAttempt::Final(Ok(entry.read(ldap).await)),
            Err(reason) => BindAttempt::Final(Err(VerifyError::Rejected(reason))),
        },
        // The controller may have received the password, so no other is tried.
        Err(error) => BindAttempt::Final(Err(VerifyError::NoResponse(error.to_string()))),
    }
}

async fn connect_with_timeout(
    controller: &str,
    tls: SourceTls,
    config: &Option<Arc<ClientConfig>>,
) -> Result<ldap3::Ldap, String> {
    let connected = timeout(CONNECT_TIMEOUT, connect(controller, tls, config)).await;
    connected.unwrap_or_else(|_| Err("the connection attempt timed out".to_owned()))
}

/// Returns whether a controller sends any response to an anonymous root DSE query (RFC 4512 §5.1).
async fn probe(controller: &str, tls: SourceTls, config: &Option<Arc<ClientConfig>>) -> bool {
    let Ok(mut ldap) = connect_with_timeout(controller, tls, config).await else { return false };
    let query = ldap.search("", ldap3::Scope::Base, "(objectClass=*)", ["namingContexts"]);
    matches!(timeout(CONNECT_TIMEOUT, query).await, Ok(Ok(_)))
}

async fn connect(
    controller: &str,
    tls: SourceTls,
    config: &Option<Arc<ClientConfig>>,
) -> Result<ldap3::Ldap, String> {
    if controller.is_empty() || controller.contains(['/', '@', '?', '#', '\\']) {
        return Err("invalid host name".to_owned());
    }
    let mut settings = LdapConnSettings::new().set_starttls(tls == SourceTls::StartTls);
    if let Some(config) = config {
        settings = settings.set_config(config.clone());
    }
    let scheme = match tls {
        SourceTls::Ldaps => "ldaps",
        SourceTls::StartTls => "ldap",
    };
    let url = format!("{scheme}://{controller}");
    let connected = LdapConnAsync::with_settings(settings, &url).await;
    let (connection, ldap) = connected.map_err(|error| tls_error(controller, error).to_string())?;
    // The task ends when `ldap` is dropped.
    tokio::spawn(async move {
        if let Err(error) = connection.drive().await {
            tracing::debug!(target: "debug", %error, "connection to domain controller closed");
        }
    });
    Ok(ldap)
}

/// Returns a TLS configuration that trusts only these CAs, or `None` to use the system's roots.
fn client_config(ca: &str) -> Result<Option<Arc<ClientConfig>>, VerifyError> {
    let unusable = |e: String| {
        VerifyError::misconfigured(format!(
            "invalid CA certificate in the directory connection: {e}"
        ))
    };
    posthouse_sources::client_config(ca).map_err(unusable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn invalid_controller_names_are_rejected() {
        for controller in ["", "host/path", "user@host", "host?x", "a b", "host:notaport"] {
            let config = client_config("").unwrap();
            assert!(connect(controller, SourceTls::Ldaps, &config).await.is_err(), "{controller}");
        }
    }

    #[test]
    fn invalid_ca_does_not_fall_back_to_system_roots() {
        assert!(
            client_config("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
                .is_err()
        );
        assert!(client_config(" \n").unwrap().is_none());
    }
}
