//! Installs the Node.js packages that the tests use.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};

/// Returns the directory of the scripts that use the packages.
pub fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("browser")
}

/// Installs the packages unless they are present. A file lock serialises the tests, which run in
/// separate processes.
pub fn install() -> Result<()> {
    let folder = folder();
    let lock = fs::File::open(folder.join("package.json"))?;
    lock.lock()?;
    if ["playwright-core", "tsdav", "axe-core", "oidc-provider", "ews-javascript-api"]
        .iter()
        .all(|name| folder.join("node_modules").join(name).exists())
    {
        return Ok(());
    }
    let mut npm = Command::new("npm");
    npm.args(["ci", "--no-audit", "--no-fund"]).current_dir(&folder);
    let output = npm.output().context("npm cannot be started")?;
    ensure!(output.status.success(), "npm ci: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
