//! Generates the CalDAV load that devices typically cause during a day.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use futures_util::future::try_join_all;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use posthouse_tests::dav::{day, event};
use rustls::{ClientConfig, pki_types::ServerName};
use serde_json::{Map, Value, json};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

const NAMESPACES: &str = "xmlns='DAV:' xmlns:C='urn:ietf:params:xml:ns:caldav'";
const DATA_PROPS: &str = "<prop><getetag/><C:calendar-data/></prop>";
/// The number of attendees in one free/busy query.
const COLLEAGUES: usize = 20;

/// The CalDAV server under test.
pub(crate) struct Server {
    address: SocketAddr,
    /// The path at which discovery starts.
    root_path: String,
    password: String,
    tls: Arc<ClientConfig>,
}

impl Server {
    pub(crate) fn new(address: &str, root_path: &str, password: &str) -> Result<Self> {
        let address: SocketAddr = address.parse()?;
        ensure!(address.ip().is_loopback(), "benchmarks talk to loopback only");
        Ok(Self {
            address,
            root_path: root_path.to_owned(),
            password: password.to_owned(),
            tls: super::tls()?,
        })
    }

    async fn connect(&self) -> Result<SendRequest<Full<Bytes>>> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let name = ServerName::try_from("localhost")?;
        let stream = TlsConnector::from(self.tls.clone()).connect(name, stream).await?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }
}

/// A user's device. It reuses its connection for as long as the server keeps it open.
struct Device<'s> {
    server: &'s Server,
    authorization: String,
    connection: Option<SendRequest<Full<Bytes>>>,
    home: String,
    calendar: String,
    token: String,
}

/// Returns the first text inside the element `name`.
fn element_text<'t>(text: &'t str, name: &str) -> Result<&'t str> {
    let rest = text.split_once(name).with_context(|| format!("no {name} in {text:.300}"))?.1;
    let texts = rest.split('>').skip(1).filter_map(|part| part.split('<').next());
    texts.map(str::trim).find(|text| !text.is_empty()).with_context(|| format!("{name} is empty"))
}

impl<'s> Device<'s> {
    /// Discovers the user's calendar home. `calendar` is the last segment of the calendar's path.
    async fn new(server: &'s Server, user: &str, calendar: &str) -> Result<Self> {
        let authorization =
            format!("Basic {}", STANDARD.encode(format!("{user}:{}", server.password)));
        let (home, token) = (server.root_path.clone(), String::new());
        let mut device =
            Self { server, authorization, connection: None, home, calendar: String::new(), token };
        for (prefix, name) in [("", "current-user-principal"), ("C:", "calendar-home-set")] {
            let body = format!("<propfind {NAMESPACES}><prop><{prefix}{name}/></prop></propfind>");
            let text =
                device.send_request("PROPFIND", &device.home.clone(), ("Depth", "0"), body).await?;
            element_text(&text, name)?.clone_into(&mut device.home);
        }
        device.calendar = format!("{}{calendar}/", device.home);
        Ok(device)
    }

    async fn send_request(
        &mut self,
        method: &str,
        path: &str,
        header: (&str, &str),
        body: String,
    ) -> Result<String> {
        let kind =
            if matches!(method, "PUT" | "POST") { "text/calendar" } else { "application/xml" };
        let request = hyper::Request::builder()
            .method(method)
            .uri(path)
            .header("Host", "localhost")
            .header("Authorization", &self.authorization)
            .header("Content-Type", format!("{kind}; charset=utf-8"))
            .header(header.0, header.1)
            .body(Full::from(body))?;
        let mut connection = self.connection.take();
        if let Some(sender) = &mut connection
            && sender.ready().await.is_err()
        {
            connection = None;
        }
        let mut sender = match connection {
            Some(sender) => sender,
            None => self.server.connect().await?,
        };
        let response = timeout(super::RESPONSE_TIMEOUT, sender.send_request(request)).await??;
        let status = response.status();
        let bytes = response.into_body().collect().await?.to_bytes();
        self.connection = Some(sender);
        let text = String::from_utf8(bytes.into())?;
        ensure!(status.is_success(), "{method} {path}: {status} {text:.300}");
        Ok(text)
    }

    async fn report(&mut self, body: String) -> Result<String> {
        self.send_request("REPORT", &self.calendar.clone(), ("Depth", "1"), body).await
    }

    /// Sends a sync-collection report and returns the number of changed entries.
    async fn sync(&mut self) -> Result<usize> {
        let body = format!(
            "<sync-collection {NAMESPACES}><sync-token>{}</sync-token><sync-level>1</sync-level><prop><getetag/></prop></sync-collection>",
            self.token
        );
        let text =
            self.send_request("REPORT", &self.calendar.clone(), ("Depth", "0"), body).await?;
        element_text(&text, "sync-token")?.clone_into(&mut self.token);
        Ok(text.matches(".ics<").count())
    }

    /// Syncs until no changes remain, and returns the total number of changed entries.
    async fn catch_up(&mut self) -> Result<usize> {
        let mut all = 0;
        loop {
            match self.sync().await? {
                0 => return Ok(all),
                more => all += more,
            }
        }
    }

    /// Stores an event on one of 336 days. Every tenth event recurs.
    async fn put(&mut self, name: &str, number: usize) -> Result<String> {
        let rule = if number.is_multiple_of(10) { "RRULE:FREQ=WEEKLY;COUNT=20\r\n" } else { "" };
        let (month, day, hour) = (number / 28 % 12 + 1, number % 28 + 1, number % 9 + 8);
        let lines = format!(
            "DTSTART:2026{month:02}{day:02}T{hour:02}0000Z\r\nDURATION:PT1H\r\n{rule}SUMMARY:Meeting {number}\r\nDESCRIPTION:{}",
            "words of a description ".repeat(10)
        );
        let (path, uid) =
            (format!("{}{name}{number}.ics", self.calendar), format!("{name}{number}"));
        self.send_request("PUT", &path, ("If-None-Match", "*"), event(&uid, &lines)).await
    }

    async fn get(&mut self, name: &str, numbers: std::ops::Range<usize>) -> Result<usize> {
        let names: String =
            numbers.map(|n| format!("<href>{}{name}{n}.ics</href>", self.calendar)).collect();
        let text = self
            .report(format!(
                "<C:calendar-multiget {NAMESPACES}>{DATA_PROPS}{names}</C:calendar-multiget>"
            ))
            .await?;
        Ok(text.matches("BEGIN:VEVENT").count())
    }

    async fn week(&mut self) -> Result<usize> {
        let body = format!(
            "<C:calendar-query {NAMESPACES}>{DATA_PROPS}<C:filter><C:comp-filter name='VCALENDAR'><C:comp-filter name='VEVENT'>\
             <C:time-range start='20260601T000000Z' end='20260608T000000Z'/></C:comp-filter></C:comp-filter></C:filter></C:calendar-query>"
        );
        Ok(self.report(body).await?.matches("BEGIN:VEVENT").count())
    }
}

/// Returns the CPU time of a process in seconds.
pub(crate) fn cpu_seconds(pid: u32) -> Result<f64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let fields = text.rsplit_once(") ").context("no state")?.1.split(' ').skip(11).take(2);
    Ok(fields.map(str::parse::<f64>).sum::<Result<f64, _>>()? / 100.0)
}

/// Runs all users concurrently, each with a new calendar. Returns the requests per second and the
/// number of entries in the responses.
pub(crate) async fn rates(
    server: &Server,
    users: &[&str],
    round: &str,
    (events, requests): (usize, usize),
) -> Result<Value> {
    let (name, mut devices, mut found) = (format!("bench{round}"), Vec::new(), Map::new());
    for user in users {
        let mut device = Device::new(server, user, &name).await?;
        device
            .send_request("MKCALENDAR", &device.calendar.clone(), ("Depth", "0"), String::new())
            .await?;
        devices.push(device);
    }
    // Cyrus requires UIDs to be unique across all calendars of a user.
    let name = &format!("{name}-");
    let (own, whole) = (cpu_seconds(std::process::id())?, Instant::now());
    for what in ["PUT", "sync without news", "events of a week", "50 events by name"] {
        let count = if what == "PUT" { events } else { requests };
        let begin = Instant::now();
        let work = async |device: &mut Device<'_>| {
            let mut entries = 0;
            for number in 0..count {
                entries = match what {
                    "PUT" => device.put(name, number).await.map(|_| 0)?,
                    "sync without news" => device.sync().await?,
                    "events of a week" => device.week().await?,
                    _ => device.get(name, 0..events.min(50)).await?,
                };
            }
            anyhow::Ok(entries)
        };
        let entries: usize = try_join_all(devices.iter_mut().map(work)).await?.iter().sum();
        found.insert(
            what.to_owned(),
            json!((count * users.len()) as f64 / begin.elapsed().as_secs_f64()),
        );
        found.insert(format!("{what}: entries"), json!(entries));
        for device in devices.iter_mut().filter(|_| what == "PUT") {
            let synced = device.catch_up().await?;
            ensure!(synced == events, "{synced} of {events} events are there");
        }
    }
    let share = (cpu_seconds(std::process::id())? - own) / whole.elapsed().as_secs_f64();
    eprintln!("the client took {:.0} % of one processor", share * 100.0);
    Ok(found.into())
}

/// Measures the cost of single requests, in milliseconds, on a node that holds the calendars of a
/// whole company.
pub(crate) async fn company(
    server: &Server,
    users: &[&str],
    pid: u32,
    requests: usize,
) -> Result<Value> {
    let first = users.first().context("no users")?;
    let mut organizer = Device::new(server, first, "calendar").await?;
    let (outbox, from, to) = (format!("{}outbox/", organizer.home), day(7), day(14));
    let mut times = [Vec::new(), Vec::new()];
    // Free/busy is measured first, while no other request has read these calendars.
    for colleagues in users.chunks_exact(COLLEAGUES.min(users.len())).take(25) {
        let names: String =
            colleagues.iter().map(|name| format!("ATTENDEE:mailto:{name}\r\n")).collect();
        let body = format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nMETHOD:REQUEST\r\nBEGIN:VFREEBUSY\r\nUID:x\r\nDTSTAMP:{from}T000000Z\r\n\
             DTSTART:{from}T000000Z\r\nDTEND:{to}T000000Z\r\nORGANIZER:mailto:{first}\r\n{names}END:VFREEBUSY\r\nEND:VCALENDAR\r\n"
        );
        for times in &mut times {
            let begin = Instant::now();
            let text =
                organizer.send_request("POST", &outbox, ("Depth", "0"), body.clone()).await?;
            times.push(begin.elapsed().as_secs_f64() * 1000.0);
            let busy = text
                .split("BEGIN:VFREEBUSY")
                .skip(1)
                .filter(|one| one.contains("\nFREEBUSY"))
                .count();
            ensure!(busy == colleagues.len(), "only {busy} are busy: {text:.600}");
        }
    }
    let [cold, warm] = times.map(|mut times| {
        times.sort_by(f64::total_cmp);
        [times[times.len() / 2], times[times.len() - 1]]
    });
    let (mut devices, mut whole) = (Vec::new(), Duration::ZERO);
    for user in users.iter().step_by(users.len().div_ceil(50)) {
        let mut device = Device::new(server, user, "calendar").await?;
        let begin = Instant::now();
        ensure!(device.catch_up().await? > 0, "{user} has no events");
        whole += begin.elapsed();
        // The server would close the idle connection while the other devices sync.
        device.connection = None;
        devices.push(device);
    }
    let (count, mut costs) = (devices.len(), Vec::new());
    for reuse_connection in [false, true] {
        let before = cpu_seconds(pid)?;
        for number in 0..requests {
            let device = &mut devices[number % count];
            device.connection.take_if(|_| !reuse_connection);
            ensure!(device.sync().await? == 0, "there is news");
        }
        costs.push((cpu_seconds(pid)? - before) * 1000.0 / requests as f64);
    }
    Ok(json!([
        ["sync without news, processor time", costs[1]],
        ["… with a new connection for each", costs[0]],
        ["first sync, names of all events", whole.as_secs_f64() * 1000.0 / count as f64],
        ["a week of free and busy of 20 colleagues, first time, median", cold[0]],
        ["… slowest", cold[1]],
        ["… asked again, median", warm[0]],
        ["… slowest", warm[1]],
    ]))
}

/// Simulates one phone per user that syncs once per `interval`, until standard input ends. Prints a
/// line when every phone has completed its initial sync.
pub(crate) async fn phones(server: &Server, users: &[&str], interval: Duration) -> Result<Value> {
    let mut devices = Vec::new();
    for user in users {
        let mut device = Device::new(server, user, "calendar").await?;
        device.catch_up().await?;
        devices.push(device);
    }
    println!("ready");
    let (end, name) = (CancellationToken::new(), format!("phone{}-", std::process::id()));
    let ends = end.clone();
    std::thread::spawn(move || {
        let _ = std::io::stdin().read_line(&mut String::new());
        ends.cancel();
    });
    let (start, listing) = (
        tokio::time::Instant::now(),
        format!(
            "<propfind {NAMESPACES}><prop><displayname/><resourcetype/><sync-token/><current-user-privilege-set/></prop></propfind>"
        ),
    );
    let phone = async |(index, mut device): (usize, Device<'_>)| {
        let first = start + interval.mul_f64(index as f64 / users.len() as f64);
        let (mut wakes, mut syncs) = (tokio::time::interval_at(first, interval), 0);
        while end.run_until_cancelled(wakes.tick()).await.is_some() {
            // A phone loses its connection while it sleeps.
            device.connection = None;
            device
                .send_request("PROPFIND", &device.home.clone(), ("Depth", "1"), listing.clone())
                .await?;
            if (index + syncs).is_multiple_of(5) {
                device.put(&name, syncs).await?;
            }
            if device.sync().await? > 0 {
                device.get(&name, syncs..syncs + 1).await?;
            }
            syncs += 1;
        }
        anyhow::Ok(syncs)
    };
    let syncs: usize = try_join_all(devices.into_iter().enumerate().map(phone)).await?.iter().sum();
    Ok(json!({ "syncs": syncs as f64 / start.elapsed().as_secs_f64() }))
}
