//! The capability table. CAPA and the guide are both derived from it.

/// The connection states in which a capability is advertised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    Always,
    Plaintext,
    Tls,
}

/// An entry of the capability table.
#[derive(Clone, Copy, Debug)]
pub struct CapabilitySpec {
    /// The line as it is sent to the client.
    pub line: &'static str,
    pub availability: Availability,
    /// The specification that defines the capability.
    pub rfc: &'static str,
}

const fn row(line: &'static str, availability: Availability, rfc: &'static str) -> CapabilitySpec {
    CapabilitySpec { line, availability, rfc }
}

/// All capabilities except SASL, whose mechanisms depend on settings.
pub const CAPABILITIES: &[CapabilitySpec] = &[
    row("TOP", Availability::Always, "RFC 2449 §6.1"),
    row("UIDL", Availability::Always, "RFC 2449 §6.8"),
    row("USER", Availability::Tls, "RFC 2449 §6.2"),
    row("STLS", Availability::Plaintext, "RFC 2595 §4"),
    row("RESP-CODES", Availability::Always, "RFC 2449 §6.4"),
    row("AUTH-RESP-CODE", Availability::Always, "RFC 3206 §6"),
    row("PIPELINING", Availability::Always, "RFC 2449 §6.6"),
    row("EXPIRE NEVER", Availability::Always, "RFC 2449 §6.7"),
    row("UTF8 USER", Availability::Always, "RFC 6856 §2"),
    row("IMPLEMENTATION Posthouse", Availability::Always, "RFC 2449 §6.9"),
];

/// The connection state that determines which capabilities are advertised.
#[derive(Clone, Debug, Default)]
pub struct Capabilities {
    /// Whether the connection uses TLS.
    pub tls: bool,
    /// The SASL mechanisms that are currently offered.
    pub mechanisms: Vec<&'static str>,
}

impl Capabilities {
    /// Returns the lines of the CAPA response. They depend on TLS, but not on whether the client
    /// has logged in.
    pub fn lines(&self) -> Vec<String> {
        let is_advertised = |availability| match availability {
            Availability::Always => true,
            Availability::Plaintext => !self.tls,
            Availability::Tls => self.tls,
        };
        let mut lines: Vec<String> = CAPABILITIES
            .iter()
            .filter(|spec| is_advertised(spec.availability))
            .map(|spec| spec.line.to_owned())
            .collect();
        if !self.mechanisms.is_empty() {
            lines.push(format!("SASL {}", self.mechanisms.join(" ")));
        }
        lines
    }
}
