//! Runs system tools and reads basic information about the machine.

use std::{
    io::Read,
    net::IpAddr,
    os::fd::AsFd,
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};

/// Runs a tool and returns its standard output. The error contains its standard error.
pub(super) fn output(program: &str, arguments: &[&str]) -> Result<String> {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("{program} cannot be run"))?;
    if !output.status.success() {
        bail!("{program} failed: {}", error_text(&output.stderr));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns a tool's standard error as text. `posthouse --json` reports an error as a JSON object.
fn error_text(stderr: &[u8]) -> String {
    let report: serde_json::Value = serde_json::from_slice(stderr).unwrap_or_default();
    match (report["error"].as_str(), report["remedy"].as_str()) {
        (Some(error), Some(remedy)) => format!("{error}\n{remedy}"),
        (Some(error), None) => error.to_owned(),
        (None, _) => String::from_utf8_lossy(stderr).trim().to_owned(),
    }
}

/// Returns a path as the argument of a tool.
pub(super) fn utf8(path: &Path) -> Result<&str> {
    path.to_str().with_context(|| format!("the path {} is not valid UTF-8", path.display()))
}

/// Runs a tool and discards its output.
pub(super) fn run(program: &str, arguments: &[&str]) -> Result<()> {
    output(program, arguments).map(drop)
}

/// Runs a tool on this terminal and returns whether it succeeded. Its prompts and errors go to the
/// user, not to the journal, which receives the console's own standard error.
pub(super) fn interactive(program: &str, arguments: &[&str]) -> Result<bool> {
    let terminal = std::io::stdout().as_fd().try_clone_to_owned()?;
    let status = Command::new(program).args(arguments).stderr(terminal).status();
    Ok(status.with_context(|| format!("{program} cannot be run"))?.success())
}

/// Returns the value of a kernel command line parameter.
pub(super) fn kernel_parameter(name: &str) -> Option<String> {
    let line = std::fs::read_to_string("/proc/cmdline").ok()?;
    let mut words = line.split_whitespace().filter_map(|word| word.split_once('='));
    words.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
}

/// Returns a value that the initramfs recorded for this boot, such as `disk` or `slot`.
pub(super) fn boot_info(name: &str) -> Option<String> {
    let text = std::fs::read_to_string(Path::new(super::RUNTIME_DIR).join("boot")).ok()?;
    let mut lines = text.lines().filter_map(|line| line.split_once('='));
    lines.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
}

/// Returns the gateway of the first IPv4 default route.
pub(super) fn default_gateway() -> Option<IpAddr> {
    let routes = output("ip", &["-4", "route", "show", "default"]).ok()?;
    let mut words = routes.split_whitespace();
    words.find(|word| *word == "via")?;
    words.next()?.parse().ok()
}

/// Returns the Ethernet interfaces with their MAC addresses, sorted by name.
pub(super) fn interfaces() -> Vec<(String, String)> {
    let Ok(entries) = std::fs::read_dir("/sys/class/net") else { return Vec::new() };
    let mut all: Vec<_> = entries
        .flatten()
        .filter(|entry| entry.path().join("device").exists())
        .map(|entry| {
            let address = std::fs::read_to_string(entry.path().join("address")).unwrap_or_default();
            (entry.file_name().to_string_lossy().into_owned(), address.trim().to_owned())
        })
        .collect();
    all.sort();
    all
}

/// Reboots and has the initramfs recreate the data partition while it is not in use. `mode` is
/// `plain` or `encrypted`.
pub(super) fn recreate_data_partition(mode: &str) -> Result<()> {
    let folder = Path::new(super::ESP).join("posthouse");
    posthouse_datadir::write_file(
        &folder.join("factory-reset"),
        format!("{mode}\n").as_bytes(),
        false,
    )?;
    shut_down("reboot")
}

/// Cleanly reboots or powers off the machine.
pub(super) fn shut_down(verb: &str) -> Result<()> {
    nix::unistd::sync();
    run("systemctl", &["--no-block", verb])
}

/// The timeout for probing a device. A hung device must not delay the boot indefinitely.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between checks for a finished probe.
const PROBE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the devices that may hold a volume, excluding the boot disk and virtual block devices.
pub(super) fn candidate_devices() -> Vec<String> {
    let own = boot_info("disk").unwrap_or("/dev/none".to_owned()).replace("/dev/", "/");
    let entries = std::fs::read_dir("/sys/class/block").into_iter().flatten().flatten();
    let device = |entry: std::fs::DirEntry| {
        let sysfs_path = entry.path().canonicalize().ok()?.to_str()?.to_owned();
        let size = std::fs::read_to_string(entry.path().join("size")).ok()?;
        // In sysfs, a partition is a subdirectory of its disk.
        let is_own = sysfs_path.ends_with(&own) || sysfs_path.contains(&format!("{own}/"));
        let other = !is_own && !sysfs_path.contains("/virtual/block/") && size.trim() != "0";
        other.then(|| format!("/dev/{}", entry.file_name().to_string_lossy()))
    };
    let mut all: Vec<_> = entries.filter_map(device).collect();
    all.sort();
    all
}

/// The result of a tool that has examined a device.
pub(super) struct Probe {
    /// The exit status, or `None` if a signal ended the tool.
    pub(super) status: Option<i32>,
    pub(super) output: String,
}

/// Runs `tool` on all devices concurrently. Returns the result for each device, or `None` if it
/// timed out.
pub(super) fn probe_devices(
    devices: Vec<String>,
    tool: impl Fn(&str) -> Command,
    timeout: Duration,
) -> Vec<(String, Option<Probe>)> {
    let spawn = |device: String| {
        let mut tool = tool(&device);
        let child = tool.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        Some((device, child.ok()?))
    };
    let children: Vec<_> = devices.into_iter().filter_map(spawn).collect();
    let deadline = Instant::now() + timeout;
    children.into_iter().map(|(device, child)| (device, wait_for_output(child, deadline))).collect()
}

/// Returns the output of a process, or kills the process if it does not exit by the deadline.
fn wait_for_output(mut child: Child, deadline: Instant) -> Option<Probe> {
    while let Ok(None) = child.try_wait() {
        if Instant::now() >= deadline {
            let _ = child.kill();
            // Reap the process in a background thread, because it may stay blocked in the kernel
            // until the device responds.
            std::thread::spawn(move || child.wait());
            return None;
        }
        std::thread::sleep(PROBE_POLL_INTERVAL);
    }
    let mut text = String::new();
    child.stdout.take()?.read_to_string(&mut text).ok()?;
    Some(Probe { status: child.wait().ok()?.code(), output: text.trim().to_owned() })
}

/// Finds volumes by label.
#[derive(Debug, Default)]
pub(super) struct VolumeScanner {
    /// The devices that timed out, which are not probed again.
    unresponsive: Vec<String>,
}

impl VolumeScanner {
    /// Mounts the first volume with one of these labels, read-only.
    pub(super) fn find(&mut self, labels: &[&str]) -> Option<MountedVolume> {
        let mut devices = candidate_devices();
        devices.retain(|device| !self.unresponsive.contains(device));
        let blkid = |device: &str| {
            let mut blkid = Command::new("blkid");
            // The blkid cache is bypassed because it may be stale.
            blkid.args(["-c", "/dev/null", "-o", "value", "-s", "LABEL", device]);
            blkid
        };
        let mut found = Vec::new();
        for (device, label) in probe_devices(devices, blkid, PROBE_TIMEOUT) {
            match label {
                Some(label) => found.push((device, label.output)),
                None => {
                    eprintln!("cannot identify the contents of {device}; skipping it");
                    self.unresponsive.push(device);
                }
            }
        }
        let device = |label: &&str| found.iter().find(|(_, known)| known == label);
        MountedVolume::mount(&labels.iter().find_map(device)?.0)
    }
}

/// A volume that is unmounted on drop.
pub(super) struct MountedVolume {
    folder: std::path::PathBuf,
    device: String,
}

impl MountedVolume {
    fn mount(device: &str) -> Option<Self> {
        let folder = Path::new(super::RUNTIME_DIR).join("volume");
        std::fs::create_dir_all(&folder).ok()?;
        let target = folder.to_str()?;
        // Unmount any volume that an interrupted console has left mounted here.
        let _ = run("umount", &[target]);
        run("mount", &["-o", "ro,nosuid,nodev,noexec", device, target]).ok()?;
        Some(Self { folder, device: device.to_owned() })
    }

    /// Returns the mount point.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Remounts the volume read-write.
    pub(super) fn make_writable(&self) -> Result<()> {
        let target = self.folder.to_str().unwrap_or_default();
        run("mount", &["-o", "remount,rw,nosuid,nodev,noexec", &self.device, target])
    }
}

impl Drop for MountedVolume {
    fn drop(&mut self) {
        let _ = run("umount", &[self.folder.to_str().unwrap_or_default()]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hung_device_does_not_block_probing() {
        let tool = |seconds: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", "[ $0 = 0 ] || exec sleep $0; echo POSTHOUSE", seconds]);
            shell
        };
        let begin = Instant::now();
        let devices = ["600", "0", "601"].map(str::to_owned).to_vec();
        let results = probe_devices(devices, tool, Duration::from_secs(3));
        assert!(begin.elapsed() < Duration::from_secs(60));
        let labels: Vec<_> = results.into_iter().map(|(_, probe)| Some(probe?.output)).collect();
        assert_eq!(labels, [None, Some("POSTHOUSE".to_owned()), None]);
    }
}
