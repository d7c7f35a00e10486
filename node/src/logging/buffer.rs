//! Buffers the most recent log lines in memory for the web UI, and forwards them to a syslog
//! server.

use std::{
    collections::VecDeque,
    fmt::Write,
    sync::{Arc, LazyLock},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;
use posthouse_api_types::LogLine;
use tokio::{io::AsyncWriteExt, net::TcpStream, net::UdpSocket, sync::broadcast};
use tokio_util::sync::CancellationToken;
use tracing::{
    Event, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{Layer, layer::Context};

const MAX_BUFFERED_LINES: usize = 10_000;
const MAX_LINE_CHARS: usize = 2_000;
/// The number of lines by which a slow syslog server may fall behind.
const MAX_SYSLOG_BACKLOG: usize = 1_000;
/// The interval at which the syslog server setting is checked for changes.
const SYSLOG_CONFIG_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The facility "mail system" (RFC 5424 §6.2.1), shifted to its position in the priority value.
const MAIL_FACILITY: u8 = 2 * 8;

/// A ring buffer of recent log lines.
pub(crate) struct LogBuffer {
    lines: Mutex<VecDeque<Arc<LogLine>>>,
    new_lines: broadcast::Sender<Arc<LogLine>>,
}

/// The log buffer of this process. It is global because the tracing subscriber is global.
pub(crate) static LOG_BUFFER: LazyLock<LogBuffer> = LazyLock::new(|| LogBuffer {
    lines: Mutex::default(),
    new_lines: broadcast::channel(MAX_SYSLOG_BACKLOG).0,
});

#[derive(Default)]
struct EventText {
    message: String,
    fields: String,
}

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

/// A tracing layer that adds every event that passes the filter to the log buffer.
pub(super) struct LogBufferLayer;

impl<S: Subscriber> Layer<S> for LogBufferLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = EventText::default();
        event.record(&mut text);
        let level = *event.metadata().level();
        let plain = |c: char| if c.is_control() { ' ' } else { c };
        let whole = text.message + &text.fields;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        LOG_BUFFER.add(LogLine {
            node: String::new(),
            at: u64::try_from(now.as_millis()).unwrap_or(u64::MAX),
            level: level.to_string().to_lowercase(),
            category: event.metadata().target().to_owned(),
            text: whole.chars().map(plain).take(MAX_LINE_CHARS).collect(),
        });
    }
}

impl LogBuffer {
    fn add(&self, line: LogLine) {
        let line = Arc::new(line);
        {
            let mut lines = self.lines.lock();
            if lines.len() >= MAX_BUFFERED_LINES {
                lines.pop_front();
            }
            lines.push_back(line.clone());
        }
        let _ = self.new_lines.send(line);
    }

    /// Returns the most recent lines that contain a text, newest first. An empty category matches
    /// all categories.
    pub(crate) fn find(&self, category: &str, contains: &str, limit: usize) -> Vec<LogLine> {
        let wanted = contains.to_lowercase();
        let is_match = |line: &&Arc<LogLine>| {
            (category.is_empty() || line.category == category)
                && (wanted.is_empty() || line.text.to_lowercase().contains(&wanted))
        };
        let lines = self.lines.lock();
        lines.iter().rev().filter(is_match).take(limit).map(|line| LogLine::clone(line)).collect()
    }
}

/// Formats a log line as a syslog message (RFC 5424).
fn format_syslog(line: &LogLine, host: &str) -> String {
    let severity = match line.level.as_str() {
        "error" => 3,
        "warn" => 4,
        "info" => 6,
        _ => 7,
    };
    let at = posthouse_cli::format_utc(line.at);
    format!(
        "<{}>1 {at} {host} posthouse - {} - {}",
        MAIL_FACILITY + severity,
        line.category,
        line.text
    )
}

enum SyslogConnection {
    Udp(UdpSocket),
    Tcp(TcpStream),
}

impl SyslogConnection {
    async fn connect(server: &str) -> std::io::Result<Self> {
        let (tcp, server) = match server.strip_prefix("tcp://") {
            Some(rest) => (true, rest),
            None => (false, server.strip_prefix("udp://").unwrap_or(server)),
        };
        let server = if server.rsplit(':').next().is_some_and(|port| port.parse::<u16>().is_ok())
            && server.contains(':')
        {
            server.to_owned()
        } else {
            format!("{server}:514")
        };
        if tcp {
            return TcpStream::connect(server).await.map(Self::Tcp);
        }
        let target = tokio::net::lookup_host(&server).await?.next();
        let target = target.ok_or(std::io::ErrorKind::NotFound)?;
        let own = if target.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
        let socket = UdpSocket::bind(own).await?;
        socket.connect(target).await?;
        Ok(Self::Udp(socket))
    }

    async fn send(&mut self, line: &str) -> std::io::Result<()> {
        match self {
            Self::Udp(socket) => socket.send(line.as_bytes()).await.map(drop),
            // TCP uses octet-counting framing (RFC 6587 §3.4.1).
            Self::Tcp(stream) => {
                stream.write_all(format!("{} {line}", line.len()).as_bytes()).await
            }
        }
    }
}

/// Forwards log lines to the configured syslog server until `stop` is cancelled. Lines logged while
/// the server is unreachable are not sent later.
pub(crate) async fn forward_to_syslog(
    host: String,
    server: impl Fn() -> String + Send,
    stop: CancellationToken,
) {
    let mut lines = LOG_BUFFER.new_lines.subscribe();
    let (mut current_server, mut connection) = (String::new(), None);
    loop {
        let wanted = server().trim().to_owned();
        if wanted != current_server || connection.is_none() && !wanted.is_empty() {
            connection = match wanted.is_empty() {
                true => None,
                false => SyslogConnection::connect(&wanted).await.ok(),
            };
            current_server = wanted;
        }
        let until = tokio::time::sleep(SYSLOG_CONFIG_POLL_INTERVAL);
        tokio::pin!(until);
        loop {
            let line = tokio::select! {
                () = stop.cancelled() => return,
                () = &mut until => break,
                line = lines.recv() => line,
            };
            if let (Ok(line), Some(open)) = (line, &mut connection)
                && open.send(&format_syslog(&line, &host)).await.is_err()
            {
                connection = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(category: &str, text: &str) -> LogLine {
        LogLine {
            node: String::new(),
            at: 1_798_000_000_000,
            level: "warn".into(),
            category: category.into(),
            text: text.into(),
        }
    }

    #[test]
    fn find_returns_newest_matching_lines() {
        let recent = LogBuffer { lines: Mutex::default(), new_lines: broadcast::channel(1).0 };
        for number in 0..MAX_BUFFERED_LINES + 5 {
            recent.add(line(
                if number % 2 == 0 { "mail" } else { "security" },
                &format!("No {number}"),
            ));
        }
        let found = recent.find("mail", "no 100", 3);
        assert_eq!(found[0].text, format!("No {}", MAX_BUFFERED_LINES + 4));
        assert_eq!(
            (recent.find("", "", usize::MAX).len(), recent.find("x", "", 9).len()),
            (MAX_BUFFERED_LINES, 0)
        );
    }

    #[tokio::test]
    async fn syslog_server_receives_rfc_5424_messages() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap().to_string();
        let mut connection = SyslogConnection::connect(&address).await.unwrap();
        connection
            .send(&format_syslog(&line("mail", "message refused"), "mail.example.test"))
            .await
            .unwrap();
        let mut buffer = [0; 512];
        let count = server.recv(&mut buffer).await.unwrap();
        let text = String::from_utf8_lossy(&buffer[..count]).into_owned();
        assert_eq!(
            text,
            "<20>1 2026-12-23T04:26:40Z mail.example.test posthouse - mail - message refused"
        );
    }
}
