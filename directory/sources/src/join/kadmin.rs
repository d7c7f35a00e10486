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

use super::{Administrator, JoinError, Target, realms};
use crate::locate;

const PROGRAM: &str = "kadmin";
const PATIENCE: Duration = Duration::from_secs(60);
/// The names of the files in the temporary directory.
const CONFIG: &str = "krb5.conf";
const KEYTAB: &str = "new.keytab";

/// Newly created keys. They have replaced any previous keys on the KDC.
pub struct MadeKeys {
    pub keytab: Zeroizing<Vec<u8>>,
    /// The error that prevented the remaining keys from being created.
    pub broken_off: Option<JoinError>,
}

/// Creates new keys for these principals, such as `imap/mail.example.test`. A principal that
/// already has keys is an error unless `replace` is set. The keys are written briefly to
/// `directory`, which only this node may read.
///
/// # Errors
/// Returns [`JoinError::KeysExist`], [`JoinError::WrongPassword`], [`JoinError::NoKeys`] with the
/// KDC's message, or an error if no server is found. In these cases no key was created.
pub async fn make_keys(
    target: &Target,
    realm: &str,
    by: &Administrator,
    principals: &[String],
    replace: bool,
    folder: &Path,
) -> Result<MadeKeys, JoinError> {
    let controllers = locate::controllers(&target.spec("")).await?;
    let hosts: Vec<String> = controllers.into_iter().map(|one| one.host).collect();
    let run = Run::prepare(folder, realm, &hosts).map_err(|e| JoinError::NoKeys(e.to_string()))?;
    run.make(realm, by, principals, replace).await
}

impl Run {
    async fn make(
        &self,
        realm: &str,
        by: &Administrator,
        principals: &[String],
        replace: bool,
    ) -> Result<MadeKeys, JoinError> {
        if !replace {
            let queries = principals.iter().map(|name| format!("list_principals {name}\n"));
            let listed = self.kadmin(by, queries.collect()).await?;
            let there = |name: &&String| {
                let whole = format!("{name}@{realm}");
                listed.lines().any(|line| line.trim_start_matches("kadmin:").trim() == whole)
            };
            let there: Vec<String> = principals.iter().filter(there).cloned().collect();
            if !there.is_empty() {
                return Err(JoinError::KeysExist(there));
            }
        }
        let make =
            |name: &String| format!("addprinc -randkey {name}\nktadd -q -k {KEYTAB} {name}\n");
        let made = self.kadmin(by, principals.iter().map(make).collect()).await;
        // Keys created before a failure have already replaced the previous keys, so they must be
        // returned.
        match (tokio::fs::read(self.folder.join(KEYTAB)).await, made.err()) {
            (Ok(keytab), broken_off) => Ok(MadeKeys { keytab: Zeroizing::new(keytab), broken_off }),
            (Err(_), Some(error)) => Err(error),
            (Err(_), None) => Err(JoinError::NoKeys("kadmin wrote no keytab".to_owned())),
        }
    }
}

/// A private temporary directory with a krb5.conf for this realm only. The system's configuration
/// may name another realm, or none.
struct Run {
    folder: PathBuf,
    program: PathBuf,
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

impl Run {
    fn prepare(folder: &Path, realm: &str, hosts: &[String]) -> std::io::Result<Self> {
        let folder = folder.join(format!("kadmin-{:016x}", rand::random::<u64>()));
        let run = Self { folder, program: PROGRAM.into() };
        DirBuilder::new().mode(0o700).create(&run.folder)?;
        std::fs::write(run.folder.join(CONFIG), config(realm, hosts))?;
        Ok(run)
    }

    /// Runs `kadmin` and returns its output. The password and the queries are passed on stdin,
    /// where other processes cannot see them.
    async fn kadmin(&self, by: &Administrator, queries: String) -> Result<String, JoinError> {
        if by.password.contains(['\n', '\r']) {
            return Err(JoinError::WrongPassword(by.user.clone()));
        }
        let failed = |text: String| JoinError::NoKeys(text);
        let mut command = Command::new(&self.program);
        command.args(["-p", &by.user]).current_dir(&self.folder).kill_on_drop(true);
        command.env("KRB5_CONFIG", self.folder.join(CONFIG)).env("LC_ALL", "C");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let spawned = command.spawn();
        let mut child = spawned.map_err(|e| failed(format!("{PROGRAM} does not start: {e}")))?;
        let input = Zeroizing::new(format!("{}\n{queries}", *by.password));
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
        let output = timeout(PATIENCE, run).await;
        let output = output.map_err(|_| failed("the KDC does not answer".to_owned()))?;
        let output = output.map_err(|e| failed(e.to_string()))?;
        let complaint = String::from_utf8_lossy(&output.stderr);
        match refusal(&complaint, output.status.success()) {
            Some(text) if text.contains("Incorrect password") || text.contains("not found in") => {
                Err(JoinError::WrongPassword(by.user.clone()))
            }
            Some(text) => Err(failed(text)),
            None => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        }
    }
}

fn config(realm: &str, hosts: &[String]) -> String {
    let realms = realms([(realm, hosts)]);
    format!(
        "[libdefaults]\ndefault_realm = {realm}\ndns_lookup_kdc = false\ndns_canonicalize_hostname = false\nrdns = false\n{realms}"
    )
}

/// Returns the stderr line that explains a failure. `kadmin` exits successfully even if it lacks a
/// privilege, and it also prints harmless warnings, for example that a principal already exists or
/// has no policy.
fn refusal(complaint: &str, ended_well: bool) -> Option<String> {
    let mut lines = complaint.lines().filter(|line| !line.trim().is_empty());
    let line = match ended_well {
        true => lines.find(|line| line.contains("Operation requires")),
        false => lines.next_back().or(Some("kadmin failed without a word")),
    };
    let plain = line?.chars().filter(|c| !c.is_control()).collect::<String>();
    Some(plain.trim_start_matches("kadmin: ").trim_end_matches('.').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_keeps_keys_from_being_made_is_a_refusal() {
        let may_not =
            "add_principal: Operation requires ``add'' privilege while creating \"imap/a@R\".\n";
        for (complaint, ended_well, refused) in [
            ("", true, None),
            ("No policy specified for imap/a@R; assigning \"default\"\n", true, None),
            (
                "add_principal: Principal or policy already exists while creating \"imap/a@R\".\n",
                true,
                None,
            ),
            (may_not, true, Some(may_not.trim_end().trim_end_matches('.'))),
            (
                "kadmin: Incorrect password while initializing kadmin interface\n",
                false,
                Some("Incorrect password while initializing kadmin interface"),
            ),
            ("", false, Some("kadmin failed without a word")),
        ] {
            assert_eq!(refusal(complaint, ended_well).as_deref(), refused, "{complaint}");
        }
    }

    #[tokio::test]
    async fn keys_that_were_made_before_it_broke_off_are_not_lost() {
        use std::os::unix::fs::PermissionsExt;
        let folder = std::env::temp_dir().join(format!("kadmin-test-{:x}", rand::random::<u64>()));
        std::fs::create_dir(&folder).unwrap();
        let program = folder.join("kadmin");
        for (script, made) in [("printf keys >new.keytab; ", true), ("", false)] {
            let text = format!(
                "#!/bin/sh\ncat >/dev/null\n{script}echo 'kadmin: The KDC is gone' >&2\nexit 1\n"
            );
            std::fs::write(&program, text).unwrap();
            std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o700)).unwrap();
            let mut run = Run::prepare(&folder, "OD.TEST", &[]).unwrap();
            run.program.clone_from(&program);
            let by = Administrator { user: "a".into(), password: Zeroizing::new("b".into()) };
            let outcome = run.make("OD.TEST", &by, &["imap/a".to_owned()], true).await;
            match outcome {
                Ok(MadeKeys { keytab, broken_off: Some(error) }) if made => {
                    assert_eq!(*keytab, b"keys");
                    assert!(error.to_string().contains("KDC is gone"), "{error}");
                }
                Err(error) if !made => {
                    assert!(error.to_string().contains("KDC is gone"), "{error}")
                }
                _ => panic!("made: {made}"),
            }
        }
        std::fs::remove_dir_all(&folder).unwrap();
    }
}
