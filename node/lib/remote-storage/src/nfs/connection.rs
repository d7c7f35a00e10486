//! File operations over one NFS connection. Neither the server nor this client follows symbolic
//! links.

use nfs3_client::{
    Nfs3Client, RpcError,
    nfs3_types::{
        nfs3::{self as n, Nfs3Option, Nfs3Result, nfs_fh3, nfsstat3},
        xdr_codec::Opaque,
    },
};

use super::transport::RpcTransport;
use crate::{Result, StorageEntry, StorageEntryKind, StorageError, StorageErrorKind, paths};

/// The maximum number of bytes in one READ or WRITE call.
const MAX_IO_SIZE: u32 = 1 << 20;

pub(crate) struct NfsConnection {
    client: Nfs3Client<RpcTransport>,
    export: nfs_fh3,
    /// The server's maximum READ and WRITE sizes.
    read_size: u32,
    write_size: u32,
}

pub(super) fn rpc_error(error: RpcError) -> StorageError {
    match error {
        RpcError::Io(error) => {
            StorageErrorKind::Unavailable.error(format!("the NFS connection failed: {error}"))
        }
        RpcError::Auth(reason) => StorageErrorKind::AccessDenied.error(format!(
            "the NFS server rejected the request ({reason:?}); it may require Kerberos or a \
             source port below 1024"
        )),
        error => StorageErrorKind::Failed.error(error.to_string()),
    }
}

fn check_status<T, E>(response: std::result::Result<Nfs3Result<T, E>, RpcError>) -> Result<T> {
    use nfsstat3 as S;
    let status = match response.map_err(rpc_error)? {
        Nfs3Result::Ok(done) => return Ok(done),
        Nfs3Result::Err((status, _)) => status,
    };
    let kind = match status {
        S::NFS3ERR_NOENT | S::NFS3ERR_NOTDIR => StorageErrorKind::NotFound,
        S::NFS3ERR_NOSPC | S::NFS3ERR_DQUOT => StorageErrorKind::Full,
        S::NFS3ERR_PERM | S::NFS3ERR_ACCES | S::NFS3ERR_ROFS => StorageErrorKind::AccessDenied,
        S::NFS3ERR_ISDIR | S::NFS3ERR_NAMETOOLONG | S::NFS3ERR_INVAL => StorageErrorKind::Invalid,
        // These errors are resolved by remounting or by waiting.
        S::NFS3ERR_STALE | S::NFS3ERR_BADHANDLE | S::NFS3ERR_BAD_COOKIE | S::NFS3ERR_JUKEBOX => {
            StorageErrorKind::Unavailable
        }
        _ => StorageErrorKind::Failed,
    };
    Err(kind.error(format!("the NFS server returned {status:?}")))
}

fn dir_op_args(folder: &nfs_fh3, name: &str) -> n::diropargs3<'static> {
    n::diropargs3 {
        dir: folder.clone(),
        name: n::filename3(Opaque::owned(paths::encode_name(name))),
    }
}

fn mode(mode: u32) -> n::sattr3 {
    n::sattr3 { mode: Nfs3Option::Some(mode), ..n::sattr3::default() }
}

impl NfsConnection {
    pub(super) async fn new(mut client: Nfs3Client<RpcTransport>, export: nfs_fh3) -> Result<Self> {
        let info = check_status(client.fsinfo(&n::FSINFO3args { fsroot: export.clone() }).await)?;
        let (read_size, write_size) =
            (info.rtmax.clamp(1024, MAX_IO_SIZE), info.wtmax.clamp(1024, MAX_IO_SIZE));
        Ok(Self { client, export, read_size, write_size })
    }

    async fn lookup(&mut self, folder: &nfs_fh3, name: &str) -> Result<n::LOOKUP3resok> {
        check_status(self.client.lookup(&n::LOOKUP3args { what: dir_op_args(folder, name) }).await)
    }

    async fn resolve(&mut self, path: &str, create: bool) -> Result<nfs_fh3> {
        let mut handle = self.export.clone();
        for name in path.split('/').filter(|name| !name.is_empty()) {
            handle = match self.lookup(&handle, name).await {
                Err(error) if create && error.kind == StorageErrorKind::NotFound => {
                    let folder = n::MKDIR3args {
                        where_: dir_op_args(&handle, name),
                        attributes: mode(0o700),
                    };
                    let made = check_status(self.client.mkdir(&folder).await);
                    // Another client may have created the directory concurrently.
                    self.lookup(&handle, name).await.map_err(|error| made.err().unwrap_or(error))?
                }
                found => found?,
            }
            .object;
        }
        Ok(handle)
    }

    pub(super) async fn list(&mut self, folder: &str) -> Result<Vec<StorageEntry>> {
        let mut page = n::READDIRPLUS3args {
            dir: self.resolve(folder, false).await?,
            cookie: 0,
            cookieverf: n::cookieverf3::default(),
            dircount: self.read_size.min(32 << 10),
            maxcount: self.read_size.min(128 << 10),
        };
        let mut all = Vec::new();
        loop {
            let response = check_status(self.client.readdirplus(&page).await)?;
            let before = page.cookie;
            page.cookieverf = response.cookieverf;
            for found in response.reply.entries.0 {
                page.cookie = found.cookie;
                let name = paths::decode_name(found.name.0.as_ref());
                let attributes = match found.name_attributes {
                    Nfs3Option::None => match self.lookup(&page.dir, &name).await {
                        Ok(resolved) => resolved.obj_attributes,
                        Err(error) if error.kind == StorageErrorKind::Unavailable => {
                            return Err(error);
                        }
                        Err(_) => Nfs3Option::None,
                    },
                    known => known,
                };
                all.push(entry(name, attributes));
            }
            if response.reply.eof {
                return Ok(all);
            }
            if page.cookie == before {
                return Err(StorageErrorKind::Failed.error(
                    "the NFS directory listing failed: the server returned the same page again",
                ));
            }
        }
    }

    pub(super) async fn read(&mut self, path: &str, offset: u64, length: u64) -> Result<Vec<u8>> {
        let file = self.resolve(path, false).await?;
        let mut content = Vec::new();
        loop {
            let have = content.len() as u64;
            let count = (length - have).min(self.read_size.into()) as u32;
            let chunk = n::READ3args { file: file.clone(), offset: offset + have, count };
            let chunk = check_status(self.client.read(&chunk).await)?;
            content.extend_from_slice(&chunk.data.0[..chunk.data.len().min(count as usize)]);
            if chunk.eof || content.len() as u64 == length {
                return Ok(content);
            }
            if chunk.data.is_empty() {
                return Err(StorageErrorKind::Failed.error(
                    "NFS read failed: the server returned 0 bytes before the end of the file",
                ));
            }
        }
    }

    /// Writes a file atomically. MKDIR and RENAME are durable before the server replies, so only
    /// the content needs a COMMIT.
    pub(super) async fn put(&mut self, path: &str, content: &[u8]) -> Result<()> {
        let (folder, name) = paths::split(path);
        let (folder, temporary) = (self.resolve(folder, true).await?, paths::temporary_name());
        let how = n::createhow3::GUARDED(mode(0o600));
        let made = self
            .client
            .create(&n::CREATE3args { where_: dir_op_args(&folder, &temporary), how })
            .await;
        let file = match check_status(made)?.obj {
            Nfs3Option::Some(file) => file,
            Nfs3Option::None => self.lookup(&folder, &temporary).await?.object,
        };
        let mut done = self.write(file, content).await;
        if done.is_ok() {
            let names = n::RENAME3args {
                from: dir_op_args(&folder, &temporary),
                to: dir_op_args(&folder, name),
            };
            done = check_status(self.client.rename(&names).await).map(drop);
        }
        if done.is_err() {
            let _ = self
                .client
                .remove(&n::REMOVE3args { object: dir_op_args(&folder, &temporary) })
                .await;
        }
        done
    }

    async fn write(&mut self, file: nfs_fh3, content: &[u8]) -> Result<()> {
        let (mut done, mut verifiers) = (0, Vec::new());
        while done < content.len() {
            let chunk = &content[done..content.len().min(done + self.write_size as usize)];
            let request = n::WRITE3args {
                file: file.clone(),
                offset: done as u64,
                count: chunk.len() as u32,
                stable: n::stable_how::UNSTABLE,
                data: Opaque::borrowed(chunk),
            };
            let written = check_status(self.client.write(&request).await)?;
            if written.count == 0 {
                return Err(
                    StorageErrorKind::Full.error("NFS write failed: the server accepted 0 bytes")
                );
            }
            done += chunk.len().min(written.count as usize);
            verifiers.push(written.verf);
        }
        let committed =
            check_status(self.client.commit(&n::COMMIT3args { file, offset: 0, count: 0 }).await)?;
        // A changed write verifier means that the server has lost uncommitted data.
        if verifiers.iter().any(|verifier| *verifier != committed.verf) {
            return Err(
                StorageErrorKind::Unavailable.error("the NFS server restarted during the write")
            );
        }
        Ok(())
    }

    pub(super) async fn remove(&mut self, path: &str) -> Result<()> {
        let (folder, name) = paths::split(path);
        let object = dir_op_args(&self.resolve(folder, false).await?, name);
        check_status(self.client.remove(&n::REMOVE3args { object }).await).map(drop)
    }
}

fn entry(name: String, attributes: n::post_op_attr) -> StorageEntry {
    let Nfs3Option::Some(found) = attributes else {
        return StorageEntry { name, kind: StorageEntryKind::Other, size: 0, modified: None };
    };
    let (kind, size) = match found.type_ {
        n::ftype3::NF3REG => (StorageEntryKind::File, found.size),
        n::ftype3::NF3DIR => (StorageEntryKind::Folder, 0),
        _ => (StorageEntryKind::Other, 0),
    };
    StorageEntry { name, kind, size, modified: Some(found.mtime.seconds.into()) }
}
