//! Finds a domain controller for a sign-in, without letting the user wait for one that has failed.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use posthouse_directory::{SourceId, SourceSpec};
use posthouse_net::egress::read_only;
use posthouse_sources::{
    Controller, KDC_PORT, SourceError, UnboundConnection, connect_tcp, locate_controllers,
};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    task::JoinSet,
    time::{Instant, sleep_until, timeout, timeout_at},
};

use super::{VerifyError, circuit_breaker::CircuitBreakers};
use crate::AuthError;

/// The timeout for connecting to one controller.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The delay after which a connection to the next controller is started in parallel.
const HEDGE_DELAY: Duration = Duration::from_millis(300);
/// How long a controller may take to answer if another one could be asked.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for DNS discovery of controllers. After it, the previous result is used.
const DISCOVERY_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long DNS discovery is skipped after a failure.
const DISCOVERY_BACKOFF: Duration = Duration::from_secs(60);
/// The maximum number of controllers that are tried.
const MAX_CONTROLLERS: usize = 8;
/// The maximum number of concurrent requests across all sources.
const MAX_CONCURRENT_REQUESTS: usize = 32;

/// The outcome of a request to one controller.
pub(super) enum Attempt<T> {
    Final(Result<T, VerifyError>),
    /// The controller works, but another one may know more.
    Undecided(VerifyError),
    /// The controller has failed. Its LDAP service is skipped until it responds again.
    Failed(VerifyError),
}

/// Connects to one service of a controller.
type Connect<C> = fn(Arc<SourceSpec>, Controller) -> BoxFuture<'static, Result<C, SourceError>>;

/// The cached result of controller discovery for a source.
#[derive(Clone)]
struct DiscoveredControllers {
    /// The configuration at the time. The result is invalid if its servers change.
    source: SourceSpec,
    controllers: Vec<Controller>,
    /// The time of the last DNS failure.
    dns_failed_at: Option<Instant>,
}

impl DiscoveredControllers {
    fn is_for(&self, source: &SourceSpec) -> bool {
        let known = &self.source;
        (&known.controllers, &known.directory_domain, known.tls)
            == (&source.controllers, &source.directory_domain, source.tls)
    }
}

/// The controllers of all sources, with the circuit breakers of those that have failed.
pub(crate) struct ControllerPool {
    discovered: Mutex<HashMap<SourceId, DiscoveredControllers>>,
    breakers: CircuitBreakers,
    permits: Semaphore,
}

impl Default for ControllerPool {
    fn default() -> Self {
        Self {
            discovered: Mutex::default(),
            breakers: CircuitBreakers::default(),
            permits: Semaphore::new(MAX_CONCURRENT_REQUESTS),
        }
    }
}

impl ControllerPool {
    /// Runs `attempt` on an LDAP connection to each controller until its outcome is final.
    pub(super) async fn ask_ldap<T, F: Future<Output = Attempt<T>>>(
        &self,
        source: &SourceSpec,
        deadline: Instant,
        attempt: impl Fn(UnboundConnection) -> F,
    ) -> Result<T, VerifyError> {
        // A faulty configuration is no outage, in which the cached verifier would be accepted.
        let invalid_ca = |_| VerifyError::misconfigured(SourceError::InvalidCa.to_string());
        posthouse_sources::client_config(&source.ca).map_err(invalid_ca)?;
        let connect: Connect<_> = |source, controller| {
            // Administrators must be able to sign in to a cluster on standby.
            read_only(async move { UnboundConnection::open(&source, &controller).await }).boxed()
        };
        // Boxing keeps the exchange out of the futures of every protocol.
        Box::pin(self.ask(source, None, connect, deadline, attempt)).await
    }

    /// Runs `attempt` for each controller whose KDC is listening until its outcome is final.
    pub(super) async fn ask_kdcs<T, F: Future<Output = Attempt<T>>>(
        &self,
        source: &SourceSpec,
        deadline: Instant,
        attempt: impl Fn(Controller) -> F,
    ) -> Result<T, VerifyError> {
        let connect: Connect<_> =
            |_, kdc| read_only(async move { connect_tcp(&kdc).await.map(|_| kdc.clone()) }).boxed();
        Box::pin(self.ask(source, Some(KDC_PORT), connect, deadline, attempt)).await
    }

    /// Waits for a turn among the concurrent requests.
    pub(super) async fn permit(
        &self,
        deadline: Instant,
    ) -> Result<SemaphorePermit<'_>, VerifyError> {
        let permit = timeout_at(deadline, self.permits.acquire()).await;
        permit.ok().and_then(Result::ok).ok_or(VerifyError::NotSent(AuthError::Busy))
    }

    /// A controller that fails in the middle of a request may have counted a wrong password. The
    /// next one is asked nevertheless, because the password is far more likely to be right.
    async fn ask<C: Send + 'static, T, F: Future<Output = Attempt<T>>>(
        &self,
        source: &SourceSpec,
        port: Option<u16>,
        connect: Connect<C>,
        deadline: Instant,
        attempt: impl Fn(C) -> F,
    ) -> Result<T, VerifyError> {
        let _permit = self.permit(deadline).await?;
        let mut candidates = self.candidates(source, port, deadline).await?;
        let source = Arc::new(source.clone());
        let mut earlier = None;
        loop {
            let reached = self.connect_any(&source, &mut candidates, connect, deadline).await;
            let (controller, connection) = match reached {
                Ok(reached) => reached,
                Err(cause) => return Err(earlier.unwrap_or(VerifyError::Unreachable(cause))),
            };
            let limit = match candidates.is_empty() {
                true => deadline,
                false => deadline.min(Instant::now() + RESPONSE_TIMEOUT),
            };
            let outcome = timeout_at(limit, attempt(connection)).await.unwrap_or_else(|_| {
                let cause = format!("{controller} did not respond in time");
                Attempt::Failed(VerifyError::NoResponse(cause))
            });
            let error = match outcome {
                Attempt::Final(result) => return result,
                Attempt::Undecided(error) => error,
                // A KDC that accepts connections may have failed only for this user: a read-only
                // controller must forward the request unless it has the user's keys.
                Attempt::Failed(error) if port == Some(KDC_PORT) => error,
                Attempt::Failed(error) => {
                    open_breaker(&self.breakers, &source, &controller, &error);
                    error
                }
            };
            earlier = earlier.into_iter().chain([error]).min_by_key(rank);
        }
    }

    async fn candidates(
        &self,
        source: &SourceSpec,
        port: Option<u16>,
        deadline: Instant,
    ) -> Result<Vec<Controller>, VerifyError> {
        let controllers = timeout_at(deadline, self.controllers(source))
            .await
            .unwrap_or_else(|_| Err("domain controller discovery timed out".to_owned()))
            .map_err(VerifyError::Unreachable)?;
        let services = controllers.iter().map(|one| one.at_port(port.unwrap_or(one.port)));
        Ok(services.filter(|one| !self.breakers.is_open(one)).collect())
    }

    /// Starts staggered connection attempts and returns the first that succeeds. It and those that
    /// have failed are removed from `candidates`.
    async fn connect_any<C: Send + 'static>(
        &self,
        source: &Arc<SourceSpec>,
        candidates: &mut Vec<Controller>,
        connect: Connect<C>,
        deadline: Instant,
    ) -> Result<(Controller, C), String> {
        let mut problem =
            "no domain controller is responding; they are retried every few seconds".to_owned();
        let (mut waiting, mut tasks) = (candidates.clone().into_iter(), JoinSet::new());
        let mut next = Instant::now();
        let result = loop {
            if tasks.is_empty() && waiting.len() == 0 {
                break Err(problem);
            }
            tokio::select! {
                biased;
                Some(Ok((controller, connected))) = tasks.join_next() => {
                    candidates.retain(|one| *one != controller);
                    match connected {
                        Ok(connection) => break Ok((controller, connection)),
                        Err(cause) => (problem, next) = (cause, Instant::now()),
                    }
                }
                () = sleep_until(deadline) => {
                    break Err("timed out connecting to the domain controllers".to_owned());
                }
                () = sleep_until(next), if waiting.len() > 0 => {
                    if let Some(controller) = waiting.next() {
                        let (breakers, source) = (self.breakers.clone(), source.clone());
                        tasks.spawn(try_connect(breakers, source, controller, connect));
                    }
                    next = Instant::now() + HEDGE_DELAY;
                }
            }
        };
        // The slower attempts go on, so that later sign-ins skip a controller that never responds.
        tasks.detach_all();
        result
    }

    /// Returns the controllers from nearest to farthest.
    pub(crate) async fn controllers(&self, source: &SourceSpec) -> Result<Vec<Controller>, String> {
        let cached = self.discovered.lock().get(&source.id).cloned();
        let cached = cached.filter(|cached| cached.is_for(source));
        if let Some(DiscoveredControllers { controllers, dns_failed_at: Some(at), .. }) = &cached
            && at.elapsed() < DISCOVERY_BACKOFF
        {
            return Ok(controllers.clone());
        }
        // A slow discovery goes on in its task, and fills the cache for a later sign-in.
        let spec = source.clone();
        let query = tokio::spawn(async move { locate_controllers(&spec).await });
        let query = match timeout(DISCOVERY_TIMEOUT, query).await {
            Ok(Ok(found)) => found.map_err(|error| error.to_string()),
            Ok(Err(_)) | Err(_) => Err("the DNS query timed out".to_owned()),
        };
        let (mut controllers, dns_failed_at) = match (query, cached) {
            (Ok(found), _) => (found, None),
            // The cached result is used without querying DNS until the backoff has passed.
            (Err(_), Some(cached)) => (cached.controllers, Some(Instant::now())),
            (Err(error), None) => return Err(error),
        };
        controllers.truncate(MAX_CONTROLLERS);
        let discovered = DiscoveredControllers {
            source: source.clone(),
            controllers: controllers.clone(),
            dns_failed_at,
        };
        self.discovered.lock().insert(source.id, discovered);
        Ok(controllers)
    }
}

/// Orders the failures of one request. A controller's answer comes first, because the cached verifier
/// must not override it.
fn rank(error: &VerifyError) -> u8 {
    match error {
        VerifyError::Unreachable(_) => 2,
        VerifyError::NoResponse(_) => 1,
        _ => 0,
    }
}

async fn try_connect<C>(
    breakers: CircuitBreakers,
    source: Arc<SourceSpec>,
    controller: Controller,
    connect: Connect<C>,
) -> (Controller, Result<C, String>) {
    let connected =
        match timeout(CONNECT_TIMEOUT, connect(source.clone(), controller.clone())).await {
            Ok(connected) => connected.map_err(|error| error.to_string()),
            Err(_) => Err(format!("{controller}: the connection attempt timed out")),
        };
    if let Err(cause) = &connected {
        open_breaker(&breakers, &source, &controller, cause);
    }
    (controller, connected)
}

/// Skips a controller until it has responded to an anonymous probe.
fn open_breaker(
    breakers: &CircuitBreakers,
    source: &Arc<SourceSpec>,
    controller: &Controller,
    cause: &dyn std::fmt::Debug,
) {
    tracing::warn!(target: "warning", %controller, ?cause, "cannot use domain controller");
    let (source, probed) = (source.clone(), controller.clone());
    breakers.open(controller, move || {
        let (source, controller) = (source.clone(), probed.clone());
        async move { timeout(CONNECT_TIMEOUT * 2, probe(&source, &controller)).await == Ok(Ok(())) }
    });
}

async fn probe(source: &SourceSpec, controller: &Controller) -> Result<(), SourceError> {
    match controller.port {
        KDC_PORT => read_only(connect_tcp(controller)).await.map(drop),
        _ => read_only(UnboundConnection::open(source, controller)).await?.check().await,
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::SourceTls;
    use posthouse_sources::join::JoinTarget;

    use super::*;

    /// Asks three controllers. `script` maps a host to what it does with the request.
    async fn ask(pool: &ControllerPool, script: &[(&str, &str)]) -> Result<String, VerifyError> {
        let controllers = ["near", "next", "far"].map(str::to_owned).to_vec();
        let target = JoinTarget {
            domain: "ad.test".into(),
            controllers,
            tls: SourceTls::Kerberos,
            ca: String::new(),
        };
        let connect: Connect<_> = |_, controller| async { Ok(controller) }.boxed();
        let attempt = |controller: Controller| async move {
            let rejected = VerifyError::Rejected(AuthError::WrongPassword);
            match script.iter().find(|(host, _)| *host == controller.host).map(|(_, act)| *act) {
                Some("hangs") => std::future::pending().await,
                Some("fails") => Attempt::Failed(VerifyError::Unreachable("down".into())),
                Some("is stale") => Attempt::Undecided(rejected),
                Some(_) => Attempt::Final(Err(rejected)),
                None => Attempt::Final(Ok(controller.host)),
            }
        };
        let deadline = Instant::now() + Duration::from_secs(4);
        pool.ask(&target.to_source_spec(""), None, connect, deadline, attempt).await
    }

    #[tokio::test(start_paused = true)]
    async fn next_controller_is_asked_unless_one_has_decided() {
        let rejected = || Err(VerifyError::Rejected(AuthError::WrongPassword));
        for (script, expected) in [
            (&[][..], Ok("near".to_owned())),
            (&[("near", "hangs")], Ok("next".to_owned())),
            (&[("near", "fails"), ("next", "is stale")], Ok("far".to_owned())),
            (&[("near", "rejects")], rejected()),
            (&[("near", "hangs"), ("next", "is stale"), ("far", "fails")], rejected()),
            (&[("near", "fails"), ("next", "is stale"), ("far", "fails")], rejected()),
        ] {
            assert_eq!(ask(&ControllerPool::default(), script).await, expected, "{script:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_failed_controller_is_skipped_next_time() {
        for (act, next_time) in [("fails", "next"), ("is stale", "near")] {
            let pool = ControllerPool::default();
            assert_eq!(ask(&pool, &[("near", act)]).await.as_deref(), Ok("next"));
            assert_eq!(ask(&pool, &[]).await.as_deref(), Ok(next_time), "{act}");
        }
    }
}
