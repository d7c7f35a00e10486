//! The Netlogon client: controller selection, session reuse and retries.

use std::{pin::Pin, sync::Arc, time::Duration};

use posthouse_net::egress;
use tokio::{
    net::TcpStream,
    sync::{Mutex, MutexGuard},
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

use crate::{
    ComputerAccount, DomainController, Key, LogonError, NetworkLogon, ValidationInfo,
    backoff::ControllerBackoff,
    channel::{SealedConnection, SecureChannel},
    error::ProtocolError,
    messages::ACCESS_DENIED,
};

/// The timeout for the TCP connection to a controller.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for establishing the secure channel after the connection is made.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The timeout for a logon response. A response normally takes milliseconds, and all other logins
/// wait behind it.
const LOGON_TIMEOUT: Duration = Duration::from_secs(1);
/// If no session is established within this time, an attempt with the next controller starts in
/// parallel.
const HEDGE_DELAY: Duration = Duration::from_millis(200);
/// How long a session with another controller than the nearest one is used.
const FALLBACK_SESSION_LIFETIME: Duration = Duration::from_secs(60);

pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Supplies the parameters for establishing a secure channel. The secrets and controllers are
/// requested only when a new session is needed.
pub trait ChannelConfig: Sync {
    /// Returns the machine account.
    fn account(&self) -> ComputerAccount;
    /// Returns the NT hashes of the machine account's passwords, with the most likely current one
    /// first.
    fn secrets(&self) -> Vec<Key>;
    /// Returns the controllers in order of preference, or the reason why there are none.
    fn controllers(&self) -> BoxFuture<'_, Result<Vec<DomainController>, String>>;
}

/// The deadlines of a logon request.
#[derive(Clone, Copy, Debug)]
pub struct LogonDeadlines {
    /// The deadline for establishing a session with a controller.
    pub connect: Instant,
    /// The deadline for the controller's response.
    pub response: Instant,
}

/// Maintains a session with one controller, and establishes a new one when it is lost. A machine
/// account has only one session per controller, so another client that uses the same account can
/// invalidate this client's session.
#[derive(Default)]
pub struct NetlogonClient {
    /// The current session. A caller holds the lock until its response arrives, so there is one
    /// request at a time.
    session: Mutex<Option<NetlogonSession>>,
    backoff: ControllerBackoff,
}

/// A secure channel and its only connection. A second connection must never be opened: each
/// connection numbers its messages from zero under the same key, so a man in the middle could
/// replay a response from the first connection on the second.
struct NetlogonSession {
    channel: SecureChannel,
    connection: SealedConnection,
    /// When the session is replaced because a nearer controller may be back.
    expiry: Option<Instant>,
}

impl NetlogonClient {
    /// Asks a controller to validate an NTLM response. If it fails before it has answered, the next
    /// one is asked. None is asked twice, because each failure counts towards the user's lockout.
    ///
    /// # Errors
    /// See [`LogonError`].
    pub async fn logon(
        &self,
        config: &dyn ChannelConfig,
        logon: &NetworkLogon,
        deadlines: LogonDeadlines,
    ) -> Result<ValidationInfo, LogonError> {
        if !logon.is_within_size_limit() {
            return Err(LogonError::NotSent("the request is too long".to_owned()));
        }
        let mut slot = self.lock_session(deadlines.connect).await.map_err(LogonError::NotSent)?;
        let (mut retried, mut asked, mut unanswered) = (false, Vec::new(), None);
        loop {
            let connected =
                self.ensure_session(slot.take(), config, &asked, deadlines.connect).await;
            // The session is returned to `slot` only after the response has arrived. A session that
            // times out is dropped, so that its late response cannot be matched to the next
            // request.
            let mut session = connected.map_err(|problem| {
                unanswered.take().map_or(LogonError::NotSent(problem), LogonError::OutcomeUnknown)
            })?;
            let response = session.channel.logon(&mut session.connection, logon);
            match timeout_at(deadlines.response.min(Instant::now() + LOGON_TIMEOUT), response).await
            {
                Ok(Ok(validation)) => {
                    self.backoff.reset(&session.channel.controller);
                    *slot = Some(session);
                    return Ok(validation);
                }
                Ok(Err(ProtocolError::Status(status))) if status != ACCESS_DENIED => {
                    self.backoff.reset(&session.channel.controller);
                    *slot = Some(session);
                    return Err(LogonError::Refused(status));
                }
                // Another client with the same account may have invalidated the session, so the
                // request is retried once with a new session.
                Ok(Err(problem)) if problem.is_session_error() => {
                    if retried {
                        return Err(LogonError::NotSent(session.format_error(&problem)));
                    }
                    retried = true;
                }
                Ok(Err(problem)) => {
                    unanswered = Some(session.format_error(&problem));
                    asked.push(session.channel.controller);
                }
                Err(_) => {
                    let problem = session.format_error(&"the request timed out");
                    self.back_off(session.channel.controller.clone(), problem.clone());
                    unanswered = Some(problem);
                    asked.push(session.channel.controller);
                }
            }
        }
    }

    /// Establishes a new session, also trying controllers that are in backoff, and returns the
    /// controller's host.
    ///
    /// # Errors
    /// Returns the reason why no controller is available.
    pub async fn check(
        &self,
        config: &dyn ChannelConfig,
        deadline: Instant,
    ) -> Result<String, String> {
        let mut slot = self.lock_session(deadline).await?;
        self.backoff.reset_all();
        *slot = None;
        let session = self.ensure_session(None, config, &[], deadline).await?;
        Ok(slot.insert(session).channel.controller.host.clone())
    }

    /// Closes the current session, if there is one, after any pending response has arrived.
    pub async fn close(&self) {
        *self.session.lock().await = None;
    }

    async fn lock_session(
        &self,
        deadline: Instant,
    ) -> Result<MutexGuard<'_, Option<NetlogonSession>>, String> {
        let turn = timeout_at(deadline, self.session.lock()).await;
        turn.map_err(|_| "too many logins are waiting for the domain controller".to_owned())
    }

    /// Returns the current session if it is still usable for this account, or else establishes a
    /// new one with a controller that is not `excluded`.
    async fn ensure_session(
        &self,
        current: Option<NetlogonSession>,
        config: &dyn ChannelConfig,
        excluded: &[DomainController],
        deadline: Instant,
    ) -> Result<NetlogonSession, String> {
        let account = config.account();
        let is_reusable = |current: &NetlogonSession| {
            current.channel.account == account
                && current.connection.is_usable()
                && current.expiry.is_none_or(|expiry| Instant::now() < expiry)
        };
        if let Some(session) = current.filter(is_reusable) {
            return Ok(session);
        }
        let timed_out = |_| Err("timed out connecting to the domain controllers".to_owned());
        timeout_at(deadline, self.open_session(config, account, excluded))
            .await
            .unwrap_or_else(timed_out)
    }

    /// Establishes a session with the first controller that accepts one. An unresponsive controller
    /// delays the next attempt by only [`HEDGE_DELAY`].
    async fn open_session(
        &self,
        config: &dyn ChannelConfig,
        account: ComputerAccount,
        excluded: &[DomainController],
    ) -> Result<NetlogonSession, String> {
        let mut problem = "no domain controller is available".to_owned();
        let (mut opening, mut attempted) = (JoinSet::new(), Vec::new());
        let secrets: Arc<[Key]> = config.secrets().into();
        let mut controllers = config.controllers().await?;
        let nearest = controllers.first().cloned();
        controllers.retain(|controller| !excluded.contains(controller));
        // Controllers that have failed recently are tried last. Otherwise each unresponsive
        // controller would be tried first again when its backoff ends.
        controllers.sort_by_key(|controller| self.backoff.has_failed(controller, Instant::now()));
        for controller in controllers {
            match self.backoff.active_reason(&controller, Instant::now()) {
                Some(reason) => problem = reason,
                None => {
                    let delay = HEDGE_DELAY * u32::try_from(attempted.len()).unwrap_or(u32::MAX);
                    attempted.push(controller.clone());
                    opening.spawn(open_after_delay(
                        delay,
                        controller,
                        account.clone(),
                        secrets.clone(),
                    ));
                }
            }
        }
        while let Some(opened) = opening.join_next().await {
            let Ok((controller, opened)) = opened else { continue };
            attempted.retain(|one| *one != controller || opened.is_ok());
            match opened {
                Ok(mut session) => {
                    if nearest.as_ref() != Some(&controller) {
                        session.expiry = Some(Instant::now() + FALLBACK_SESSION_LIFETIME);
                    }
                    for slower in attempted.into_iter().take_while(|one| *one != controller) {
                        let problem = format_error(
                            &slower,
                            &"responded more slowly than the next domain controller",
                        );
                        self.back_off(slower, problem);
                    }
                    tracing::info!(target: "operation", controller = controller.host, account = account.name,
                        "secure channel to domain controller established");
                    return Ok(session);
                }
                Err(error) => {
                    problem = format_error(&controller, &error);
                    self.back_off(controller, problem.clone());
                }
            }
        }
        Err(problem)
    }

    fn back_off(&self, controller: DomainController, problem: String) {
        tracing::warn!(target: "warning", problem, "domain controller temporarily skipped");
        self.backoff.record_failure(controller, problem, Instant::now());
    }
}

impl NetlogonSession {
    fn format_error(&self, problem: &dyn std::fmt::Display) -> String {
        format_error(&self.channel.controller, problem)
    }
}

/// Establishes a session after `delay`.
async fn open_after_delay(
    delay: Duration,
    controller: DomainController,
    account: ComputerAccount,
    secrets: Arc<[Key]>,
) -> (DomainController, Result<NetlogonSession, String>) {
    sleep(delay).await;
    let opened = match connect(&controller).await {
        Ok(stream) => authenticate(stream, &controller, account, &secrets).await,
        Err(error) => Err(error),
    };
    (controller, opened)
}

async fn connect(controller: &DomainController) -> Result<TcpStream, String> {
    let connecting = egress::connect((controller.host.as_str(), controller.port));
    match timeout(CONNECT_TIMEOUT, connecting).await {
        Ok(connected) => connected.map_err(|error| error.to_string()),
        Err(_) => Err("the connection attempt timed out".to_owned()),
    }
}

async fn authenticate(
    stream: TcpStream,
    controller: &DomainController,
    account: ComputerAccount,
    secrets: &[Key],
) -> Result<NetlogonSession, String> {
    let opened = timeout(HANDSHAKE_TIMEOUT, async {
        let channel = SecureChannel::open(stream, controller.clone(), account, secrets).await?;
        let connection = channel.connect().await?;
        Ok::<_, ProtocolError>(NetlogonSession { channel, connection, expiry: None })
    });
    match opened.await {
        Ok(opened) => opened.map_err(|problem| problem.to_string()),
        Err(_) => Err("timed out waiting for a response".to_owned()),
    }
}

fn format_error(controller: &DomainController, problem: &dyn std::fmt::Display) -> String {
    format!("{}:{}: {problem}", controller.host, controller.port)
}
