//! The description of the installed release, which the image, the package and the container supply.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde::Deserialize;

use crate::PublicKey;

const RELEASE_DIR: &str = "/usr/share/posthouse";
/// Overrides [`RELEASE_DIR`] for the check. The appliance's privileged installer ignores it.
const RELEASE_DIR_ENV_VAR: &str = "POSTHOUSE_RELEASE_DIR";

/// The contents of `release.json`.
#[derive(Deserialize)]
struct ReleaseFile {
    version: String,
    built: u64,
    kind: InstallationKind,
}

#[derive(PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum InstallationKind {
    Appliance,
    Package,
    Container,
}

/// The installed release.
#[derive(Clone, Debug)]
pub struct Installation {
    pub version: String,
    /// When the image was built, in seconds since the Unix epoch. It is `None` if the operating
    /// system is updated separately.
    pub image_built: Option<u64>,
    /// The keys that are trusted to sign the index.
    pub keys: Vec<PublicKey>,
}

impl Installation {
    /// Reads the description on this machine.
    pub fn from_env() -> Self {
        let folder = std::env::var_os(RELEASE_DIR_ENV_VAR);
        Self::read(&folder.map_or_else(|| PathBuf::from(RELEASE_DIR), PathBuf::from))
    }

    /// Reads the description in `folder`. A build from source has none, and gets the crate's version.
    pub fn read(folder: &Path) -> Self {
        let keys = PublicKey::load_all(&folder.join("update-keys"));
        let Some(file) = read_release_file(&folder.join("release.json")) else {
            return Self { version: env!("CARGO_PKG_VERSION").to_owned(), image_built: None, keys };
        };
        let image_built = (file.kind != InstallationKind::Package).then_some(file.built);
        Self { version: file.version, image_built, keys }
    }
}

fn read_release_file(path: &Path) -> Option<ReleaseFile> {
    let file = serde_json::from_slice::<ReleaseFile>(&fs::read(path).ok()?);
    if let Err(error) = &file {
        tracing::warn!(target: "warning", "{} is damaged: {error}", path.display());
    }
    file.ok()
}
