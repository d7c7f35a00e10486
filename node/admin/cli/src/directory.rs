//! `posthouse directory`: membership in an external directory domain.

mod existing_join;

use std::{io::IsTerminal, path::PathBuf};

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use posthouse_api_types::{
    AdministratorInput, DirectoryLocation, DirectoryProbeView, DomainAdminCommands,
    DomainJoinResult, DomainLeaveInput, DomainMembershipNotes, JoinInput, MembershipView,
    PasswordRotationResult, ServiceKeysInput, ServicePrincipalNamesInput, SourcePreview,
    SourceTlsMode,
};
use posthouse_net::percent;
use serde_json::json;
use uuid::Uuid;

use super::{
    CliSession,
    client::ApiResponse,
    input_file::read_pem,
    output::{TableColumn, sanitized},
    prompt::{PasswordArguments, confirm},
    source_preview::source_preview_lines,
    sources::source_id,
    time::format_utc,
};

const MEMBERSHIPS: &[TableColumn<MembershipView>] = &[
    ("DOMAIN", |member| json!(member.domain)),
    ("ACCOUNT", |member| json!(member.account)),
    ("HOSTS", |member| json!(member.hosts)),
    ("KEY VERSION", |member| json!(member.key_version)),
    ("PASSWORD SET", |member| json!(format_utc(member.password_set))),
    ("MISSING NAMES", |member| json!(member.missing)),
];

#[derive(Debug, Subcommand)]
pub enum DirectoryCommand {
    /// Join an Active Directory domain. Creates the machine account with its service principal
    /// names and keys, verifies them with a test sign-in, and synchronises accounts. The
    /// administrator's password is used once and is not stored. Repeating a join changes nothing.
    #[command(after_help = "\
Examples:
  posthouse directory join --domain ad.example.test --user Administrator
  posthouse directory join --domain ad.example.test --user Administrator --base OU=Staff --dry-run
  posthouse directory join --domain ad.example.test --user joiner --ou OU=Servers --name mail.example.test \\
      --password-file /root/password --trust 5A:1B:…")]
    Join(JoinArguments),
    /// Probe a directory without signing in: domain controllers, clock and certificate.
    #[command(name = "discover")]
    Look(DirectoryConnection),
    /// Pair the contacts, old accounts and new accounts of people who move to another directory,
    /// and link the pairs that are certain. Run it again as more people move.
    #[command(
        after_help = "Example:\n  posthouse directory acquire --from acquired.test --into ad.example.test --dry-run"
    )]
    Acquire(super::account_links::AcquireArguments),
    /// List the machine accounts of this cluster.
    List,
    /// Change the password of the machine account. Tickets for the previous key remain valid for a
    /// grace period.
    #[command(after_help = "\
Examples:
  posthouse directory rotate-key
  posthouse directory rotate-key --now      # after the theft of a node or a backup")]
    RotateKey {
        #[command(flatten)]
        which: MembershipSelector,
        /// Reject tickets for previous keys immediately, for example after a theft: anyone who has
        /// such a key can sign in as any user. Clients obtain new tickets automatically, at the
        /// latest when the user next signs in to the computer.
        #[arg(long)]
        now: bool,
    },
    /// Register the service principal names of all hosts, using an administrator's credentials.
    SetNames {
        #[command(flatten)]
        which: MembershipSelector,
        #[command(flatten)]
        by: AdminCredentials,
        /// An additional host name that clients use. Can be repeated. By default, the names remain
        /// unchanged.
        #[arg(long = "name")]
        names: Vec<String>,
    },
    /// Leave the directory and remove the machine account, keys and directory connection.
    /// Synchronised accounts are disabled but keep their mail, and return if you join again.
    Leave {
        #[command(flatten)]
        which: MembershipSelector,
        /// The user who deletes the machine account, such as Administrator. Without this option,
        /// the account remains in the directory.
        #[arg(long)]
        user: Option<String>,
        #[command(flatten)]
        password: PasswordArguments,
        /// Disable the directory connection instead of removing it, and leave its accounts
        /// unchanged.
        #[arg(long)]
        keep_source: bool,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Create Kerberos service keys. For Open Directory, give an administrator's credentials; hosts
    /// that already have keys in this cluster keep them. For an Active Directory domain that was
    /// not joined, give the credentials of the user account that holds the service principal names,
    /// whose keys are then used.
    #[command(after_help = "\
Examples:
  posthouse directory keys office --user diradmin
  posthouse directory keys ad.example.test --user posthouse    # after `posthouse directory commands`")]
    Keys {
        /// Name of the directory connection.
        source: String,
        #[command(flatten)]
        by: AdminCredentials,
        /// An additional host name that clients use. Can be repeated.
        #[arg(long = "name")]
        names: Vec<String>,
        /// Replace existing keys, including those of a previous server. Tickets for the old keys
        /// are then rejected.
        #[arg(long)]
        replace: bool,
    },
    /// Print the commands that a domain administrator must run if this cluster may not create its
    /// own account.
    Commands {
        /// DNS name of the Active Directory domain.
        #[arg(long)]
        domain: String,
        /// Name of the account.
        #[arg(long, default_value = "POSTHOUSE")]
        computer: String,
        /// An additional host name that clients use. Can be repeated.
        #[arg(long = "name")]
        names: Vec<String>,
    },
}

/// How to connect to a directory.
#[derive(Debug, Args)]
pub struct DirectoryConnection {
    /// DNS name of the Active Directory domain, such as ad.example.test.
    #[arg(long)]
    domain: String,
    /// A domain controller, as host or host:port. Can be repeated. By default, domain controllers
    /// are discovered through DNS.
    #[arg(long = "controller")]
    controllers: Vec<String>,
    /// Use LDAPS. By default, a connected domain keeps its protection. A new one uses LDAPS, or
    /// Kerberos sealing if a domain controller has no certificate.
    #[arg(long, group = "protection")]
    ldaps: bool,
    /// Use StartTLS on port 389.
    #[arg(long, group = "protection")]
    start_tls: bool,
    /// Use Kerberos sealing on port 389, which needs no certificate.
    #[arg(long, group = "protection")]
    kerberos: bool,
    /// File with trusted CA certificates (PEM). Defaults to those of the connected domain, or else
    /// to the system trust store.
    #[arg(long, conflicts_with = "kerberos")]
    ca_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct JoinArguments {
    #[command(flatten)]
    place: DirectoryConnection,
    #[command(flatten)]
    by: AdminCredentials,
    /// SHA-256 fingerprint of the certificate to trust, if no known CA issued it. By default, the
    /// fingerprint is shown for confirmation.
    #[arg(long, conflicts_with = "kerberos")]
    trust: Option<String>,
    /// Name of the machine account.
    #[arg(long, default_value = "POSTHOUSE")]
    computer: String,
    /// Where to create the account, such as OU=Servers. Defaults to the domain's default container.
    #[arg(long, default_value = "")]
    ou: String,
    /// An additional host name that clients use. Can be repeated.
    #[arg(long = "name")]
    names: Vec<String>,
    /// Take over an existing account of that name and reset its password.
    #[arg(long)]
    replace: bool,
    /// Synchronise only this subtree, such as OU=Staff.
    #[arg(long)]
    base: Option<String>,
    /// Synchronise only the users who match this LDAP filter, such as (mail=*).
    #[arg(long)]
    user_filter: Option<String>,
    /// Check the join and show which accounts it would synchronise. Nothing is changed.
    #[arg(long)]
    dry_run: bool,
}

/// The credentials of a directory administrator.
#[derive(Debug, Args)]
pub struct AdminCredentials {
    /// The administrator, as Administrator, user@domain or DOMAIN\user.
    #[arg(long)]
    user: String,
    #[command(flatten)]
    password: PasswordArguments,
}

/// Selects a machine account.
#[derive(Debug, Args)]
pub struct MembershipSelector {
    /// DNS name of the Active Directory domain. Can be omitted if only one domain is joined.
    domain: Option<String>,
}

pub(super) async fn directory(session: &CliSession, command: DirectoryCommand) -> Result<()> {
    match command {
        DirectoryCommand::Join(arguments) => join(session, arguments).await,
        DirectoryCommand::Acquire(arguments) => {
            super::account_links::acquire(session, arguments).await
        }
        DirectoryCommand::Look(connection) => session
            .print_object(&session.post("directories/discover", &connection.to_location()?).await?),
        DirectoryCommand::List => {
            let members = session.get_as::<Vec<MembershipView>>("directories").await?;
            session.print_rows(&members.json, &members.body, None, MEMBERSHIPS)
        }
        DirectoryCommand::RotateKey { which, now } => rotate_key(session, &which, now).await,
        DirectoryCommand::SetNames { which, by, names } => {
            let id = id(session, &which).await?;
            let input = ServicePrincipalNamesInput {
                by: by.to_input()?,
                names: Some(names).filter(|names| !names.is_empty()),
            };
            let response = session.post_as(&format!("directories/{id}/names"), &input).await?;
            notes(
                session,
                "All service principal names are registered.",
                "Not registered because of insufficient permissions",
                &response,
            )
        }
        DirectoryCommand::Leave { which, user, password, keep_source, yes } => {
            let id = id(session, &which).await?;
            let question = "Leave the directory? Its Kerberos tickets will no longer be accepted.";
            if !yes && !confirm(question, session.json)? {
                bail!("nothing was changed");
            }
            let by = user.map(|user| AdminCredentials { user, password }.to_input()).transpose()?;
            let input = DomainLeaveInput { by, keep_source };
            let response = session.post_as(&format!("directories/{id}/leave"), &input).await?;
            notes(
                session,
                "This cluster has left the directory.",
                "This cluster has left the directory, but",
                &response,
            )
        }
        DirectoryCommand::Keys { source, by, names, replace } => {
            let id = source_id(session, &source).await?;
            let input = ServiceKeysInput { by: by.to_input()?, names, replace };
            session.print_object(&session.post(&format!("sources/{id}/keys"), &input).await?)
        }
        DirectoryCommand::Commands { domain, computer, names } => {
            let path = format!(
                "directories/commands?domain={}&computer={}&names={}",
                percent::encode(&domain),
                percent::encode(&computer),
                percent::encode(&names.join(","))
            );
            print_commands(session, &session.get_as(&path).await?)
        }
    }
}

async fn join(session: &CliSession, arguments: JoinArguments) -> Result<()> {
    let mut place = arguments.place.to_location()?;
    let probe = session.post_as::<DirectoryProbeView>("directories/discover", &place).await?;
    let fingerprint = arguments.trust.as_deref();
    if matches!(probe.tls, SourceTlsMode::Kerberos) && fingerprint.is_some() {
        bail!(
            "--trust needs TLS, but this domain would use Kerberos sealing: add --ldaps, or omit --trust"
        );
    }
    place.tls = Some(probe.tls);
    if !probe.trusted {
        place.ca = trust(session, &probe, fingerprint)?;
    }
    let JoinArguments { by, computer, ou, names, replace, base, user_filter, dry_run, .. } =
        arguments;
    let (by, mail_domain) = (by.to_input()?, None);
    let input =
        JoinInput { place, by, mail_domain, computer, ou, names, replace, base, user_filter };
    let outcome = match dry_run {
        true => preview_join(session, &input).await,
        false => create_join(session, &input).await,
    };
    match outcome {
        Err(refusal) => existing_join::report(session, &input, refusal).await,
        done => done,
    }
}

async fn create_join(session: &CliSession, input: &JoinInput) -> Result<()> {
    let joined = session.post_as::<DomainJoinResult>("directories", input).await?;
    if session.json {
        return session.print_object(&joined.json);
    }
    let MembershipView { domain, account, hosts, .. } = &joined.membership;
    say!("Joined {} as {}.", sanitized(domain), sanitized(account));
    if matches!(input.place.tls, Some(SourceTlsMode::Kerberos)) {
        say!("The connection is encrypted by Kerberos sealing, and needs no certificate.");
    }
    say!("A test sign-in as {} succeeded.", sanitized(&joined.proven));
    for host in hosts {
        say!("Kerberos tickets are accepted for {}.", sanitized(host));
    }
    for warning in &joined.warnings {
        say!("! {}", sanitized(warning));
    }
    for trust in &joined.trusts {
        say!(
            "Related Active Directory domain; add it separately if its users need mailboxes \
             here: {}",
            sanitized(trust)
        );
    }
    say!("Accounts are being synchronised; see posthouse source list");
    Ok(())
}

async fn preview_join(session: &CliSession, input: &JoinInput) -> Result<()> {
    let preview = session.post_as::<SourcePreview>("directories/preview", input).await?;
    session.print_success(&source_preview_lines(&preview).join("\n"), &preview.json)
}

/// Returns the domain controller's certificate in PEM format, after the administrator has confirmed
/// its fingerprint.
fn trust(
    session: &CliSession,
    probe: &DirectoryProbeView,
    fingerprint: Option<&str>,
) -> Result<String> {
    let Some(certificate) = &probe.certificate else { bail!("{}", sanitized(&probe.distrust)) };
    let (actual, pem) = (&certificate.fingerprint, &certificate.pem);
    let normalize = |text: &str| -> String {
        text.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase()
    };
    if let Some(expected) = fingerprint {
        if normalize(expected) != normalize(actual) {
            bail!(
                "the domain controller's certificate does not match --trust: its fingerprint is \
                 {actual}"
            );
        }
        return Ok(pem.to_owned());
    }
    eprintln!("{}", sanitized(&probe.distrust));
    eprintln!("The domain controller {} presented this certificate:", sanitized(&probe.controller));
    eprintln!("  subject     {}", sanitized(&certificate.subject));
    eprintln!("  issuer      {}", sanitized(&certificate.issuer));
    eprintln!("  fingerprint {actual}");
    if session.json || !std::io::stdin().is_terminal() {
        bail!("verify the fingerprint on the domain controller, then add --trust {actual}");
    }
    if confirm(
        "Does the fingerprint match the one on the domain controller, and do you trust it?",
        false,
    )? {
        Ok(pem.to_owned())
    } else {
        bail!("nothing was changed")
    }
}

async fn rotate_key(session: &CliSession, which: &MembershipSelector, now: bool) -> Result<()> {
    let path = format!("directories/{}/rotate?now={now}", id(session, which).await?);
    let rotated = session.post_as::<PasswordRotationResult>(&path, &json!({})).await?;
    let PasswordRotationResult { before, after, overlap_until } = rotated.body;
    let former = match now {
        true => "Tickets for previous keys are rejected.".to_owned(),
        false => {
            format!(
                "Tickets for version {before} are accepted until {}.",
                format_utc(overlap_until)
            )
        }
    };
    session.print_success(&format!("The key version is now {after}. {former}"), &rotated.json)
}

fn print_commands(
    session: &CliSession,
    response: &ApiResponse<Vec<DomainAdminCommands>>,
) -> Result<()> {
    if session.json {
        return session.print_object(&response.json);
    }
    for part in &response.body {
        say!("# {}", sanitized(&part.title));
        for line in &part.lines {
            say!("{}", sanitized(line));
        }
        say!("");
    }
    say!("# Then, on a node, install the generated keytab:");
    say!("posthouse auth put-keytab posthouse.keytab");
    say!("");
    say!(
        "# With Active Directory, a node can instead derive the keys without ktpass or \
         samba-tool exportkeytab:"
    );
    say!("posthouse directory keys SOURCE --user ACCOUNT");
    Ok(())
}

fn notes(
    session: &CliSession,
    success_message: &str,
    warning_prefix: &str,
    response: &ApiResponse<DomainMembershipNotes>,
) -> Result<()> {
    let notes: Vec<String> = response.notes.iter().map(|note| sanitized(note)).collect();
    let text = if notes.is_empty() {
        success_message.to_owned()
    } else {
        format!("{warning_prefix}: {}", notes.join("; "))
    };
    session.print_success(&text, &response.json)
}

async fn id(session: &CliSession, which: &MembershipSelector) -> Result<Uuid> {
    let mut found = session.get_as::<Vec<MembershipView>>("directories").await?.body;
    if let Some(domain) = &which.domain {
        found.retain(|member| {
            member.domain.eq_ignore_ascii_case(domain) || member.id.to_string() == *domain
        });
    }
    match found.as_slice() {
        [member] => Ok(member.id),
        [] => bail!(
            "this cluster has not joined a matching Active Directory domain: see `posthouse \
             directory join`"
        ),
        _ => bail!("this cluster has joined several Active Directory domains: specify one"),
    }
}

impl DirectoryConnection {
    fn to_location(&self) -> Result<DirectoryLocation> {
        let ca = match &self.ca_file {
            None => String::new(),
            Some(path) => read_pem(path)?,
        };
        let flags = [
            (self.ldaps, SourceTlsMode::Ldaps),
            (self.start_tls, SourceTlsMode::StartTls),
            (self.kerberos, SourceTlsMode::Kerberos),
        ];
        let tls = flags.into_iter().find_map(|(is_set, tls)| is_set.then_some(tls));
        Ok(DirectoryLocation {
            domain: self.domain.clone(),
            controllers: self.controllers.clone(),
            tls,
            ca,
        })
    }
}

impl AdminCredentials {
    fn to_input(&self) -> Result<AdministratorInput> {
        let password = self.password.read(&self.user)?;
        Ok(AdministratorInput { user: self.user.clone(), password })
    }
}
