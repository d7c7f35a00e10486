//! The table of authentication mechanisms and the services that offer them. Protocols, tests and
//! documentation are derived from it.

/// A service to which clients authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Service {
    /// IMAP.
    Imap,
    /// SMTP submission.
    Submission,
    /// The LDAP address book.
    Ldap,
    /// The web UI and the API.
    Http,
    /// POP3.
    Pop3,
    /// CalDAV and CardDAV.
    Dav,
    /// JMAP clients. The web UI counts as [`Service::Http`] even when it uses JMAP.
    Jmap,
    /// Exchange ActiveSync.
    ActiveSync,
    /// Exchange Web Services.
    Ews,
    /// NNTP, which supports only passwords.
    Nntp,
}

impl Service {
    /// Returns the name used in the documentation.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Imap => "IMAP",
            Self::Submission => "SMTP submission",
            Self::Ldap => "LDAP",
            Self::Http => "HTTP",
            Self::Pop3 => "POP3",
            Self::Dav => "CalDAV",
            Self::Jmap => "JMAP",
            Self::ActiveSync => "ActiveSync",
            Self::Ews => "EWS",
            Self::Nntp => "NNTP",
        }
    }

    /// All services.
    pub const ALL: &[Self] = &[
        Self::Imap,
        Self::Pop3,
        Self::Submission,
        Self::Ldap,
        Self::Http,
        Self::Dav,
        Self::Jmap,
        Self::ActiveSync,
        Self::Ews,
        Self::Nntp,
    ];

    /// Returns the keyword used in access rules and in the service lists of app passwords.
    pub const fn keyword(self) -> &'static str {
        match self {
            Self::Imap => "imap",
            Self::Submission => "smtp",
            Self::Ldap => "ldap",
            Self::Http => "http",
            Self::Pop3 => "pop3",
            Self::Dav => "dav",
            Self::Jmap => "jmap",
            Self::ActiveSync => "activesync",
            Self::Ews => "ews",
            Self::Nntp => "nntp",
        }
    }

    /// Returns whether this is IMAP, POP3 or SMTP submission.
    pub(crate) const fn is_mail_protocol(self) -> bool {
        matches!(self, Self::Imap | Self::Pop3 | Self::Submission)
    }

    /// Returns the service with this keyword.
    pub fn from_keyword(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|service| service.keyword() == word)
    }

    /// Returns the service part of the Kerberos principal, such as `imap` in `imap/host@REALM`.
    pub const fn kerberos_name(self) -> &'static str {
        match self {
            Self::Imap => "imap",
            Self::Submission => "smtp",
            Self::Ldap => "ldap",
            Self::Http | Self::Dav | Self::Jmap | Self::ActiveSync | Self::Ews => "HTTP",
            Self::Pop3 => "pop",
            Self::Nntp => "nntp",
        }
    }
}

impl Service {
    /// Returns the Kerberos service names for which clients of this service request tickets. For
    /// submission, Outlook requests `SMTPSVC` instead of `smtp`. Names are compared
    /// case-insensitively, as in Active Directory.
    pub const fn accepted_names(self) -> &'static [&'static str] {
        match self {
            Self::Imap => &["imap"],
            Self::Submission => &["smtp", "SMTPSVC"],
            Self::Ldap => &["ldap"],
            Self::Http | Self::Dav | Self::Jmap | Self::ActiveSync | Self::Ews => &["HTTP"],
            Self::Pop3 => &["pop"],
            Self::Nntp => &["nntp"],
        }
    }
}

/// The Kerberos service name of ManageSieve (RFC 5804 §2.1). In all other respects, a ManageSieve
/// login counts as [`Service::Imap`].
pub(crate) const SIEVE_SERVICE_NAME: &str = "sieve";

/// An authentication mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum Mechanism {
    /// SASL PLAIN (RFC 4616).
    Plain,
    /// SASL LOGIN (draft-murchison-sasl-login).
    Login,
    /// Kerberos through SASL GSSAPI (RFC 4752).
    Gssapi,
    /// SPNEGO (MS-SPNG) within SASL, which carries Kerberos or NTLM.
    GssSpnego,
    /// HTTP Negotiate (RFC 4559), which carries Kerberos or NTLM.
    Negotiate,
    /// A password supplied by the protocol itself: LDAP simple bind, IMAP LOGIN or an HTTP form.
    Password,
    /// NTLM (MS-NLMP). Only NTLMv2 is supported.
    Ntlm,
    /// SCRAM-SHA-256 (RFC 7677).
    ScramSha256,
    /// SCRAM-SHA-256 with channel binding (RFC 7677).
    ScramSha256Plus,
    /// SASL EXTERNAL with a TLS client certificate (RFC 4422 appendix A).
    External,
    /// An OAuth access token through SASL OAUTHBEARER (RFC 7628).
    OauthBearer,
    /// HTTP Basic (RFC 7617), which authenticates a single request.
    Basic,
    /// An OAuth access token through SASL XOAUTH2, the predecessor of OAUTHBEARER.
    XOauth2,
    /// A web sign-in at the identity provider (OpenID Connect).
    OpenId,
    /// A web sign-in with a passkey (WebAuthn).
    Passkey,
}

impl Mechanism {
    /// Returns whether the mechanism proves only knowledge of the account's password.
    pub(crate) const fn is_password_based(self) -> bool {
        match self {
            Self::Plain
            | Self::Login
            | Self::Basic
            | Self::Password
            | Self::Ntlm
            | Self::ScramSha256
            | Self::ScramSha256Plus => true,
            Self::Gssapi
            | Self::GssSpnego
            | Self::Negotiate
            | Self::External
            | Self::OauthBearer
            | Self::XOauth2
            | Self::OpenId
            | Self::Passkey => false,
        }
    }

    /// Returns the name in [`MECHANISMS`], or a description of a mechanism that no protocol
    /// advertises.
    pub fn name(self) -> &'static str {
        match (MECHANISMS.iter().find(|spec| spec.mechanism == self), self) {
            (Some(spec), _) => spec.name,
            (None, Self::OpenId) => "OpenID Connect",
            (None, Self::Passkey) => "passkey",
            (None, _) => "password",
        }
    }
}

/// One row of [`MECHANISMS`].
#[derive(Clone, Copy, Debug)]
pub struct MechanismSpec {
    pub mechanism: Mechanism,
    /// The registered SASL mechanism name or HTTP scheme name.
    pub name: &'static str,
    /// The services that offer the mechanism.
    pub services: &'static [Service],
    /// Whether the mechanism requires a keytab.
    pub needs_keytab: bool,
}

const SASL: &[Service] = &[Service::Imap, Service::Pop3, Service::Submission, Service::Ldap];
const HTTP: &[Service] =
    &[Service::Http, Service::Dav, Service::Jmap, Service::ActiveSync, Service::Ews];

/// All mechanisms, strongest first.
pub const MECHANISMS: &[MechanismSpec] = &[
    MechanismSpec {
        mechanism: Mechanism::External,
        name: "EXTERNAL",
        services: SASL,
        needs_keytab: false,
    },
    MechanismSpec {
        mechanism: Mechanism::Gssapi,
        name: "GSSAPI",
        services: SASL,
        needs_keytab: true,
    },
    MechanismSpec {
        mechanism: Mechanism::GssSpnego,
        name: "GSS-SPNEGO",
        services: SASL,
        needs_keytab: true,
    },
    MechanismSpec {
        mechanism: Mechanism::Negotiate,
        name: "Negotiate",
        services: HTTP,
        needs_keytab: true,
    },
    MechanismSpec {
        mechanism: Mechanism::ScramSha256Plus,
        name: "SCRAM-SHA-256-PLUS",
        services: SASL,
        needs_keytab: false,
    },
    MechanismSpec {
        mechanism: Mechanism::ScramSha256,
        name: "SCRAM-SHA-256",
        services: SASL,
        needs_keytab: false,
    },
    MechanismSpec {
        mechanism: Mechanism::OauthBearer,
        name: "OAUTHBEARER",
        services: &[Service::Imap, Service::Pop3, Service::Submission],
        needs_keytab: false,
    },
    MechanismSpec {
        mechanism: Mechanism::XOauth2,
        name: "XOAUTH2",
        services: &[Service::Imap, Service::Pop3, Service::Submission],
        needs_keytab: false,
    },
    MechanismSpec {
        mechanism: Mechanism::Plain,
        name: "PLAIN",
        services: SASL,
        needs_keytab: false,
    },
    MechanismSpec {
        mechanism: Mechanism::Login,
        name: "LOGIN",
        services: &[Service::Imap, Service::Pop3, Service::Submission],
        needs_keytab: false,
    },
    MechanismSpec {
        mechanism: Mechanism::Basic,
        name: "Basic",
        services: HTTP,
        needs_keytab: false,
    },
    // NTLM comes last because it is the weakest. It is disabled unless a setting lists the client's
    // network.
    MechanismSpec {
        mechanism: Mechanism::Ntlm,
        name: "NTLM",
        services: &[
            Service::Imap,
            Service::Pop3,
            Service::Submission,
            Service::Http,
            Service::Dav,
            Service::Jmap,
            Service::ActiveSync,
            Service::Ews,
        ],
        needs_keytab: false,
    },
];

/// Returns the mechanism table as Markdown for the documentation.
pub fn mechanisms_markdown() -> String {
    let mut out = String::from("| Mechanism | Offered by | Keytab |\n| --- | --- | --- |\n");
    for spec in MECHANISMS {
        let services: Vec<_> = spec.services.iter().map(|service| service.title()).collect();
        let keytab = match spec.mechanism {
            // These mechanisms can carry NTLM instead of Kerberos.
            Mechanism::GssSpnego | Mechanism::Negotiate => "required, except for NTLM",
            _ if spec.needs_keytab => "required",
            _ => "",
        };
        out += &format!("| {} | {} | {keytab} |\n", spec.name, services.join(", "));
    }
    out
}

/// The services whose authentication carries an authorization identity, with which one user asks to
/// act as another.
pub(crate) const PROXY_SERVICES: &[Service] =
    &[Service::Imap, Service::Pop3, Service::Submission, Service::Ldap];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guide_contains_mechanism_table() {
        let table = mechanisms_markdown();
        println!("{table}");
        let guide = include_str!("../../docs/reference/kerberos.md");
        assert!(guide.contains(&table), "put this into docs/reference/kerberos.md:\n{table}");
    }

    #[test]
    fn names_are_unique() {
        for (at, spec) in MECHANISMS.iter().enumerate() {
            assert!(MECHANISMS[..at].iter().all(|other| other.name != spec.name));
        }
    }
}
