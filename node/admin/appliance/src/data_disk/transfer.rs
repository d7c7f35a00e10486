//! Moves the data directory from the system disk to the data disk.
//!
//! The move commits when the record changes from `Copying` to `Copied`. After a failure or a power
//! cut before that, the node continues on the system disk, which has not been modified.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    sync::mpsc,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_api_types::DiskStatus;
use posthouse_datadir::write_file;

use super::{
    Overwrite, PROBLEM_FILE, PROGRESS_FILE, Phase, Record, block_node, check_move, is_in_use,
    mount_and_unblock_node, report_problem, runtime_file, status, volume,
};
use crate::{NODE_UNIT, STATE_DIR, encryption, system};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Moves the data, and stops the node while it is copied. `posthouse-disk@.service` runs this.
pub(crate) fn move_running_node(data: &Path, name: &str) -> Result<()> {
    let moved = crate::lock_data_directory().and_then(|_lock| {
        let status = status(data);
        check_move(&status, name, Overwrite::Confirmed)?;
        let moved =
            transfer(data, &status, name, || system::run("systemctl", &["stop", NODE_UNIT]));
        moved.and(system::run("systemctl", &["--no-block", "start", NODE_UNIT]))
    });
    moved.inspect_err(report_problem)
}

/// Moves the data to the only blank disk, as an answers file requests it. The node has not started.
pub(crate) fn move_before_setup(data: &Path) -> Result<()> {
    if is_in_use() {
        return Ok(());
    }
    fs::create_dir_all(data)?;
    system::run("udevadm", &["settle"])?;
    let status = status(data);
    let blank: Vec<_> = status.unused.iter().filter(|disk| disk.blank).collect();
    let [disk] = blank[..] else {
        bail!("data_disk needs one blank disk of at least 3 GiB, but there are {}", blank.len())
    };
    check_move(&status, &disk.name, Overwrite::Never)?;
    transfer(data, &status, &disk.name, || Ok(()))
}

/// Moves the data. Whatever the outcome, the node may then start from the disk that has its data.
fn transfer(
    data: &Path,
    status: &DiskStatus,
    name: &str,
    stop_node: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let _ = fs::remove_file(runtime_file(PROBLEM_FILE));
    report_progress(&format!("Formatting {name}"));
    let used = status.size_bytes - status.free_bytes;
    let copied = block_node().and_then(|()| copy(system::utf8(data)?, used, name, stop_node));
    encryption::close_data_disk();
    let mounted = mount_and_unblock_node(data);
    let _ = fs::remove_file(runtime_file(PROGRESS_FILE));
    copied.with_context(|| format!("the data was not moved to {name}")).and(mounted)
}

fn copy(data: &str, bytes: u64, name: &str, stop_node: impl FnOnce() -> Result<()>) -> Result<()> {
    let uuid = fs::read_to_string("/proc/sys/kernel/random/uuid")?.trim().to_owned();
    let mut record = Record { uuid, phase: Phase::Copying };
    record.save(STATE_DIR.as_ref(), Phase::Copying)?;
    let file_system = volume::format(&format!("/dev/{name}"), &record.uuid)?;
    stop_node()?;
    volume::with_mounted(&file_system, |copy| {
        let label = format!("Copying the data to {name}");
        run_with_progress(&label, bytes, "cp", &["--archive", "-T", data, copy])?;
        system::run("sync", &["--file-system", copy])
    })?;
    // Mounting again makes the comparison read from the disk instead of the page cache.
    volume::with_mounted(&file_system, |copy| {
        let arguments = ["--recursive", "--brief", "--no-dereference", data, copy];
        run_with_progress("Verifying the copy", 2 * bytes, "diff", &arguments)
    })?;
    record.save(STATE_DIR.as_ref(), Phase::Copied)
}

fn report_progress(text: &str) {
    let _ = write_file(&runtime_file(PROGRESS_FILE), text.as_bytes(), false);
}

/// Runs a tool that will read about `total` bytes, and reports how many of them it has read.
fn run_with_progress(label: &str, total: u64, tool: &str, arguments: &[&str]) -> Result<()> {
    report_progress(label);
    let mut command = Command::new(tool);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().with_context(|| format!("{tool} cannot be run"))?;
    let counters = format!("/proc/{}/io", child.id());
    let (sender, finished) = mpsc::channel();
    std::thread::spawn(move || sender.send(child.wait_with_output()));
    let output = loop {
        match finished.recv_timeout(PROGRESS_INTERVAL) {
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            received => break received??,
        }
        if let Some(read) = bytes_read(&counters) {
            report_progress(&format!("{label}: {} %", (read * 100 / total.max(1)).min(99)));
        }
    };
    let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
    ensure!(output.status.success(), "{tool} failed: {}", text.lines().next().unwrap_or_default());
    Ok(())
}

fn bytes_read(counters: &str) -> Option<u64> {
    let text = fs::read_to_string(counters).ok()?;
    text.lines().find_map(|line| line.strip_prefix("rchar: "))?.parse().ok()
}
