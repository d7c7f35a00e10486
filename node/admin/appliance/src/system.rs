//! Calls of the system's own tools, and small facts about the machine.

use std::{
    io::Read,
    net::IpAddr,
    os::fd::AsFd,
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};

/// Runs a tool and returns what it wrote; an error has what it wrote as error.
pub(super) fn output(program: &str, arguments: &[&str]) -> Result<String> {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("{program} cannot be run"))?;
    if !output.status.success() {
        bail!("{program} failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a tool for its effect.
pub(super) fn run(program: &str, arguments: &[&str]) -> Result<()> {
    output(program, arguments).map(drop)
}

/// Runs a tool in this terminal; true if it ended well. Questions and errors are for whoever stands there, and not for the
/// journal, where those of the console itself go.
pub(super) fn interactive(program: &str, arguments: &[&str]) -> Result<bool> {
    let terminal = std::io::stdout().as_fd().try_clone_to_owned()?;
    let status = Command::new(program).args(arguments).stderr(terminal).status();
    Ok(status.with_context(|| format!("{program} cannot be run"))?.success())
}

/// The value of a word of the kernel's command line.
pub(super) fn kernel_parameter(name: &str) -> Option<String> {
    let line = std::fs::read_to_string("/proc/cmdline").ok()?;
    let mut words = line.split_whitespace().filter_map(|word| word.split_once('='));
    words.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
}

/// A value of what the initial file system noted about this start: `disk`, `slot`.
pub(super) fn boot_fact(name: &str) -> Option<String> {
    let text = std::fs::read_to_string(Path::new(super::RUNTIME).join("boot")).ok()?;
    let mut lines = text.lines().filter_map(|line| line.split_once('='));
    lines.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
}

/// The gateway of the first default route of version 4.
pub(super) fn gateway() -> Option<IpAddr> {
    let routes = output("ip", &["-4", "route", "show", "default"]).ok()?;
    let mut words = routes.split_whitespace();
    words.find(|word| *word == "via")?;
    words.next()?.parse().ok()
}

/// Ethernet interfaces by name, with their hardware addresses.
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

/// Lets the initial file system make the data partition anew, when nothing is in use, and starts the machine again.
/// `how`: `plain` or `encrypted`.
pub(super) fn renew_data(how: &str) -> Result<()> {
    let folder = Path::new(super::ESP).join("posthouse");
    posthouse_datadir::write_file(
        &folder.join("factory-reset"),
        format!("{how}\n").as_bytes(),
        false,
    )?;
    end("reboot")
}

/// Starts the machine again or turns it off, in good order.
pub(super) fn end(verb: &str) -> Result<()> {
    nix::unistd::sync();
    run("systemctl", &["--no-block", verb])
}

/// How long a device may take to say what is on it. One that hangs must not hold up the start of the machine.
const PROBE: Duration = Duration::from_secs(10);
/// How often it is looked whether it has.
const PROBE_LOOK: Duration = Duration::from_millis(20);

/// Devices that may hold a volume: not the disk that this machine was started from, and nothing that is made of others.
fn devices() -> Vec<String> {
    let own = boot_fact("disk").unwrap_or("/dev/none".to_owned()).replace("/dev/", "/");
    let entries = std::fs::read_dir("/sys/class/block").into_iter().flatten().flatten();
    let device = |entry: std::fs::DirEntry| {
        let place = entry.path().canonicalize().ok()?.to_str()?.to_owned();
        let size = std::fs::read_to_string(entry.path().join("size")).ok()?;
        // a partition is below its disk
        let is_own = place.ends_with(&own) || place.contains(&format!("{own}/"));
        let other = !is_own && !place.contains("/virtual/block/") && size.trim() != "0";
        other.then(|| format!("/dev/{}", entry.file_name().to_string_lossy()))
    };
    let mut all: Vec<_> = entries.filter_map(device).collect();
    all.sort();
    all
}

/// What `tool` prints about each device, or `None` if it took too long. All are asked at once.
fn asked(
    devices: Vec<String>,
    tool: impl Fn(&str) -> Command,
    patience: Duration,
) -> Vec<(String, Option<String>)> {
    let begun = |device: String| {
        let mut tool = tool(&device);
        let child = tool.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        Some((device, child.ok()?))
    };
    let children: Vec<_> = devices.into_iter().filter_map(begun).collect();
    let end = Instant::now() + patience;
    children.into_iter().map(|(device, child)| (device, printed(child, end))).collect()
}

/// What a process has printed that ends in time; another one is killed.
fn printed(mut child: Child, end: Instant) -> Option<String> {
    while let Ok(None) = child.try_wait() {
        if Instant::now() >= end {
            let _ = child.kill();
            // the kernel may keep it until the device answers
            std::thread::spawn(move || child.wait());
            return None;
        }
        std::thread::sleep(PROBE_LOOK);
    }
    let mut text = String::new();
    child.stdout.take()?.read_to_string(&mut text).ok()?;
    Some(text.trim().to_owned())
}

/// A search for volumes.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// Devices that did not answer, and are not asked again.
    silent: Vec<String>,
}

impl Search {
    /// Mounts the first volume with one of these labels, read-only.
    pub(super) fn find(&mut self, labels: &[&str]) -> Option<Volume> {
        let mut devices = devices();
        devices.retain(|device| !self.silent.contains(device));
        let blkid = |device: &str| {
            let mut blkid = Command::new("blkid");
            // without its cache: what it remembers may be gone
            blkid.args(["-c", "/dev/null", "-o", "value", "-s", "LABEL", device]);
            blkid
        };
        let mut found = Vec::new();
        for (device, label) in asked(devices, blkid, PROBE) {
            match label {
                Some(label) => found.push((device, label)),
                None => {
                    eprintln!("{device} does not say what is on it, and is left out");
                    self.silent.push(device);
                }
            }
        }
        let device = |label: &&str| found.iter().find(|(_, known)| known == label);
        Volume::mount(&labels.iter().find_map(device)?.0)
    }
}

/// A volume that is mounted while this value lives.
pub(super) struct Volume {
    folder: std::path::PathBuf,
    device: String,
}

impl Volume {
    fn mount(device: &str) -> Option<Self> {
        let folder = Path::new(super::RUNTIME).join("volume");
        std::fs::create_dir_all(&folder).ok()?;
        let target = folder.to_str()?;
        // left over by a console that was interrupted
        let _ = run("umount", &[target]);
        run("mount", &["-o", "ro,nosuid,nodev,noexec", device, target]).ok()?;
        Some(Self { folder, device: device.to_owned() })
    }

    /// Where its files are.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Lets files be written.
    pub(super) fn make_writable(&self) -> Result<()> {
        let target = self.folder.to_str().unwrap_or_default();
        run("mount", &["-o", "remount,rw,nosuid,nodev,noexec", &self.device, target])
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = run("umount", &[self.folder.to_str().unwrap_or_default()]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_that_hangs_holds_up_neither_the_others_nor_the_start() {
        let tool = |seconds: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", "[ $0 = 0 ] || exec sleep $0; echo POSTHOUSE", seconds]);
            shell
        };
        let begin = Instant::now();
        let devices = ["600", "0", "601"].map(str::to_owned).to_vec();
        let told = asked(devices, tool, Duration::from_secs(3));
        assert!(begin.elapsed() < Duration::from_secs(60));
        let labels: Vec<_> = told.iter().map(|(_, label)| label.as_deref()).collect();
        assert_eq!(labels, [None, Some("POSTHOUSE"), None]);
    }
}
