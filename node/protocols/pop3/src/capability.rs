//! The one table of capabilities: CAPA and the guide are derived from it.

/// In which state of a connection a capability is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// Always.
    Always,
    /// Only without TLS.
    Clear,
    /// Only under TLS.
    Tls,
}

/// One capability.
#[derive(Clone, Copy, Debug)]
pub struct CapabilitySpec {
    /// As it is sent.
    pub line: &'static str,
    /// When.
    pub when: When,
    /// Where it is defined.
    pub rfc: &'static str,
}

const fn row(line: &'static str, when: When, rfc: &'static str) -> CapabilitySpec {
    CapabilitySpec { line, when, rfc }
}

/// All capabilities, besides SASL, whose mechanisms come from settings.
pub const CAPABILITIES: &[CapabilitySpec] = &[
    row("TOP", When::Always, "RFC 2449 §6.1"),
    row("UIDL", When::Always, "RFC 2449 §6.8"),
    row("USER", When::Tls, "RFC 2449 §6.2"),
    row("STLS", When::Clear, "RFC 2595 §4"),
    row("RESP-CODES", When::Always, "RFC 2449 §6.4"),
    row("AUTH-RESP-CODE", When::Always, "RFC 3206 §6"),
    row("PIPELINING", When::Always, "RFC 2449 §6.6"),
    row("EXPIRE NEVER", When::Always, "RFC 2449 §6.7"),
    row("UTF8 USER", When::Always, "RFC 6856 §2"),
    row("IMPLEMENTATION Posthouse", When::Always, "RFC 2449 §6.9"),
];

/// Capabilities in a state of a connection.
#[derive(Clone, Debug, Default)]
pub struct Capabilities {
    /// Under TLS.
    pub tls: bool,
    /// SASL mechanisms on offer.
    pub mechanisms: Vec<&'static str>,
}

impl Capabilities {
    /// Lines of the answer to CAPA. Until sign-on and after it they are the same, but for TLS.
    pub fn lines(&self) -> Vec<String> {
        let told = |when| match when {
            When::Always => true,
            When::Clear => !self.tls,
            When::Tls => self.tls,
        };
        let mut lines: Vec<String> = CAPABILITIES
            .iter()
            .filter(|spec| told(spec.when))
            .map(|spec| spec.line.to_owned())
            .collect();
        if !self.mechanisms.is_empty() {
            lines.push(format!("SASL {}", self.mechanisms.join(" ")));
        }
        lines
    }
}
