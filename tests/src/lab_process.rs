//! Code that all labs share. It runs a script from `tests/lab` that keeps the lab alive while a
//! test needs it, and moves threads into the lab's host `mail`.

use std::{
    fs::File,
    future::Future,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use serde::de::DeserializeOwned;
use tokio::io::AsyncWriteExt;

/// A running lab. Dropping it stops all its processes and removes its working directory.
#[derive(Debug)]
pub(crate) struct LabProcess {
    child: Child,
    folder: tempfile::TempDir,
}

pub(crate) fn scripts_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("lab")
}

/// Returns the directory in which provisioned servers are cached between tests.
fn cache_dir() -> PathBuf {
    std::env::var_os("LAB_CACHE").map_or_else(
        || {
            std::env::var_os("CARGO_TARGET_DIR")
                .map_or_else(
                    || Path::new(env!("CARGO_MANIFEST_DIR")).join("../target"),
                    PathBuf::from,
                )
                .join("lab-cache")
        },
        PathBuf::from,
    )
}

impl LabProcess {
    /// Starts a lab with its script, and parses the `lab.json` that the script writes.
    pub(crate) fn start<T: DeserializeOwned>(
        script: &str,
        environment: &[(&str, &str)],
    ) -> Result<(Self, T)> {
        let folder = tempfile::Builder::new().prefix("lab").tempdir()?;
        let log = folder.path().join("up.log");
        let mut child = Command::new(scripts_dir().join(script))
            .arg("--hold")
            .arg(folder.path())
            .env("LAB_CACHE", cache_dir())
            .envs(environment.iter().copied())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(&log)?)
            .spawn()
            .with_context(|| format!("tests/lab/{script}"))?;
        let mut line = String::new();
        let stdout = child.stdout.take().context("no stdout")?;
        BufReader::new(stdout).read_line(&mut line)?;
        if line.trim() != "ready" {
            let log = std::fs::read_to_string(log).unwrap_or_default();
            let _ = child.kill();
            let _ = child.wait();
            bail!("the lab did not come up: {log}");
        }
        let info = serde_json::from_slice(&std::fs::read(folder.path().join("lab.json"))?)?;
        Ok((Self { child, folder }, info))
    }

    /// Prepares a command that runs in a host of the lab. The process is killed when its handle is
    /// dropped.
    pub(crate) fn exec(
        &self,
        host: &str,
        command: impl AsRef<std::ffi::OsStr>,
    ) -> tokio::process::Command {
        let mut prepared = tokio::process::Command::new(scripts_dir().join("lab-exec"));
        prepared.arg("-l").arg(self.folder.path()).arg(host).arg(command).kill_on_drop(true);
        prepared
    }

    /// Runs a script that changes the lab.
    pub(crate) async fn script(&self, name: &str, arguments: &[&str]) -> Result<()> {
        let output = tokio::process::Command::new(scripts_dir().join(name))
            .args(arguments)
            .env("LAB", self.folder.path())
            .stdin(Stdio::null())
            .output()
            .await?;
        if !output.status.success() {
            bail!("{name}: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(())
    }
}

impl Drop for LabProcess {
    fn drop(&mut self) {
        // Closing standard input stops the script, which stops all other processes of the lab.
        drop(self.child.stdin.take());
        let deadline = Instant::now() + Duration::from_secs(10);
        while Instant::now() < deadline {
            if matches!(self.child.try_wait(), Ok(Some(_)) | Err(_)) {
                return;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Moves the calling thread into the network and mount namespaces of the host `mail` of the lab in
/// `folder`, which gives it the host's `/etc`. Threads that it spawns afterwards inherit them.
/// Process ids and the rest of the file system are unchanged.
pub(crate) fn enter(folder: &Path) -> Result<()> {
    use nix::sched::{CloneFlags, setns, unshare};
    let pid = std::fs::read_to_string(folder.join("run/mail.pid"))?;
    let namespace = |kind| File::open(format!("/proc/{}/ns/{kind}", pid.trim()));
    let (network, mounts) = (namespace("net")?, namespace("mnt")?);
    let working_dir = std::env::current_dir()?;
    // A thread can only change its mount namespace if it does not share its root and working
    // directory.
    unshare(CloneFlags::CLONE_FS).context("unshare")?;
    setns(network, CloneFlags::CLONE_NEWNET).context("setns net")?;
    setns(mounts, CloneFlags::CLONE_NEWNS).context("setns mnt")?;
    std::env::set_current_dir(working_dir)?;
    Ok(())
}

/// Runs a command with `input` on standard input, and returns its standard output if it succeeds.
pub(crate) async fn run_with_stdin(
    mut command: tokio::process::Command,
    input: &[u8],
) -> Result<Vec<u8>> {
    // The fourth argument is the program that was passed to `LabProcess::exec`.
    let name = command.as_std().get_args().nth(3).unwrap_or_default().to_owned();
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A command that fails early does not read its input, and its own error message gives the
        // cause.
        let _ = stdin.write_all(input).await;
    }
    let output = child.wait_with_output().await?;
    if !output.status.success() {
        bail!("{}: {}", name.display(), String::from_utf8_lossy(&output.stderr));
    }
    Ok(output.stdout)
}

/// Runs a test with a lab, on a runtime whose threads are all inside the host `mail`.
///
/// # Panics
///
/// Panics if the lab did not start or the test fails.
pub(crate) fn run<L, F, Fut>(lab: Result<L>, folder: impl Fn(&L) -> PathBuf, test: F)
where
    L: Send + 'static,
    F: FnOnce(L) -> Fut + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    let lab = lab.unwrap_or_else(|e| panic!("{e:#}"));
    let folder = folder(&lab);
    let thread = std::thread::spawn(move || -> Result<()> {
        enter(&folder)?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .on_thread_start(move || enter(&folder).unwrap_or_else(|e| panic!("{e:#}")))
            .build()?;
        runtime.block_on(test(lab))
    });
    match thread.join() {
        Ok(Ok(())) => {}
        Ok(Err(e)) => panic!("{e:#}"),
        Err(panic) => std::panic::resume_unwind(panic),
    }
}
