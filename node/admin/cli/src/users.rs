//! `posthouse user`: users, their passwords and their state.

mod display;
pub(super) mod several;

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use hyper::Method;
use posthouse_api_types::{
    AccountInput, AccountStateInput, AdminRole, MustChange, NewPassword, PendingAccessChange,
    SearchIndexRebuild, UserForwarding, UserInput, UserView,
};
use serde_json::{Value, json};

use self::several::{NamedUser, find_users, for_each_user};
use super::{
    CliSession,
    accounts::{ListArguments, SetArguments},
    applied_rules::{self, AppliedRulesArguments},
    input_file::read_bytes,
    leavers::{self, LeaverArguments},
    output::sanitized,
    passwords::{PasswordSource, read_password, report_password},
    procedures::{self, OffboardArguments, SecureArguments},
    templates::require_template_id,
    time::now,
    user_filter::UserFilterArguments,
    user_import::{self, ExportArguments, ImportArguments},
    user_removal::{self, RemoveUser},
};

#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// List users.
    #[command(
        after_help = "Examples:\n  posthouse user list --idle-days 90\n  posthouse user list --status locked --group sales"
    )]
    List {
        #[command(flatten)]
        list: ListArguments,
        #[command(flatten)]
        filter: UserFilterArguments,
    },
    /// Show the details of users.
    Show {
        /// Login names or addresses.
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Add a user. The password is prompted for, read from standard input, or generated and printed
    /// once. If the same user exists, it keeps its password.
    #[command(
        after_help = "Examples:\n  posthouse user add anna --display-name 'Anna Berg'\n  posthouse user add bot --generate-password --json"
    )]
    Add(AddUser),
    /// Import users from a CSV file. Running the command again creates only the missing users.
    #[command(after_help = "\
The first line names the columns: Name (required), Password, FullName, Description, MailAddress, Groups, GivenName, Surname,
Title, Department, Company, Office, Phone, Mobile, Fax, HomePhone, PostalAddress, MailboxSite; multiple values in a field are separated by commas.

Examples:
  posthouse user import staff.csv --template sales --dry-run
  posthouse user import --directory old-ldap.toml --dry-run")]
    Import(ImportArguments),
    /// Print users, or the members of a group, as CSV for `user import` or a spreadsheet. Passwords
    /// are not included.
    #[command(
        after_help = "Examples:\n  posthouse user export > users.csv\n  posthouse user export --group sales > sales.csv"
    )]
    Export(ExportArguments),
    /// Change fields of one or more users: `person.phone=+49-30-1234 own_domain_only=true`.
    #[command(
        after_help = "Examples:\n  posthouse user set anna display_name='Anna Berg'\n  posthouse user set anna ben eva quota_bytes=5GB person.department=Sales\n  posthouse user set anna protocols.pop3=false expires=2027-03-31\n  posthouse user set anna primary_address=anna.berg\n  posthouse user set anna domain=branch.example"
    )]
    Set(SetArguments),
    /// Show or set the forwarding of all mail of a user, who cannot change it.
    #[command(
        after_help = "Examples:\n  posthouse user forward anna ben eva@partner.example --copy\n  posthouse user forward anna --off"
    )]
    Forward {
        /// Login name or address.
        name: String,
        /// Names or addresses that receive the mail.
        to: Vec<String>,
        /// Also deliver the mail to the user's mailbox.
        #[arg(long, requires = "to")]
        copy: bool,
        /// Turn the forwarding off.
        #[arg(long, conflicts_with_all = ["to", "copy"])]
        off: bool,
    },
    /// Set a local user's password, or generate one for each of several users.
    #[command(
        after_help = "Example:\n  posthouse user password anna --generate-password --must-change"
    )]
    Password {
        /// Login names or addresses.
        #[arg(required = true)]
        names: Vec<String>,
        #[command(flatten)]
        password: PasswordSource,
        /// Require the user to change the password at the next sign-in.
        #[arg(long)]
        must_change: bool,
    },
    /// Require local users to change the password at the next sign-in. The web UI prompts for it,
    /// and mail clients are rejected until then.
    #[command(after_help = "Example:\n  posthouse user must-change anna ben")]
    MustChange {
        /// Login names or addresses.
        #[arg(required = true)]
        names: Vec<String>,
        /// Cancel the requirement.
        #[arg(long)]
        off: bool,
    },
    /// Set or remove a local user's address book photo.
    #[command(
        after_help = "Examples:\n  posthouse user photo anna anna.jpg\n  posthouse user photo anna --remove"
    )]
    Photo {
        /// Login name or address.
        name: String,
        /// A JPEG file of at most 100 KiB.
        #[arg(required_unless_present = "remove", conflicts_with = "remove")]
        file: Option<std::path::PathBuf>,
        /// Remove the photo.
        #[arg(long)]
        remove: bool,
    },
    /// Show or set how mail is handled after a user has left (is disabled or expired).
    #[command(
        after_help = "Examples:\n  posthouse user leaver-mail anna\n  posthouse user leaver-mail anna forward --to ben --copy\n  posthouse user leaver-mail anna domain"
    )]
    LeaverMail {
        /// Login name or address.
        name: String,
        #[command(flatten)]
        mail: LeaverArguments,
    },
    /// Prevent users from signing in. See `leaver-mail` for how their mail is handled.
    Disable {
        /// Login names or addresses.
        #[arg(required = true)]
        names: Vec<String>,
        /// The reason, which is logged and shown to administrators.
        #[arg(long, default_value = "")]
        because: String,
    },
    /// Allow disabled users to sign in again.
    Enable {
        /// Login names or addresses.
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Clear a lockout after failed sign-ins, and lift a block on sending external mail.
    Unlock {
        /// Login names or addresses.
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Rebuild the search indexes of mailboxes on all replicas, in the background.
    Reindex {
        /// Login names or addresses.
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Show which account rule, exception or default has set each value of a user.
    #[command(
        after_help = "Examples:\n  posthouse user applied-rules anna\n  posthouse user applied-rules anna --exempt device_policy\n  posthouse user applied-rules anna --follow quota_bytes"
    )]
    AppliedRules(AppliedRulesArguments),
    /// Show the groups of users, and the other mailboxes in which they have rights.
    Memberships {
        /// Login names or addresses.
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Secure a compromised account: reset the password, end all sessions, and remove what gives
    /// access or sends mail elsewhere.
    #[command(
        after_help = "Examples:\n  posthouse user secure anna --dry-run\n  posthouse user secure anna --keep 5d41402abc4b2a76 --yes"
    )]
    Secure(SecureArguments),
    /// Offboard a user: disable the account, remove what gives access or sends mail elsewhere, and
    /// cancel future meetings.
    #[command(
        after_help = "Examples:\n  posthouse user offboard anna --dry-run\n  posthouse user offboard anna --share-with ben --yes"
    )]
    Offboard(OffboardArguments),
    /// Remove users. Their mailboxes are retained unless an option specifies otherwise.
    #[command(
        after_help = "Examples:\n  posthouse user remove anna --mail-to ben       transfer the mailbox to ben as a folder\n  \
                            posthouse user remove anna --mail-to ben --dry-run\n  posthouse user remove anna --with-mailbox"
    )]
    Remove(RemoveUser),
    #[command(flatten)]
    Links(super::account_links::LinkCommand),
}

#[derive(Debug, Args)]
pub struct AddUser {
    /// Login name, optionally followed by `@` and the domain.
    name: String,
    /// Display name.
    #[arg(long, default_value = "")]
    display_name: String,
    /// Domain. Defaults to the primary domain.
    #[arg(long)]
    domain: Option<String>,
    /// Primary address. Defaults to the login name.
    #[arg(long)]
    primary_address: Option<String>,
    /// Additional address. Can be repeated.
    #[arg(long = "address", value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// Take the name and the addresses from the accounts that have them.
    #[arg(long)]
    take_over: bool,
    /// Administrative rights: none, own_domain, help_desk, read_only or full.
    #[arg(long, default_value = "none")]
    rights: String,
    /// Template that supplies the values not given here.
    #[arg(long)]
    template: Option<String>,
    /// The site in which the mailbox is created and belongs.
    #[arg(long)]
    site: Option<String>,
    #[command(flatten)]
    password: PasswordSource,
    /// Require the user to change the password at the first sign-in.
    #[arg(long)]
    must_change: bool,
}

pub(super) async fn user(session: &CliSession, command: UserCommand) -> Result<()> {
    match command {
        UserCommand::List { list, filter } => display::list(session, &list, filter).await,
        UserCommand::Show { names } => display::show(session, &names).await,
        UserCommand::Add(add) => add_user(session, add).await,
        UserCommand::Import(arguments) => user_import::import(session, arguments).await,
        UserCommand::Export(arguments) => user_import::export(session, arguments).await,
        UserCommand::Set(change) => {
            find_users(session, &change.names_and_fields().0).await?;
            session.set("users", &change).await
        }
        UserCommand::Forward { name, to, copy, off } => {
            let wanted = (off || !to.is_empty()).then_some(UserForwarding { to, copy });
            forward(session, &name, wanted).await
        }
        UserCommand::Password { names, password, must_change } => {
            set_passwords(session, &names, &password, must_change).await
        }
        UserCommand::MustChange { names, off } => require_change(session, &names, !off).await,
        UserCommand::Photo { name, file, .. } => photo(session, &name, file.as_deref()).await,
        UserCommand::LeaverMail { name, mail } => {
            leavers::mail(session, "users", &name, mail, None).await
        }
        UserCommand::Disable { names, because } => {
            let state = AccountStateInput { enabled: false, because };
            set_state(session, &names, &state, "is disabled and cannot sign in").await
        }
        UserCommand::Enable { names } => {
            let state = AccountStateInput { enabled: true, because: String::new() };
            set_state(session, &names, &state, "can sign in").await
        }
        UserCommand::Unlock { names } => unlock(session, &names).await,
        UserCommand::Reindex { names } => reindex(session, &names).await,
        UserCommand::AppliedRules(arguments) => applied_rules::show(session, arguments).await,
        UserCommand::Memberships { names } => display::memberships(session, &names).await,
        UserCommand::Secure(arguments) => procedures::secure(session, arguments).await,
        UserCommand::Offboard(arguments) => procedures::offboard(session, arguments).await,
        UserCommand::Remove(remove) => user_removal::remove(session, remove).await,
        UserCommand::Links(command) => super::account_links::run(session, command).await,
    }
}

/// Sets the forwarding if one is given, and shows it.
async fn forward(session: &CliSession, name: &str, wanted: Option<UserForwarding>) -> Result<()> {
    let path = format!("users/{}", session.id("users", name).await?);
    let response = match wanted {
        Some(wanted) => session.put(&format!("{path}/forwarding"), &wanted).await?,
        None => session.get(&path).await?,
    };
    let UserView { forwarding, deleted_recipients, .. } = serde_json::from_value(response)?;
    let text = match &forwarding {
        Some(UserForwarding { to, copy }) => {
            let reaches_nobody = to.iter().all(|one| deleted_recipients.contains_key(one));
            let kept = if *copy || reaches_nobody { "a" } else { "no" };
            let shown = to.iter().map(|one| match deleted_recipients.get(one) {
                Some(former) => format!("{former} (deleted account)"),
                None => one.clone(),
            });
            let to = sanitized(&Vec::from_iter(shown).join(", "));
            format!("Mail for {name} is forwarded to {to}; the mailbox keeps {kept} copy.")
        }
        None => format!("No administrator's forwarding is set for {name}."),
    };
    // Without a forwarding, the result of a read is a plain `null`.
    match session.json {
        true => session.print_object(&json!(forwarding)),
        false => session.print_state(&text, &Value::Null),
    }
}

async fn set_passwords(
    session: &CliSession,
    names: &[String],
    source: &PasswordSource,
    must_change: bool,
) -> Result<()> {
    ensure!(
        names.len() == 1 || source.generate_password,
        "users must not share a password: name one user, or use --generate-password"
    );
    let set = async |user: &NamedUser| {
        let (password, is_generated) = read_password(source)?;
        let body = NewPassword { password: password.expose().to_owned(), must_change };
        session.put(&format!("{}/password", user.path()), &body).await?;
        let shown = is_generated.then_some(body.password);
        let mut text = format!("The password of {} was set.", user.name);
        text.extend(shown.iter().map(|shown| format!("\nPassword (shown only once): {shown}")));
        Ok((text, json!({ "password": shown })))
    };
    for_each_user(session, names, set).await
}

async fn require_change(session: &CliSession, names: &[String], must_change: bool) -> Result<()> {
    let message = match must_change {
        true => "must change the password at the next sign-in",
        false => "is not required to change the password",
    };
    let update = async |user: &NamedUser| {
        let path = format!("{}/must-change-password", user.path());
        session.put(&path, &MustChange { must_change }).await?;
        Ok((format!("{} {message}.", user.name), Value::Null))
    };
    for_each_user(session, names, update).await
}

async fn unlock(session: &CliSession, names: &[String]) -> Result<()> {
    let update = async |user: &NamedUser| {
        session.post(&format!("{}/unlock", user.path()), &json!({})).await?;
        Ok((format!("{} is not locked out.", user.name), Value::Null))
    };
    for_each_user(session, names, update).await
}

async fn set_state(
    session: &CliSession,
    names: &[String],
    state: &AccountStateInput,
    message: &str,
) -> Result<()> {
    let sites = unreachable_sites(session).await;
    let update = async |user: &NamedUser| {
        let (name, id) = (&user.name, user.id.to_string());
        let response = session.put(&format!("users/{id}/state"), state).await?;
        let message = match state.enabled && has_expired(session, &id).await {
            true => "is enabled, but cannot sign in until you change the expiry date",
            false => message,
        };
        let text = format!("{name} {message}.{}", pending_notice(response, &sites));
        if !state.enabled
            && let Some(forwards) = leavers::describe_forwards(session, id).await
        {
            return Ok((format!("{text} {forwards}"), Value::Null));
        }
        Ok((text, Value::Null))
    };
    for_each_user(session, names, update).await
}

/// Returns whether an account is known to have expired.
async fn has_expired(session: &CliSession, id: &str) -> bool {
    let user = session.get_as::<UserView>(&format!("users/{id}")).await;
    user.is_ok_and(|user| user.expires.is_some_and(|expires| expires <= now()))
}

/// Returns the sites that the node cannot reach. A change of access must not fail because the status
/// cannot be read.
pub(super) async fn unreachable_sites(session: &CliSession) -> Vec<String> {
    session.cluster_status().await.map(|status| status.unreachable_sites.names).unwrap_or_default()
}

/// Returns the sentence that names where a change of access does not apply yet, or an empty string.
/// Without a quorum, the response is a [`PendingAccessChange`].
pub(super) fn pending_notice(response: Value, unreachable_sites: &[String]) -> String {
    match serde_json::from_value::<PendingAccessChange>(response) {
        Ok(PendingAccessChange { unreachable }) if !unreachable.is_empty() => format!(
            " The change does not apply on {} until the quorum returns.",
            sanitized(&unreachable.join(", "))
        ),
        _ if !unreachable_sites.is_empty() => format!(
            " The change does not apply in site {} until the link returns.",
            sanitized(&unreachable_sites.join(", "))
        ),
        _ => String::new(),
    }
}

async fn photo(session: &CliSession, name: &str, file: Option<&std::path::Path>) -> Result<()> {
    let path = format!("users/{}/photo", session.id("users", name).await?);
    let Some(file) = file else {
        session.delete(&path).await?;
        return session.print_success(&format!("The photo of {name} was removed."), &Value::Null);
    };
    let photo = read_bytes(file)?;
    session.client.send(Method::PUT, &path, "application/octet-stream", photo).await?;
    session.print_success(&format!("The photo of {name} was set."), &Value::Null)
}

async fn add_user(session: &CliSession, add: AddUser) -> Result<()> {
    let named = session.new_account(&add.name, add.domain.as_deref()).await?;
    let (password, generated) = read_password(&add.password)?;
    let template = match &add.template {
        Some(name) => Some(require_template_id(session, name).await?),
        None => None,
    };
    let input = UserInput {
        account: AccountInput {
            display_name: add.display_name,
            primary_address: add.primary_address,
            addresses: add.addresses,
            take_over: add.take_over,
            ..named
        },
        rights: serde_json::from_value::<AdminRole>(json!(add.rights))
            .context("invalid value for --rights")?,
        password: Some(password.expose().to_owned()),
        must_change_password: add.must_change,
        template,
        site: add.site,
        ..UserInput::default()
    };
    let created = session.post("users", &input).await?;
    let changed = session.client.take_changed();
    session.client.note_changed(changed);
    // An existing user keeps its password, so the generated one would not work.
    let is_new = changed != Some(false);
    let shown = (generated && is_new).then_some(&password);
    if session.json {
        let shown = shown.map(|password| password.expose());
        return session.print_object(&json!({ "user": created, "password": shown }));
    }
    if !is_new {
        let state = if created["enabled"] == false { ", is disabled" } else { "" };
        let text = format!("The user {} already exists{state} and keeps its password.", add.name);
        return session.print_state(&text, &Value::Null);
    }
    report_password(session, &format!("The user {} was added.", add.name), shown)
}

async fn reindex(session: &CliSession, names: &[String]) -> Result<()> {
    let rebuild = async |user: &NamedUser| {
        let path = format!("{}/search-index/rebuild", user.path());
        let response = session.post_as::<SearchIndexRebuild>(&path, &json!({})).await?;
        ensure!(
            response.failed.is_empty(),
            "the index is not being rebuilt on {}: check these nodes and repeat the command",
            response.failed.join(", ")
        );
        let (name, nodes) = (&user.name, response.nodes.join(", "));
        Ok((format!("The search index of {name} is being rebuilt on {nodes}."), response.json))
    };
    for_each_user(session, names, rebuild).await
}
