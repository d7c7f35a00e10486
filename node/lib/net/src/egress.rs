//! The gate for all connections to other systems.
//!
//! A cluster that was restored from a backup has the credentials of the original, which may still
//! be running. While it is on standby, the gate refuses every connection that its caller has not
//! declared [`read_only`]. New code is therefore harmless unless it says otherwise.

use std::{
    io,
    sync::{Arc, Weak},
};

use parking_lot::RwLock;
use tokio::net::{TcpStream, ToSocketAddrs};

type Condition = dyn Fn() -> bool + Send + Sync;

/// The gate is a property of the process, so that no client can omit it.
static STANDBY: RwLock<Option<Weak<Condition>>> = RwLock::new(None);

tokio::task_local! {
    static READ_ONLY: ();
}

/// The refusal of an action that would change another system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this cluster was restored from a backup, and changes nothing outside itself on standby")]
pub struct OnStandby;

impl OnStandby {
    pub const REMEDY: &str = "If this cluster replaces the original, take over under System › \
        Backup, or with posthouse backup take-over.";
}

/// Keeps the condition of [`install`] in effect until its last clone is dropped.
#[derive(Clone)]
#[must_use]
pub struct Gate {
    _condition: Arc<Condition>,
}

/// Closes the gate of this process whenever `is_on_standby` returns true.
pub fn install(is_on_standby: impl Fn() -> bool + Send + Sync + 'static) -> Gate {
    let condition: Arc<Condition> = Arc::new(is_on_standby);
    *STANDBY.write() = Some(Arc::downgrade(&condition));
    Gate { _condition: condition }
}

/// Fails on standby. It precedes a change that is made without [`connect`], such as one on an open
/// connection, by a library or by another program.
pub fn check() -> Result<(), OnStandby> {
    let condition = STANDBY.read().as_ref().and_then(Weak::upgrade);
    if condition.is_some_and(|is_on_standby| is_on_standby()) { Err(OnStandby) } else { Ok(()) }
}

/// Runs `work`, which may connect on standby because it changes nothing at the other end. The tasks
/// that it spawns do not inherit this.
pub fn read_only<F: Future>(work: F) -> impl Future<Output = F::Output> {
    READ_ONLY.scope((), work)
}

/// Fails if [`connect`] would be refused.
pub fn admit() -> Result<(), OnStandby> {
    READ_ONLY.try_with(|()| ()).or_else(|_| check())
}

/// Opens a TCP connection to the first address that accepts it.
pub async fn connect(addresses: impl ToSocketAddrs) -> io::Result<TcpStream> {
    admit().map_err(io::Error::other)?;
    TcpStream::connect(addresses).await
}
