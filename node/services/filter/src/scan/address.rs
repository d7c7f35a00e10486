//! The address of a virus scanner or spam filter: `clamd://host:3310`,
//! `clamd:/run/clamav/clamd.ctl` or `icap://host:1344/service`.

use std::fmt;

use posthouse_net::Stream;
use posthouse_net::egress;
use tokio::net::UnixStream;

/// The protocol that a scanner speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScannerProtocol {
    /// The protocol of ClamAV's daemon.
    Clamd,
    /// ICAP (RFC 3507).
    Icap,
    /// The milter protocol, version 6.
    Milter,
    /// The HTTP API of rspamd.
    Rspamd,
    /// The protocol of SpamAssassin's daemon.
    Spamd,
}

impl ScannerProtocol {
    const ALL: &[(&str, Self, u16)] = &[
        ("clamd", Self::Clamd, 3310),
        ("icap", Self::Icap, 1344),
        ("milter", Self::Milter, 7357),
        ("rspamd", Self::Rspamd, 11333),
        ("spamd", Self::Spamd, 783),
    ];
}

/// The address of a virus scanner or spam filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScannerAddress {
    pub protocol: ScannerProtocol,
    /// `host:port`, or the path of a Unix socket.
    pub address: String,
    /// The ICAP service name.
    pub service: String,
    text: String,
}

impl fmt::Display for ScannerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl ScannerAddress {
    /// Parses a comma-separated list of addresses. The error names the invalid entry.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, String> {
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        parts
            .map(|part| {
                Self::parse(part).ok_or_else(|| {
                    format!("{part:?} is not a valid scanner address, such as clamd://host:3310")
                })
            })
            .collect()
    }

    /// Returns the address of a clamd that listens on this Unix socket.
    pub(super) fn clamd_socket(path: &str) -> Self {
        let (address, text) = (path.to_owned(), format!("clamd:{path}"));
        Self { protocol: ScannerProtocol::Clamd, address, service: String::new(), text }
    }

    fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.split_once(':')?;
        let (_, protocol, port) = ScannerProtocol::ALL.iter().find(|(name, ..)| *name == scheme)?;
        let Some(rest) = rest.strip_prefix("//") else {
            let is_path = rest.starts_with('/') && *protocol != ScannerProtocol::Icap;
            let (address, service) = (rest.to_owned(), String::new());
            return is_path.then(|| Self {
                protocol: *protocol,
                address,
                service,
                text: text.to_owned(),
            });
        };
        let (host, service) = rest.split_once('/').unwrap_or((rest, ""));
        let has_port = host.rsplit_once(':').is_some_and(|(before, port)| {
            port.parse::<u16>().is_ok() && (!before.contains(':') || before.ends_with(']'))
        });
        let name = if has_port { host.rsplit_once(':')?.0 } else { host };
        if name.is_empty() || name.contains(|c: char| c.is_whitespace() || c == '@') {
            return None;
        }
        let address = if has_port { host.to_owned() } else { format!("{host}:{port}") };
        Some(Self {
            protocol: *protocol,
            address,
            service: service.to_owned(),
            text: text.to_owned(),
        })
    }

    /// On standby, only clamd is asked. Spam filters learn from a message and count it towards
    /// greylisting and rate limits, which no request can turn off. A milter or an ICAP service can
    /// be any program, including such a filter, and a local one can share its database.
    pub(super) async fn connect(&self) -> Result<Box<dyn Stream>, String> {
        if self.protocol != ScannerProtocol::Clamd {
            egress::check().map_err(|refusal| refusal.to_string())?;
        }
        let explain = |error: std::io::Error| format!("cannot connect: {error}");
        if self.address.starts_with('/') {
            let socket = UnixStream::connect(&self.address).await.map_err(explain)?;
            return Ok(Box::new(socket));
        }
        let socket = egress::read_only(egress::connect(&self.address)).await.map_err(explain)?;
        let _ = socket.set_nodelay(true);
        Ok(Box::new(socket))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_with_default_ports() {
        for (text, want) in [
            ("clamd://scan.test", "scan.test:3310 "),
            ("clamd://[::1]:99", "[::1]:99 "),
            ("clamd:/run/clamd.ctl", "/run/clamd.ctl "),
            ("icap://av.test/avscan", "av.test:1344 avscan"),
            ("rspamd://10.0.0.1:80", "10.0.0.1:80 "),
        ] {
            let scanner = ScannerAddress::parse_list(text).unwrap().remove(0);
            assert_eq!(format!("{} {}", scanner.address, scanner.service), want, "{text}");
        }
        for bad in ["clamd", "http://x.test", "clamd://", "clamd://a b", "icap:/run/x", "milter:x"]
        {
            assert!(ScannerAddress::parse_list(bad).is_err(), "{bad}");
        }
        assert_eq!(ScannerAddress::parse_list(" , ").unwrap(), []);
    }
}
