//! The capability table. The greeting, CAPABILITY, ENABLE and the guide are all derived from it.

/// The connection states in which a capability is advertised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    Always,
    /// Only before login on a connection without TLS.
    Clear,
    Before,
    After,
}

/// An entry of the capability table.
#[derive(Clone, Copy, Debug)]
pub struct CapabilitySpec {
    /// The name as it is sent to the client.
    pub name: &'static str,
    pub when: When,
    /// Whether ENABLE accepts the capability (RFC 5161).
    pub can_enable: bool,
    /// The specification that defines the capability.
    pub rfc: &'static str,
}

const fn row(
    name: &'static str,
    when: When,
    can_enable: bool,
    rfc: &'static str,
) -> CapabilitySpec {
    CapabilitySpec { name, when, can_enable, rfc }
}

/// All capabilities except `AUTH=` and `APPENDLIMIT=`, which depend on settings.
pub const CAPABILITIES: &[CapabilitySpec] = &[
    row("IMAP4rev2", When::Always, true, "RFC 9051"),
    row("IMAP4rev1", When::Always, false, "RFC 3501"),
    row("STARTTLS", When::Clear, false, "RFC 9051 §6.2.1"),
    row("LOGINDISABLED", When::Clear, false, "RFC 9051 §6.2.3"),
    row("SASL-IR", When::Before, false, "RFC 4959"),
    row("LITERAL+", When::Always, false, "RFC 7888"),
    row("ID", When::Always, false, "RFC 2971"),
    row("ENABLE", When::Always, false, "RFC 5161"),
    row("IDLE", When::After, false, "RFC 2177"),
    row("NAMESPACE", When::After, false, "RFC 2342"),
    row("UIDPLUS", When::After, false, "RFC 4315"),
    row("MOVE", When::After, false, "RFC 6851"),
    row("UNSELECT", When::After, false, "RFC 3691"),
    row("CHILDREN", When::After, false, "RFC 3348"),
    row("SPECIAL-USE", When::After, false, "RFC 6154"),
    row("CREATE-SPECIAL-USE", When::After, false, "RFC 6154"),
    row("LIST-EXTENDED", When::After, false, "RFC 5258"),
    row("LIST-STATUS", When::After, false, "RFC 5819"),
    row("STATUS=SIZE", When::After, false, "RFC 8438"),
    row("ESEARCH", When::After, false, "RFC 4731"),
    row("SEARCHRES", When::After, false, "RFC 5182"),
    row("CONDSTORE", When::After, true, "RFC 7162"),
    row("QRESYNC", When::After, true, "RFC 7162"),
    row("BINARY", When::After, false, "RFC 3516"),
    row("UTF8=ACCEPT", When::After, true, "RFC 6855"),
    row("COMPRESS=DEFLATE", When::After, false, "RFC 4978"),
    row("QUOTA", When::After, false, "RFC 9208"),
    row("QUOTA=RES-STORAGE", When::After, false, "RFC 9208"),
    row("QUOTA=RES-MESSAGE", When::After, false, "RFC 9208"),
    row("SORT", When::After, false, "RFC 5256"),
    row("SORT=DISPLAY", When::After, false, "RFC 5957"),
    row("ESORT", When::After, false, "RFC 5267"),
    row("THREAD=ORDEREDSUBJECT", When::After, false, "RFC 5256"),
    row("THREAD=REFERENCES", When::After, false, "RFC 5256"),
    row("ACL", When::After, false, "RFC 4314"),
    row("RIGHTS=texk", When::After, false, "RFC 4314"),
];

/// Capabilities that are advertised only when all nodes support shared folders.
const SHARING: [&str; 2] = ["ACL", "RIGHTS=texk"];

/// Capabilities that are advertised only when all nodes support sorting.
const SORTING: [&str; 5] =
    ["SORT", "SORT=DISPLAY", "ESORT", "THREAD=ORDEREDSUBJECT", "THREAD=REFERENCES"];

/// The connection state that determines which capabilities are advertised.
#[derive(Clone, Debug, Default)]
pub struct Capabilities {
    /// Whether the connection uses TLS.
    pub tls: bool,
    pub signed_on: bool,
    /// The SASL mechanisms that are currently offered.
    pub mechanisms: Vec<&'static str>,
    /// The maximum message size in bytes.
    pub append_limit: u64,
    /// Whether all nodes support sorting.
    pub sorts: bool,
    /// Whether all nodes support shared folders.
    pub shares: bool,
}

impl Capabilities {
    /// Returns the advertised capabilities, separated by spaces.
    pub fn text(&self) -> String {
        let told = CAPABILITIES.iter().filter(|spec| match spec.when {
            When::Always => true,
            When::Clear => !self.tls && !self.signed_on,
            When::Before => !self.signed_on,
            When::After => self.signed_on,
        });
        let told = told.filter(|spec| self.sorts || !SORTING.contains(&spec.name));
        let told = told.filter(|spec| self.shares || !SHARING.contains(&spec.name));
        let mut names: Vec<String> = told.map(|spec| spec.name.to_owned()).collect();
        if self.signed_on {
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
    fn no_password_is_invited_before_tls_and_no_mechanism_after_sign_on() {
        for (tls, signed_on, has, has_not) in [
            (false, false, vec!["STARTTLS", "LOGINDISABLED", "AUTH=GSSAPI"], vec!["IDLE"]),
            (true, false, vec!["SASL-IR", "AUTH=GSSAPI"], vec!["STARTTLS", "LOGINDISABLED"]),
            (
                true,
                true,
                vec!["IDLE", "SORT", "ACL", "APPENDLIMIT=9"],
                vec!["AUTH=GSSAPI", "STARTTLS"],
            ),
            (
                false,
                true,
                vec!["IDLE"],
                vec!["SORT", "ACL", "AUTH=GSSAPI", "STARTTLS", "LOGINDISABLED"],
            ),
        ] {
            let mechanisms = vec!["GSSAPI"];
            let (sorts, shares) = (tls, tls);
            let text =
                Capabilities { tls, signed_on, mechanisms, append_limit: 9, sorts, shares }.text();
            let names: Vec<&str> = text.split(' ').collect();
            assert!(has.iter().all(|name| names.contains(name)), "{tls} {signed_on} {text}");
            assert!(!has_not.iter().any(|name| names.contains(name)), "{tls} {signed_on} {text}");
        }
    }
}
