//! `posthouse directory`: membership in an external directory domain.

use std::{io::IsTerminal, path::PathBuf};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{
    CliSession,
    output::{Column, sanitize_char},
    prompt::{PasswordArguments, confirm},
    sources::source_id,
    time::format_timestamp,
};

const MEMBERSHIPS: &[Column] = &[
    ("DOMAIN", "domain"),
    ("ACCOUNT", "account"),
    ("HOSTS", "hosts"),
    ("KEY VERSION", "key_version"),
    ("PASSWORD SET", "password_set_at"),
    ("MISSING NAMES", "missing"),
];

#[derive(Debug, Subcommand)]
pub enum DirectoryCommand {
    /// Join an Active Directory domain. Creates the machine account with its service principal
    /// names and keys, verifies them with a test sign-in, and synchronises accounts. The
    /// administrator's password is used once and is not stored.
    #[command(after_help = "\
Examples:
  posthouse directory join --domain ad.example.test --user Administrator
  posthouse directory join --domain ad.example.test --user joiner --ou OU=Servers --name mail.example.test \\
      --password-file /root/password --trust 5A:1B:…")]
    Join(JoinArguments),
    /// Probe a directory without signing in: domain controllers, clock and certificate.
    Look(DirectoryConnection),
    /// List the machine accounts of this cluster.
    List,
    /// Change the password of the machine account. Tickets for the previous key remain valid for a
    /// grace period.
    #[command(after_help = "\
Examples:
  posthouse directory rotate-key
  posthouse directory rotate-key --now      # a node or a backup was stolen")]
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
    /// Leave the directory and remove the machine account, keys and source. Synchronised accounts
    /// are disabled but keep their mail.
    Leave {
        #[command(flatten)]
        which: MembershipSelector,
        /// The user who deletes the machine account, such as Administrator. Without this option,
        /// the account remains in the directory.
        #[arg(long)]
        user: Option<String>,
        #[command(flatten)]
        password: PasswordArguments,
        /// Disable the source instead of removing it, and leave its accounts unchanged.
        #[arg(long)]
        keep_source: bool,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Create Kerberos service keys with the credentials of an Open Directory administrator. Hosts
    /// that already have keys here keep them. For an Active Directory domain that was not joined,
    /// create the keys of the user account that holds the service principal names.
    #[command(after_help = "\
Examples:
  posthouse directory keys office --user diradmin
  posthouse directory keys ad.example.test --user posthouse    # after `posthouse directory commands`")]
    Keys {
        /// Name of the source.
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
        /// DNS name of the domain.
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
    /// DNS name of the domain, such as ad.example.test.
    #[arg(long)]
    domain: String,
    /// A domain controller, as host or host:port. Can be repeated. By default, domain controllers
    /// are discovered through DNS.
    #[arg(long = "controller")]
    controllers: Vec<String>,
    /// Use StartTLS on port 389 instead of LDAPS.
    #[arg(long)]
    start_tls: bool,
    /// File with trusted CA certificates (PEM). Defaults to the system trust store.
    #[arg(long)]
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
    #[arg(long)]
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
    /// DNS name of the domain. Can be omitted if only one domain is joined.
    domain: Option<String>,
}

pub(super) async fn directory(session: &CliSession, command: DirectoryCommand) -> Result<()> {
    match command {
        DirectoryCommand::Join(arguments) => join(session, arguments).await,
        DirectoryCommand::Look(connection) => {
            session.print_object(&session.post("directories/look", &connection.json()?).await?)
        }
        DirectoryCommand::List => list(session).await,
        DirectoryCommand::RotateKey { which, now } => {
            let id = id(session, &which).await?;
            let path = format!("directories/{id}/rotate?now={now}");
            let response = session.post(&path, &json!({})).await?;
            let (before, after) = (&response["before"], &response["after"]);
            let former = match now {
                true => "Tickets with former ones are refused.".to_owned(),
                false => {
                    let until = format_timestamp(&response["overlap_until"]);
                    format!("Tickets with version {before} are taken until {until}.")
                }
            };
            let text = format!("The key has version {after} now. {former}");
            session.print_success(&text, &response)
        }
        DirectoryCommand::SetNames { which, by, names } => {
            let id = id(session, &which).await?;
            let mut body = by.json()?;
            if !names.is_empty() {
                body["names"] = json!(names);
            }
            let response = session.post(&format!("directories/{id}/names"), &body).await?;
            notes(session, "All names are set.", "Not set for want of rights", &response)
        }
        DirectoryCommand::Leave { which, user, password, keep_source, yes } => {
            let id = id(session, &which).await?;
            if !yes
                && !confirm(
                    "Leave the directory? Nobody can sign on with its tickets then.",
                    session.json,
                )?
            {
                bail!("nothing was changed");
            }
            let by = user.map(|user| AdminCredentials { user, password }.json()).transpose()?;
            let body = json!({ "by": by, "keep_source": keep_source });
            let response = session.post(&format!("directories/{id}/leave"), &body).await?;
            notes(
                session,
                "This cluster has left the directory.",
                "This cluster has left the directory, but",
                &response,
            )
        }
        DirectoryCommand::Keys { source, by, names, replace } => {
            let id = source_id(session, &source).await?;
            let mut body = by.json()?;
            body["names"] = json!(names);
            body["replace"] = json!(replace);
            session.print_object(&session.post(&format!("sources/{id}/keys"), &body).await?)
        }
        DirectoryCommand::Commands { domain, computer, names } => {
            let path = format!(
                "directories/commands?domain={}&computer={}&names={}",
                percent::encode(&domain),
                percent::encode(&computer),
                percent::encode(&names.join(","))
            );
            print_commands(session, &session.get(&path).await?)
        }
    }
}

async fn join(session: &CliSession, arguments: JoinArguments) -> Result<()> {
    let mut connection = arguments.place.json()?;
    let probe = session.post("directories/look", &connection).await?;
    if probe["trusted"] == false {
        connection["ca"] = json!(trust(session, &probe, arguments.trust.as_deref())?);
    }
    let mut body = arguments.by.json()?;
    for (name, value) in connection.as_object().into_iter().flatten() {
        body[name] = value.clone();
    }
    body["computer"] = json!(arguments.computer);
    body["ou"] = json!(arguments.ou);
    body["names"] = json!(arguments.names);
    body["replace"] = json!(arguments.replace);
    let response = session.post("directories", &body).await?;
    if session.json {
        return session.print_object(&response);
    }
    say!(
        "Joined {} as {}.",
        sanitized_text(&response["domain"]),
        sanitized_text(&response["account"])
    );
    say!("A test sign-on of {} was accepted.", sanitized_text(&response["proven"]));
    for host in response["hosts"].as_array().into_iter().flatten() {
        say!("Tickets are taken for {}.", sanitized_text(host));
    }
    for warning in response["warnings"].as_array().into_iter().flatten() {
        say!("! {}", sanitized_text(warning));
    }
    for trust in response["trusts"].as_array().into_iter().flatten() {
        say!(
            "Another domain, to be added by itself if its people have mail here: {}",
            sanitized_text(trust)
        );
    }
    say!("Accounts are being mapped: posthouse source list");
    Ok(())
}

/// Returns the domain controller's certificate in PEM format, after the administrator has confirmed
/// its fingerprint.
fn trust(session: &CliSession, probe: &Value, fingerprint: Option<&str>) -> Result<String> {
    let certificate = &probe["certificate"];
    let (Some(actual), Some(pem)) =
        (certificate["fingerprint"].as_str(), certificate["pem"].as_str())
    else {
        bail!("{}", sanitized_text(&probe["distrust"]));
    };
    let normalize = |text: &str| -> String {
        text.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase()
    };
    if let Some(expected) = fingerprint {
        if normalize(expected) != normalize(actual) {
            bail!(
                "the controller shows another certificate than the one to trust: its fingerprint is {actual}"
            );
        }
        return Ok(pem.to_owned());
    }
    eprintln!("{}", sanitized_text(&probe["distrust"]));
    eprintln!("The controller {} shows this certificate:", sanitized_text(&probe["controller"]));
    eprintln!("  of          {}", sanitized_text(&certificate["subject"]));
    eprintln!("  signed by   {}", sanitized_text(&certificate["issuer"]));
    eprintln!("  fingerprint {actual}");
    if session.json || !std::io::stdin().is_terminal() {
        bail!("compare the fingerprint with the controller's and give it: --trust {actual}");
    }
    if confirm("Is that the fingerprint on the controller, and shall it be trusted?", false)? {
        Ok(pem.to_owned())
    } else {
        bail!("nothing was changed")
    }
}

async fn list(session: &CliSession) -> Result<()> {
    let mut response = session.get("directories").await?;
    if !session.json {
        for row in response.as_array_mut().into_iter().flatten() {
            let at = format_timestamp(&row["password_set"]);
            row["password_set_at"] = json!(at);
        }
    }
    session.print_list(&response, MEMBERSHIPS)
}

fn print_commands(session: &CliSession, response: &Value) -> Result<()> {
    if session.json {
        return session.print_object(response);
    }
    for part in response.as_array().into_iter().flatten() {
        say!("# {}", sanitized_text(&part["title"]));
        for line in part["lines"].as_array().into_iter().flatten() {
            say!("{}", sanitized_text(line));
        }
        say!("");
    }
    say!("# Then, on a node, with the file that was made:");
    say!("posthouse auth put-keytab posthouse.keytab");
    say!("");
    say!(
        "# Or, in an Active Directory, without ktpass and samba-tool exportkeytab: a node makes the keys itself."
    );
    say!("posthouse directory keys SOURCE --user ACCOUNT");
    Ok(())
}

fn notes(
    session: &CliSession,
    success_message: &str,
    warning_prefix: &str,
    response: &Value,
) -> Result<()> {
    let notes: Vec<String> =
        response["notes"].as_array().into_iter().flatten().map(sanitized_text).collect();
    let text = if notes.is_empty() {
        success_message.to_owned()
    } else {
        format!("{warning_prefix}: {}", notes.join("; "))
    };
    session.print_success(&text, response)
}

async fn id(session: &CliSession, which: &MembershipSelector) -> Result<String> {
    let all = session.get("directories").await?;
    let all = all.as_array().cloned().unwrap_or_default();
    let wanted = which.domain.as_deref();
    let is_match = |row: &&Value| {
        wanted
            .is_none_or(|name| row["domain"].as_str().is_some_and(|d| d.eq_ignore_ascii_case(name)))
    };
    let found: Vec<&Value> = all.iter().filter(is_match).collect();
    match found.as_slice() {
        [one] => Ok(one["id"].as_str().unwrap_or_default().to_owned()),
        [] => bail!("this cluster has joined no such directory: posthouse directory join"),
        _ => bail!("several directories are joined: name one"),
    }
}

fn sanitized_text(value: &Value) -> String {
    value.as_str().unwrap_or_default().chars().map(sanitize_char).collect()
}

impl DirectoryConnection {
    fn json(&self) -> Result<Value> {
        let ca = match &self.ca_file {
            None => String::new(),
            Some(path) => std::fs::read_to_string(path)
                .with_context(|| format!("{} cannot be read", path.display()))?,
        };
        let tls = if self.start_tls { "start_tls" } else { "ldaps" };
        Ok(json!({ "domain": self.domain, "controllers": self.controllers, "tls": tls, "ca": ca }))
    }
}

impl AdminCredentials {
    fn json(&self) -> Result<Value> {
        let password = self.password.read(&self.user)?;
        Ok(json!({ "user": self.user, "password": password.as_str() }))
    }
}
