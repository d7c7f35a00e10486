//! Substitutes for the services that need an appliance, a complete node or the Internet.

use std::{
    future::ready,
    net::{IpAddr, SocketAddr},
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::{Request, Response};
use posthouse_api::{
    BackupBytes, BackupControl, BackupRequest, ClusterError, ClusterResult, UpdateControl,
};
use posthouse_api_types::{
    MANUAL_UPDATE_NOTE, NodeDisks, OfferedUpdate, RollingUpdate, UpdateCheck, UpdateStatus,
};
use posthouse_backup::api::LastBackup;
use posthouse_directory::Actor;
use posthouse_internet_calendars::{FeedError, FeedTransport};

/// An [`UpdateControl`] for a single node that is not an appliance.
pub(crate) struct NoUpdates;

fn refused<T: Send + 'static>() -> ClusterResult<T> {
    Box::pin(ready(Err(ClusterError::Refused(MANUAL_UPDATE_NOTE.to_owned()))))
}

impl UpdateControl for NoUpdates {
    fn status(&self) -> ClusterResult<UpdateStatus> {
        Box::pin(ready(Ok(UpdateStatus::default())))
    }

    fn last_check(&self) -> UpdateCheck {
        UpdateCheck::default()
    }

    fn check(&self) -> ClusterResult<UpdateCheck> {
        refused()
    }

    fn install(&self, _: String) -> ClusterResult<()> {
        refused()
    }

    fn put_chunk(&self, _: u64, _: u64, _: Bytes) -> ClusterResult<OfferedUpdate> {
        refused()
    }

    fn fetch(&self, _: String) -> ClusterResult<()> {
        refused()
    }

    fn begin(&self, _: Actor, _: Vec<u64>) -> ClusterResult<RollingUpdate> {
        refused()
    }

    fn stop(&self) -> ClusterResult<()> {
        refused()
    }

    fn revert(&self) -> ClusterResult<String> {
        refused()
    }

    fn disks(&self) -> ClusterResult<Vec<NodeDisks>> {
        Box::pin(ready(Ok(Vec::new())))
    }

    fn move_data(&self, _: u64, _: String) -> ClusterResult<()> {
        refused()
    }
}

/// A [`BackupControl`] that creates no backups.
pub(crate) struct NoBackups;

impl BackupControl for NoBackups {
    fn start(&self, _: Actor, _: BackupRequest) -> Result<BackupBytes, String> {
        Err("backups are not available on this node".to_owned())
    }

    fn passphrase_problem(&self, _: &str) -> Option<String> {
        None
    }

    fn last(&self) -> Option<LastBackup> {
        None
    }
}

/// A transport that reaches no host.
pub(crate) struct NoTransport;

impl FeedTransport for NoTransport {
    fn resolve(&self, _: String) -> BoxFuture<'_, Vec<IpAddr>> {
        Box::pin(ready(Vec::new()))
    }

    fn send(
        &self,
        _: Vec<SocketAddr>,
        _: Request<String>,
    ) -> BoxFuture<'_, Result<Response<Bytes>, FeedError>> {
        Box::pin(ready(Err(FeedError::Unreachable)))
    }
}
