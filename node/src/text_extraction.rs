//! Extracts the text of attachments in a child process, so that no file can exhaust the memory or
//! the processors of the server, or crash it. See `docs/decisions/0037-attachment-text.md`.

use std::{
    io::{self, Read, Write},
    os::unix::process::ExitStatusExt,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context, Result};
use futures_util::future::BoxFuture;
use nix::libc::{SIGHUP, SIGINT, SIGSYS, SIGTERM};
use posthouse_document_text::{MAX_FILE_BYTES, MAX_TEXT_BYTES};
use posthouse_store::AttachmentExtractor;
use rustix::process::{Resource, Rlimit, getrlimit, nice, setrlimit};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::Command,
    time::timeout,
};

/// The limits of the child, in seconds and bytes. The address space includes the mapped binary, so
/// the heap has a lower limit of its own.
const LIMITS: [(Resource, u64); 4] = [
    (Resource::Core, 0),
    (Resource::Cpu, 10),
    (Resource::Data, 512 << 20),
    (Resource::As, 1 << 30),
];
/// The wall-clock limit. It is much longer than the CPU limit, because the child has low priority.
const TIMEOUT: Duration = Duration::from_secs(60);
const NICE_INCREMENT: i32 = 10;
/// The exit code of a Rust program that has panicked.
const PANIC_EXIT_CODE: i32 = 101;

/// Runs `posthouse extract-text`, which reads a file from standard input and writes its text to
/// standard output.
pub(crate) fn command() -> Result<()> {
    for (resource, limit) in LIMITS {
        let limit = Some(getrlimit(resource).maximum.map_or(limit, |hard| hard.min(limit)));
        setrlimit(resource, Rlimit { current: limit, maximum: limit })
            .context("cannot set a resource limit")?;
    }
    nice(NICE_INCREMENT).context("cannot lower the scheduling priority")?;
    let mut file = Vec::new();
    io::stdin().take(MAX_FILE_BYTES as u64).read_to_end(&mut file)?;
    let mut stdout = io::stdout();
    stdout.write_all(posthouse_document_text::extract(&file).as_bytes())?;
    Ok(stdout.flush()?)
}

/// Runs `posthouse extract-text` once for each file.
pub(crate) struct ChildProcessExtractor;

impl AttachmentExtractor for ChildProcessExtractor {
    fn version(&self) -> u32 {
        posthouse_document_text::VERSION
    }

    fn is_supported(&self, kind: &str, file: &[u8]) -> bool {
        posthouse_document_text::is_supported(kind, file)
    }

    fn extract(&self, file: Vec<u8>) -> BoxFuture<'_, io::Result<String>> {
        Box::pin(async move {
            let (result, text) = match timeout(TIMEOUT, run_child(file)).await {
                Err(_) => ("timeout", Ok(String::new())),
                Ok(Err(error)) => ("deferred", Err(error)),
                Ok(Ok(None)) => ("failed", Ok(String::new())),
                Ok(Ok(Some(text))) if text.is_empty() => ("empty", Ok(text)),
                Ok(Ok(Some(text))) => ("extracted", Ok(text)),
            };
            metrics::counter!("posthouse_attachment_extractions_total", "result" => result)
                .increment(1);
            text.map_err(|error| io::Error::other(format!("posthouse extract-text: {error}")))
        })
    }
}

/// Returns the text of a file, or `None` if the file made the child crash or exceed a limit.
/// Dropping the future kills the child.
async fn run_child(file: Vec<u8>) -> io::Result<Option<String>> {
    // Unlike the path of the binary, this link stays valid after a package upgrade.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("posthouse").arg("extract-text").env_clear().kill_on_drop(true);
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    // The child reads all input before it writes. If it exits early, its status gives the reason.
    if let Some(mut stdin) = child.stdin.take() {
        let _ = stdin.write_all(&file).await;
    }
    let mut text = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        stdout.take(MAX_TEXT_BYTES as u64).read_to_end(&mut text).await?;
    }
    match child.wait().await? {
        status if status.success() => Ok(Some(String::from_utf8_lossy(&text).into_owned())),
        status if is_caused_by_file(status) => {
            // This raises no alert, because any sender can mail a file that crashes a parser.
            let panicked = status.code() == Some(PANIC_EXIT_CODE);
            tracing::warn!(target: "warning", %status, panicked, bytes = file.len(),
                "text extraction crashed or exceeded a limit; the attachment is not indexed");
            Ok(None)
        }
        status => Err(io::Error::other(status.to_string())),
    }
}

/// Distinguishes a crash or an exceeded limit from a shutdown, a system call filter or a failure to
/// start, none of which may exclude the file from the index.
fn is_caused_by_file(status: ExitStatus) -> bool {
    match status.signal() {
        Some(signal) => ![SIGHUP, SIGINT, SIGTERM, SIGSYS].contains(&signal),
        None => status.code() == Some(PANIC_EXIT_CODE),
    }
}

#[cfg(test)]
mod tests {
    use nix::libc::{SIGABRT, SIGKILL};

    use super::*;

    #[test]
    fn crashes_are_attributed_to_the_file_but_shutdowns_and_startup_failures_are_not() {
        // A wait status has the exit code in its second byte.
        let statuses = [SIGABRT, SIGKILL, PANIC_EXIT_CODE << 8, SIGTERM, SIGSYS, 1 << 8];
        let found = statuses.map(|raw| is_caused_by_file(ExitStatus::from_raw(raw)));
        assert_eq!(found, [true, true, true, false, false, false]);
    }
}
