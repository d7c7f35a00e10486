//! Storage on an NFS version 3 export (RFC 1813).

mod connection;
mod transport;

use bytes::Bytes;
use nfs3_client::{
    MountClient, MountError, Nfs3Client, PortmapError, PortmapperClient,
    nfs3_types::{
        mount, nfs3, portmap,
        rpc::{auth_unix, opaque_auth},
        xdr_codec::Opaque,
    },
};

use self::{
    connection::{NfsConnection, rpc_error},
    transport::RpcTransport,
};
use crate::{
    RemoteStorage, Result, StorageEntry, StorageErrorKind, async_trait, paths, pool::ConnectionPool,
};

pub(crate) struct NfsStorage {
    pub(crate) host: String,
    pub(crate) export: String,
    pub(crate) root: String,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) port: Option<u16>,
    pub(crate) mount_port: Option<u16>,
    pub(crate) pool: ConnectionPool<NfsConnection>,
}

impl NfsStorage {
    /// Connects to an RPC service at the configured port, or else at the port that the server's
    /// port mapper reports.
    async fn connect_service(
        &self,
        configured_port: Option<u16>,
        program: u32,
        version: u32,
    ) -> Result<RpcTransport> {
        if let Some(port) = configured_port {
            return RpcTransport::connect(&self.host, port).await;
        }
        let mut mapper =
            PortmapperClient::new(RpcTransport::connect(&self.host, portmap::PMAP_PORT).await?);
        match mapper.getport(program, version, portmap::IPPROTO_TCP).await {
            Ok(port) => RpcTransport::connect(&self.host, port).await,
            Err(PortmapError::Rpc(error)) => Err(rpc_error(error)),
            Err(_) => Err(StorageErrorKind::Unavailable
                .error("the server does not offer NFS version 3 over TCP")),
        }
    }

    async fn connection(&self) -> Result<NfsConnection> {
        if let Some(connection) = self.pool.take() {
            return Ok(connection);
        }
        let credentials = opaque_auth::auth_unix(&auth_unix {
            stamp: 0,
            machinename: Opaque::borrowed(b"posthouse"),
            uid: self.uid,
            gid: self.gid,
            gids: Vec::new(),
        });
        let transport =
            self.connect_service(self.mount_port, mount::PROGRAM, mount::VERSION).await?;
        let mut mounts =
            MountClient::new_with_auth(transport, credentials.clone(), opaque_auth::default());
        let mounted = mounts.mnt(mount::dirpath(Opaque::borrowed(self.export.as_bytes()))).await;
        let mounted = mounted.map_err(|error| match error {
            MountError::Rpc(error) => rpc_error(error),
            MountError::Denied(reason) => StorageErrorKind::AccessDenied
                .error(format!("the server does not export this path to this node ({reason})")),
        })?;
        let transport = self.connect_service(self.port, nfs3::PROGRAM, nfs3::VERSION).await?;
        let client = Nfs3Client::new_with_auth(transport, credentials, opaque_auth::default());
        NfsConnection::new(client, nfs3::nfs_fh3 { data: mounted.fhandle.0 }).await
    }

    fn path(&self, path: &str) -> String {
        paths::join(&self.root, path)
    }

    fn release<T>(&self, connection: NfsConnection, path: &str, done: Result<T>) -> Result<T> {
        let configured_port = |e: crate::StorageError| {
            e.kind.error(format!("{}: {}", paths::display_path(path), e.message))
        };
        self.pool.release(connection, done.map_err(configured_port))
    }
}

#[async_trait]
impl RemoteStorage for NfsStorage {
    async fn list(&self, folder: &str) -> Result<Vec<StorageEntry>> {
        let mut connection = self.connection().await?;
        let done = match connection.list(&self.path(folder)).await {
            Err(error) if folder.is_empty() && error.kind == StorageErrorKind::NotFound => {
                Ok(Vec::new())
            }
            done => done,
        };
        self.release(connection, &format!("{folder}/"), done)
    }

    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes> {
        let mut connection = self.connection().await?;
        let done = connection.read(&self.path(path), offset, length).await;
        self.release(connection, path, done.map(Bytes::from))
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        let mut connection = self.connection().await?;
        let done = connection.put(&self.path(path), &content).await;
        self.release(connection, path, done)
    }

    async fn remove(&self, path: &str) -> Result<()> {
        let mut connection = self.connection().await?;
        let done = connection.remove(&self.path(path)).await;
        self.release(connection, path, done)
    }
}
