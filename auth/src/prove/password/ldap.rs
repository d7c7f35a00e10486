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
use posthouse_sources::{controllers_of, tls_error};
use rustls::ClientConfig;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};

use crate::{
    Reason,
    prove::password::{
        answer::{code, verdict},
        breaker::Breakers,
        entry::Entry,
        policy,
        unproven::Unproven,
    },
};

/// The timeout for a verification across all controllers, including queueing. It is below the five
/// seconds that a login may take, to leave time for checking the cached verifier.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout for connecting to one controller.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The delay after which a connection to the next controller is started in parallel.
const HEDGE: Duration = Duration::from_millis(300);
/// The timeout for DNS discovery of controllers. After it, the previous result is used.
const DISCOVER: Duration = Duration::from_millis(1_500);
/// How long DNS discovery is skipped after a failure.
const DISCOVERED_FOR: Duration = Duration::from_secs(60);
/// The maximum number of controllers that are tried.
const MAX_CONTROLLERS: usize = 8;

/// The maximum number of concurrent binds across all sources.
const MAX_BINDS: usize = 32;

/// The outcome of a bind on one controller.
enum Attempt {
    /// The controller has or may have checked the password. The result is final, because a retry
    /// would submit the password twice.
    Answered(Result<Option<SearchEntry>, Unproven>),
    /// The controller did not check the password.
    Unreached(String),
}

type Prepared<'a> = (SemaphorePermit<'a>, Option<Arc<ClientConfig>>, VecDeque<String>);

/// The cached result of controller discovery for a source.
#[derive(Clone)]
struct Named {
    /// The source's configured controllers at the time. The result is invalid if they change.
    listed: Vec<String>,
    domain: String,
    controllers: Vec<String>,
    /// The time of the last DNS failure.
    late: Option<Instant>,
}

impl Named {
    fn is_of(&self, source: &SourceSpec) -> bool {
        self.listed == source.controllers && self.domain == source.directory_domain
    }
}

/// Performs LDAP binds as users, and remembers which controller responded last.
pub(crate) struct Binder {
    good: Mutex<HashMap<SourceId, String>>,
    /// The last discovery result for each source.
    found: Mutex<HashMap<SourceId, Named>>,
    breakers: Breakers,
    places: Semaphore,
}

impl Default for Binder {
    fn default() -> Self {
        Self {
            good: Mutex::default(),
            found: Mutex::default(),
            breakers: Breakers::default(),
            places: Semaphore::new(MAX_BINDS),
        }
    }
}

impl Binder {
    /// Tries the controllers until one has received the password, and then reads the user's own
    /// entry. Returns [`VerifyError::Unreachable`] if none received it before the deadline, and
    /// [`VerifyError::NoResponse`] if one did but did not respond.
    pub(crate) async fn bind(
        &self,
        source: &SourceSpec,
        entry: &Entry,
        password: &str,
        deadline: Instant,
    ) -> Result<Option<SearchEntry>, Unproven> {
        let (_place, tls, mut rest) = self.prepare(source, deadline).await?;
        loop {
            let reached = self.reach(source, &tls, &mut rest, deadline).await;
            let (controller, mut ldap) = reached.map_err(Unproven::NotReached)?;
            match timeout_at(deadline, try_one(&mut ldap, entry, password)).await {
                Ok(Attempt::Answered(result)) => {
                    self.good.lock().insert(source.id, controller);
                    return result;
                }
                Ok(Attempt::Unreached(error)) => {
                    tracing::warn!(target: "warning", controller, error, "controller is busy");
                    self.leave_alone(&controller, source.tls, &tls);
                }
                // The controller may have received the password.
                Err(_) => {
                    self.leave_alone(&controller, source.tls, &tls);
                    return Err(Unproven::Unheard(format!("{controller} is too slow")));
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
    ) -> Result<(SemaphorePermit<'_>, ldap3::Ldap), Unproven> {
        let (place, tls, mut rest) = self.prepare(source, deadline).await?;
        let reached = self.reach(source, &tls, &mut rest, deadline).await;
        reached.map(|(_, ldap)| (place, ldap)).map_err(Unproven::NotReached)
    }

    /// Acquires a permit and returns it with the TLS configuration and the candidate controllers.
    async fn prepare(
        &self,
        source: &SourceSpec,
        deadline: Instant,
    ) -> Result<Prepared<'_>, Unproven> {
        let place = match timeout_at(deadline, self.places.acquire()).await {
            Ok(Ok(place)) => place,
            Ok(Err(_)) | Err(_) => return Err(Unproven::NotAsked(Reason::Busy)),
        };
        let tls = client_config(&source.ca)?;
        let controllers = timeout_at(deadline, self.controllers(source))
            .await
            .unwrap_or_else(|_| Err("the controllers could not be found in time".to_owned()))
            .map_err(Unproven::NotReached)?;
        let rest: VecDeque<String> =
            controllers.into_iter().filter(|one| !self.breakers.is_open(one)).collect();
        if rest.is_empty() {
            let text = "no controller answers at the moment; they are looked at every few seconds";
            return Err(Unproven::NotReached(text.to_owned()));
        }
        Ok((place, tls, rest))
    }

    /// Starts staggered connection attempts to the candidates and returns the first that succeeds.
    async fn reach(
        &self,
        source: &SourceSpec,
        tls: &Option<Arc<ClientConfig>>,
        rest: &mut VecDeque<String>,
        deadline: Instant,
    ) -> Result<(String, ldap3::Ldap), String> {
        let mut problem = "there is no controller to ask".to_owned();
        let mut under_way: HashSet<String> = HashSet::new();
        let mut tasks = JoinSet::new();
        let mut next = Instant::now();
        loop {
            if tasks.is_empty() {
                if rest.is_empty() {
                    return Err(problem);
                }
                next = Instant::now();
            }
            tokio::select! {
                biased;
                Some(done) = tasks.join_next(), if !tasks.is_empty() => {
                    let Ok((controller, connected)): Result<(String, _), _> = done else { continue };
                    under_way.remove(&controller);
                    match connected {
                        Ok(ldap) => return Ok((controller, ldap)),
                        Err(error) => {
                            tracing::warn!(target: "warning", controller, error, "controller not reached");
                            problem = format!("{controller}: {error}");
                            self.leave_alone(&controller, source.tls, tls);
                        }
                    }
                }
                () = tokio::time::sleep_until(next), if !rest.is_empty() => {
                    if let Some(controller) = rest.pop_front() {
                        under_way.insert(controller.clone());
                        let (tls, config) = (source.tls, tls.clone());
                        tasks.spawn(async move {
                            let connected = connect_in_time(&controller, tls, &config).await;
                            (controller, connected)
                        });
                    }
                    next = Instant::now() + HEDGE;
                }
                () = tokio::time::sleep_until(deadline) => {
                    for controller in &under_way {
                        self.leave_alone(controller, source.tls, tls);
                    }
                    return Err("no controller could be connected to in time".to_owned());
                }
            }
        }
    }

    /// Skips a controller until it has responded to an anonymous probe.
    fn leave_alone(&self, controller: &str, tls: SourceTls, config: &Option<Arc<ClientConfig>>) {
        self.good.lock().retain(|_, good| good != controller);
        let (name, config) = (controller.to_owned(), config.clone());
        self.breakers.open(controller, move || {
            let (name, config) = (name.clone(), config.clone());
            async move { answers(&name, tls, &config).await }
        });
    }

    /// Returns the controllers as `host` or `host:port`. The nearest come first, led by the one
    /// that responded last.
    pub(crate) async fn controllers(&self, source: &SourceSpec) -> Result<Vec<String>, String> {
        let known = self.found.lock().get(&source.id).cloned();
        let known = known.filter(|known| known.is_of(source));
        if let Some(Named { controllers, late: Some(late), .. }) = &known
            && late.elapsed() < DISCOVERED_FOR
        {
            return Ok(controllers.clone());
        }
        let last = self.good.lock().get(&source.id).cloned();
        let asked = timeout(DISCOVER, controllers_of(source, last.as_deref())).await;
        let asked = asked.unwrap_or_else(|_| Err("DNS does not answer".to_owned()));
        let (controllers, late) = match (asked, known) {
            (Ok(mut found), _) => {
                found.truncate(MAX_CONTROLLERS);
                (found, None)
            }
            // The cached result is used without querying DNS until the backoff has passed.
            (Err(_), Some(known)) => (known.controllers, Some(Instant::now())),
            (Err(error), None) => return Err(error),
        };
        let (listed, domain) = (source.controllers.clone(), source.directory_domain.clone());
        let named = Named { listed, domain, controllers: controllers.clone(), late };
        self.found.lock().insert(source.id, named);
        Ok(controllers)
    }
}

async fn try_one(ldap: &mut ldap3::Ldap, entry: &Entry, password: &str) -> Attempt {
    match ldap.with_controls(policy::request()).simple_bind(&entry.name, password).await {
        // The controller has not checked the password.
        Ok(result) if matches!(result.rc, code::BUSY | code::UNAVAILABLE) => {
            Attempt::Unreached(format!("result {}", result.rc))
        }
        Ok(result) => match verdict(&result) {
            Ok(()) => Attempt::Answered(Ok(entry.read(ldap).await)),
            Err(reason) => Attempt::Answered(Err(Unproven::Answered(reason))),
        },
        // The controller may have received the password, so no other is tried.
        Err(error) => Attempt::Answered(Err(Unproven::Unheard(error.to_string()))),
    }
}

async fn connect_in_time(
    controller: &str,
    tls: SourceTls,
    config: &Option<Arc<ClientConfig>>,
) -> Result<ldap3::Ldap, String> {
    let connected = timeout(CONNECT_TIMEOUT, connect(controller, tls, config)).await;
    connected.unwrap_or_else(|_| Err("no connection in time".to_owned()))
}

/// Returns whether a controller sends any response to an anonymous root DSE query (RFC 4512 §5.1).
async fn answers(controller: &str, tls: SourceTls, config: &Option<Arc<ClientConfig>>) -> bool {
    let Ok(mut ldap) = connect_in_time(controller, tls, config).await else { return false };
    let asked = ldap.search("", ldap3::Scope::Base, "(objectClass=*)", ["namingContexts"]);
    matches!(timeout(CONNECT_TIMEOUT, asked).await, Ok(Ok(_)))
}

async fn connect(
    controller: &str,
    tls: SourceTls,
    config: &Option<Arc<ClientConfig>>,
) -> Result<ldap3::Ldap, String> {
    if controller.is_empty() || controller.contains(['/', '@', '?', '#', '\\']) {
        return Err("this is not a host name".to_owned());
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
            tracing::debug!(target: "debug", %error, "connection to a controller ended");
        }
    });
    Ok(ldap)
}

/// Returns a TLS configuration that trusts only these CAs, or `None` to use the system's roots.
fn client_config(ca: &str) -> Result<Option<Arc<ClientConfig>>, Unproven> {
    let unusable = |e: String| Unproven::misconfigured(format!("the source's CA: {e}"));
    posthouse_sources::client_config(ca).map_err(unusable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn controllers_that_are_no_host_names_are_not_connected_to() {
        for controller in ["", "host/path", "user@host", "host?x", "a b", "host:notaport"] {
            let config = client_config("").unwrap();
            assert!(connect(controller, SourceTls::Ldaps, &config).await.is_err(), "{controller}");
        }
    }

    #[test]
    fn a_broken_authority_is_an_error_and_not_the_system_s() {
        assert!(
            client_config("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
                .is_err()
        );
        assert!(client_config(" \n").unwrap().is_none());
    }
}
