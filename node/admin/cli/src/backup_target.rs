//! Parses backup targets from paths and URLs.

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use posthouse_remote_storage::StorageLocation;
use serde_json::json;
use zeroize::Zeroizing;

/// The help text that describes the syntax of backup targets.
pub const TARGET_HELP: &str = "\
Storage locations:
  /mnt/backup/mail
  smb://USER@nas.example.com/SHARE/FOLDER
  nfs://nas.example.com/EXPORT?path=FOLDER&uid=1000&gid=1000
  https://ACCESS-KEY@s3.example.com/BUCKET/FOLDER?region=eu-1          also: host_style=true, fingerprint=AB:CD:…";

/// The credentials of a backup target.
#[derive(Debug, Args)]
pub(super) struct TargetSecret {
    /// Read the share password or the S3 secret key from the first line of this file instead of
    /// prompting for it.
    #[arg(long)]
    pub(super) secret_file: Option<PathBuf>,
}

impl TargetSecret {
    /// Reads the secret from the file or prompts for it. Returns an empty string if no file is
    /// given and the target needs no secret.
    pub(super) fn read_for(&self, location: &StorageLocation) -> Result<Zeroizing<String>> {
        match &self.secret_file {
            Some(path) => crate::input_file::read_secret(path),
            None if !location.needs_secret() => Ok(Zeroizing::default()),
            None => {
                let is_interactive = std::io::IsTerminal::is_terminal(&std::io::stdin());
                ensure!(
                    is_interactive,
                    "this storage location requires a password or secret key: use --secret-file"
                );
                Ok(Zeroizing::new(rpassword::prompt_password(
                    "Password or secret key for the storage location: ",
                )?))
            }
        }
    }
}

/// Parses a backup target in the syntax that [`TARGET_HELP`] describes.
pub(super) fn parse_target(text: &str) -> Result<StorageLocation> {
    let Some((scheme, rest)) = text.split_once("://") else {
        return Ok(StorageLocation::folder(std::path::absolute(text)?));
    };
    let (rest, options) = rest.split_once('?').unwrap_or((rest, ""));
    let (server, whole) = rest.split_once('/').unwrap_or((rest, ""));
    let (user, server) = server.rsplit_once('@').unwrap_or(("", server));
    ensure!(!user.contains(':'), "the URL must not contain a password: use --secret-file");
    let (first, path) = whole.split_once('/').unwrap_or((whole, ""));
    let with_port =
        server.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    let (host, port) = with_port.map_or((server, None), |(host, port)| (host, Some(port)));
    let mut fields = match scheme {
        "smb" => {
            json!({ "kind": "smb", "host": host, "port": port, "share": first, "path": path, "user": user })
        }
        "nfs" => {
            json!({ "kind": "nfs", "host": host, "port": port, "export": format!("/{whole}") })
        }
        "https" | "http" => {
            let endpoint = format!("{scheme}://{server}");
            json!({ "kind": "s3", "endpoint": endpoint, "bucket": first, "path": path, "access_key": user })
        }
        _ => bail!("{scheme}:// is not a supported type of storage location\n\n{TARGET_HELP}"),
    };
    for (name, value) in options
        .split('&')
        .filter(|one| !one.is_empty())
        .map(|one| one.split_once('=').unwrap_or((one, "")))
    {
        let is_text = !["uid", "gid", "mount_port", "host_style"].contains(&name);
        fields[name] =
            serde_json::from_str(value).ok().filter(|_| !is_text).unwrap_or(json!(value));
    }
    serde_json::from_value(fields)
        .with_context(|| format!("invalid storage location\n\n{TARGET_HELP}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_urls_are_parsed_and_passwords_are_rejected() {
        let parsed = |text| serde_json::to_value(parse_target(text).unwrap()).unwrap();
        assert_eq!(parsed("/a/b")["path"], "/a/b");
        let smb = parsed("smb://anna@example.test@nas:4445/share/a/b");
        assert_eq!(
            json!([smb["user"], smb["port"], smb["path"]]),
            json!(["anna@example.test", 4445, "a/b"])
        );
        let nfs = parsed("nfs://nas/srv/x?path=2026&uid=7");
        assert_eq!(json!([nfs["export"], nfs["path"], nfs["uid"]]), json!(["/srv/x", "2026", 7]));
        let s3 = parsed("https://KEY@s3.test:9000/mail?host_style=true");
        assert_eq!(
            json!([s3["endpoint"], s3["host_style"]]),
            json!(["https://s3.test:9000", true])
        );
        for wrong in ["ftp://x/y", "smb://anna:secret@nas/share", "nfs://nas/x?colour=red"] {
            assert!(!parse_target(wrong).unwrap_err().to_string().contains(":secret"), "{wrong}");
        }
    }
}
