//! The ActiveSync load: one phone that synchronises a mailbox, and many phones that wait for mail.

use std::{
    net::SocketAddr,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, ensure};
use posthouse_tests::{
    activesync::{
        CALENDAR, CONTACTS, Connection, HttpResponse, INBOX, Phone, options,
        tags::{air_sync, ping},
    },
    wire::Smtp,
};
use serde_json::{Value, json};

use super::{caldav::cpu_seconds, tls};

const UNCHANGED_SYNCS: u32 = 100;
const HEARTBEAT_SECONDS: u32 = 3540;

fn connection(address: SocketAddr, user: &str, password: &str, device: &str) -> Result<Connection> {
    ensure!(address.ip().is_loopback(), "benchmarks talk to loopback only");
    let (user, password) = (user.to_owned(), password.to_owned());
    Ok(Connection { user, password, ..Connection::to(address, tls()?, "", device) })
}

/// Measures the first synchronisation of the inbox on a new device, and then requests that find no
/// changes. The version is 14.1, which is the newest that SOGo supports.
pub(crate) fn sync_rates(
    address: SocketAddr,
    user: &str,
    password: &str,
    device: &str,
) -> Result<Value> {
    let connection = connection(address, user, password, device)?;
    let mut phone = Phone::new(Connection { version: "14.1", ..connection });
    // SOGo has no policy. A server that requires one refuses the next command.
    let provisioned = phone.provision();
    phone.folder_sync().with_context(|| format!("after provisioning: {provisioned:?}"))?;
    let inbox = phone.id(INBOX);

    let start = Instant::now();
    // The request with key 0 must not ask for changes, and SOGo sends none unless it is asked.
    let response = phone.send(&phone.sync_request(&inbox, &[]))?;
    phone.receive(&inbox, &[], &response)?;
    phone.folder_mut(&inbox).parameters =
        vec![air_sync::GetChanges.empty(), air_sync::WindowSize.text(100), options(0)];
    let messages = phone.sync(&inbox)?.items.len();
    let first = messages as f64 / start.elapsed().as_secs_f64();
    ensure!(messages > 0, "the inbox is empty");

    // After the first synchronisation, SOGo reports the newest message once more.
    finds_changes(&mut phone, &inbox)?;
    let start = Instant::now();
    for _ in 0..UNCHANGED_SYNCS {
        ensure!(!finds_changes(&mut phone, &inbox)?, "the server reports changes");
    }
    let unchanged = f64::from(UNCHANGED_SYNCS) / start.elapsed().as_secs_f64();
    Ok(json!({
        "first sync, messages": first, "sync without changes": unchanged, "entries": messages,
    }))
}

/// Sends one Sync request. A server may report the absence of changes with an empty response.
fn finds_changes(phone: &mut Phone, folder: &str) -> Result<bool> {
    match phone.connection.send(&phone.sync_request(folder, &[]))? {
        Some(response) => Ok(phone.receive(folder, &[], &response)?.has(air_sync::Commands)),
        None => Ok(false),
    }
}

/// Phones that wait in a Ping on one node.
pub(crate) struct PingLoad<'a> {
    pub(crate) https: SocketAddr,
    pub(crate) smtp: SocketAddr,
    pub(crate) password: &'a str,
    /// The process id of the node.
    pub(crate) pid: u32,
    pub(crate) phones: usize,
    /// How long the CPU time of the node is measured, without the phones and with them.
    pub(crate) duration: Duration,
    pub(crate) users: &'a [&'a str],
}

/// A thread that returns the time at which its Ping reported a change.
type WaitingPhone = JoinHandle<Result<Instant>>;

impl PingLoad<'_> {
    /// Returns what the waiting phones add to the node's memory and CPU time, and how soon new mail
    /// ends their Pings. The memory includes what their first synchronisation left in caches.
    pub(crate) fn run(&self) -> Result<Value> {
        let (idle_cpu, (idle_data, idle_code)) = (self.cpu_percent()?, self.resident_megabytes()?);
        let mut waiting = Vec::new();
        for (index, user) in self.users.iter().enumerate() {
            let numbers = (index..self.phones).step_by(self.users.len());
            let phones = numbers.map(|number| self.start_ping(user, number));
            waiting.push((user, phones.collect::<Result<Vec<_>>>()?));
        }
        let (cpu, (data, code)) = (self.cpu_percent()?, self.resident_megabytes()?);
        let ended = waiting.iter().flat_map(|(_, phones)| phones).filter(|one| one.is_finished());
        ensure!(ended.count() == 0, "a Ping has ended although nothing has changed");
        let mut latencies = Vec::new();
        for (user, phones) in waiting {
            latencies.extend(self.deliver(user, phones)?);
        }
        latencies.sort_by(f64::total_cmp);
        Ok(json!([
            ["added anonymous memory, MB", data - idle_data],
            ["added file-backed memory (program code), MB", code - idle_code],
            ["CPU time without phones, % of a core", idle_cpu],
            ["added CPU time, % of a core", cpu - idle_cpu],
            ["from MAIL FROM to the end of a Ping, median, ms", latencies.get(latencies.len() / 2)],
            ["… maximum, ms", latencies.last()],
        ]))
    }

    /// Sets up a phone with mail, calendar and contacts, and lets it wait for changes in them.
    fn start_ping(&self, user: &str, number: usize) -> Result<WaitingPhone> {
        let connection = connection(self.https, user, self.password, &format!("PHONE{number}"))?;
        let mut phone = Phone::new(connection).provisioned()?;
        let folders = [INBOX, CALENDAR, CONTACTS].map(|kind| phone.id(kind));
        for folder in &folders {
            phone.sync(folder)?;
        }
        phone.connection.timeout = Duration::from_secs(HEARTBEAT_SECONDS.into());
        let request = Phone::ping_request(&folders.each_ref().map(|id| &**id), HEARTBEAT_SECONDS);
        let stream = phone.connection.start_command(&request)?;
        Ok(thread::spawn(move || {
            let response = HttpResponse::read(stream)?.document()?.context("no response")?;
            ensure!(response.parse(ping::Status) == Some(2), "{response:?}");
            Ok(Instant::now())
        }))
    }

    /// Delivers a message, and returns the milliseconds until each phone of the user knew of it.
    fn deliver(&self, user: &str, phones: Vec<WaitingPhone>) -> Result<Vec<f64>> {
        let (mut smtp, start) = (Smtp::connect(self.smtp)?, Instant::now());
        let reply =
            smtp.deliver(user, "From: sender@remote.example\r\nSubject: new\r\n\r\nHello")?;
        ensure!(reply.starts_with("250"), "{reply}");
        let latency = |phone: WaitingPhone| {
            let ended = phone.join().map_err(|_| anyhow!("a phone has panicked"))??;
            let latency = ended.checked_duration_since(start).context("a Ping has ended early")?;
            Ok(latency.as_secs_f64() * 1000.0)
        };
        phones.into_iter().map(latency).collect()
    }

    fn cpu_percent(&self) -> Result<f64> {
        let before = cpu_seconds(self.pid)?;
        thread::sleep(self.duration);
        Ok((cpu_seconds(self.pid)? - before) / self.duration.as_secs_f64() * 100.0)
    }

    /// Returns the anonymous and the file-backed resident memory. The kernel evicts the latter at
    /// will, so their sum varies between runs.
    fn resident_megabytes(&self) -> Result<(f64, f64)> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let megabytes = |name| {
            let size = status.lines().find_map(|line| line.strip_prefix(name)?.strip_suffix("kB"));
            anyhow::Ok(size.context("no resident size")?.trim().parse::<f64>()? * 1024.0 / 1e6)
        };
        Ok((megabytes("RssAnon:")?, megabytes("RssFile:")?))
    }
}
