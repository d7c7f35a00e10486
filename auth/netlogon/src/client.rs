//! The Netlogon client: controller selection, session reuse and retries.

use std::{pin::Pin, sync::Arc, time::Duration};

use tokio::{
    net::TcpStream,
    sync::{Mutex, MutexGuard},
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

use crate::{
    Account, Controller, Failure, Key, Logon, Validation,
    channel::{Channel, Connection},
    error::Problem,
    messages::ACCESS_DENIED,
    resting::Resting,
};

/// The timeout for the TCP connection to a controller.
const CONNECT: Duration = Duration::from_secs(1);
/// The timeout for establishing the secure channel after the connection is made.
const OPEN: Duration = Duration::from_millis(1_500);
/// The timeout for a logon response. A response normally takes milliseconds, and all other logins
/// wait behind it.
const JUDGE: Duration = Duration::from_secs(1);
/// If no session is established within this time, an attempt with the next controller starts in
/// parallel.
const HEDGE: Duration = Duration::from_millis(200);

pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Supplies the parameters for establishing a secure channel. The secrets and controllers are
/// requested only when a new session is needed.
pub trait Way: Sync {
    /// Returns the machine account.
    fn account(&self) -> Account;
    /// Returns the NT hashes of the machine account's passwords, with the most likely current one
    /// first.
    fn secrets(&self) -> Vec<Key>;
    /// Returns the controllers in order of preference, or the reason why there are none.
    fn controllers(&self) -> Boxed<'_, Result<Vec<Controller>, String>>;
}

/// The deadlines of a logon request.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The deadline for establishing a session with a controller.
    pub reach: Instant,
    /// The deadline for the controller's response.
    pub answer: Instant,
}

/// Maintains a session with one controller, and establishes a new one when it is lost. A machine
/// account has only one session per controller, so another client that uses the same account can
/// invalidate this one.
#[derive(Default)]
pub struct Client {
    /// The current session. A caller holds the lock until its response arrives, so there is one
    /// request at a time.
    held: Mutex<Option<Session>>,
    resting: Resting,
}

/// A secure channel and its only connection. A second connection must never be opened: each
/// connection numbers its messages from zero under the same key, so a man in the middle could
/// replay a response from the first connection on the second.
struct Session {
    channel: Channel,
    connection: Connection,
}

impl Client {
    /// Asks a controller to validate an NTLM response. The response is never evaluated twice,
    /// because controllers count failures.
    ///
    /// # Errors
    /// See [`LogonError`].
    pub async fn logon(
        &self,
        way: &dyn Way,
        logon: &Logon,
        limits: Limits,
    ) -> Result<Validation, Failure> {
        if !logon.fits() {
            return Err(Failure::NotAsked("the question is too long".to_owned()));
        }
        let mut held = self.turn(limits.reach).await.map_err(Failure::NotAsked)?;
        let mut put_out = false;
        loop {
            let reached = self.reach(held.take(), way, limits.reach).await;
            // The session is put back only after its response has arrived, so that a late response
            // cannot be matched to the next request.
            let mut session = reached.map_err(Failure::NotAsked)?;
            let answer = session.channel.logon(&mut session.connection, logon);
            match timeout_at(limits.answer.min(Instant::now() + JUDGE), answer).await {
                Ok(Ok(validation)) => {
                    self.resting.wake(&session.channel.controller);
                    *held = Some(session);
                    return Ok(validation);
                }
                Ok(Err(Problem::Status(status))) if status != ACCESS_DENIED => {
                    self.resting.wake(&session.channel.controller);
                    *held = Some(session);
                    return Err(Failure::Refused(status));
                }
                // Another client with the same account may have invalidated the session, so the
                // request is retried once with a new session.
                Ok(Err(problem)) if problem.is_of_session() => {
                    if put_out {
                        return Err(Failure::NotAsked(session.named(&problem)));
                    }
                    put_out = true;
                }
                Ok(Err(problem)) => return Err(Failure::Lost(session.named(&problem))),
                Err(_) => {
                    let problem = session.named(&"did not answer in time");
                    self.leave_alone(session.channel.controller, problem.clone());
                    return Err(Failure::Lost(problem));
                }
            }
        }
    }

    /// Establishes a new session, also trying controllers that are in backoff, and returns the
    /// controller's host.
    ///
    /// # Errors
    /// Returns the reason why no controller is available.
    pub async fn check(&self, way: &dyn Way, reach: Instant) -> Result<String, String> {
        let mut held = self.turn(reach).await?;
        self.resting.wake_all();
        *held = None;
        let session = self.reach(None, way, reach).await?;
        Ok(held.insert(session).channel.controller.host.clone())
    }

    /// Closes the current session, if there is one, after any pending response has arrived.
    pub async fn close(&self) {
        *self.held.lock().await = None;
    }

    async fn turn(&self, until: Instant) -> Result<MutexGuard<'_, Option<Session>>, String> {
        let turn = timeout_at(until, self.held.lock()).await;
        turn.map_err(|_| "too many sign-ons wait for the domain controller".to_owned())
    }

    /// Returns the current session if it is still usable for this account, or else establishes a
    /// new one.
    async fn reach(
        &self,
        held: Option<Session>,
        way: &dyn Way,
        until: Instant,
    ) -> Result<Session, String> {
        let account = way.account();
        let good = |held: &Session| held.channel.account == account && held.connection.is_good();
        if let Some(session) = held.filter(good) {
            return Ok(session);
        }
        let late = |_| Err("no domain controller could be reached in time".to_owned());
        timeout_at(until, self.begin(way, account)).await.unwrap_or_else(late)
    }

    /// Establishes a session with the first controller that accepts one. An unresponsive controller
    /// delays the next attempt by only [`HEDGE_DELAY`].
    async fn begin(&self, way: &dyn Way, account: Account) -> Result<Session, String> {
        let mut problem = "there is no domain controller to ask".to_owned();
        let (mut opening, mut asked) = (JoinSet::new(), Vec::new());
        let secrets: Arc<[Key]> = way.secrets().into();
        let mut controllers = way.controllers().await?;
        // Controllers that have not responded since their last failure are tried last. Otherwise
        // the unresponsive ones would be retried in rotation.
        controllers.sort_by_key(|controller| self.resting.knows(controller));
        for controller in controllers {
            match self.resting.why(&controller, Instant::now()) {
                Some(why) => problem = why,
                None => {
                    let wait = HEDGE * u32::try_from(asked.len()).unwrap_or(u32::MAX);
                    asked.push(controller.clone());
                    opening.spawn(open(wait, controller, account.clone(), secrets.clone()));
                }
            }
        }
        while let Some(opened) = opening.join_next().await {
            let Ok((controller, opened)) = opened else { continue };
            asked.retain(|one| *one != controller || opened.is_ok());
            match opened {
                Ok(session) => {
                    for slower in asked.into_iter().take_while(|one| *one != controller) {
                        let problem = named(&slower, &"is slower than the next one");
                        self.leave_alone(slower, problem);
                    }
                    tracing::info!(target: "operation", controller = controller.host, account = account.name, "secure channel to a domain controller");
                    return Ok(session);
                }
                Err(error) => {
                    problem = named(&controller, &error);
                    self.leave_alone(controller, problem.clone());
                }
            }
        }
        Err(problem)
    }

    fn leave_alone(&self, controller: Controller, problem: String) {
        tracing::warn!(target: "warning", problem, "a domain controller is left alone for a while");
        self.resting.rest(controller, problem, Instant::now());
    }
}

impl Session {
    fn named(&self, problem: &dyn std::fmt::Display) -> String {
        named(&self.channel.controller, problem)
    }
}

/// Establishes a session after `delay`.
async fn open(
    wait: Duration,
    controller: Controller,
    account: Account,
    secrets: Arc<[Key]>,
) -> (Controller, Result<Session, String>) {
    sleep(wait).await;
    let opened = match connect(&controller).await {
        Ok(stream) => prove(stream, &controller, account, &secrets).await,
        Err(error) => Err(error),
    };
    (controller, opened)
}

async fn connect(controller: &Controller) -> Result<TcpStream, String> {
    let connecting = TcpStream::connect((controller.host.as_str(), controller.port));
    match timeout(CONNECT, connecting).await {
        Ok(connected) => connected.map_err(|error| error.to_string()),
        Err(_) => Err("does not take a connection in time".to_owned()),
    }
}

async fn prove(
    stream: TcpStream,
    controller: &Controller,
    account: Account,
    secrets: &[Key],
) -> Result<Session, String> {
    let opened = timeout(OPEN, async {
        let channel = Channel::open(stream, controller.clone(), account, secrets).await?;
        let connection = channel.connect().await?;
        Ok::<_, Problem>(Session { channel, connection })
    });
    match opened.await {
        Ok(opened) => opened.map_err(|problem| problem.to_string()),
        Err(_) => Err("does not answer in time".to_owned()),
    }
}

fn named(controller: &Controller, problem: &dyn std::fmt::Display) -> String {
    format!("{}:{}: {problem}", controller.host, controller.port)
}
