//! Storage on an NFS version 3 export (RFC 1813).

mod line;
mod wire;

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
    line::{Line, broken},
    wire::Wire,
};
use crate::{Entry, Fault, Place, Result, async_trait, names, pool::Pool};

pub(crate) struct Nfs {
    pub(crate) host: String,
    pub(crate) export: String,
    pub(crate) root: String,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) port: Option<u16>,
    pub(crate) mount_port: Option<u16>,
    pub(crate) pool: Pool<Line>,
}

impl Nfs {
    /// Connects to an RPC service at the configured port, or else at the port that the server's
    /// port mapper reports.
    async fn service(&self, named: Option<u16>, program: u32, version: u32) -> Result<Wire> {
        if let Some(port) = named {
            return Wire::connect(&self.host, port).await;
        }
        let mut mapper =
            PortmapperClient::new(Wire::connect(&self.host, portmap::PMAP_PORT).await?);
        match mapper.getport(program, version, portmap::IPPROTO_TCP).await {
            Ok(port) => Wire::connect(&self.host, port).await,
            Err(PortmapError::Rpc(error)) => Err(broken(error)),
            Err(_) => Err(Fault::Away.of("the server does not offer NFS version 3 over TCP")),
        }
    }

    async fn line(&self) -> Result<Line> {
        if let Some(line) = self.pool.take() {
            return Ok(line);
        }
        let who = opaque_auth::auth_unix(&auth_unix {
            stamp: 0,
            machinename: Opaque::borrowed(b"posthouse"),
            uid: self.uid,
            gid: self.gid,
            gids: Vec::new(),
        });
        let wire = self.service(self.mount_port, mount::PROGRAM, mount::VERSION).await?;
        let mut mounts = MountClient::new_with_auth(wire, who.clone(), opaque_auth::default());
        let mounted = mounts.mnt(mount::dirpath(Opaque::borrowed(self.export.as_bytes()))).await;
        let mounted = mounted.map_err(|error| match error {
            MountError::Rpc(error) => broken(error),
            MountError::Denied(why) => Fault::Refused
                .of(format!("the server does not export this path to this node ({why})")),
        })?;
        let wire = self.service(self.port, nfs3::PROGRAM, nfs3::VERSION).await?;
        let client = Nfs3Client::new_with_auth(wire, who, opaque_auth::default());
        Line::new(client, nfs3::nfs_fh3 { data: mounted.fhandle.0 }).await
    }

    fn path(&self, path: &str) -> String {
        names::join(&self.root, path)
    }

    fn after<T>(&self, line: Line, path: &str, done: Result<T>) -> Result<T> {
        let named = |e: crate::Error| e.fault.of(format!("{}: {}", names::shown(path), e.what));
        self.pool.after(line, done.map_err(named))
    }
}

#[async_trait]
impl Place for Nfs {
    async fn list(&self, folder: &str) -> Result<Vec<Entry>> {
        let mut line = self.line().await?;
        let done = match line.list(&self.path(folder)).await {
            Err(error) if folder.is_empty() && error.fault == Fault::NotFound => Ok(Vec::new()),
            done => done,
        };
        self.after(line, &format!("{folder}/"), done)
    }

    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes> {
        let mut line = self.line().await?;
        let done = line.read(&self.path(path), offset, length).await;
        self.after(line, path, done.map(Bytes::from))
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        let mut line = self.line().await?;
        let done = line.put(&self.path(path), &content).await;
        self.after(line, path, done)
    }

    async fn remove(&self, path: &str) -> Result<()> {
        let mut line = self.line().await?;
        let done = line.remove(&self.path(path)).await;
        self.after(line, path, done)
    }
}
