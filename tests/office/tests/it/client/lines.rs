//! Line-based connections, and the clients for SMTP, POP3 and ManageSieve.

use std::rc::Rc;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_testkit::LineConnection;

use super::{Client, Refusal, Result, Wire, content::is_forged, require};
use crate::{
    facts::{Fact, Item},
    script::{Action, Folder, Kind, Place, Role},
    server::{Port, Server},
};

/// More lines than any message of the test has.
const ALL_LINES: u32 = 10_000;

/// Returns whether a line reports success, or `None` if the response continues.
type Status = fn(&str) -> Option<bool>;

pub(super) struct Lines {
    server: Rc<Server>,
    connection: LineConnection,
    status: Status,
}

impl Lines {
    pub(super) fn open(wire: &Wire, port: Port, status: Status) -> Self {
        Self { server: wire.server.clone(), connection: wire.server.connect(port), status }
    }

    pub(super) fn command(&mut self, line: &str) -> Result<String> {
        self.server.write_line(&mut self.connection, line);
        self.response(self.status)
    }

    fn response(&mut self, status: Status) -> Result<String> {
        let mut text = String::new();
        while let Some(line) = self.server.read_line(&mut self.connection) {
            text += &format!("{line}\n");
            if let Some(is_success) = status(&line) {
                return require(is_success, &line).map(|()| text);
            }
        }
        Err(Refusal(format!("the connection was closed after {text:?}")))
    }
}

fn sasl_plain(wire: &Wire) -> String {
    STANDARD.encode(format!("\0{}\0{}", wire.login(), wire.password()))
}

pub(super) struct Smtp(Wire);

impl Smtp {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        Self::open(&wire).map(|_| Self(wire))
    }

    fn open(wire: &Wire) -> Result<Lines> {
        let status = |line: &str| (&line[3..4] == " ").then(|| line.starts_with(['2', '3']));
        let is_user = wire.user != Role::Outsider;
        let mut lines =
            Lines::open(wire, if is_user { Port::Submissions } else { Port::Smtp }, status);
        lines.command("EHLO client.outside.test")?;
        if is_user {
            lines.command(&format!("AUTH PLAIN {}", sasl_plain(wire)))?;
        }
        Ok(lines)
    }

    pub(super) fn send(wire: &Wire, id: u32, from: Role, to: &[Role], message: &str) -> Result {
        let mut lines = Self::open(wire)?;
        lines.command(&format!("MAIL FROM:<{}>", wire.address(from)))?;
        for who in to {
            lines.command(&format!("RCPT TO:<{}>", wire.recipient(*who, id)))?;
        }
        lines.command("DATA")?;
        lines.command(&format!("{message}.")).map(drop)
    }
}

impl Client for Smtp {
    fn perform(&mut self, action: &Action) -> Result {
        let Action::Send { id, from, ref to, resent, .. } = *action else { unreachable!() };
        let sender = if resent { self.0.user } else { from };
        Self::send(&self.0, id, sender, to, &self.0.message(action))
    }
}

pub(super) struct Pop3(Wire);

impl Pop3 {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        Self::open(&wire)?.command("QUIT").map(|_| Self(wire))
    }

    fn open(wire: &Wire) -> Result<Lines> {
        let mut lines = Lines::open(wire, Port::Pop3s, |line| Some(line.starts_with("+OK")));
        lines.command(&format!("AUTH PLAIN {}", sasl_plain(wire))).map(|_| lines)
    }

    /// Unlike RETR, this does not mark the message as read.
    fn top(lines: &mut Lines, number: u32, body_lines: u32) -> Result<String> {
        lines.command(&format!("TOP {number} {body_lines}"))?;
        lines.response(|line| (line == ".").then_some(true))
    }

    /// Lists the messages, whose numbers are valid in this session.
    fn list(&mut self, lines: &mut Lines) -> Result<Vec<Fact>> {
        let count: u32 = lines.command("STAT")?.split(' ').nth(1).unwrap().parse().unwrap();
        let inbox = self.0.user.at(Folder::Inbox);
        let mut facts = Vec::new();
        for number in 1..=count {
            let header = Self::top(lines, number, 0)?;
            if self.0.is_unfetched(inbox, &header) {
                Self::top(lines, number, ALL_LINES)?;
            }
            facts.extend(self.0.saw_message(inbox, &number.to_string(), &header, false));
            facts.extend(is_forged(&header).then_some(Fact(inbox, Item::Forgery)));
        }
        Ok(facts)
    }
}

impl Client for Pop3 {
    fn perform(&mut self, action: &Action) -> Result {
        let Action::Delete { id, at } = *action else { unreachable!() };
        let mut lines = Self::open(&self.0)?;
        self.list(&mut lines)?;
        lines.command(&format!("DELE {}", self.0.item(at, id)?))?;
        lines.command("QUIT").map(drop)
    }

    fn read(&mut self, _: Kind, places: &[Place]) -> Result<Vec<Fact>> {
        if !places.contains(&self.0.user.at(Folder::Inbox)) {
            return Ok(Vec::new());
        }
        let mut lines = Self::open(&self.0)?;
        let facts = self.list(&mut lines)?;
        lines.command("QUIT").map(|_| facts)
    }
}

pub(super) struct Sieve(Wire, Lines);

impl Sieve {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        let status = |line: &str| line.starts_with(['O', 'N', 'B']).then(|| line.starts_with("OK"));
        let mut lines = Lines::open(&wire, Port::Sieve, status);
        lines.response(status)?;
        lines.command("STARTTLS")?;
        lines.connection = wire.server.start_tls(lines.connection);
        lines.response(status)?;
        lines.command(&format!("AUTHENTICATE \"PLAIN\" \"{}\"", sasl_plain(&wire)))?;
        Ok(Self(wire, lines))
    }
}

impl Client for Sieve {
    fn perform(&mut self, action: &Action) -> Result {
        let Self(wire, lines) = self;
        let script = wire.sieve_script(action);
        lines.command(&format!("PUTSCRIPT \"office\" {{{}+}}\r\n{script}", script.len()))?;
        lines.command("SETACTIVE \"office\"")?;
        let stored = lines.command("GETSCRIPT \"office\"")?;
        require(stored.contains(&script), &stored)
    }
}
