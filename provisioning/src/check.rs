//! Preflight checks for setup. Each reports its finding and, if there is a problem, a remedy.

use std::{
    fs,
    io::Write,
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use posthouse_datadir::TimeSync;
use posthouse_directory::name;
use posthouse_net::BindDiagnosis;
use serde::Serialize;

/// The outcome of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckOutcome {
    Ok,
    /// Setup can continue, but something will not work correctly.
    Warning,
    /// Setup cannot continue.
    Failed,
}

/// The result of one check.
#[derive(Clone, Debug, Serialize)]
pub struct PreflightCheck {
    /// A short name, such as `clock`, `disk` or `port 25`.
    pub name: String,
    pub outcome: CheckOutcome,
    /// The finding.
    pub detail: String,
    /// The corrective action, or empty if none is needed.
    pub remedy: String,
}

impl PreflightCheck {
    fn new(name: &str, outcome: CheckOutcome, detail: String, remedy: &str) -> Self {
        Self { name: name.to_owned(), outcome, detail, remedy: remedy.to_owned() }
    }
}

/// Runs the checks of one node.
#[derive(Clone, Debug)]
pub struct PreflightChecker {
    /// The data directory.
    pub data: PathBuf,
    /// The names and listen addresses of the services. Addresses that this process has already
    /// bound are omitted.
    pub listen: Vec<(String, SocketAddr)>,
}

/// The free space that a node needs in order to start.
const MIN_FREE_BYTES: u64 = 1 << 30;
/// An fsync slower than this delays every acknowledgement noticeably.
const SLOW_SYNC_THRESHOLD: Duration = Duration::from_millis(50);
/// A Unix time before this version was built. A clock that shows an earlier time is wrong.
const MIN_PLAUSIBLE_TIME: u64 = 1_790_000_000;
const DNS_TIMEOUT: Duration = Duration::from_secs(4);

impl PreflightChecker {
    /// Runs all checks. `host` and `domain` may be empty if they are not yet known, in which case
    /// the DNS check is skipped.
    pub async fn run(&self, host: &str, domain: &str) -> Vec<PreflightCheck> {
        let this = self.clone();
        let local = tokio::task::spawn_blocking(move || {
            let mut checks = vec![check_clock(), this.check_disk()];
            checks.extend(this.check_ports());
            checks
        });
        let mut checks = local.await.unwrap_or_default();
        if !host.is_empty() {
            checks.push(check_dns(&name::canonical(host), &name::canonical(domain)).await);
        }
        checks
    }

    fn check_disk(&self) -> PreflightCheck {
        match measure_disk(&self.data) {
            Err(error) => PreflightCheck::new(
                "disk",
                CheckOutcome::Failed,
                format!("cannot write to {}: {error}", self.data.display()),
                "choose a data directory on a writable disk, owned by the user that Posthouse \
                 runs as",
            ),
            Ok((free, _)) if free < MIN_FREE_BYTES => PreflightCheck::new(
                "disk",
                CheckOutcome::Failed,
                format!("only {} MiB are free", free >> 20),
                "free up space or choose another data directory; at least 1 GiB is required to \
                 start",
            ),
            Ok((free, sync)) if sync > SLOW_SYNC_THRESHOLD => PreflightCheck::new(
                "disk",
                CheckOutcome::Warning,
                format!("{} GiB free; an fsync takes {} ms", free >> 30, sync.as_millis()),
                "every message is synced to disk before it is acknowledged, so an SSD speeds up \
                 delivery",
            ),
            Ok((free, sync)) => PreflightCheck::new(
                "disk",
                CheckOutcome::Ok,
                format!(
                    "{} GiB free; an fsync takes {:.1} ms",
                    free >> 30,
                    sync.as_secs_f64() * 1e3
                ),
                "",
            ),
        }
    }

    /// Runs the port checks and clears the listen addresses, so that [`Self::run`] skips them.
    pub fn take_port_checks(&mut self) -> Vec<PreflightCheck> {
        let checks = self.check_ports();
        self.listen.clear();
        checks
    }

    fn check_ports(&self) -> Vec<PreflightCheck> {
        self.listen.iter().map(|(name, address)| check_port(name, *address)).collect()
    }
}

fn check_port(service: &str, address: SocketAddr) -> PreflightCheck {
    let name = format!("port {}", address.port());
    match TcpListener::bind(address) {
        Ok(_) => PreflightCheck::new(
            &name,
            CheckOutcome::Ok,
            format!("{service} can listen on {address}"),
            "",
        ),
        Err(error) => {
            let BindDiagnosis { reason, remedy, transient } =
                BindDiagnosis::from_error(address, &error);
            // The node can run without this listener until the address becomes available.
            let outcome = if transient { CheckOutcome::Warning } else { CheckOutcome::Failed };
            let detail = format!("{service} cannot listen on {address}: {reason}");
            PreflightCheck::new(&name, outcome, detail, &remedy)
        }
    }
}

fn check_clock() -> PreflightCheck {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let formatted =
        posthouse_mime::utc::format(now, "%F %R UTC").unwrap_or_else(|| now.to_string());
    if now < MIN_PLAUSIBLE_TIME {
        return PreflightCheck::new(
            "clock",
            CheckOutcome::Failed,
            format!("the system time is {formatted}, which is before this version was built"),
            "set the clock or enable NTP; Kerberos tolerates at most 5 minutes of clock skew",
        );
    }
    let state = TimeSync::check();
    if state == TimeSync::Synchronised {
        return PreflightCheck::new(
            "clock",
            CheckOutcome::Ok,
            format!("the system time is {formatted} and is synchronised by NTP"),
            "",
        );
    }
    let (found, remedy) = match state != TimeSync::Unknown {
        true => (
            "no time server has responded yet",
            "configure a time server that this network can reach; Kerberos tolerates at most 5 \
             minutes of clock skew",
        ),
        false => (
            "no time synchronisation service was found",
            "enable NTP (systemd-timesyncd or chrony); Kerberos tolerates at most 5 minutes of \
             clock skew",
        ),
    };
    PreflightCheck::new(
        "clock",
        CheckOutcome::Warning,
        format!("the system time is {formatted}; {found}"),
        remedy,
    )
}

async fn check_dns(host: &str, domain: &str) -> PreflightCheck {
    let Ok(resolver) = hickory_resolver::TokioResolver::builder_tokio().and_then(|b| b.build())
    else {
        return PreflightCheck::new(
            "dns",
            CheckOutcome::Warning,
            "no DNS server is configured".into(),
            "configure a DNS server in the network settings",
        );
    };
    let lookup = async {
        let address = resolver.lookup_ip(format!("{host}.")).await;
        let mail = resolver.mx_lookup(format!("{domain}.")).await;
        let errors = [address.as_ref().err(), mail.as_ref().err()];
        let is_answered = errors.into_iter().flatten().all(|error| error.is_no_records_found());
        is_answered.then(|| (address.map(|found| found.iter().next()), mail.is_ok()))
    };
    match tokio::time::timeout(DNS_TIMEOUT, lookup).await.ok().flatten() {
        Some((Ok(Some(address)), true)) => PreflightCheck::new(
            "dns",
            CheckOutcome::Ok,
            format!("{host} resolves to {address}, and {domain} has an MX record"),
            "",
        ),
        Some((Ok(Some(address)), false)) => PreflightCheck::new(
            "dns",
            CheckOutcome::Warning,
            format!("{host} resolves to {address}, but {domain} has no MX record"),
            "add the MX record last, after setup and the go-live checklist",
        ),
        Some(_) => PreflightCheck::new(
            "dns",
            CheckOutcome::Warning,
            format!("{host} has no address in DNS"),
            "add an A or AAAA record for the host name; clients and Kerberos need it",
        ),
        None => PreflightCheck::new(
            "dns",
            CheckOutcome::Warning,
            "the DNS server does not respond".into(),
            "check the DNS server in the network settings",
        ),
    }
}

/// Returns the free space in bytes, and the median duration of nine small writes with fsync.
fn measure_disk(folder: &Path) -> std::io::Result<(u64, Duration)> {
    fs::create_dir_all(folder)?;
    let path = folder.join(".disk-check");
    let mut file = fs::File::create(&path)?;
    let mut times = Vec::new();
    for _ in 0..9 {
        let start = Instant::now();
        file.write_all(&[0; 4096])?;
        file.sync_data()?;
        times.push(start.elapsed());
    }
    drop(file);
    fs::remove_file(&path)?;
    times.sort();
    let stat = nix::sys::statvfs::statvfs(folder)?;
    Ok((stat.blocks_available() as u64 * stat.fragment_size() as u64, times[4]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn port_in_use_is_a_warning_with_remedy() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let folder = tempfile::tempdir().unwrap();
        let checker = PreflightChecker {
            data: folder.path().to_owned(),
            listen: vec![("imap".into(), taken.local_addr().unwrap())],
        };
        let checks = checker.run("", "").await;
        let port = checks.iter().find(|check| check.name.starts_with("port")).unwrap();
        assert_eq!(port.outcome, CheckOutcome::Warning, "{checks:?}");
        assert!(port.detail.contains("the port is in use by"), "{port:?}");
        assert!(port.remedy.contains("stop that process"), "{port:?}");
    }

    #[test]
    fn disk_check_fails_if_data_directory_cannot_be_created() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        fs::write(&file, "").unwrap();
        let check = PreflightChecker { data: file.join("below"), listen: vec![] }.check_disk();
        assert_eq!(check.outcome, CheckOutcome::Failed);
        assert!(!check.remedy.is_empty());
    }
}
