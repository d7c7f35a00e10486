//! File operations over one NFS connection. Neither the server nor this client follows symbolic
//! links.

use nfs3_client::{
    Nfs3Client, RpcError,
    nfs3_types::{
        nfs3::{self as n, Nfs3Option, Nfs3Result, nfs_fh3, nfsstat3},
        xdr_codec::Opaque,
    },
};

use super::wire::Wire;
use crate::{Entry, Error, Fault, Kind, Result, names};

/// The maximum number of bytes in one READ or WRITE call.
const PIECE: u32 = 1 << 20;

pub(crate) struct Line {
    client: Nfs3Client<Wire>,
    export: nfs_fh3,
    /// The server's maximum READ and WRITE sizes.
    reads: u32,
    writes: u32,
}

pub(super) fn broken(error: RpcError) -> Error {
    match error {
        RpcError::Io(error) => Fault::Away.of(format!("the connection broke: {error}")),
        RpcError::Auth(why) => Fault::Refused.of(format!(
            "the server does not take the call ({why:?}); it may want Kerberos, or a port below 1024"
        )),
        error => Fault::Failed.of(error.to_string()),
    }
}

fn ok<T, E>(answer: std::result::Result<Nfs3Result<T, E>, RpcError>) -> Result<T> {
    use nfsstat3 as S;
    let status = match answer.map_err(broken)? {
        Nfs3Result::Ok(done) => return Ok(done),
        Nfs3Result::Err((status, _)) => status,
    };
    let fault = match status {
        S::NFS3ERR_NOENT | S::NFS3ERR_NOTDIR => Fault::NotFound,
        S::NFS3ERR_NOSPC | S::NFS3ERR_DQUOT => Fault::Full,
        S::NFS3ERR_PERM | S::NFS3ERR_ACCES | S::NFS3ERR_ROFS => Fault::Refused,
        S::NFS3ERR_ISDIR | S::NFS3ERR_NAMETOOLONG | S::NFS3ERR_INVAL => Fault::Invalid,
        // These errors are resolved by remounting or by waiting.
        S::NFS3ERR_STALE | S::NFS3ERR_BADHANDLE | S::NFS3ERR_BAD_COOKIE | S::NFS3ERR_JUKEBOX => {
            Fault::Away
        }
        _ => Fault::Failed,
    };
    Err(fault.of(format!("the server says {status:?}")))
}

fn at(folder: &nfs_fh3, name: &str) -> n::diropargs3<'static> {
    n::diropargs3 { dir: folder.clone(), name: n::filename3(Opaque::owned(names::bytes(name))) }
}

fn mode(mode: u32) -> n::sattr3 {
    n::sattr3 { mode: Nfs3Option::Some(mode), ..n::sattr3::default() }
}

impl Line {
    pub(super) async fn new(mut client: Nfs3Client<Wire>, export: nfs_fh3) -> Result<Self> {
        let info = ok(client.fsinfo(&n::FSINFO3args { fsroot: export.clone() }).await)?;
        let (reads, writes) = (info.rtmax.clamp(1024, PIECE), info.wtmax.clamp(1024, PIECE));
        Ok(Self { client, export, reads, writes })
    }

    async fn look(&mut self, folder: &nfs_fh3, name: &str) -> Result<n::LOOKUP3resok> {
        ok(self.client.lookup(&n::LOOKUP3args { what: at(folder, name) }).await)
    }

    async fn find(&mut self, path: &str, make: bool) -> Result<nfs_fh3> {
        let mut handle = self.export.clone();
        for name in path.split('/').filter(|name| !name.is_empty()) {
            handle = match self.look(&handle, name).await {
                Err(error) if make && error.fault == Fault::NotFound => {
                    let folder =
                        n::MKDIR3args { where_: at(&handle, name), attributes: mode(0o700) };
                    let made = ok(self.client.mkdir(&folder).await);
                    // Another client may have created the directory concurrently.
                    self.look(&handle, name).await.map_err(|error| made.err().unwrap_or(error))?
                }
                found => found?,
            }
            .object;
        }
        Ok(handle)
    }

    pub(super) async fn list(&mut self, folder: &str) -> Result<Vec<Entry>> {
        let mut page = n::READDIRPLUS3args {
            dir: self.find(folder, false).await?,
            cookie: 0,
            cookieverf: n::cookieverf3::default(),
            dircount: self.reads.min(32 << 10),
            maxcount: self.reads.min(128 << 10),
        };
        let mut all = Vec::new();
        loop {
            let answer = ok(self.client.readdirplus(&page).await)?;
            let before = page.cookie;
            page.cookieverf = answer.cookieverf;
            for found in answer.reply.entries.0 {
                page.cookie = found.cookie;
                let name = names::text(found.name.0.as_ref());
                let attributes = match found.name_attributes {
                    Nfs3Option::None => match self.look(&page.dir, &name).await {
                        Ok(looked) => looked.obj_attributes,
                        Err(error) if error.fault == Fault::Away => return Err(error),
                        Err(_) => Nfs3Option::None,
                    },
                    known => known,
                };
                all.push(entry(name, attributes));
            }
            if answer.reply.eof {
                return Ok(all);
            }
            if page.cookie == before {
                return Err(Fault::Failed.of("the listing does not go on"));
            }
        }
    }

    pub(super) async fn read(&mut self, path: &str, offset: u64, length: u64) -> Result<Vec<u8>> {
        let file = self.find(path, false).await?;
        let mut content = Vec::new();
        loop {
            let have = content.len() as u64;
            let count = (length - have).min(self.reads.into()) as u32;
            let piece = n::READ3args { file: file.clone(), offset: offset + have, count };
            let piece = ok(self.client.read(&piece).await)?;
            content.extend_from_slice(&piece.data.0[..piece.data.len().min(count as usize)]);
            if piece.eof || content.len() as u64 == length {
                return Ok(content);
            }
            if piece.data.is_empty() {
                return Err(Fault::Failed.of("the file does not go on"));
            }
        }
    }

    /// Writes a file atomically. MKDIR and RENAME are durable before the server replies, so only
    /// the content needs a COMMIT.
    pub(super) async fn put(&mut self, path: &str, content: &[u8]) -> Result<()> {
        let (folder, name) = names::split(path);
        let (folder, temporary) = (self.find(folder, true).await?, names::temporary());
        let how = n::createhow3::GUARDED(mode(0o600));
        let made =
            self.client.create(&n::CREATE3args { where_: at(&folder, &temporary), how }).await;
        let file = match ok(made)?.obj {
            Nfs3Option::Some(file) => file,
            Nfs3Option::None => self.look(&folder, &temporary).await?.object,
        };
        let mut done = self.write(file, content).await;
        if done.is_ok() {
            let names = n::RENAME3args { from: at(&folder, &temporary), to: at(&folder, name) };
            done = ok(self.client.rename(&names).await).map(drop);
        }
        if done.is_err() {
            let _ = self.client.remove(&n::REMOVE3args { object: at(&folder, &temporary) }).await;
        }
        done
    }

    async fn write(&mut self, file: nfs_fh3, content: &[u8]) -> Result<()> {
        let (mut done, mut boots) = (0, Vec::new());
        while done < content.len() {
            let piece = &content[done..content.len().min(done + self.writes as usize)];
            let asked = n::WRITE3args {
                file: file.clone(),
                offset: done as u64,
                count: piece.len() as u32,
                stable: n::stable_how::UNSTABLE,
                data: Opaque::borrowed(piece),
            };
            let written = ok(self.client.write(&asked).await)?;
            if written.count == 0 {
                return Err(Fault::Full.of("the server takes no more"));
            }
            done += piece.len().min(written.count as usize);
            boots.push(written.verf);
        }
        let kept = ok(self.client.commit(&n::COMMIT3args { file, offset: 0, count: 0 }).await)?;
        // A changed write verifier means that the server has lost uncommitted data.
        if boots.iter().any(|boot| *boot != kept.verf) {
            return Err(Fault::Away.of("the server was restarted meanwhile"));
        }
        Ok(())
    }

    pub(super) async fn remove(&mut self, path: &str) -> Result<()> {
        let (folder, name) = names::split(path);
        let object = at(&self.find(folder, false).await?, name);
        ok(self.client.remove(&n::REMOVE3args { object }).await).map(drop)
    }
}

fn entry(name: String, attributes: n::post_op_attr) -> Entry {
    let Nfs3Option::Some(found) = attributes else {
        return Entry { name, kind: Kind::Other, size: 0, modified: None };
    };
    let (kind, size) = match found.type_ {
        n::ftype3::NF3REG => (Kind::File, found.size),
        n::ftype3::NF3DIR => (Kind::Folder, 0),
        _ => (Kind::Other, 0),
    };
    Entry { name, kind, size, modified: Some(found.mtime.seconds.into()) }
}
