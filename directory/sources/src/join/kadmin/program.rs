//! Runs a `kadmin` program and interprets its messages.

use std::{
    fs::DirBuilder,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use tokio::{io::AsyncWriteExt, process::Command, time::timeout};
use zeroize::Zeroizing;

use crate::join::{DirectoryCredentials, JoinError, realms_section};

const KADMIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The names of the files in the temporary directory.
const CONFIG_FILE: &str = "krb5.conf";
pub(super) const KEYTAB_FILE: &str = "new.keytab";
/// How both programs report that the administrator lacks a privilege.
pub(super) const NO_PRIVILEGE: &str = "Operation requires";
/// How they report a wrong name or password.
const WRONG_PASSWORD: [&str; 5] = [
    "Incorrect password",
    "Password incorrect",
    "Preauthentication failed",
    "Decrypt integrity check failed",
    "not found in",
];

/// An administrator's credentials, and a private temporary directory with a krb5.conf for this
/// realm only. The system's configuration may name another realm, or none.
pub(super) struct Kadmin<'a> {
    directory: PathBuf,
    credentials: &'a DirectoryCredentials,
}

impl Drop for Kadmin<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

impl<'a> Kadmin<'a> {
    pub(super) fn prepare(
        directory: &Path,
        realm: &str,
        hosts: &[String],
        credentials: &'a DirectoryCredentials,
    ) -> Result<Self, JoinError> {
        if credentials.password.contains(['\n', '\r']) {
            return Err(JoinError::WrongPassword(credentials.user.clone()));
        }
        let directory = directory.join(format!("kadmin-{:016x}", rand::random::<u64>()));
        let kadmin = Self { directory, credentials };
        DirBuilder::new().mode(0o700).create(&kadmin.directory).map_err(no_keys)?;
        std::fs::write(kadmin.directory.join(CONFIG_FILE), config(realm, hosts))
            .map_err(no_keys)?;
        Ok(kadmin)
    }

    /// Runs a program and returns its output. The password and the queries are passed on stdin,
    /// where other processes cannot see them.
    pub(super) async fn run(
        &self,
        program: &str,
        arguments: &[&str],
        queries: &str,
    ) -> Result<String, JoinError> {
        posthouse_net::egress::check().map_err(crate::SourceError::from)?;
        // Heimdal would ask for the password on the controlling terminal, if it had one.
        let mut command = Command::new("setsid");
        command.args([program, "-p", &self.credentials.user]).args(arguments);
        command.env("KRB5_CONFIG", self.directory.join(CONFIG_FILE)).env("LC_ALL", "C");
        command.env("KRB5CCNAME", "MEMORY:kadmin").current_dir(&self.directory).kill_on_drop(true);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child =
            command.spawn().map_err(|e| no_keys(format!("cannot start {program}: {e}")))?;
        let input = Zeroizing::new(format!("{}\n{queries}", *self.credentials.password));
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
        let output = output.map_err(|_| no_keys("the KDC did not respond"))?.map_err(no_keys)?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        match fatal_error(&stderr, output.status.success()) {
            Some(text) if WRONG_PASSWORD.iter().any(|part| text.contains(part)) => {
                Err(JoinError::WrongPassword(self.credentials.user.clone()))
            }
            Some(text) => Err(JoinError::NoKeys(text)),
            None => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        }
    }

    /// Returns and removes the keytab that a program has written. It is empty if there is none.
    pub(super) async fn take_keytab(&self) -> Zeroizing<Vec<u8>> {
        let path = self.directory.join(KEYTAB_FILE);
        let keytab = Zeroizing::new(tokio::fs::read(&path).await.unwrap_or_default());
        let _ = tokio::fs::remove_file(path).await;
        keytab
    }
}

fn no_keys(cause: impl ToString) -> JoinError {
    JoinError::NoKeys(cause.to_string())
}

fn config(realm: &str, hosts: &[String]) -> String {
    let realms = realms_section([(realm, hosts)]);
    format!(
        "[libdefaults]\ndefault_realm = {realm}\ndns_lookup_kdc = false\ndns_canonicalize_hostname = false\nrdns = false\n{realms}"
    )
}

/// Returns the stderr line that explains a failure. MIT's `kadmin` exits successfully even if it
/// lacks a privilege, and it also prints harmless warnings, for example that a principal already
/// exists or has no policy.
fn fatal_error(stderr: &str, success: bool) -> Option<String> {
    let mut lines = stderr.lines().filter(|line| !line.trim().is_empty());
    let line = match success {
        true => lines.find(|line| line.contains(NO_PRIVILEGE)),
        false => lines.next_back().or(Some("kadmin failed without an error message")),
    };
    let plain = line?.chars().filter(|c| !c.is_control()).collect::<String>();
    let text = plain.trim_start_matches("kadmin: ").trim_start_matches("setsid: ");
    Some(text.trim_end_matches('.').to_owned())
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
}
