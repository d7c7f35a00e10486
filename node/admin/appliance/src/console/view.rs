//! The status that the console shows above its menu.

use std::{net::IpAddr, path::Path};

use nix::sys::statvfs::statvfs;
use posthouse_cluster::placement::PlacementRules;
use posthouse_datadir::{
    DataDirectory, Port, addresses, nearly_full,
    notice::{self, ANSWERS_ERROR_FILE, ANSWERS_FILE, CONFIGURATION_ERROR_FILE, SetupNotice},
    read_untrusted, tls, url,
};
use ring::digest;
use rustls_pki_types::{CertificateDer, pem::PemObject};

use crate::{
    NO_DATA_MARKER, data_disk, encryption, installer, node_config, problem_file, qr, update,
};

/// The life-cycle phase of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodePhase {
    /// The machine was booted from an installation medium.
    Installer,
    /// The data partition or the data disk cannot be used.
    NoData,
    /// The data is being moved to the data disk.
    MovingData,
    /// The node is starting.
    Starting,
    /// The node is waiting to be set up.
    AwaitingSetup,
    /// The node has been set up.
    Configured,
}

/// The information on the status screen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StatusScreen {
    pub(super) phase: NodePhase,
    host: String,
    is_serving: bool,
    addresses: Vec<IpAddr>,
    notice: Option<SetupNotice>,
    fingerprint: String,
    warnings: Vec<String>,
}

impl StatusScreen {
    /// Collects the current status.
    pub(super) fn capture(data: &Path) -> Self {
        let config = node_config(data).unwrap_or_default();
        let notice = SetupNotice::read();
        let phase = match () {
            () if installer::is_install_medium() => NodePhase::Installer,
            () if data_disk::progress().is_some() => NodePhase::MovingData,
            () if Path::new(NO_DATA_MARKER).exists() => NodePhase::NoData,
            () if notice.is_some() => NodePhase::AwaitingSetup,
            () if !config.host.is_empty() => NodePhase::Configured,
            () => NodePhase::Starting,
        };
        let is_serving = DataDirectory { data: data.to_owned() }.addresses().exists();
        let port = config.addresses().into_iter().find(|(port, _)| *port == Port::Admin);
        let notice = notice.or_else(|| {
            port.map(|(_, address)| SetupNotice { code: String::new(), port: address.port() })
        });
        Self {
            phase,
            host: config.host,
            is_serving,
            addresses: addresses(),
            notice,
            fingerprint: fingerprint(data).unwrap_or_default(),
            warnings: warnings(data, phase),
        }
    }

    /// Renders the status as lines of text.
    pub(super) fn lines(&self) -> Vec<String> {
        let version =
            update::running_version().unwrap_or_else(|| env!("CARGO_PKG_VERSION").to_owned());
        let mut lines = vec![format!("Posthouse {version}   {}", self.host)];
        lines.push(
            match (self.phase, self.is_serving) {
                (NodePhase::Installer, _) => {
                    "This medium installs Posthouse on a disk of this machine."
                }
                (NodePhase::MovingData, _) => {
                    "The data of this node is being moved to a data disk."
                }
                (NodePhase::NoData, _) if data_disk::is_in_use() => "The data disk cannot be used.",
                (NodePhase::NoData, _) => "The data partition cannot be used.",
                (NodePhase::Starting, _) => "The node is starting.",
                (NodePhase::AwaitingSetup, _) => "This node is not set up yet. In a browser, open",
                (NodePhase::Configured, true) => {
                    "This node is running. Open the admin console in a browser:"
                }
                (NodePhase::Configured, false) => "The node is set up and starting.",
            }
            .to_owned(),
        );
        lines.extend(self.warnings.iter().map(|warning| format!("! {warning}")));
        if matches!(self.phase, NodePhase::AwaitingSetup | NodePhase::Configured) {
            self.add_access_details(&mut lines);
        }
        lines
    }

    fn add_access_details(&self, lines: &mut Vec<String>) {
        let Some(notice) = &self.notice else { return };
        let urls: Vec<String> =
            self.addresses.iter().map(|address| url(*address, notice.port)).collect();
        // Add a blank line unless the QR code follows, which has its own margin.
        if self.phase != NodePhase::AwaitingSetup {
            lines.push(String::new());
        }
        if urls.is_empty() {
            lines.push("  (no address yet: connect a cable, or choose Network below)".to_owned());
        }
        let mut details: Vec<String> = urls.iter().take(4).map(|url| format!("  {url}")).collect();
        if !notice.code.is_empty() {
            details.push(String::new());
            details.push(format!("  Setup code:  {}", notice.code));
        }
        if !self.fingerprint.is_empty() {
            details.push(String::new());
            details.push("  Certificate fingerprint (SHA-256):".to_owned());
            details.extend(fingerprint_lines(&self.fingerprint).map(|line| format!("    {line}")));
        }
        // The details and the QR code are placed side by side to fit a 24-line screen.
        let code = match (self.phase, urls.first()) {
            (NodePhase::AwaitingSetup, Some(url)) => qr::lines(url),
            _ => Vec::new(),
        };
        const WIDTH: usize = 48;
        for row in 0..details.len().max(code.len()) {
            let fact = details.get(row).map_or("", String::as_str);
            let code = code.get(row).map_or("", String::as_str);
            lines.push(format!("{fact:WIDTH$}{code}").trim_end().to_owned());
        }
    }
}

fn warnings(data: &Path, phase: NodePhase) -> Vec<String> {
    let mut all = Vec::new();
    all.extend(update::rollback_warning());
    all.extend(data_disk::progress());
    all.extend(data_disk::problem().map(|problem| format!("Data disk error: {problem}")));
    let disk_warning = match phase {
        NodePhase::NoData if data_disk::is_in_use() => None,
        NodePhase::NoData if encryption::device().is_some() => {
            Some("The partition is encrypted. Restart to enter its recovery key.")
        }
        NodePhase::NoData if installer::is_boot_disk_too_small() => {
            Some("The disk is too small: enlarge it to at least 4 GiB and restart.")
        }
        NodePhase::NoData => {
            Some("Create a support bundle to find the cause, or choose Factory reset.")
        }
        NodePhase::AwaitingSetup | NodePhase::Configured if encryption::lacks_recovery_key() => {
            Some("The disk has no recovery key: choose Disk encryption to create one.")
        }
        _ => None,
    };
    all.extend(disk_warning.map(str::to_owned));
    // Skip the free space check on an installation medium or without a data partition, because the
    // data directory is then in memory.
    if !matches!(phase, NodePhase::Installer | NodePhase::NoData | NodePhase::MovingData)
        && let Ok(disk) = statvfs(data)
    {
        let size = |blocks: u64| blocks.saturating_mul(disk.fragment_size());
        let warning = disk_space_warning(size(disk.blocks_available()), size(disk.blocks()));
        all.extend(warning.map(str::to_owned));
    }
    // These files explain why the provided answers were rejected.
    let problems =
        [problem_file(), data.join(ANSWERS_ERROR_FILE), data.join(CONFIGURATION_ERROR_FILE)];
    all.extend(problems.iter().flat_map(|path| sanitise_lines(read_untrusted(path))));
    let reasons = sanitise_lines(notice::read_not_ready());
    all.extend(reasons.iter().map(|reason| format!("The node is not ready: {reason}")));
    if data.join(ANSWERS_FILE).exists() {
        all.push(
            "An answers file is pending; setting up the node manually discards it.".to_owned(),
        );
    }
    all
}

/// Truncates text that another process wrote for the console, and removes control characters.
fn sanitise_lines(bytes: Option<Vec<u8>>) -> Vec<String> {
    let bytes = bytes.unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.lines().take(3);
    lines.map(|line| line.chars().filter(|c| !c.is_control()).take(200).collect()).collect()
}

/// Returns a warning if the data partition is full or nearly full. `free` and `total` are in bytes.
/// The warning contains no numbers, because each change to the text redraws the screen, and
/// constant redrawing would make it unreadable.
fn disk_space_warning(free: u64, total: u64) -> Option<&'static str> {
    match () {
        () if free < PlacementRules::default().low_disk => {
            Some("The disk is full: incoming mail is deferred. Enlarge the disk and restart.")
        }
        () if nearly_full(free, total) => {
            Some("The disk is nearly full. Enlarge it and restart, or add a data disk.")
        }
        () => None,
    }
}

/// Returns the SHA-256 fingerprint of the certificate that browsers see.
fn fingerprint(data: &Path) -> Option<String> {
    let folder = DataDirectory { data: data.to_owned() }.tls();
    let pem = read_untrusted(&tls::active_certificate(&folder).0)?;
    let certificate = CertificateDer::pem_slice_iter(&pem).next()?.ok()?;
    let hash = digest::digest(&digest::SHA256, &certificate);
    let pairs: Vec<String> = hash.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
    Some(pairs.join(":"))
}

/// Splits a fingerprint into lines of eight bytes, as browsers display it.
fn fingerprint_lines(fingerprint: &str) -> impl Iterator<Item = String> {
    let pairs: Vec<&str> = fingerprint.split(':').collect();
    pairs.chunks(8).map(|line| line.join(":")).collect::<Vec<_>>().into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setup_details_fit_on_one_screen() {
        let view = StatusScreen {
            phase: NodePhase::AwaitingSetup,
            host: String::new(),
            is_serving: true,
            addresses: vec!["192.168.100.200".parse().unwrap(), "fd00::2".parse().unwrap()],
            notice: Some(SetupNotice { code: "ABCD-EFGH".into(), port: 4040 }),
            fingerprint: ["AB"; 32].join(":"),
            warnings: vec![],
        };
        let lines = view.lines();
        let text = lines.join("\n");
        for part in
            ["https://192.168.100.200:4040/", "https://[fd00::2]:4040/", "ABCD-EFGH", "AB:AB", "█"]
        {
            assert!(text.contains(part), "{part} in {text}");
        }
        // The remaining lines are needed for the menu.
        assert!(lines.len() <= 17, "{} lines", lines.len());
        assert!(lines.iter().all(|line| line.chars().count() <= 80), "{text}");
    }

    #[test]
    fn warns_before_the_disk_is_full() {
        const MIB: u64 = 1 << 20;
        for (free, total, expected) in [
            (2000, 4000, None),
            (1000, 16_000, Some("nearly full")),
            (130, 2000, Some("nearly full")),
            (100, 2000, Some("The disk is full")),
            (0, 16_000, Some("The disk is full")),
        ] {
            let found = disk_space_warning(free * MIB, total * MIB);
            let fits = match (found, expected) {
                (Some(found), Some(expected)) => found.contains(expected),
                (found, expected) => found == expected,
            };
            assert!(fits, "{free} of {total} MiB: {found:?}");
        }
    }

    #[test]
    fn missing_address_shows_a_network_hint() {
        let view = StatusScreen {
            phase: NodePhase::AwaitingSetup,
            host: String::new(),
            is_serving: true,
            addresses: vec![],
            notice: Some(SetupNotice::default()),
            fingerprint: String::new(),
            warnings: vec!["line 3".into()],
        };
        let text = view.lines().join("\n");
        assert!(text.contains("choose Network") && text.contains("! line 3"), "{text}");
    }
}
