//! Settings and sources.
//!
//! [`SETTINGS`] is the one table of settings: API, command line, pages and docs are derived from it.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::{DomainId, SourceId};

/// A change of one setting by name; the value is JSON of the type that the table names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingChange {
    /// Name, such as `smtp.max_message_bytes`.
    pub name: String,
    /// JSON text; `None` goes back to the default.
    pub value: Option<String>,
}

/// What kind of directory a source is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceKind {
    /// Active Directory (Microsoft or Samba).
    ActiveDirectory,
    /// Open Directory of macOS Server. Level 4.
    OpenDirectory,
    /// Any other LDAP directory. Level 4.
    Ldap,
}

/// How a connection to a source is protected. Never in clear.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceTls {
    /// LDAPS.
    Ldaps,
    /// StartTLS on the LDAP port.
    StartTls,
}

/// How an external directory is reached and mapped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceSpec {
    /// Its id.
    pub id: SourceId,
    /// Name for administrators.
    pub name: String,
    /// Its kind.
    pub kind: SourceKind,
    /// Mail domain that it is mapped into.
    pub domain: DomainId,
    /// Name of the directory's domain, such as `ad.example.test`; its realm is this in upper case.
    pub directory_domain: String,
    /// Controllers as `host` or `host:port`; empty: found by SRV records of `directory_domain`.
    pub controllers: Vec<String>,
    /// Protection.
    pub tls: SourceTls,
    /// Certificate authorities (PEM) that controllers' certificates must come from; empty: the system's.
    pub ca: String,
    /// Account to bind with: DN, `user@domain` or `DOMAIN\user`.
    pub bind_name: String,
    /// Its password, encrypted by `auth`'s vault.
    pub bind_secret: Vec<u8>,
    /// Where to search; empty: the directory's default naming context.
    pub base: String,
    /// LDAP filter that mapped users must match besides being users; empty: all.
    pub user_filter: String,
    /// Accounts that may disappear in one sync before the administrator is asked, in percent (at least 5 accounts).
    pub removal_threshold_percent: u8,
    /// Whether it is read at all.
    pub enabled: bool,
    /// Progress: opaque watermark of the last complete reading.
    pub watermark: Option<Vec<u8>>,
    /// Last problem in words; empty when all is well.
    pub problem: String,
}

impl SourceSpec {
    /// [`SourceSpec::removal_threshold_percent`] where nobody chose another.
    pub const REMOVAL_THRESHOLD: u8 = 10;
    /// Context under which `auth`'s vault seals [`SourceSpec::bind_secret`].
    pub const SECRET_CONTEXT: &'static str = "source.bind_secret";

    /// Whether a host that DNS names as controller may be one: it lies in the directory's domain. Whoever forges DNS could
    /// otherwise name a host of his own, for which any public authority has given him a certificate.
    pub fn is_controller_name(&self, host: &str) -> bool {
        let plain = |name: &str| name.trim_end_matches('.').to_ascii_lowercase();
        let (host, domain) = (plain(host), plain(&self.directory_domain));
        !domain.is_empty()
            && host.strip_suffix(&domain).is_some_and(|rest| rest.len() > 1 && rest.ends_with('.'))
    }
}

/// The type and the bounds of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub enum SettingType {
    /// true or false.
    Bool,
    /// Whole number from `min` to `max`.
    Integer {
        /// Smallest value.
        min: u64,
        /// Largest value.
        max: u64,
    },
    /// Text of at most so many bytes.
    Text {
        /// Longest value in bytes.
        max: usize,
    },
    /// Text: host names with commas between them; see [`hosts`].
    Hosts {
        /// Longest value in bytes.
        max: usize,
    },
    /// Text: addresses of ours with the domain that each belongs to; see [`domain_addresses`].
    DomainAddresses {
        /// Longest value in bytes.
        max: usize,
    },
    /// Text: one of these.
    Choice {
        /// All of them.
        of: &'static [&'static str],
    },
    /// Text: networks such as `192.0.2.0/24`, single addresses and groups such as `@office`, with commas between them; see [`networks`].
    Networks {
        /// Longest value in bytes.
        max: usize,
    },
}

/// Reads a list of host names with commas between them, in lower case. The error names what is none.
pub fn hosts(list: &str) -> Result<Vec<String>, String> {
    let parts = list.split(',').map(str::trim).filter(|part| !part.is_empty());
    parts
        .map(|part| {
            crate::name::domain(part)
                .ok_or_else(|| format!("{part:?} is no host name such as mail.example.com"))
        })
        .collect()
}

/// Reads a list of networks and addresses with commas between them. The error names what is none.
pub fn networks(list: &str) -> Result<Vec<IpNet>, String> {
    let parts = list.split(',').map(str::trim).filter(|part| !part.is_empty());
    parts
        .map(|part| {
            let address = || part.parse::<IpAddr>().map(IpNet::from);
            let network = part.parse::<IpNet>().or_else(|_| address());
            network.map_err(|_| format!("{part:?} is no network such as 192.0.2.0/24"))
        })
        .collect()
}

/// Reads a list such as `192.0.2.7=branch.example, 2001:db8::7=branch.example`. The error names what is not like that.
pub fn domain_addresses(list: &str) -> Result<Vec<(IpAddr, String)>, String> {
    let parts = list.split(',').map(str::trim).filter(|part| !part.is_empty());
    let read = |part: &str| {
        let (address, domain) = part.split_once('=')?;
        let address = address.trim().parse::<IpAddr>().ok()?;
        Some((address.to_canonical(), crate::name::domain(domain.trim())?))
    };
    parts
        .map(|part| read(part).ok_or_else(|| format!("{part:?} is not like 192.0.2.7=example.com")))
        .collect()
}

/// One setting.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct SettingSpec {
    /// Name.
    pub name: &'static str,
    /// Type and bounds.
    pub kind: SettingType,
    /// Default, as JSON.
    pub default: &'static str,
    /// What it does, with its unit.
    pub description: &'static str,
    /// Agreed level from which on it may be set: programs of lower levels do not know it.
    #[serde(skip)]
    pub level: u32,
}

macro_rules! settings {
    ($($(#[doc = $doc:literal])* $ident:ident = $name:literal, $kind:expr, $default:literal $(, since $level:literal)?;)*) => {
        /// All settings. A new one, or one that takes more than before, needs `since` with a new [`posthouse_cluster::LEVEL`]
        /// once a program without it was released.
        pub const SETTINGS: &[SettingSpec] = &[$(SettingSpec {
            name: $name, kind: $kind, default: $default, description: concat!($($doc),*), level: since(&[$($level)?]),
        }),*];
        /// Names of settings, for code that reads them: `settings.integer(key::SMTP_MAX_MESSAGE)`.
        pub mod key {
            $($(#[doc = $doc])* pub const $ident: &str = $name;)*
        }
    };
}

const fn since(level: &[u32]) -> u32 {
    match level {
        [level, ..] => *level,
        [] => 1,
    }
}

/// The row of the table for a setting.
pub fn spec(name: &str) -> Option<&'static SettingSpec> {
    SETTINGS.iter().find(|spec| spec.name == name)
}

/// Agreed level from which on a setting may have this value.
pub(crate) fn level_of(change: &SettingChange) -> u32 {
    let Some(spec) = spec(&change.name) else { return 1 };
    let names = change.value.as_ref().is_some_and(|value| value.contains('@'));
    match spec.kind {
        // older programs know no groups of networks
        SettingType::Networks { .. } if names => spec.level.max(9),
        _ => spec.level,
    }
}

/// All settings as a table in Markdown, for the guide.
pub fn settings_markdown() -> String {
    let mut out =
        String::from("| setting | what it is | values | default |\n| --- | --- | --- | --- |\n");
    for spec in SETTINGS {
        let values = match spec.kind {
            SettingType::Bool => "true or false".to_owned(),
            SettingType::Integer { min, max } => format!("{min} to {max}"),
            SettingType::Text { max } => format!("text, {max} bytes"),
            SettingType::Choice { of } => choices(of, "`"),
            SettingType::Hosts { max } => format!("host names, {max} bytes"),
            SettingType::DomainAddresses { max } => format!("`address=domain`, {max} bytes"),
            SettingType::Networks { max } => format!("networks, {max} bytes"),
        };
        let (name, what, default) = (spec.name, spec.description.trim(), spec.default);
        out += &format!("| `{name}` | {what} | {values} | {default} |\n");
    }
    out
}

/// What a [`SettingType::Choice`] takes, in words.
fn choices(of: &[&str], quote: &str) -> String {
    let named = |value: &&str| match value.is_empty() {
        true => "nothing".to_owned(),
        false => format!("{quote}{value}{quote}"),
    };
    let all: Vec<String> = of.iter().map(named).collect();
    all.join(", ")
}

impl SettingSpec {
    /// Checks a value against type and bounds and returns it in normal form. The error says what is wrong.
    pub fn check(&self, value: &str) -> Result<String, String> {
        let wrong = |wants: String| format!("{} wants {wants}", self.name);
        match self.kind {
            SettingType::Bool => serde_json::from_str::<bool>(value)
                .map(|value| value.to_string())
                .map_err(|_| wrong("true or false".into())),
            SettingType::Integer { min, max } => serde_json::from_str::<u64>(value)
                .ok()
                .filter(|value| (min..=max).contains(value))
                .map(|value| value.to_string())
                .ok_or_else(|| wrong(format!("a whole number from {min} to {max}"))),
            SettingType::Choice { of } => serde_json::from_str::<String>(value)
                .ok()
                .filter(|text| of.contains(&text.as_str()))
                .map(|text| serde_json::Value::String(text).to_string())
                .ok_or_else(|| wrong(format!("one of these: {}", choices(of, "\"")))),
            SettingType::Text { max }
            | SettingType::Hosts { max }
            | SettingType::DomainAddresses { max }
            | SettingType::Networks { max } => {
                let text = serde_json::from_str::<String>(value)
                    .ok()
                    .filter(|text| text.len() <= max)
                    .ok_or_else(|| wrong(format!("a text of at most {max} bytes, in quotes")))?;
                match self.kind {
                    SettingType::Hosts { .. } => {
                        hosts(&text).map_err(|what| wrong(format!("host names; {what}")))?;
                    }
                    SettingType::DomainAddresses { .. } => {
                        let read = domain_addresses(&text);
                        read.map_err(|what| wrong(format!("addresses with domains; {what}")))?;
                    }
                    SettingType::Networks { .. } => {
                        let read = crate::network_names(&text);
                        read.map_err(|what| wrong(format!("networks; {what}")))?;
                    }
                    _ => {}
                }
                Ok(serde_json::Value::String(text).to_string())
            }
        }
    }
}

/// What can become of mail with an attachment of some kind.
const FILES: &[&str] = &["refuse", "junk", "mark"];

const fn integer(min: u64, max: u64) -> SettingType {
    SettingType::Integer { min, max }
}

settings! {
    /// Largest message that SMTP and IMAP accept, in bytes.
    SMTP_MAX_MESSAGE = "smtp.max_message_bytes", integer(64 * 1024, 256 << 20), "52428800";
    /// Most recipients of one message.
    SMTP_MAX_RECIPIENTS = "smtp.max_recipients", integer(1, 10_000), "500";
    /// Most Received fields before a message counts as looping.
    SMTP_MAX_HOPS = "smtp.max_hops", integer(5, 200), "100";
    /// Networks of filter services, gateways and backup servers that pass mail on to this one, with commas between them: unknown recipients
    /// that they ask for are refused one by one, and never count against their address.
    SMTP_TRUSTED_NETWORKS = "smtp.trusted_networks", SettingType::Networks { max: 4096 }, "\"\"", since 7;
    /// What is done with mail that is not from the domain it shows, if that domain wants it refused or set aside (DMARC): `domain` does what
    /// it wants, `junk` sets it aside at most, `nothing` only counts it.
    FILTER_POLICY = "filter.policy", SettingType::Choice { of: &["domain", "junk", "nothing"] }, "\"domain\"", since 9;
    /// From so many points on, mail from outside goes into the folder for spam; 0 is never.
    FILTER_JUNK = "filter.junk_points", integer(0, 100), "6", since 9;
    /// From so many points on, mail from outside is refused; 0 is never.
    FILTER_REFUSE = "filter.refuse_points", integer(0, 100), "0", since 9;
    /// DNS lists of addresses that send spam, with commas between them, such as `zen.spamhaus.org`. Whoever names one here agrees to its terms;
    /// where it gives out keys, the key is a part of the name. Empty: none is asked.
    FILTER_ADDRESS_LISTS = "filter.address_lists", SettingType::Hosts { max: 4096 }, "\"\"", since 9;
    /// DNS lists of domains that links in spam lead to, as `filter.address_lists`.
    FILTER_LINK_LISTS = "filter.link_lists", SettingType::Hosts { max: 4096 }, "\"\"", since 9;
    /// Addresses that nobody uses, with commas between them: whoever writes to one of them is a spammer, and other mail is compared with it.
    FILTER_TRAPS = "filter.traps", SettingType::Text { max: 4096 }, "\"\"", since 9;
    /// A filter of your own that mail from outside is rated by as well: `rspamd://host:11333` or `spamd://host:783`. Empty: none.
    FILTER_RATER = "filter.rater", SettingType::Text { max: 512 }, "\"\"", since 9;
    /// Virus scanners, with commas between them: `clamd://host:3310`, `icap://host:1344/service`, `milter://host:7357`. The first that answers
    /// decides. Empty: none.
    FILTER_SCANNERS = "filter.scanners", SettingType::Text { max: 2048 }, "\"\"", since 9;
    /// Minutes that mail waits for a virus scanner that does not answer. After them it is delivered and marked as not scanned; 0: it waits until
    /// one answers.
    FILTER_SCANNER_PATIENCE = "filter.scanner_patience_minutes", integer(0, 10_080), "30", since 9;
    /// What is done with mail that has a program or a script attached, within archives too.
    FILES_PROGRAMS = "attachments.programs", SettingType::Choice { of: FILES }, "\"refuse\"", since 9;
    /// What is done with Office files that have macros.
    FILES_MACROS = "attachments.macros", SettingType::Choice { of: FILES }, "\"junk\"", since 9;
    /// What is done with archives and documents that need a password.
    FILES_ENCRYPTED = "attachments.encrypted", SettingType::Choice { of: FILES }, "\"junk\"", since 9;
    /// What is done with attachments that cannot be looked into: damaged, of an unknown packing, or beyond a limit.
    FILES_UNCHECKED = "attachments.unchecked", SettingType::Choice { of: FILES }, "\"junk\"", since 9;
    /// What is done with attached web pages, which often ask for passwords.
    FILES_PAGES = "attachments.pages", SettingType::Choice { of: FILES }, "\"junk\"", since 9;
    /// Whether the mail of your own users is refused, too, if it has a program or a script attached.
    FILES_SENT = "attachments.check_sent", SettingType::Bool, "true", since 9;
    /// Addresses and domains with commas between them: what they have proven to have sent may have any attachment, and so may what goes to these
    /// addresses of yours, groups among them.
    FILES_EXEMPT = "attachments.exempt", SettingType::Text { max: 4096 }, "\"\"", since 9;
    /// Networks of devices and programs that may send mail to outside without signing on, with commas between them: scanners, telephone systems.
    SMTP_SENDING_NETWORKS = "smtp.sending_networks", SettingType::Networks { max: 4096 }, "\"\"", since 9;
    /// Most recipients outside that a user may write to within an hour; 0 is unlimited. A stolen account sends no more than that.
    OUTSIDE_HOURLY = "smtp.outside_recipients_hourly", integer(0, 1_000_000), "500", since 9;
    /// Most recipients outside that a user may write to within a day; 0 is unlimited.
    OUTSIDE_DAILY = "smtp.outside_recipients_daily", integer(0, 10_000_000), "2000", since 9;
    /// What others are told about encrypted connections to your servers (MTA-STS): `testing` lets them report what goes wrong, `enforce` makes them
    /// wait rather than send in clear, `none` tells them nothing.
    MTA_STS = "smtp.mta_sts", SettingType::Choice { of: &["none", "testing", "enforce"] }, "\"testing\"", since 9;
    /// Send the logs to a syslog server, as `host` or `host:port` (UDP, RFC 5424), or `tcp://host:port`. Empty: none.
    SYSLOG = "log.syslog", SettingType::Text { max: 512 }, "\"\"", since 9;
    /// Sign in an address after which anything may stand: with `+`, `anna+shop` reaches `anna`, unless somebody has exactly this address. The
    /// same goes for groups, aliases and rooms.
    SUBADDRESS_SIGN = "smtp.subaddress_sign", SettingType::Choice { of: &["+", "-", "=", "_", ""] }, "\"+\"", since 7;
    /// Most connections of one address to one service at a time, and of one user; who has signed on does not count for the address.
    SESSIONS_PER_ADDRESS = "sessions.per_address", integer(1, 100_000), "200";
    /// Most connections to one service at a time.
    SESSIONS_TOTAL = "sessions.total", integer(10, 1_000_000), "10000";
    /// Seconds that a signed-on client may be silent.
    SESSION_IDLE = "sessions.idle_seconds", integer(60, 86_400), "1800";
    /// Failed sign-ons of one account within the window before it is locked out.
    LOCKOUT_ACCOUNT = "auth.lockout.account_failures", integer(3, 1_000), "10";
    /// Failed sign-ons from one address within the window before it is locked out.
    LOCKOUT_ADDRESS = "auth.lockout.address_failures", integer(3, 100_000), "50";
    /// Length of the lock-out and of the window, in seconds.
    LOCKOUT_SECONDS = "auth.lockout.seconds", integer(10, 86_400), "300";
    /// Fewest characters of a new password of a local user.
    PASSWORD_MIN_LENGTH = "auth.password.min_length", integer(10, 128), "10", since 5;
    /// Kinds of characters that a new local password has at least, of small letters, capitals, digits and others.
    PASSWORD_CLASSES = "auth.password.classes", integer(1, 4), "1", since 5;
    /// Last passwords of a local user that are not taken again, the present one included; 0 is none.
    PASSWORD_HISTORY = "auth.password.history", integer(0, 24), "0", since 5;
    /// Days after which a local user must change the password; 0 is never.
    PASSWORD_MAX_AGE = "auth.password.max_age_days", integer(0, 3_650), "0", since 5;
    /// Verify passwords of mapped users by Kerberos, proven against the keytab, instead of an LDAP bind.
    PASSWORD_BY_KERBEROS = "auth.password_by_kerberos", SettingType::Bool, "false", since 2;
    /// Offer SCRAM-SHA-256: `auto` where everybody's password is known here and works by it, `always`, or `never`. Clients that see it
    /// try no other mechanism when it fails.
    SCRAM = "auth.scram", SettingType::Text { max: 8 }, "\"auto\"", since 5;
    /// Let clients see SCRAM-SHA-256-PLUS, which binds a sign-on to its TLS connection, beside SCRAM-SHA-256. mutt and neomutt choose it
    /// then, cannot do it, and fail. Clients that are told to use it can always do so.
    SCRAM_PLUS = "auth.scram_plus", SettingType::Bool, "false", since 7;
    /// Ask clients of mail and address book for a certificate, with which they can sign on (EXTERNAL).
    CLIENT_CERTIFICATES = "auth.certificates.ask", SettingType::Bool, "false", since 5;
    /// Authorities, in PEM, whose certificates are believed when they name a user (UPN or address); empty: only certificates that are
    /// registered for a user.
    CLIENT_AUTHORITIES = "auth.certificates.authorities", SettingType::Text { max: 65536 }, "\"\"", since 5;
    /// Addresses of the nodes that belong to a domain, as `192.0.2.7=branch.example` with commas between them: whoever connects there signs
    /// on with the bare name of a user of that domain.
    DOMAIN_ADDRESSES = "auth.domain_addresses", SettingType::DomainAddresses { max: 4096 }, "\"\"", since 6;
    /// Take Kerberos tickets that are encrypted with RC4. Weak: only for a directory that cannot do better yet.
    KERBEROS_RC4 = "auth.kerberos.rc4", SettingType::Bool, "false";
    /// Take Kerberos tickets under TLS only. Otherwise who can change what is sent on an unprotected connection can use a session that was
    /// begun on it with a ticket.
    KERBEROS_TLS = "auth.kerberos.require_tls", SettingType::Bool, "false", since 6;
    /// Networks whose clients may sign on by NTLM, with commas between them; empty: nobody.
    NTLM_NETWORKS = "auth.ntlm.networks", SettingType::Networks { max: 4096 }, "\"\"", since 5;
    /// Refuse NTLM of clients that are not bound to their TLS connection (channel binding, also called extended protection).
    NTLM_REQUIRE_BINDING = "auth.ntlm.require_channel_binding", SettingType::Bool, "true", since 5;
    /// Keep an encrypted NT hash of local passwords that are set or proven from now on, so that local users can sign on by NTLM.
    NTLM_LOCAL_HASHES = "auth.ntlm.local_hashes", SettingType::Bool, "false", since 5;
    /// How far the time in an NTLM response may be off, in seconds.
    NTLM_MAX_SKEW = "auth.ntlm.max_skew_seconds", integer(30, 604_800), "1800", since 5;
    /// Further names by which clients reach the nodes, such as one that leads to all of them; they stand in the certificates that nodes
    /// make themselves.
    TLS_NAMES = "tls.names", SettingType::Hosts { max: 4096 }, "\"\"", since 5;
    /// Order the certificate for clients from an authority by ACME (RFC 8555), and renew it. `true` says that you agree to the terms of
    /// service of that authority. It asks port 443 of the nodes for each name.
    ACME = "tls.acme.agreed", SettingType::Bool, "false", since 7;
    /// Directory URL of that authority; the default is Let's Encrypt.
    ACME_DIRECTORY = "tls.acme.directory", SettingType::Text { max: 512 }, "\"https://acme-v02.api.letsencrypt.org/directory\"", since 7;
    /// Names to order a certificate for; empty: `tls.names` and the hosts of all nodes, without those that no public authority certifies.
    ACME_NAMES = "tls.acme.names", SettingType::Hosts { max: 4096 }, "\"\"", since 7;
    /// Address that the authority may write to; empty: none.
    ACME_CONTACT = "tls.acme.contact", SettingType::Text { max: 254 }, "\"\"", since 7;
    /// Authorities, in PEM, that the directory URL's own certificate may come from; empty: those that the system trusts.
    ACME_AUTHORITIES = "tls.acme.authorities", SettingType::Text { max: 65536 }, "\"\"", since 7;
    /// Let computers outside the office get tickets over HTTPS (MS-KKDCP, path /KdcProxy).
    KDC_PROXY = "http.kdc_proxy", SettingType::Bool, "false", since 5;
    /// Networks whose clients are never locked out by address, with commas between them: proxies, web mail of others.
    LOCKOUT_EXEMPT = "auth.lockout.exempt_networks", SettingType::Networks { max: 4096 }, "\"\"", since 5;
    /// Wrong passwords of one account that are passed on to its directory within the window; keep it below the directory's own limit.
    UPSTREAM_FAILURES = "auth.upstream.failures", integer(1, 20), "3", since 5;
    /// Length of that window in seconds; a wrong password is not passed on again within it.
    UPSTREAM_SECONDS = "auth.upstream.seconds", integer(60, 86_400), "1800", since 5;
    /// Hours that the last right password of a mapped user counts while its directory does not answer; 0 is never.
    CACHED_PASSWORDS_HOURS = "auth.cached_passwords_hours", integer(0, 8_760), "72", since 5;
    /// Whoever has a second factor needs application passwords (or tickets) outside of the web pages.
    TOTP_APP_PASSWORDS_ONLY = "auth.totp.app_passwords_only", SettingType::Bool, "true", since 5;
    /// Seconds after which a web sign-on ends.
    WEB_SESSION = "http.session_seconds", integer(300, 2_592_000), "43200";
    /// Seconds without a key or a click after which a web sign-on ends; 0 is never.
    WEB_IDLE = "http.idle_seconds", integer(0, 2_592_000), "0", since 11;
    /// A web sign-on holds only in the network where it was made (IPv4 /24, IPv6 /56). Phones change theirs often.
    WEB_SAME_NETWORK = "http.same_network", SettingType::Bool, "false", since 11;
    /// Pictures that mail names at other servers are fetched by the nodes, for whoever asks to see them. Otherwise they are never shown.
    WEB_REMOTE_PICTURES = "http.remote_pictures", SettingType::Bool, "true", since 11;
    /// Most entries that one address book search returns.
    LDAP_SIZE_LIMIT = "ldap.size_limit", integer(10, 1_000_000), "5000";
    /// Longest time of one address book search, in seconds.
    LDAP_TIME_LIMIT = "ldap.time_limit_seconds", integer(1, 3_600), "30";
    /// Seconds within which the address book searches and entries of a user are counted on a node.
    LDAP_USER_WINDOW = "ldap.user_window_seconds", integer(1, 86_400), "3600", since 5;
    /// Most address book searches of one user within the window; 0 is unlimited.
    LDAP_USER_SEARCHES = "ldap.user_searches", integer(0, 1_000_000_000), "20000", since 5;
    /// Most address book entries that are sent to one user within the window; 0 is unlimited.
    LDAP_USER_ENTRIES = "ldap.user_entries", integer(0, 1_000_000_000), "100000", since 5;
    /// Show everybody only people, groups and rooms of the own domain in the address book: for companies that share a server.
    LDAP_OWN_DOMAIN_ONLY = "ldap.own_domain_only", SettingType::Bool, "false", since 7;
    /// Language that the address book sorts by, such as `de` or `de-u-co-phonebk`; empty: the order that most languages share.
    LDAP_SORT_LANGUAGE = "ldap.sort_language", SettingType::Text { max: 35 }, "\"\"", since 5;
    /// Days after which the password of a machine account in a directory is changed; 0: never.
    MACHINE_PASSWORD_DAYS = "directory.machine_password_days", integer(0, 3_650), "30", since 5;
    /// Hours that tickets with the former key of a machine account are taken after a change.
    MACHINE_OVERLAP_HOURS = "directory.machine_key_overlap_hours", integer(1, 720), "24", since 5;
    /// Seconds between readings of a source.
    SOURCE_INTERVAL = "sources.interval_seconds", integer(5, 86_400), "30";
    /// Hours after which the sender is told that a message is late.
    QUEUE_DELAY_HOURS = "queue.delay_report_hours", integer(1, 240), "4";
    /// Hours after which a message is given up.
    QUEUE_GIVE_UP_HOURS = "queue.give_up_hours", integer(1, 720), "120";
    /// Mailbox quota in bytes of everybody who has none of his own; 0 is unlimited. Users who are made get it as their own.
    QUOTA_BYTES = "mailbox.quota_bytes", integer(0, 1 << 50), "0";
    /// Seconds that a node may be out of reach before its part is given to another one.
    CLUSTER_REPLACE_AFTER = "cluster.replace_after_seconds", integer(30, 604_800), "600", since 2;
    /// Replicas that new stores get.
    CLUSTER_REPLICAS = "cluster.replicas", integer(1, 5), "3", since 2;
    /// Most bytes per second to fill new replicas: what a node sends of databases and fetches of messages; 0 is unlimited.
    CLUSTER_RESEED_RATE = "cluster.reseed_bytes_per_second", integer(0, 10 << 30), "67108864", since 2;
    /// Most bytes per second that moves of mailboxes copy on a node; 0 is unlimited.
    CLUSTER_MOVE_RATE = "cluster.move_bytes_per_second", integer(0, 10 << 30), "67108864", since 2;
    /// Mailboxes that a store moves at the same time.
    CLUSTER_MOVES = "cluster.moves_at_once", integer(1, 64), "2", since 2;
    /// Minutes that an invitation works.
    CLUSTER_INVITE_MINUTES = "cluster.invite_minutes", integer(1, 10_080), "60", since 2;
    /// Whether a node that joins with a code waits until an administrator lets it in.
    CLUSTER_CONFIRM_JOINS = "cluster.confirm_joins", SettingType::Bool, "false", since 6;
    /// Port to send to at next hops. 25 but for tests.
    SMTP_REMOTE_PORT = "smtp.remote_port", integer(1, 65_535), "25";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_has_the_table_of_settings_as_it_is() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guide/settings.md");
        let page = std::fs::read_to_string(path).unwrap();
        let start = page.find("| setting |").unwrap();
        let end = page[start..].find("\n\n").map_or(page.len(), |end| start + end + 1);
        if std::env::var_os("UPDATE_GUIDE").is_some() {
            let new = format!("{}{}{}", &page[..start], settings_markdown(), &page[end..]);
            return std::fs::write(path, new).unwrap();
        }
        assert_eq!(page[start..end], settings_markdown(), "UPDATE_GUIDE=1 writes it anew");
    }

    #[test]
    fn a_list_of_networks_is_checked_when_it_is_set() {
        let spec = spec(key::NTLM_NETWORKS).unwrap();
        for (value, good) in [
            (r#""""#, true),
            (r#""10.0.0.0/8""#, true),
            (r#""10.0.0.0/8, 192.0.2.7 ,2001:db8::/32""#, true),
            (r#""10.0.0.0/33""#, false),
            (r#""10.0.0""#, false),
            (r#""everybody""#, false),
            (r#""@office, 192.0.2.7""#, true),
            (r#""@two words""#, false),
            ("true", false),
        ] {
            assert_eq!(spec.check(value).is_ok(), good, "{value}");
        }
        assert_eq!(networks("10.1.2.3/8,::1").unwrap().len(), 2);
        assert_eq!(
            hosts(" Mail.Example.com,mx.example.com, ").unwrap(),
            ["mail.example.com", "mx.example.com"]
        );
        assert!(hosts("mail.example.com, two words").is_err());
    }

    #[test]
    fn an_address_belongs_to_one_domain_by_its_name() {
        let spec = spec(key::DOMAIN_ADDRESSES).unwrap();
        for (value, good) in [
            ("", true),
            ("192.0.2.7=Branch.test, 2001:db8::7 = branch.test,", true),
            ("192.0.2.7", false),
            ("branch.test=192.0.2.7", false),
            ("192.0.2.0/24=branch.test", false),
            ("192.0.2.7=two words", false),
        ] {
            let json = serde_json::Value::String(value.to_owned()).to_string();
            assert_eq!(spec.check(&json).is_ok(), good, "{value}");
        }
        let address = IpAddr::from([192, 0, 2, 7]);
        let read = domain_addresses("::ffff:192.0.2.7=Branch.test").unwrap();
        assert_eq!(read, [(address, "branch.test".to_owned())]);
    }

    #[test]
    fn controllers_that_dns_names_lie_in_the_domain_of_the_directory() {
        let spec = |domain: &str| SourceSpec {
            id: SourceId(crate::fresh_id()),
            name: String::new(),
            kind: SourceKind::ActiveDirectory,
            domain: crate::DomainId(crate::fresh_id()),
            directory_domain: domain.to_owned(),
            controllers: Vec::new(),
            tls: SourceTls::Ldaps,
            ca: String::new(),
            bind_name: String::new(),
            bind_secret: Vec::new(),
            base: String::new(),
            user_filter: String::new(),
            removal_threshold_percent: 10,
            enabled: true,
            watermark: None,
            problem: String::new(),
        };
        for (host, inside) in [
            ("dc1.ad.example.test", true),
            ("DC1.AD.Example.Test.", true),
            ("dc1.site.ad.example.test", true),
            ("ad.example.test", false),
            (".ad.example.test", false),
            ("evil-ad.example.test", false),
            ("dc1.ad.example.test.evil.example", false),
            ("evil.example", false),
            ("", false),
            (".", false),
        ] {
            assert_eq!(spec("ad.example.test").is_controller_name(host), inside, "{host}");
        }
        assert!(!spec("").is_controller_name("dc1.example.test"));
    }
}
