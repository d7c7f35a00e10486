//! The data folder of a node, and what lies where in it.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};

use crate::format;

/// Folder of key and certificates of the links between nodes.
const LINKS: &str = "links";
/// How the folder of a store ends that this node gives up.
const GIVEN_UP: &str = ".gone";

/// The folder for sign-on in a data folder, be it there or not.
pub fn auth_folder(data: &Path) -> PathBuf {
    data.join("auth")
}

/// Folders and files of a node.
#[derive(Clone, Debug)]
pub struct Layout {
    /// The data folder.
    pub data: PathBuf,
}

impl Layout {
    /// Makes the data folder, readable only by its owner.
    pub fn create(data: &Path) -> Result<Self> {
        fs::create_dir_all(data).with_context(|| {
            format!(
                "the data folder {} cannot be made: choose one that is writable",
                data.display()
            )
        })?;
        let data = data.canonicalize()?;
        for folder in ["log", "domain", "auth", "tls", LINKS] {
            fs::create_dir_all(data.join(folder))?;
        }
        fs::set_permissions(&data, fs::Permissions::from_mode(0o700))
            .with_context(|| format!("{} does not belong to this user", data.display()))?;
        format::check(&data)?;
        Ok(Self { data })
    }

    /// The layout of a folder that a node uses already.
    pub fn existing(data: &Path) -> Result<Self> {
        if let Err(error) = fs::metadata(data.join("log"))
            && error.kind() == std::io::ErrorKind::PermissionDenied
        {
            bail!("{} belongs to another user: run this as root, or as that user", data.display());
        }
        if !data.join("log").is_dir() {
            bail!("{} is not the data folder of a node: name it with --data", data.display());
        }
        Ok(Self { data: data.canonicalize()? })
    }

    /// The log that all groups share.
    pub fn log(&self) -> PathBuf {
        self.data.join("log")
    }
    /// Outlook's files while they are moved in.
    pub fn unpacked(&self) -> PathBuf {
        self.data.join("unpacked")
    }
    /// The directory.
    pub fn domain(&self) -> PathBuf {
        self.data.join("domain")
    }
    /// Folder of the store with this number.
    pub fn store(&self, number: u64) -> PathBuf {
        self.data.join(format!("store-{number}"))
    }
    /// What the folder of a store is called from when the node gives its replica up until it is removed.
    pub fn given_up(&self, number: u64) -> PathBuf {
        self.data.join(format!("store-{number}{GIVEN_UP}"))
    }
    /// What the folder of a store is called from when nobody knows the store any more, and there is mail in it.
    pub fn set_aside(&self, number: u64) -> PathBuf {
        self.data.join(format!("store-{number}.kept"))
    }
    /// Stores of which something is left that was given up. Blocks.
    pub fn all_given_up(&self) -> std::io::Result<Vec<u64>> {
        let mut stores = Vec::new();
        for entry in fs::read_dir(&self.data)? {
            let name = entry?.file_name().into_string().unwrap_or_default();
            let number = name.strip_prefix("store-").and_then(|name| name.strip_suffix(GIVEN_UP));
            stores.extend(number.and_then(|number| number.parse::<u64>().ok()));
        }
        Ok(stores)
    }
    /// What this node proves itself with to other nodes.
    pub fn links(&self) -> PathBuf {
        self.data.join(LINKS)
    }
    /// What sign-on needs.
    pub fn auth(&self) -> PathBuf {
        auth_folder(&self.data)
    }
    /// The certificates that clients see: see [`crate::tls`].
    pub fn tls(&self) -> PathBuf {
        self.data.join("tls")
    }
    /// Where the services of the running node listen.
    pub fn addresses(&self) -> PathBuf {
        self.data.join("addresses.json")
    }
}
