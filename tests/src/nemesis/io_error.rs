//! Makes system calls of a running node fail with EIO, by means of strace.

use std::{
    fs,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use tempfile::NamedTempFile;

use crate::cluster::wait;

/// The system calls that sync a file.
pub const SYNCS: &str = "fsync,fdatasync,sync_file_range";
/// The system call with which SQLite and the logs write.
pub const WRITES: &str = "pwrite64";

/// An attached strace process. Dropping it ends the injection.
pub struct IoErrorInjector {
    strace: Child,
    trace: NamedTempFile,
}

impl IoErrorInjector {
    /// Makes the `nth` of these calls fail in each thread. With a `file`, only its calls count.
    pub fn attach(pid: u32, calls: &str, nth: usize, file: Option<&Path>) -> Result<Self> {
        let trace = NamedTempFile::new()?;
        let mut command = Command::new("strace");
        command.args(["-f", "-p", &pid.to_string(), "-e", &format!("trace={calls}")]);
        command.args(["-e", &format!("inject={calls}:error=EIO:when={nth}")]);
        if let Some(file) = file {
            command.arg("-P").arg(file);
        }
        command.arg("-o").arg(trace.path()).stdin(Stdio::null()).stderr(Stdio::null());
        let strace = command.spawn().context("strace is missing: install strace")?;
        let injector = Self { strace, trace };
        wait(Duration::from_secs(10), || check_all_threads_are_traced(pid))?;
        Ok(injector)
    }

    /// Ends the injection, and returns the number of calls that it made fail.
    pub fn detach(mut self) -> Result<usize> {
        kill(Pid::from_raw(self.strace.id() as i32), Signal::SIGTERM)?;
        self.strace.wait()?;
        Ok(fs::read_to_string(self.trace.path())?.matches("(INJECTED)").count())
    }
}

impl Drop for IoErrorInjector {
    fn drop(&mut self) {
        let _ = self.strace.kill();
        let _ = self.strace.wait();
    }
}

fn check_all_threads_are_traced(pid: u32) -> Result<()> {
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread that has just exited has no status.
        let status = fs::read_to_string(thread?.path().join("status")).unwrap_or_default();
        ensure!(!status.contains("TracerPid:\t0"), "strace does not attach: it needs root");
    }
    Ok(())
}
