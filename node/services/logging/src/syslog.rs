//! Forwards log lines to a syslog server (RFC 5424), over UDP or TCP.

use std::time::Duration;

use posthouse_api_types::LogLine;
use tokio::{
    io::AsyncWriteExt,
    net::{TcpStream, UdpSocket},
};
use tokio_util::sync::CancellationToken;

use super::buffer::LOG_BUFFER;

/// The interval at which the syslog server setting is checked for changes.
const SYSLOG_CONFIG_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The facility "mail system" (RFC 5424 §6.2.1), shifted to its position in the priority value.
const MAIL_FACILITY: u8 = 2 * 8;

/// Formats a log line as a syslog message (RFC 5424).
fn format_syslog(line: &LogLine, host: &str) -> String {
    let severity = match line.level.as_str() {
        "error" => 3,
        "warn" => 4,
        "info" => 6,
        _ => 7,
    };
    let at = posthouse_api_types::format_utc(line.at);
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
pub async fn forward_to_syslog(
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
    use super::{super::buffer::tests::line, *};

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
