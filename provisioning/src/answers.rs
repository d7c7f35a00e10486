//! The input that setup requires, and its validation.

mod configuration;

use std::path::PathBuf;

use posthouse_cluster::join::InviteCode;
use posthouse_config::MAX_FILE_BYTES;
use posthouse_directory::name;
use posthouse_filter::spamhaus;
use posthouse_smtp_proto::Address;
use serde::{Deserialize, Serialize};

pub use self::configuration::{ConfigurationAnswers, ConfigurationCheck, IncludedFiles};
use crate::Password;

/// All input to setup. Every front end fills in this structure.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answers {
    /// The host name by which clients reach this node, such as `mail.example.test`.
    pub host: String,
    /// The code from `posthouse cluster invite`. If set, this node joins that cluster, which
    /// supplies the domain, the administrator and all later fields.
    #[serde(default)]
    pub join: Option<Password>,
    /// The addresses (`host:port`) at which other nodes reach this one. They are used only with
    /// `join`, and are detected automatically if empty.
    #[serde(default)]
    pub links: Vec<String>,
    /// The primary mail domain, such as `example.test`.
    #[serde(default)]
    pub domain: String,
    /// The node's site. If empty, see [`Answers::site`].
    #[serde(default)]
    pub site: String,
    /// For a node that joins at a branch: whether the branch must work without its WAN link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub independent: Option<bool>,
    /// Whether the spam filter uses the Spamhaus block lists, which accepts their terms of use.
    /// Without a choice, the task stays on the go-live checklist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block_lists: Option<bool>,
    /// The key for the Spamhaus Data Query Service. Without it, the public mirrors are used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spamhaus_key: Option<Password>,
    /// An address at another provider that receives the alerts, or empty for none.
    #[serde(default)]
    pub alert_address: String,
    /// The first administrator, who is an ordinary user with full rights.
    #[serde(default)]
    pub administrator: UserAnswers,
    /// The external directory from which accounts are mapped.
    #[serde(default)]
    pub directory: Option<DirectoryAnswers>,
    /// The users to create.
    #[serde(default)]
    pub users: Vec<UserAnswers>,
    /// The groups to create.
    #[serde(default)]
    pub groups: Vec<GroupAnswers>,
    /// The aliases to create.
    #[serde(default)]
    pub aliases: Vec<AliasAnswers>,
    /// The configuration file to apply afterwards (answers file only).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration: Option<ConfigurationAnswers>,
}

/// A local user.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserAnswers {
    /// The login name, without the domain.
    pub name: String,
    /// The display name. If empty, the login name is used.
    #[serde(default)]
    pub display_name: String,
    /// The password. If omitted, one is generated and shown once.
    #[serde(default)]
    pub password: Option<Password>,
    /// The business telephone number.
    #[serde(default)]
    pub phone: String,
}

/// A group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupAnswers {
    pub name: String,
    /// The local part of the group's address. If omitted, the group receives no mail.
    #[serde(default)]
    pub address: Option<String>,
    /// The login names of the members.
    #[serde(default)]
    pub members: Vec<String>,
}

/// An alias.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AliasAnswers {
    /// The local part, which can contain the wildcards `*` and `?`.
    pub name: String,
    /// The addresses to which the alias expands.
    pub targets: Vec<String>,
}

/// The protection of the connection to the directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DirectoryTls {
    /// LDAPS, except that a join uses Kerberos sealing if a controller has no certificate and the
    /// answers name none to trust.
    #[default]
    Auto,
    /// LDAPS, port 636.
    Ldaps,
    /// StartTLS, port 389.
    StartTls,
    /// Kerberos sealing, port 389.
    Kerberos,
}

impl From<DirectoryTls> for posthouse_directory::SourceTls {
    fn from(tls: DirectoryTls) -> Self {
        match tls {
            DirectoryTls::Auto | DirectoryTls::Ldaps => Self::Ldaps,
            DirectoryTls::StartTls => Self::StartTls,
            DirectoryTls::Kerberos => Self::Kerberos,
        }
    }
}

/// The type of an external directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DirectoryKind {
    /// Active Directory (Microsoft or Samba).
    #[default]
    ActiveDirectory,
    /// Open Directory of macOS Server.
    OpenDirectory,
    /// Any other LDAP directory.
    Ldap,
}

/// An external directory from which accounts are mapped.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DirectoryAnswers {
    #[serde(default)]
    pub kind: DirectoryKind,
    /// The DNS name of the directory's domain, such as `ad.example.test`.
    pub domain: String,
    /// The domain controllers, as `host` or `host:port`. If empty, they are discovered through DNS.
    #[serde(default)]
    pub controllers: Vec<String>,
    #[serde(default)]
    pub tls: DirectoryTls,
    /// The trusted CA certificates in PEM format. Empty selects the system's trust store.
    #[serde(default)]
    pub ca: String,
    /// A file from which `ca` is read (answers file only).
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// The bind account for reading the directory. It must be omitted when joining an Active
    /// Directory.
    #[serde(default)]
    pub bind_name: String,
    #[serde(default)]
    pub bind_password: Password,
    /// If set, the cluster joins the directory. In Active Directory it gets a machine account,
    /// which it also uses for reading. Open Directory issues keys for the cluster's services and is
    /// read with the bind account.
    #[serde(default)]
    pub join: Option<DirectoryJoinAnswers>,
    /// The search base. Empty searches the whole directory.
    #[serde(default)]
    pub base: String,
    /// An additional LDAP filter that users must match to be mapped. Empty matches all users.
    #[serde(default)]
    pub user_filter: String,
    /// A keytab for Kerberos authentication (answers file only).
    #[serde(default)]
    pub keytab_file: Option<PathBuf>,
}

impl DirectoryAnswers {
    /// Returns whether the cluster joins with its own machine account, which only Active Directory
    /// provides.
    pub fn creates_machine_account(&self) -> bool {
        self.kind == DirectoryKind::ActiveDirectory && self.join.is_some()
    }

    /// Returns the credentials for creating this node's service keys, if the cluster joins without
    /// a machine account.
    pub fn key_administrator(&self) -> Option<&DirectoryJoinAnswers> {
        self.join.as_ref().filter(|_| !self.creates_machine_account())
    }
}

/// The credentials and options for joining a directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DirectoryJoinAnswers {
    /// A user who may create the machine account: `Administrator`, `user@domain` or `DOMAIN\user`.
    pub user: String,
    /// The user's password, which is used once and is not stored.
    #[serde(default)]
    pub password: Password,
    /// A file whose first line is `password` (answers file only).
    #[serde(default)]
    pub password_file: Option<PathBuf>,
    /// The name of the machine account. The default is `POSTHOUSE`.
    #[serde(default)]
    pub computer: String,
    /// The container, such as `OU=Servers`. Empty selects the domain's default container.
    #[serde(default)]
    pub ou: String,
    /// The host names that clients use in addition to this node's.
    #[serde(default)]
    pub names: Vec<String>,
    /// Whether an existing account with that name may be taken over.
    #[serde(default)]
    pub replace: bool,
    /// The SHA-256 fingerprint of the controller's certificate, if no trusted CA issued it.
    #[serde(default)]
    pub trust: String,
}

/// A validation error in one answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct InvalidAnswer {
    /// The path of the answer, such as `administrator.password`.
    pub field: String,
    /// A description of the error and of the expected value.
    pub message: String,
}

/// The reason why an answers file cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum AnswersError {
    /// The file is not valid TOML, or has an unknown or missing key. The text names the line and
    /// the key.
    #[error("the answers file cannot be read: {0}")]
    Syntax(String),
    /// A file to which the answers refer cannot be read.
    #[error("{0} cannot be read: {1}")]
    File(PathBuf, std::io::Error),
    /// The included configuration cannot be read, has errors or lacks secrets.
    #[error("the configuration cannot be used:\n{0}")]
    Configuration(String),
}

/// Returns the line of a syntax error, and names the characters in it that an editor does not show.
pub fn error_location(text: &str, error: &toml::de::Error) -> String {
    let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let index = before.matches('\n').count();
    let remark = match text.lines().nth(index).unwrap_or_default() {
        line if line.contains('\r') => ", which has a carriage return without a line feed",
        line if line.contains('\u{a0}') => ", which has a no-break space",
        _ => "",
    };
    format!("line {}{remark}", index + 1)
}

/// Removes the offending value from a parser message, because it may be a password. Key names are
/// kept.
fn redact_value(message: &str) -> String {
    match message.rsplit_once(", expected ") {
        Some((what, wanted)) if !what.starts_with("unknown field") => format!("expected {wanted}"),
        _ => message.to_owned(),
    }
}

/// Returns whether an alert can be sent to `address` without this server's mailboxes.
fn is_external(address: &str, domain: &str) -> bool {
    address.is_ascii()
        && Address::parse_without_literal(address).is_some()
        && address.rsplit_once('@').is_some_and(|(_, host)| !host.eq_ignore_ascii_case(domain))
}

impl Answers {
    /// The maximum size of an answers file, in bytes.
    pub const MAX_FILE_SIZE: usize = 1 << 20;

    /// Parses an answers file, and reads the CA and password files to which it refers.
    pub fn from_toml(text: &str) -> Result<Self, AnswersError> {
        // The appliance passes the configuration on as a quoted text in the answers.
        let included = if text.contains("[configuration]") { 2 * MAX_FILE_BYTES } else { 0 };
        let limit = Self::MAX_FILE_SIZE + included;
        if text.len() > limit {
            let message = format!("the file is larger than {} MiB", limit >> 20);
            return Err(AnswersError::Syntax(message));
        }
        // The error must not quote the line: it may hold a password.
        let mut answers: Self = toml::from_str(text).map_err(|error| {
            let (location, message) = (error_location(text, &error), error.message());
            AnswersError::Syntax(format!("{location}: {}", redact_value(message)))
        })?;
        if let Some(directory) = &mut answers.directory
            && let Some(path) = &directory.ca_file
        {
            directory.ca =
                posthouse_text::read_file(path).map_err(|e| AnswersError::File(path.clone(), e))?;
        }
        if let Some(join) = answers.directory.as_mut().and_then(|d| d.join.as_mut())
            && let Some(path) = &join.password_file
        {
            let text = posthouse_text::read_secret(path)
                .map_err(|e| AnswersError::File(path.clone(), e))?;
            join.password = Password::new(text.as_str());
        }
        Ok(answers.normalised())
    }

    /// Converts names to the form in which they are stored. Invalid ones stay invalid, for
    /// [`Self::problems`] to report.
    pub(crate) fn normalised(mut self) -> Self {
        for text in [&mut self.host, &mut self.domain, &mut self.alert_address] {
            *text = name::with_a_labels(text.trim());
        }
        let users = std::iter::once(&mut self.administrator).chain(&mut self.users);
        let members = self.groups.iter_mut().flat_map(|group| &mut group.members);
        for text in users.map(|user| &mut user.name).chain(members) {
            *text = name::fold(text.trim());
        }
        self
    }

    /// Returns the names of the users and groups, by which a guessed charset can be checked.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let users = std::iter::once(&self.administrator).chain(&self.users);
        let users = users.flat_map(|user| [&user.name, &user.display_name]);
        users.chain(self.groups.iter().map(|group| &group.name)).map(String::as_str)
    }

    /// Returns the site of a new domain's first node, which defaults to `main`.
    pub fn site(&self) -> &str {
        let site = self.site.trim();
        if site.is_empty() { "main" } else { site }
    }

    /// Returns the Spamhaus key as it was entered, or an empty string.
    pub(crate) fn dqs_key(&self) -> &str {
        self.spamhaus_key.as_ref().map_or("", |key| key.expose().trim())
    }

    /// Returns all validation errors. If there are none, the answers can be applied or used to
    /// join.
    pub fn problems(&self) -> Vec<InvalidAnswer> {
        let mut problems = match &self.join {
            None => self.domain_problems(),
            Some(code) => self.join_problems(code.expose()),
        };
        let named = self.site.is_empty() || !self.site.trim().is_empty();
        if !named || self.site.chars().any(char::is_control) || self.site.len() > MAX_SITE_LEN {
            let message = "the site name must be printable text of at most 64 bytes".to_owned();
            problems.push(InvalidAnswer { field: "site".to_owned(), message });
        }
        if self.independent.is_some() && (self.join.is_none() || self.site.is_empty()) {
            let message = "this applies only to a node that joins and names its site".to_owned();
            problems.push(InvalidAnswer { field: "independent".to_owned(), message });
        }
        problems
    }

    fn join_problems(&self, code: &str) -> Vec<InvalidAnswer> {
        let mut problems = Vec::new();
        let mut check = |field: &str, ok: bool, message: &str| {
            if !ok {
                problems
                    .push(InvalidAnswer { field: field.to_owned(), message: message.to_owned() });
            }
        };
        if let Err(problem) = parse_invite_code(code) {
            check("join", false, &problem);
        }
        check("host", is_valid_host(&self.host), INVALID_HOST_MESSAGE);
        for (position, link) in self.links.iter().enumerate() {
            let field = format!("links[{position}]");
            check(
                &field,
                is_valid_link(link),
                "a host and port are required, such as 10.1.0.2:4041",
            );
        }
        let from_cluster = "omit this when joining: it comes from the cluster";
        check("domain", self.domain.is_empty(), from_cluster);
        check("administrator", self.administrator.name.is_empty(), from_cluster);
        check("directory", self.directory.is_none(), from_cluster);
        check("block_lists", self.block_lists != Some(true), from_cluster);
        check("spamhaus_key", self.dqs_key().is_empty(), from_cluster);
        check("alert_address", self.alert_address.is_empty(), from_cluster);
        check("users", self.users.is_empty(), from_cluster);
        check("groups", self.groups.is_empty(), from_cluster);
        check("aliases", self.aliases.is_empty(), from_cluster);
        check("configuration", self.configuration.is_none(), from_cluster);
        problems
    }

    fn domain_problems(&self) -> Vec<InvalidAnswer> {
        let mut problems = Vec::new();
        let mut check = |field: &str, ok: bool, message: &str| {
            if !ok {
                problems
                    .push(InvalidAnswer { field: field.to_owned(), message: message.to_owned() });
            }
        };
        check("host", is_valid_host(&self.host), INVALID_HOST_MESSAGE);
        check(
            "domain",
            is_valid_host(&self.domain),
            "a mail domain is required, such as example.test",
        );
        check("links", self.links.is_empty(), "links apply only when joining a cluster");
        check(
            "alert_address",
            self.alert_address.is_empty() || is_external(&self.alert_address, &self.domain),
            "enter an address outside the mail domain, such as admin@example.net",
        );
        if let Err(problem) = spamhaus::zones(self.dqs_key()) {
            check("spamhaus_key", false, &problem.to_string());
        }
        check(
            "block_lists",
            self.dqs_key().is_empty() || self.block_lists == Some(true),
            "a Spamhaus key requires block_lists = true, which accepts the terms of use",
        );
        check_user("administrator", &self.administrator, &self.domain, &mut check);
        for (position, user) in self.users.iter().enumerate() {
            check_user(&format!("users[{position}]"), user, &self.domain, &mut check);
        }
        for (position, group) in self.groups.iter().enumerate() {
            check(
                &format!("groups[{position}].name"),
                name::group_name(&group.name).is_some(),
                "a name without @, ~, backslashes and double quotes is required",
            );
        }
        if let Some(directory) = &self.directory {
            let field = |name: &str| format!("directory.{name}");
            check(
                &field("domain"),
                is_valid_host(&directory.domain),
                "a domain name is required, such as ad.example.test",
            );
            check(
                &field("tls"),
                directory.tls != DirectoryTls::Kerberos
                    || directory.kind == DirectoryKind::ActiveDirectory,
                "Kerberos sealing needs Active Directory",
            );
            let needed = "this is required to read the directory";
            let [name, password] = [directory.bind_name.trim(), directory.bind_password.expose()];
            if directory.creates_machine_account() {
                let own = "omit this when joining: the cluster reads the directory with its \
                     machine account";
                check(&field("bind_name"), name.is_empty() && password.is_empty(), own);
            } else {
                check(&field("bind_name"), !name.is_empty(), needed);
                check(&field("bind_password"), !password.is_empty(), needed);
            }
            if let Some(join) = &directory.join {
                let needed = "this is required to join the Active Directory domain";
                check(&field("join.user"), !join.user.trim().is_empty(), needed);
                check(&field("join.password"), !join.password.expose().is_empty(), needed);
                let hosts = join.names.iter().all(|name| is_valid_host(name));
                check(&field("join.names"), hosts, INVALID_HOST_MESSAGE);
            }
        }
        problems
    }
}

/// The maximum length of a site name, in bytes.
const MAX_SITE_LEN: usize = 64;
const INVALID_HOST_MESSAGE: &str =
    "a fully qualified host name is required, such as mail.example.test";
const INVALID_NAME_MESSAGE: &str =
    "only the letters a to z, digits, hyphens, underscores and dots between them are allowed";

fn check_user(
    field: &str,
    user: &UserAnswers,
    domain: &str,
    check: &mut impl FnMut(&str, bool, &str),
) {
    check(&format!("{field}.name"), is_valid_name(&user.name), INVALID_NAME_MESSAGE);
    if let Some(problem) =
        user.password.as_ref().and_then(|one| one.problem_for(&user.name, domain))
    {
        check(&format!("{field}.password"), false, problem);
    }
}

/// Returns whether `name` is a valid name for a local user, in its stored form.
fn is_valid_name(name: &str) -> bool {
    name::local(name).is_some_and(|stored| stored == name)
}

/// Returns whether `name` is a host or domain name with at least two A-labels (RFC 1123 §2.1).
pub(crate) fn is_valid_host(name: &str) -> bool {
    name::qualified_domain(name).is_some_and(|stored| stored.eq_ignore_ascii_case(name))
}

/// Returns whether `text` has the form `host:port`. The host is a name, an IPv4 address, or an IPv6
/// address in brackets.
fn is_valid_link(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).map_or_else(
        || host.parse::<std::net::Ipv4Addr>().is_ok(),
        |host| host.parse::<std::net::Ipv6Addr>().is_ok(),
    );
    port.parse::<u16>().is_ok_and(|port| port > 0) && (address || is_valid_host(host))
}

/// Returns a well-formed invite code that no cluster has issued.
#[cfg(test)]
pub(crate) fn example_code() -> String {
    let addresses = vec!["192.0.2.1:4041".to_owned()];
    posthouse_cluster::join::InviteCode::new(addresses, &[7; 32], [8; 16], [9; 16]).to_string()
}

/// Parses an invite code without contacting the cluster, and returns the addresses in it.
pub fn parse_invite_code(code: &str) -> Result<Vec<String>, String> {
    code.parse::<InviteCode>().map(|code| code.addresses).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
