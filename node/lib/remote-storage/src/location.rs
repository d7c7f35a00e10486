//! Where a place is.

use std::{fmt, path::Path, sync::Arc};

use rusty_s3::{Bucket, Credentials, UrlStyle};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    Fault, Place, Result, folder, guarded::Guarded, names, net, nfs::Nfs, pool::Pool, s3::S3,
    smb::Smb,
};

/// User and group of NFS, unless others are named.
const NOBODY: u32 = 65534;

/// Where a place is. Holds no secret: the password of a share or the secret key of S3 is kept apart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
#[schema(as = PlaceLocation)]
pub enum Location {
    /// A folder of the node that does the work. It must exist.
    Folder {
        /// Its whole path.
        path: String,
        /// Where the disk or share that it is on is mounted. While nothing is mounted there, the place is away.
        #[serde(default)]
        mount: Option<String>,
    },
    /// A share of Windows, Samba or a NAS (SMB 2 and 3).
    Smb {
        /// Name or address of the server.
        host: String,
        /// If not 445.
        #[serde(default)]
        port: Option<u16>,
        /// Name of the share.
        share: String,
        /// A folder in it.
        #[serde(default)]
        path: String,
        /// `name`, `DOMAIN\name` or `name@domain`.
        user: String,
    },
    /// An export of NFS version 3.
    Nfs {
        /// Name or address of the server.
        host: String,
        /// The path that it exports.
        export: String,
        /// A folder in it.
        #[serde(default)]
        path: String,
        /// As which user files are read and written; 65534 (nobody) if left out.
        #[serde(default)]
        uid: Option<u32>,
        /// As which group; 65534 if left out.
        #[serde(default)]
        gid: Option<u32>,
        /// Port of NFS, if the server's port mapper is not to be asked.
        #[serde(default)]
        port: Option<u16>,
        /// Port of its mount service, likewise.
        #[serde(default)]
        mount_port: Option<u16>,
    },
    /// A bucket of storage that speaks S3.
    S3 {
        /// `https://host[:port]`, without the bucket.
        endpoint: String,
        /// `us-east-1` if empty.
        #[serde(default)]
        region: String,
        /// Name of the bucket. It must exist.
        bucket: String,
        /// A folder in it.
        #[serde(default)]
        path: String,
        /// The public half of the key.
        access_key: String,
        /// Whether the bucket is asked as `bucket.host` rather than `host/bucket`.
        #[serde(default)]
        host_style: bool,
        /// SHA-256 of the certificate to trust, if no known authority vouches for it.
        #[serde(default)]
        fingerprint: Option<String>,
    },
}

impl Location {
    /// A folder of this machine.
    pub fn folder(path: impl AsRef<Path>) -> Self {
        Self::Folder { path: path.as_ref().to_string_lossy().into_owned(), mount: None }
    }

    /// Whether [`open`](Self::open) needs a secret.
    pub fn needs_secret(&self) -> bool {
        matches!(self, Self::Smb { .. } | Self::S3 { .. })
    }

    /// The description as it is to be kept. Call it when an administrator names the place: it notes the mount of a folder.
    pub async fn settled(mut self) -> Result<Self> {
        self.check()?;
        if let Self::Folder { path, mount: mount @ None } = &mut self {
            *mount = folder::mount_of(path).await?;
        }
        Ok(self)
    }

    /// The place. Connects only when it is used; fails only if the description cannot be right.
    pub fn open(&self, secret: &str) -> Result<Arc<dyn Place>> {
        self.check()?;
        let name = self.to_string();
        let root = |path: &str| path.trim_matches('/').to_owned();
        Ok(match self {
            Self::Folder { path, mount } => {
                Arc::new(Guarded { place: folder::Folder::new(path, mount.as_deref()), name })
            }
            Self::Smb { host, port, share, path, user } => {
                let place = Smb {
                    host: host.clone(),
                    port: port.unwrap_or(445),
                    share: share.clone(),
                    root: root(&path.replace('\\', "/")),
                    user: user.clone(),
                    password: secret.to_owned().into(),
                    pool: Pool::new(),
                };
                Arc::new(Guarded { place, name })
            }
            Self::Nfs { host, export, path, uid, gid, port, mount_port } => {
                let place = Nfs {
                    host: host.clone(),
                    export: export.clone(),
                    root: root(path),
                    uid: uid.unwrap_or(NOBODY),
                    gid: gid.unwrap_or(NOBODY),
                    port: *port,
                    mount_port: *mount_port,
                    pool: Pool::new(),
                };
                Arc::new(Guarded { place, name })
            }
            Self::S3 { endpoint, region, bucket, path, access_key, host_style, fingerprint } => {
                let style = if *host_style { UrlStyle::VirtualHost } else { UrlStyle::Path };
                let region = if region.is_empty() { "us-east-1" } else { region };
                let bucket = endpoint.parse().ok().and_then(|url| {
                    Bucket::new(url, style, bucket.clone(), region.to_owned()).ok()
                });
                let bucket =
                    bucket.ok_or(Fault::Invalid.of("The bucket cannot be asked at this URL"))?;
                let key = Credentials::new(access_key.as_str(), secret);
                let place = S3::new(bucket, key, root(path), fingerprint.as_deref())?;
                Arc::new(Guarded { place, name })
            }
        })
    }

    fn check(&self) -> Result<()> {
        let need = |holds: bool, what: &str| holds.then_some(()).ok_or(Fault::Invalid.of(what));
        let is_name = |name: &str| !name.is_empty() && !name.contains(['/', '\\', '\0']);
        match self {
            Self::Folder { path, .. } => {
                need(path.starts_with('/'), "The path of a folder begins with /")
            }
            Self::Smb { host, share, path, user, .. } => {
                net::check_host(host)?;
                need(is_name(share), "The share is one name, without slashes")?;
                need(!user.is_empty(), "A share needs a user")?;
                names::check(path.replace('\\', "/").trim_matches('/'))
            }
            Self::Nfs { host, export, path, .. } => {
                net::check_host(host)?;
                need(export.starts_with('/'), "The path of an export begins with /")?;
                names::check(path.trim_matches('/'))
            }
            Self::S3 { endpoint, bucket, path, access_key, fingerprint, .. } => {
                crate::http::Client::new(endpoint, fingerprint.as_deref())?;
                let plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
                let begins = bucket.starts_with(|c: char| c.is_ascii_alphanumeric());
                need(begins && bucket.chars().all(plain), "That is no name of a bucket")?;
                need(!access_key.is_empty(), "A bucket needs an access key")?;
                names::check(path.trim_matches('/'))
            }
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (top, path) = match self {
            Self::Folder { path, .. } => return f.write_str(path),
            Self::Smb { host, share, path, .. } => (format!("smb://{host}/{share}"), path),
            Self::Nfs { host, export, path, .. } => (format!("nfs://{host}{export}"), path),
            Self::S3 { endpoint, bucket, path, .. } => {
                (format!("{}/{bucket}", endpoint.trim_end_matches('/')), path)
            }
        };
        f.write_str(&names::join(top.trim_end_matches('/'), path.trim_matches('/')))
    }
}
