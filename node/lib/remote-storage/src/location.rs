//! Describes where a storage backend is.

use std::{fmt, path::Path, sync::Arc};

use rusty_s3::{Bucket, Credentials, UrlStyle};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    RemoteStorage, Result, StorageErrorKind, folder, guarded::GuardedStorage, net, nfs::NfsStorage,
    paths, pool::ConnectionPool, s3::S3Storage, smb::SmbStorage,
};

/// The default NFS user and group id.
const NOBODY_ID: u32 = 65534;

/// The location of remote storage. It contains no secret: the share password or S3 secret key is
/// stored separately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum StorageLocation {
    /// An existing directory on the node that runs the job.
    Folder {
        /// The absolute path.
        path: String,
        /// The mount point of the disk or share that holds the directory. The storage is
        /// unavailable while nothing is mounted there.
        #[serde(default)]
        mount: Option<String>,
    },
    /// An SMB 2 or 3 share on Windows, Samba or a NAS.
    Smb {
        /// The host name or IP address of the server.
        host: String,
        /// The port, if it is not 445.
        #[serde(default)]
        port: Option<u16>,
        /// The name of the share.
        share: String,
        /// A directory within the share.
        #[serde(default)]
        path: String,
        /// The user, as `name`, `DOMAIN\name` or `name@domain`.
        user: String,
    },
    /// An NFS version 3 export.
    Nfs {
        /// The host name or IP address of the server.
        host: String,
        /// The exported path.
        export: String,
        /// A directory within the export.
        #[serde(default)]
        path: String,
        /// The user id for file access. The default is 65534 (nobody).
        #[serde(default)]
        uid: Option<u32>,
        /// The group id for file access. The default is 65534.
        #[serde(default)]
        gid: Option<u32>,
        /// The NFS port. By default, the server's port mapper is queried.
        #[serde(default)]
        port: Option<u16>,
        /// The port of the mount service. By default, the server's port mapper is queried.
        #[serde(default)]
        mount_port: Option<u16>,
    },
    /// A bucket in S3-compatible storage.
    S3 {
        /// The endpoint as `https://host[:port]`, without the bucket.
        endpoint: String,
        /// The region. The default is `us-east-1`.
        #[serde(default)]
        region: String,
        /// The name of an existing bucket.
        bucket: String,
        /// A folder (key prefix) within the bucket.
        #[serde(default)]
        path: String,
        /// The access key id.
        access_key: String,
        /// Whether to use virtual-hosted-style URLs (`bucket.host`) instead of path-style URLs
        /// (`host/bucket`).
        #[serde(default)]
        host_style: bool,
        /// The SHA-256 fingerprint of the certificate to trust, if it is not issued by a trusted
        /// CA.
        #[serde(default)]
        fingerprint: Option<String>,
    },
}

impl StorageLocation {
    /// Returns the location of a local directory.
    pub fn folder(path: impl AsRef<Path>) -> Self {
        Self::Folder { path: path.as_ref().to_string_lossy().into_owned(), mount: None }
    }

    /// Returns whether [`open`](Self::open) needs a secret.
    pub fn needs_secret(&self) -> bool {
        matches!(self, Self::Smb { .. } | Self::S3 { .. })
    }

    /// Validates the location and returns the form to store, which records the mount point of a
    /// local directory. Call this when an administrator enters the location.
    pub async fn resolve(mut self) -> Result<Self> {
        self.validate()?;
        if let Self::Folder { path, mount: mount @ None } = &mut self {
            *mount = folder::find_mount_point(path).await?;
        }
        Ok(self)
    }

    /// Returns the backend, which connects on first use. Fails only if the location is invalid.
    pub fn open(&self, secret: &str) -> Result<Arc<dyn RemoteStorage>> {
        self.validate()?;
        let name = self.to_string();
        let root = |path: &str| path.trim_matches('/').to_owned();
        Ok(match self {
            Self::Folder { path, mount } => Arc::new(GuardedStorage {
                backend: folder::LocalFolder::new(path, mount.as_deref()),
                name,
            }),
            Self::Smb { host, port, share, path, user } => {
                let backend = SmbStorage {
                    host: host.clone(),
                    port: port.unwrap_or(445),
                    share: share.clone(),
                    root: root(&path.replace('\\', "/")),
                    user: user.clone(),
                    password: secret.to_owned().into(),
                    pool: ConnectionPool::new(),
                };
                Arc::new(GuardedStorage { backend, name })
            }
            Self::Nfs { host, export, path, uid, gid, port, mount_port } => {
                let backend = NfsStorage {
                    host: host.clone(),
                    export: export.clone(),
                    root: root(path),
                    uid: uid.unwrap_or(NOBODY_ID),
                    gid: gid.unwrap_or(NOBODY_ID),
                    port: *port,
                    mount_port: *mount_port,
                    pool: ConnectionPool::new(),
                };
                Arc::new(GuardedStorage { backend, name })
            }
            Self::S3 { endpoint, region, bucket, path, access_key, host_style, fingerprint } => {
                let style = if *host_style { UrlStyle::VirtualHost } else { UrlStyle::Path };
                let region = if region.is_empty() { "us-east-1" } else { region };
                let bucket = endpoint.parse().ok().and_then(|url| {
                    Bucket::new(url, style, bucket.clone(), region.to_owned()).ok()
                });
                let bucket = bucket.ok_or(
                    StorageErrorKind::Invalid
                        .error("The endpoint URL is not valid for this bucket"),
                )?;
                let key = Credentials::new(access_key.as_str(), secret);
                let backend = S3Storage::new(bucket, key, root(path), fingerprint.as_deref())?;
                Arc::new(GuardedStorage { backend, name })
            }
        })
    }

    fn validate(&self) -> Result<()> {
        let require = |condition: bool, what: &str| {
            condition.then_some(()).ok_or(StorageErrorKind::Invalid.error(what))
        };
        let is_name = |name: &str| !name.is_empty() && !name.contains(['/', '\\', '\0']);
        match self {
            Self::Folder { path, .. } => {
                require(path.starts_with('/'), "The folder path must begin with /")
            }
            Self::Smb { host, share, path, user, .. } => {
                net::check_host(host)?;
                require(is_name(share), "The share must be a single name without slashes")?;
                require(!user.is_empty(), "A user name is required for an SMB share")?;
                paths::validate(path.replace('\\', "/").trim_matches('/'))
            }
            Self::Nfs { host, export, path, .. } => {
                net::check_host(host)?;
                require(export.starts_with('/'), "The export path must begin with /")?;
                paths::validate(path.trim_matches('/'))
            }
            Self::S3 { endpoint, bucket, path, access_key, fingerprint, .. } => {
                crate::http::HttpClient::new(endpoint, fingerprint.as_deref())?;
                let plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
                let begins = bucket.starts_with(|c: char| c.is_ascii_alphanumeric());
                require(begins && bucket.chars().all(plain), "The bucket name is invalid")?;
                require(!access_key.is_empty(), "An access key is required for an S3 bucket")?;
                paths::validate(path.trim_matches('/'))
            }
        }
    }
}

impl fmt::Display for StorageLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (top, path) = match self {
            Self::Folder { path, .. } => return f.write_str(path),
            Self::Smb { host, share, path, .. } => (format!("smb://{host}/{share}"), path),
            Self::Nfs { host, export, path, .. } => (format!("nfs://{host}{export}"), path),
            Self::S3 { endpoint, bucket, path, .. } => {
                (format!("{}/{bucket}", endpoint.trim_end_matches('/')), path)
            }
        };
        f.write_str(&paths::join(top.trim_end_matches('/'), path.trim_matches('/')))
    }
}
