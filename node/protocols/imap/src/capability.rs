//! The capability table. The greeting, CAPABILITY, ENABLE and the guide are all derived from it.

/// The connection states in which a capability is advertised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    Always,
    /// Only before login on a connection without TLS.
    Plaintext,
    BeforeLogin,
    AfterLogin,
}

/// An entry of the capability table.
#[derive(Clone, Copy, Debug)]
pub struct CapabilitySpec {
    /// The name as it is sent to the client.
    pub name: &'static str,
    pub availability: Availability,
    /// Whether ENABLE accepts the capability (RFC 5161).
    pub can_enable: bool,
    /// The specification that defines the capability.
    pub rfc: &'static str,
}

const fn row(
    name: &'static str,
    availability: Availability,
    can_enable: bool,
    rfc: &'static str,
) -> CapabilitySpec {
    CapabilitySpec { name, availability, can_enable, rfc }
}

/// All capabilities except `AUTH=` and `APPENDLIMIT=`, which depend on settings.
pub const CAPABILITIES: &[CapabilitySpec] = &[
    row("IMAP4rev2", Availability::Always, true, "RFC 9051"),
    row("IMAP4rev1", Availability::Always, false, "RFC 3501"),
    row("STARTTLS", Availability::Plaintext, false, "RFC 9051 §6.2.1"),
    row("LOGINDISABLED", Availability::Plaintext, false, "RFC 9051 §6.2.3"),
    row("SASL-IR", Availability::BeforeLogin, false, "RFC 4959"),
    row("LITERAL+", Availability::Always, false, "RFC 7888"),
    row("ID", Availability::Always, false, "RFC 2971"),
    row("ENABLE", Availability::Always, false, "RFC 5161"),
    row("IDLE", Availability::AfterLogin, false, "RFC 2177"),
    row("NAMESPACE", Availability::AfterLogin, false, "RFC 2342"),
    row("UIDPLUS", Availability::AfterLogin, false, "RFC 4315"),
    row("MOVE", Availability::AfterLogin, false, "RFC 6851"),
    row("UNSELECT", Availability::AfterLogin, false, "RFC 3691"),
    row("CHILDREN", Availability::AfterLogin, false, "RFC 3348"),
    row("SPECIAL-USE", Availability::AfterLogin, false, "RFC 6154"),
    row("CREATE-SPECIAL-USE", Availability::AfterLogin, false, "RFC 6154"),
    row("LIST-EXTENDED", Availability::AfterLogin, false, "RFC 5258"),
    row("LIST-STATUS", Availability::AfterLogin, false, "RFC 5819"),
    row("STATUS=SIZE", Availability::AfterLogin, false, "RFC 8438"),
    row("ESEARCH", Availability::AfterLogin, false, "RFC 4731"),
    row("SEARCHRES", Availability::AfterLogin, false, "RFC 5182"),
    row("CONDSTORE", Availability::AfterLogin, true, "RFC 7162"),
    row("QRESYNC", Availability::AfterLogin, true, "RFC 7162"),
    row("BINARY", Availability::AfterLogin, false, "RFC 3516"),
    row("UTF8=ACCEPT", Availability::AfterLogin, true, "RFC 6855"),
    row("COMPRESS=DEFLATE", Availability::AfterLogin, false, "RFC 4978"),
    row("QUOTA", Availability::AfterLogin, false, "RFC 9208"),
    row("QUOTA=RES-STORAGE", Availability::AfterLogin, false, "RFC 9208"),
    row("QUOTA=RES-MESSAGE", Availability::AfterLogin, false, "RFC 9208"),
    row("SORT", Availability::AfterLogin, false, "RFC 5256"),
    row("SORT=DISPLAY", Availability::AfterLogin, false, "RFC 5957"),
    row("ESORT", Availability::AfterLogin, false, "RFC 5267"),
    row("THREAD=ORDEREDSUBJECT", Availability::AfterLogin, false, "RFC 5256"),
    row("THREAD=REFERENCES", Availability::AfterLogin, false, "RFC 5256"),
    row("ACL", Availability::AfterLogin, false, "RFC 4314"),
    row("RIGHTS=texk", Availability::AfterLogin, false, "RFC 4314"),
];

/// The connection state that determines which capabilities are advertised.
#[derive(Clone, Debug, Default)]
pub struct Capabilities {
    /// Whether the connection uses TLS.
    pub tls: bool,
    pub authenticated: bool,
    /// The SASL mechanisms that are currently offered.
    pub mechanisms: Vec<&'static str>,
    /// The maximum message size in bytes.
    pub append_limit: u64,
}

impl Capabilities {
    /// Returns the advertised capabilities, separated by spaces.
    pub fn text(&self) -> String {
        let advertised = CAPABILITIES.iter().filter(|spec| match spec.availability {
            Availability::Always => true,
            Availability::Plaintext => !self.tls && !self.authenticated,
            Availability::BeforeLogin => !self.authenticated,
            Availability::AfterLogin => self.authenticated,
        });
        let mut names: Vec<String> = advertised.map(|spec| spec.name.to_owned()).collect();
        if self.authenticated {
            names.push(format!("APPENDLIMIT={}", self.append_limit));
        } else {
            names.extend(self.mechanisms.iter().map(|name| format!("AUTH={name}")));
        }
        names.join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_is_disabled_before_tls_and_auth_is_hidden_after_login() {
        for (tls, authenticated, has, has_not) in [
            (false, false, vec!["STARTTLS", "LOGINDISABLED", "AUTH=GSSAPI"], vec!["IDLE"]),
            (true, false, vec!["SASL-IR", "AUTH=GSSAPI"], vec!["STARTTLS", "LOGINDISABLED"]),
            (
                true,
                true,
                vec!["IDLE", "SORT", "ACL", "APPENDLIMIT=9"],
                vec!["AUTH=GSSAPI", "STARTTLS"],
            ),
            (false, true, vec!["IDLE"], vec!["AUTH=GSSAPI", "STARTTLS", "LOGINDISABLED"]),
        ] {
            let mechanisms = vec!["GSSAPI"];
            let text = Capabilities { tls, authenticated, mechanisms, append_limit: 9 }.text();
            let names: Vec<&str> = text.split(' ').collect();
            assert!(has.iter().all(|name| names.contains(name)), "{tls} {authenticated} {text}");
            assert!(
                !has_not.iter().any(|name| names.contains(name)),
                "{tls} {authenticated} {text}"
            );
        }
    }
}
