//! Creates service keys in a realm without machine accounts, such as that of Open Directory, by
//! running MIT Kerberos `kadmin` with an administrator's credentials. The kadmin protocol has no
//! other implementation that could be linked, and the appliance includes the program.

use std::{
    fs::DirBuilder,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use tokio::{io::AsyncWriteExt, process::Command, time::timeout};
use zeroize::Zeroizing;

use super::{DirectoryCredentials, JoinError, JoinTarget, realms_section};
use crate::locate;

const PROGRAM: &str = "kadmin";
const KADMIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The names of the files in the temporary directory.
const CONFIG_FILE: &str = "krb5.conf";
const KEYTAB_FILE: &str = "new.keytab";

/// Newly created keys. They have replaced any previous keys on the KDC.
pub struct CreatedKeys {
    pub keytab: Zeroizing<Vec<u8>>,
    /// The error that prevented the remaining keys from being created.
    pub partial_error: Option<JoinError>,
}

/// Creates new keys for these principals, such as `imap/mail.example.test`. A principal that
/// already has keys is an error unless `replace` is set. The keys are written briefly to
/// `directory`, which only this node may read.
///
/// # Errors
/// Returns [`JoinError::KeysExist`], [`JoinError::WrongPassword`], [`JoinError::NoKeys`] with the
/// KDC's message, or an error if no server is found. In these cases no key was created.
pub async fn create_keys(
    target: &JoinTarget,
    realm: &str,
    credentials: &DirectoryCredentials,
    principals: &[String],
    replace: bool,
    directory: &Path,
) -> Result<CreatedKeys, JoinError> {
    let controllers = locate::controllers(&target.to_source_spec("")).await?;
    let hosts: Vec<String> = controllers.into_iter().map(|one| one.host).collect();
    let run = KadminRun::prepare(directory, realm, &hosts)
        .map_err(|e| JoinError::NoKeys(e.to_string()))?;
    run.create_keys(realm, credentials, principals, replace).await
}

impl KadminRun {
    async fn create_keys(
        &self,
        realm: &str,
        credentials: &DirectoryCredentials,
        principals: &[String],
        replace: bool,
    ) -> Result<CreatedKeys, JoinError> {
        if !replace {
            let queries = principals.iter().map(|name| format!("list_principals {name}\n"));
            let listed = self.kadmin(credentials, queries.collect()).await?;
            let existing = |name: &&String| {
                let whole = format!("{name}@{realm}");
                listed.lines().any(|line| line.trim_start_matches("kadmin:").trim() == whole)
            };
            let existing: Vec<String> = principals.iter().filter(existing).cloned().collect();
            if !existing.is_empty() {
                return Err(JoinError::KeysExist(existing));
            }
        }
        let create_query =
            |name: &String| format!("addprinc -randkey {name}\nktadd -q -k {KEYTAB_FILE} {name}\n");
        let result = self.kadmin(credentials, principals.iter().map(create_query).collect()).await;
        // Keys created before a failure have already replaced the previous keys, so they must be
        // returned.
        match (tokio::fs::read(self.directory.join(KEYTAB_FILE)).await, result.err()) {
            (Ok(keytab), partial_error) => {
                Ok(CreatedKeys { keytab: Zeroizing::new(keytab), partial_error })
            }
            (Err(_), Some(error)) => Err(error),
            (Err(_), None) => Err(JoinError::NoKeys("kadmin wrote no keytab".to_owned())),
        }
    }
}

/// A private temporary directory with a krb5.conf for this realm only. The system's configuration
/// may name another realm, or none.
struct KadminRun {
    directory: PathBuf,
    program: PathBuf,
}

impl Drop for KadminRun {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

impl KadminRun {
    fn prepare(directory: &Path, realm: &str, hosts: &[String]) -> std::io::Result<Self> {
        let directory = directory.join(format!("kadmin-{:016x}", rand::random::<u64>()));
        let run = Self { directory, program: PROGRAM.into() };
        DirBuilder::new().mode(0o700).create(&run.directory)?;
        std::fs::write(run.directory.join(CONFIG_FILE), config(realm, hosts))?;
        Ok(run)
    }

    /// Runs `kadmin` and returns its output. The password and the queries are passed on stdin,
    /// where other processes cannot see them.
    async fn kadmin(
        &self,
        credentials: &DirectoryCredentials,
        queries: String,
    ) -> Result<String, JoinError> {
        if credentials.password.contains(['\n', '\r']) {
            return Err(JoinError::WrongPassword(credentials.user.clone()));
        }
        let failed = |text: String| JoinError::NoKeys(text);
        let mut command = Command::new(&self.program);
        command.args(["-p", &credentials.user]).current_dir(&self.directory).kill_on_drop(true);
        command.env("KRB5_CONFIG", self.directory.join(CONFIG_FILE)).env("LC_ALL", "C");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let spawned = command.spawn();
        let mut child = spawned.map_err(|e| failed(format!("cannot start {PROGRAM}: {e}")))?;
        let input = Zeroizing::new(format!("{}\n{queries}", *credentials.password));
        let stdin = child.stdin.take();
        // Write concurrently with reading, because `kadmin` produces output before it has read all
        // input.
        let feed = async {
            if let Some(mut stdin) = stdin {
                // If `kadmin` exits early, it reports the reason on stderr.
                let _ = stdin.write_all(input.as_bytes()).await;
            }
        };
        let run = async { tokio::join!(feed, child.wait_with_output()).1 };
        let output = timeout(KADMIN_TIMEOUT, run).await;
        let output = output.map_err(|_| failed("the KDC did not respond".to_owned()))?;
        let output = output.map_err(|e| failed(e.to_string()))?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        match fatal_error(&stderr, output.status.success()) {
            Some(text) if text.contains("Incorrect password") || text.contains("not found in") => {
                Err(JoinError::WrongPassword(credentials.user.clone()))
            }
            Some(text) => Err(failed(text)),
            None => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        }
    }
}

fn config(realm: &str, hosts: &[String]) -> String {
    let realms = realms_section([(realm, hosts)]);
    format!(
        "[libdefaults]\ndefault_realm = {realm}\ndns_lookup_kdc = false\ndns_canonicalize_hostname = false\nrdns = false\n{realms}"
    )
}

/// Returns the stderr line that explains a failure. `kadmin` exits successfully even if it lacks a
/// privilege, and it also prints harmless warnings, for example that a principal already exists or
/// has no policy.
fn fatal_error(stderr: &str, success: bool) -> Option<String> {
    let mut lines = stderr.lines().filter(|line| !line.trim().is_empty());
    let line = match success {
        true => lines.find(|line| line.contains("Operation requires")),
        false => lines.next_back().or(Some("kadmin failed without an error message")),
    };
    let plain = line?.chars().filter(|c| !c.is_control()).collect::<String>();
    Some(plain.trim_start_matches("kadmin: ").trim_end_matches('.').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fatal_kadmin_messages_are_errors() {
        let denied =
            "add_principal: Operation requires ``add'' privilege while creating \"imap/a@R\".\n";
        for (stderr, success, refused) in [
            ("", true, None),
            ("No policy specified for imap/a@R; assigning \"default\"\n", true, None),
            (
                "add_principal: Principal or policy already exists while creating \"imap/a@R\".\n",
                true,
                None,
            ),
            (denied, true, Some(denied.trim_end().trim_end_matches('.'))),
            (
                "kadmin: Incorrect password while initializing kadmin interface\n",
                false,
                Some("Incorrect password while initializing kadmin interface"),
            ),
            ("", false, Some("kadmin failed without an error message")),
        ] {
            assert_eq!(fatal_error(stderr, success).as_deref(), refused, "{stderr}");
        }
    }

    #[tokio::test]
    async fn keys_created_before_a_failure_are_returned() {
        use std::os::unix::fs::PermissionsExt;
        let directory =
            std::env::temp_dir().join(format!("kadmin-test-{:x}", rand::random::<u64>()));
        std::fs::create_dir(&directory).unwrap();
        let program = directory.join("kadmin");
        for (script, made) in [("printf keys >new.keytab; ", true), ("", false)] {
            let text = format!(
                "#!/bin/sh\ncat >/dev/null\n{script}echo 'kadmin: The KDC is gone' >&2\nexit 1\n"
            );
            std::fs::write(&program, text).unwrap();
            std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o700)).unwrap();
            let mut run = KadminRun::prepare(&directory, "OD.TEST", &[]).unwrap();
            run.program.clone_from(&program);
            let credentials =
                DirectoryCredentials { user: "a".into(), password: Zeroizing::new("b".into()) };
            let outcome =
                run.create_keys("OD.TEST", &credentials, &["imap/a".to_owned()], true).await;
            match outcome {
                Ok(CreatedKeys { keytab, partial_error: Some(error) }) if made => {
                    assert_eq!(*keytab, b"keys");
                    assert!(error.to_string().contains("KDC is gone"), "{error}");
                }
                Err(error) if !made => {
                    assert!(error.to_string().contains("KDC is gone"), "{error}")
                }
                _ => panic!("made: {made}"),
            }
        }
        std::fs::remove_dir_all(&directory).unwrap();
    }
}
