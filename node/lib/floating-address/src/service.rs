//! The address service's socket and request handling.

use std::net::IpAddr;
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use anyhow::{Context, Result, ensure};
use nix::errno::Errno;
use nix::sys::socket::{getsockopt, sockopt::AcceptConn};
use nix::sys::stat::{Mode, umask};
use nix::unistd::{User, chown};
use serde_json::{Value, json};
use tracing::{debug, info};

use crate::interfaces::{self, Interfaces};
use crate::leases::Leases;
use crate::neighbours;
use crate::protocol::{Connection, Greeting, Probe, Request, Response};

/// The user that runs the node.
const NODE_USER: &str = "posthouse";
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the address service. It listens on standard input if that is a listening socket, as systemd
/// provides it, and otherwise on `socket`.
///
/// The service does not remove its addresses when it is stopped. They expire unless a restarted
/// service renews them.
pub async fn serve(socket: &Path) -> Result<()> {
    let leases = Arc::new(Leases::new()?);
    let listener = match getsockopt(&io::stdin(), AcceptConn) {
        Ok(true) => UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?),
        _ => bind(socket).with_context(|| format!("cannot listen on {}", socket.display()))?,
    };
    listener.set_nonblocking(true)?;
    let listener = tokio::net::UnixListener::from_std(listener)?;
    let maintained = leases.clone();
    std::thread::spawn(move || maintained.maintain());
    info!(target: "operation", "the address service is ready");
    loop {
        let (stream, _) = listener.accept().await.context("cannot accept a connection")?;
        let exchange = respond(Connection::new(stream), leases.clone());
        tokio::spawn(async move {
            if let Ok(Err(error)) = tokio::time::timeout(CONNECTION_TIMEOUT, exchange).await {
                debug!(target: "operation", "a request to the address service failed: {error}");
            }
        });
    }
}

/// Creates a socket that only root and the node's user can connect to.
fn bind(path: &Path) -> Result<UnixListener> {
    if fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket()) {
        ensure!(UnixStream::connect(path).is_err(), "another process is listening there");
        fs::remove_file(path)?;
    }
    let previous = umask(Mode::from_bits_truncate(0o177));
    let listener = UnixListener::bind(path);
    umask(previous);
    let listener = listener?;
    if let Some(user) = existing_user(User::from_name(NODE_USER))? {
        chown(path, Some(user.uid), None)?;
    }
    Ok(listener)
}

/// Some NSS modules, such as a stopped winbind, report an unknown user as an error (getpwnam(3)).
fn existing_user(lookup: nix::Result<Option<User>>) -> Result<Option<User>> {
    match lookup {
        Err(Errno::ENOENT | Errno::ESRCH) => Ok(None),
        other => other.with_context(|| format!("cannot look up the user {NODE_USER}")),
    }
}

async fn respond(mut connection: Connection, leases: Arc<Leases>) -> io::Result<()> {
    let requested = Instant::now();
    connection.send(&Greeting {}).await?;
    let request = connection.receive().await?;
    let result = tokio::task::spawn_blocking(move || execute(&leases, request, requested)).await?;
    let response: Response<Value> = result.map_err(|error| format!("{error:#}"));
    connection.send(&response).await
}

fn execute(leases: &Leases, request: Request, requested: Instant) -> Result<Value> {
    Ok(match request {
        Request::Assign { address, lifetime_ms } => {
            json!(leases.assign(address, requested, Duration::from_millis(lifetime_ms))?)
        }
        Request::Release { address } => leases.release(address).map(|()| Value::Null)?,
        Request::Probe { address } => json!(probe(address)?),
    })
}

fn probe(address: IpAddr) -> Result<Probe> {
    let interface = Interfaces::read()?.select(address)?.to_owned();
    interfaces::ensure_not_gateway(address)?;
    let owner = neighbours::find_owner(&interface, address)?;
    Ok(Probe { interface, owner })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_user_is_not_a_failed_lookup() {
        assert_eq!(existing_user(Err(Errno::ENOENT)).unwrap(), None);
        assert!(existing_user(Err(Errno::EIO)).is_err());
    }
}
