//! Prints the configuration, or replaces a file with it.

use std::{
    fs::{self, OpenOptions},
    io::Write,
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use anyhow::{Context, Result, ensure};
use hyper::Method;
use posthouse_config::api::ConfigExport;
use serde_json::json;

use super::{call, print_json, print_lines};
use crate::{CliSession, input_file::read_bytes};

pub(super) async fn export(session: &CliSession, output: Option<&Path>) -> Result<()> {
    let export: ConfigExport = call(&session.client, Method::GET, "config", None).await?;
    let Some(path) = output.filter(|path| *path != Path::new("-")) else {
        return match session.json {
            true => print_json(&export),
            false => print_lines([export.text.strip_suffix('\n').unwrap_or(&export.text)]),
        };
    };
    let name = path.display().to_string();
    let changed = replace(path, &export.text).with_context(|| format!("cannot write {name}"))?;
    match (session.json, changed) {
        (true, _) => print_json(&json!({ "file": name, "changed": changed })),
        (false, true) => print_lines([format!("The configuration was saved to {name}.")]),
        (false, false) => print_lines([format!("{name} is up to date.")]),
    }
}

/// Replaces a file atomically, and returns whether it differed. It keeps the permissions and a
/// symbolic link, and overwrites no other file.
fn replace(path: &Path, text: &str) -> Result<bool> {
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let old = fs::metadata(&path).ok();
    ensure!(old.as_ref().is_none_or(fs::Metadata::is_file), "it is not a regular file");
    if old.is_some() && read_bytes(&path)? == text.as_bytes() {
        return Ok(false);
    }
    let new = path.with_added_extension(format!("{:08x}.new", rand::random::<u32>()));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
    let written = file
        .write_all(text.as_bytes())
        .and_then(|()| old.map_or(Ok(()), |old| file.set_permissions(old.permissions())))
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&new, &path));
    if written.is_err() {
        let _ = fs::remove_file(&new);
    }
    written?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn replacing_keeps_link_and_permissions_and_leaves_no_other_file() {
        let folder = tempfile::tempdir().unwrap();
        let (file, link) = (folder.path().join("mail.toml"), folder.path().join("link"));
        assert!(replace(&file, "a").unwrap());
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        symlink(&file, &link).unwrap();
        assert!(!replace(&link, "a").unwrap());
        assert!(replace(&link, "b").unwrap());
        assert_eq!(fs::read(&file).unwrap(), b"b");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o640);
        assert_eq!(folder.path().read_dir().unwrap().count(), 2);
        assert!(replace(folder.path(), "c").is_err());
    }
}
