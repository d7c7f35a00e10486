//! Checks each server of a source, for the health check and the metrics.

use std::time::Duration;

use futures_util::future::join_all;
use posthouse_directory::{SourceSpec, SourceTls};
use tokio::time::timeout;

use crate::{
    BindPassword, Controller, SourceError, UnboundConnection, connect::connect_tcp,
    error::catch_panic, kerberos::KDC_PORT, locate,
};

const CHECK_TIMEOUT: Duration = Duration::from_secs(8);

/// The state of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerStatus {
    pub controller: Controller,
    pub state: Result<WorkingController, SourceError>,
}

/// What is known of a server that works.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkingController {
    pub is_read_only: bool,
    /// Whether it accepted only a password other than the bind account's current one.
    pub has_other_password: bool,
}

/// Checks all servers concurrently. With `password`, each must also accept the bind account. Pass
/// it only for a computer account, because a wrong one would lock any other.
pub async fn check_controllers(
    spec: &SourceSpec,
    password: Option<&BindPassword>,
) -> Result<Vec<ControllerStatus>, SourceError> {
    let status = |controller: Controller| async move {
        let checked = catch_panic(&controller.host, Box::pin(check(spec, &controller, password)));
        let state = timeout(CHECK_TIMEOUT, checked).await.unwrap_or_else(|_| {
            let cause = "the check timed out".to_owned();
            Err(SourceError::Unreachable { host: controller.to_string(), cause })
        });
        ControllerStatus { controller, state }
    };
    Ok(join_all(locate::controllers(spec).await?.into_iter().map(status)).await)
}

async fn check(
    spec: &SourceSpec,
    controller: &Controller,
    password: Option<&BindPassword>,
) -> Result<WorkingController, SourceError> {
    let mut connection = UnboundConnection::open(spec, controller).await?;
    connection.check().await?;
    let is_read_only = connection.is_read_only().await?;
    if spec.tls == SourceTls::Kerberos {
        connect_tcp(&controller.at_port(KDC_PORT)).await?;
    }
    let has_other_password = match password {
        Some(password) => connection.bind(&spec.bind_name, password).await?.used_other_password,
        None => false,
    };
    Ok(WorkingController { is_read_only, has_other_password })
}
