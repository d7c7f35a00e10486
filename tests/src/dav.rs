//! A CalDAV and CardDAV test client that is independent of the server's code. It sends each request
//! with curl and Basic authentication.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};

use crate::node::{PASSWORD, TestNode};

/// The timeout for work that another node performs.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A client for one user's calendars on one node.
pub struct DavClient {
    command_prefix: Vec<String>,
    base: String,
    ca: PathBuf,
    /// The login name. If it is empty, no credentials are sent.
    pub user: String,
    /// The account id.
    pub id: String,
}

/// An HTTP response.
#[derive(Debug)]
pub struct DavResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The header lines.
    pub head: String,
    /// The ETag, or an empty string.
    pub etag: String,
    /// The body.
    pub text: String,
}

/// Builds an iCalendar object with one event.
pub fn event(uid: &str, lines: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//example.test//test//EN\r\nBEGIN:VEVENT\r\nUID:{uid}\r\n\
         DTSTAMP:20260101T000000Z\r\n{lines}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    )
}

/// Returns the date `ahead` days from now in iCalendar format. Rooms can only be booked for the
/// near future.
pub fn day(ahead: u32) -> String {
    let printed =
        Command::new("date").args(["-u", "-d", &format!("+{ahead} days"), "+%Y%m%d"]).output();
    String::from_utf8_lossy(&printed.unwrap().stdout).trim().to_owned()
}

/// The PROPFIND body that requests the current user's principal.
pub(crate) const PRINCIPAL_PROPFIND: &str =
    "<propfind xmlns='DAV:'><prop><current-user-principal/></prop></propfind>";

/// Extracts the account id from the response to `PRINCIPAL_PROPFIND`.
pub(crate) fn parse_principal_id(response: &str) -> Result<&str> {
    let id = response.split("/dav/principals/").nth(1).and_then(|rest| rest.split('/').next());
    id.with_context(|| format!("no principal: {response}"))
}

impl DavClient {
    /// Authenticates with the first request and discovers the principal, as clients do.
    /// `command_prefix` is prepended to each curl command, as it is for the node itself.
    pub fn new(node: &TestNode, command_prefix: Vec<String>, user: &str) -> Result<Self> {
        let port = node.port("https").port();
        let mut dav = Self {
            command_prefix,
            base: format!("https://localhost:{port}"),
            ca: node.ca(),
            user: format!("{user}@example.test"),
            id: String::new(),
        };
        let found = dav.send("PROPFIND", "/dav/", &["Depth: 0"], PRINCIPAL_PROPFIND)?;
        ensure!(found.status == 207, "{found:?}");
        parse_principal_id(&found.text)?.clone_into(&mut dav.id);
        Ok(dav)
    }

    /// Returns the path of an object in the default calendar.
    pub fn event_path(&self, name: &str) -> String {
        format!("/dav/cal/{}/calendar/{name}.ics", self.id)
    }

    /// Sends a request.
    pub fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[&str],
        body: &str,
    ) -> Result<DavResponse> {
        let mut args = self.command_prefix.clone();
        args.extend(["curl", "-sS", "-i", "--http1.1", "--max-time", "60"].map(str::to_owned));
        args.push("--cacert".to_owned());
        args.push(self.ca.display().to_string());
        if !self.user.is_empty() {
            args.extend(["-u".to_owned(), format!("{}:{PASSWORD}", self.user)]);
        }
        args.extend(["-X".to_owned(), method.to_owned(), "-H".to_owned(), "Expect:".to_owned()]);
        for header in headers {
            args.extend(["-H".to_owned(), (*header).to_owned()]);
        }
        if !body.is_empty() {
            args.extend(["--data-binary", "@-"].map(str::to_owned));
        }
        args.push(format!("{}{path}", self.base));
        let mut command = Command::new(&args[0]);
        command.args(&args[1..]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::piped()).spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            std::io::Write::write_all(&mut stdin, body.as_bytes())?;
        }
        let output = child.wait_with_output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let (head, body) = text.split_once("\r\n\r\n").context("no answer")?;
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        let etag = head.lines().find_map(|line| {
            let (name, value) = line.split_once(": ")?;
            name.eq_ignore_ascii_case("etag").then(|| value.trim().to_owned())
        });
        let etag = etag.unwrap_or_default();
        Ok(DavResponse {
            status: status.context("no status")?,
            head: head.to_owned(),
            etag,
            text: body.to_owned(),
        })
    }

    /// Stores an event in the default calendar.
    pub fn put(&self, name: &str, text: &str) -> Result<DavResponse> {
        let kind = ["Content-Type: text/calendar; charset=utf-8"];
        let stored = self.send("PUT", &self.event_path(name), &kind, text)?;
        ensure!(matches!(stored.status, 201 | 204), "{name}: {stored:?}");
        Ok(stored)
    }

    /// Waits until an event in the default calendar contains all of `parts`, and returns it
    /// unfolded.
    pub fn wait_for(&self, name: &str, parts: &[&str]) -> Result<String> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let found = self.send("GET", &self.event_path(name), &[], "");
            let text = found.as_ref().map(|one| one.text.replace("\r\n ", "")).unwrap_or_default();
            if parts.iter().all(|part| text.contains(part)) {
                return Ok(text);
            }
            if Instant::now() > deadline {
                bail!("{}: {name} has not {parts:?}: {found:?}", self.user);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Returns the busy periods of `attendee` between two dates, in the form
    /// `20270104T090000Z/20270104T100000Z`.
    pub fn busy(&self, attendee: &str, from: &str, to: &str) -> Result<Vec<String>> {
        let query = format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nMETHOD:REQUEST\r\nBEGIN:VFREEBUSY\r\nUID:x\r\nDTSTAMP:20260101T000000Z\r\n\
             DTSTART:{from}T000000Z\r\nDTEND:{to}T000000Z\r\nORGANIZER:mailto:{}\r\nATTENDEE:mailto:{attendee}@example.test\r\n\
             END:VFREEBUSY\r\nEND:VCALENDAR\r\n",
            self.user
        );
        let outbox = format!("/dav/cal/{}/outbox/", self.id);
        let response = self.send("POST", &outbox, &["Content-Type: text/calendar"], &query)?;
        ensure!(response.text.contains("2.0;"), "{response:?}");
        let text = response.text.replace("&#13;", "\r").replace("\r\n ", "");
        let times = text.lines().filter_map(|line| line.strip_prefix("FREEBUSY")?.split_once(':'));
        Ok(times.flat_map(|(_, times)| times.split(',')).map(str::to_owned).collect())
    }

    /// Returns the path of the node's CA certificate.
    pub fn ca(&self) -> &Path {
        &self.ca
    }
}
