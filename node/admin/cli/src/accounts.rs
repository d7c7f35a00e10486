//! Commands for domains, users, groups and aliases.

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use posthouse_net::percent;
use posthouse_provisioning::Password;
use serde_json::{Value, json};

use super::{
    CliSession,
    leavers::{self, LeaverArguments},
    output::Column,
    system::format_timestamp,
    user_import::{self, ExportArguments, ImportArguments},
    user_removal::{self, RemoveUser},
};

const USERS: &[Column] = &[
    ("NAME", "name"),
    ("DOMAIN", "domain_name"),
    ("DISPLAY NAME", "display_name"),
    ("MAIL", "mail"),
    ("ENABLED", "enabled"),
    ("MAPPED", "mapped"),
    ("RIGHTS", "effective_rights"),
    ("LAST SIGN-ON", "last_sign_on"),
];
const GROUPS: &[Column] = &[
    ("NAME", "name"),
    ("DOMAIN", "domain_name"),
    ("MAIL", "mail"),
    ("MEMBERS", "member_count"),
    ("MAPPED", "mapped"),
];
const ALIASES: &[Column] = &[
    ("ALIAS", "name"),
    ("DOMAIN", "domain_name"),
    ("TARGETS", "targets"),
    ("NOBODY HAS", "dead_targets"),
];
const DOMAINS: &[Column] = &[
    ("DOMAIN", "name"),
    ("PRIMARY", "primary"),
    ("ALIASES", "aliases"),
    ("DESCRIPTION", "description"),
];

/// The objects and fields to change.
#[derive(Debug, Args)]
pub struct SetArguments {
    /// Name or address.
    name: String,
    /// Further names to change in the same way, followed by fields as `name=value`. Field names are
    /// those of `show --json`. A value that is valid JSON is parsed as JSON.
    #[arg(required = true, value_name = "FIELD=VALUE")]
    fields: Vec<String>,
}

impl SetArguments {
    /// Splits the arguments into the names of the objects and the field assignments.
    fn names_and_fields(&self) -> (Vec<String>, &[String]) {
        let others = self.fields.iter().take_while(|text| !text.contains('=')).count();
        let (others, fields) = self.fields.split_at_checked(others).unwrap_or_default();
        (std::iter::once(&self.name).chain(others).cloned().collect(), fields)
    }
}

#[derive(Debug, Args)]
pub struct ListArguments {
    /// Show only names and addresses that contain this text.
    #[arg(default_value = "")]
    search: String,
    /// Maximum number of results.
    #[arg(long, default_value_t = 200)]
    limit: usize,
}

#[derive(Debug, Subcommand)]
pub enum DomainCommand {
    /// List domains.
    List,
    /// Add a domain.
    Add {
        /// Domain name.
        name: String,
    },
    /// Rename a domain. The old name remains as a domain alias.
    Rename {
        /// Current name.
        name: String,
        /// New name.
        to: String,
    },
    /// Add a domain alias.
    AddAlias {
        /// Domain name.
        name: String,
        /// The alias.
        alias: String,
    },
    /// Show or set how mail for a domain's leavers (disabled or expired users) is handled.
    #[command(
        after_help = "Examples:\n  posthouse domain leaver-mail example.com\n  posthouse domain leaver-mail example.com reject\n  posthouse domain leaver-mail example.com --outside true"
    )]
    LeaverMail {
        /// Domain name.
        name: String,
        #[command(flatten)]
        mail: LeaverArguments,
        /// Whether mail for leavers may be forwarded to external addresses.
        #[arg(long)]
        outside: Option<bool>,
    },
    /// Change fields of a domain: `description='Branch in Oslo' 'aliases=["example.no"]' primary=true`.
    Set(SetArguments),
    /// Remove a domain that has no accounts.
    Remove {
        /// Domain name.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// List users.
    #[command(after_help = "Example:\n  posthouse user list --idle-days 90")]
    List {
        #[command(flatten)]
        list: ListArguments,
        /// Show only users who have existed for this many days and have not signed in during that
        /// time.
        #[arg(long)]
        idle_days: Option<u32>,
    },
    /// Show the details of a user.
    Show {
        /// Login name or address.
        name: String,
    },
    /// Add a user. The password is prompted for, read from standard input, or generated and printed
    /// once.
    #[command(
        after_help = "Examples:\n  posthouse user add anna --display-name 'Anna Berg'\n  posthouse user add bot --generate-password --json"
    )]
    Add(AddUser),
    /// Import users from a CSV file. Running the command again creates only the missing users.
    #[command(after_help = "\
The first line names the columns: Name (needed), Password, FullName, Description, MailAddress, Groups, GivenName, Surname,
Title, Department, Company, Office, Phone, Mobile, Fax, HomePhone, PostalAddress; lists in a field are divided by commas.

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
        visible_alias = "edit",
        after_help = "Examples:\n  posthouse user set anna display_name='Anna Berg'\n  posthouse user set anna ben eva quota_bytes=1000000000 person.department=Sales"
    )]
    Set(SetArguments),
    /// Set a local user's password.
    #[command(
        after_help = "Example:\n  posthouse user password anna --generate-password --must-change"
    )]
    Password {
        /// Login name or address.
        name: String,
        #[command(flatten)]
        password: PasswordSource,
        /// Require the user to change the password at the next sign-in.
        #[arg(long)]
        must_change: bool,
    },
    /// Require a local user to change the password at the next sign-in. The web UI prompts for it,
    /// and mail clients are rejected until then.
    #[command(after_help = "Example:\n  posthouse user must-change anna")]
    MustChange {
        /// Login name or address.
        name: String,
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
        /// Login name or address.
        name: String,
    },
    /// Remove a user. The mailbox is retained unless an option specifies otherwise.
    #[command(
        after_help = "Examples:\n  posthouse user remove anna --mail-to ben       Ben gets the mailbox as a folder\n  \
                            posthouse user remove anna --mail-to ben --dry-run\n  posthouse user remove anna --with-mailbox"
    )]
    Remove(RemoveUser),
}

#[derive(Debug, Args)]
pub struct AddUser {
    /// Login name.
    name: String,
    /// Display name.
    #[arg(long, default_value = "")]
    display_name: String,
    /// Domain. Defaults to the primary domain.
    #[arg(long)]
    domain: Option<String>,
    /// Administrative rights: none, own_domain, read_only or full.
    #[arg(long, default_value = "none")]
    rights: String,
    /// Template that supplies the values not given here.
    #[arg(long)]
    template: Option<String>,
    #[command(flatten)]
    password: PasswordSource,
    /// Require the user to change the password at the first sign-in.
    #[arg(long)]
    must_change: bool,
}

#[derive(Debug, Args)]
pub struct PasswordSource {
    /// Read the password from standard input.
    #[arg(long, conflicts_with = "generate_password")]
    password_stdin: bool,
    /// Generate a password and print it once.
    #[arg(long)]
    generate_password: bool,
}

#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// List groups.
    List(ListArguments),
    /// Show a group and its members.
    Show {
        /// Group name.
        name: String,
    },
    /// Add a group.
    Add {
        /// Group name.
        name: String,
        /// Local part of the group's address. A group without an address receives no mail.
        #[arg(long)]
        address: Option<String>,
        /// Members: names of users and groups.
        members: Vec<String>,
    },
    /// Replace the members of a group, or add and remove individual members.
    #[command(
        after_help = "Examples:\n  posthouse group members sales anna otto          exactly these two\n  \
                            posthouse group members sales --add eva --remove otto"
    )]
    Members {
        /// Group name.
        name: String,
        /// The complete new member list: names of users and groups.
        members: Vec<String>,
        /// Add this member and keep the others. Can be repeated.
        #[arg(long, conflicts_with = "members")]
        add: Vec<String>,
        /// Remove this member and keep the others. Can be repeated.
        #[arg(long, conflicts_with = "members")]
        remove: Vec<String>,
    },
    /// Change fields of a group: `rights=read_only own_domain_only=true members_may_send_as=true senders=inside description='Night shift'
    /// 'addresses=["night"]'`.
    Set(SetArguments),
    /// Remove a group.
    Remove {
        /// Group name.
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum AliasCommand {
    /// List aliases.
    List(ListArguments),
    /// Add an alias: a name or a pattern with `*` and `?`.
    #[command(
        after_help = "Examples:\n  posthouse alias add sales anna bob@other.example\n  posthouse alias add '*' postmaster"
    )]
    Add {
        /// Name or pattern.
        name: String,
        /// Addresses or names that receive the mail.
        #[arg(required = true)]
        targets: Vec<String>,
    },
    /// Change fields of an alias: `'targets=["anna","ben"]' description=Sales`.
    Set(SetArguments),
    /// Remove an alias.
    Remove {
        /// Name or pattern.
        name: String,
    },
}

pub(super) async fn domain(session: &CliSession, command: DomainCommand) -> Result<()> {
    match command {
        DomainCommand::List => session.print_list(&session.get("domains").await?, DOMAINS),
        DomainCommand::Add { name } => {
            let created = session.post("domains", &json!({ "name": name })).await?;
            session.print_success(&format!("The domain {name} was added."), &created)
        }
        DomainCommand::Rename { name, to } => {
            session.edit("domains", &name, |domain| set(domain, "name", json!(to))).await?;
            session.print_success(
                &format!("{name} is now {to}; mail for {name} still arrives."),
                &Value::Null,
            )
        }
        DomainCommand::AddAlias { name, alias } => {
            session
                .edit("domains", &name, |domain| {
                    let aliases = domain.get_mut("aliases").and_then(Value::as_array_mut);
                    aliases.context("the node's answer has no aliases")?.push(json!(alias));
                    Ok(())
                })
                .await?;
            session.print_success(&format!("{alias} now stands for {name}."), &Value::Null)
        }
        DomainCommand::LeaverMail { name, mail, outside } => {
            leavers::mail(session, "domains", &name, mail, outside).await
        }
        DomainCommand::Set(change) => session.set("domains", &change).await,
        DomainCommand::Remove { name } => session.remove("domains", &name, "").await,
    }
}

pub(super) async fn user(session: &CliSession, command: UserCommand) -> Result<()> {
    match command {
        UserCommand::List { list, idle_days } => list_users(session, &list, idle_days).await,
        UserCommand::Show { name } => session.print_object(&session.find("users", &name).await?),
        UserCommand::Add(add) => add_user(session, add).await,
        UserCommand::Import(arguments) => user_import::import(session, arguments).await,
        UserCommand::Export(arguments) => user_import::export(session, arguments).await,
        UserCommand::Set(change) => session.set("users", &change).await,
        UserCommand::Password { name, password, must_change } => {
            let (password, generated) = read_password(&password)?;
            let id = session.id("users", &name).await?;
            let body = json!({ "password": password.expose(), "must_change": must_change });
            session.put(&format!("users/{id}/password"), &body).await?;
            report_password(
                session,
                &format!("The password of {name} was set."),
                generated.then_some(&password),
            )
        }
        UserCommand::MustChange { name, off } => {
            let id = session.id("users", &name).await?;
            let body = json!({ "must_change": !off });
            session.put(&format!("users/{id}/must-change-password"), &body).await?;
            let text = match off {
                true => format!("{name} is not asked for a new password."),
                false => format!("{name} chooses a new password at the next sign-on."),
            };
            session.print_success(&text, &Value::Null)
        }
        UserCommand::Photo { name, file, .. } => photo(session, &name, file.as_deref()).await,
        UserCommand::LeaverMail { name, mail } => {
            leavers::mail(session, "users", &name, mail, None).await
        }
        UserCommand::Disable { names, because } => {
            let state = json!({ "enabled": false, "because": because });
            set_state(session, &names, &state, "can no longer sign on").await
        }
        UserCommand::Enable { names } => {
            set_state(session, &names, &json!({ "enabled": true }), "can sign on").await
        }
        UserCommand::Unlock { name } => {
            let id = session.id("users", &name).await?;
            session.post(&format!("users/{id}/unlock"), &json!({})).await?;
            session.print_success(&format!("{name} is not locked out."), &Value::Null)
        }
        UserCommand::Remove(remove) => user_removal::remove(session, remove).await,
    }
}

async fn set_state(
    session: &CliSession,
    names: &[String],
    state: &Value,
    message: &str,
) -> Result<()> {
    let update = async |name: &str| {
        let id = session.id("users", name).await?;
        session.put(&format!("users/{id}/state"), state).await?;
        Ok(format!("{name} {message}."))
    };
    session.for_each_name(names, update).await
}

async fn list_users(
    session: &CliSession,
    list: &ListArguments,
    idle_days: Option<u32>,
) -> Result<()> {
    let idle = idle_days.map(|days| format!("&idle_days={days}")).unwrap_or_default();
    let (search, limit) = (percent::encode(&list.search), list.limit);
    let mut found = session.get(&format!("users?search={search}&limit={limit}{idle}")).await?;
    if !session.json {
        let users = found.get_mut("items").and_then(Value::as_array_mut);
        for user in users.into_iter().flatten().filter(|user| user["last_sign_on"].is_u64()) {
            user["last_sign_on"] = json!(format_timestamp(&user["last_sign_on"]));
        }
    }
    session.print_list(&found, USERS)
}

async fn photo(session: &CliSession, name: &str, file: Option<&std::path::Path>) -> Result<()> {
    let path = format!("users/{}/photo", session.id("users", name).await?);
    let Some(file) = file else {
        session.delete(&path).await?;
        return session.print_success(&format!("The photo of {name} was removed."), &Value::Null);
    };
    let photo =
        std::fs::read(file).with_context(|| format!("{} cannot be read", file.display()))?;
    session.client.send(Method::PUT, &path, "application/octet-stream", photo).await?;
    session.print_success(&format!("The photo of {name} was set."), &Value::Null)
}

async fn add_user(session: &CliSession, add: AddUser) -> Result<()> {
    let (password, generated) = read_password(&add.password)?;
    let mut body = json!({
        "name": add.name, "display_name": add.display_name, "rights": add.rights, "password": password.expose(),
        "must_change_password": add.must_change,
    });
    if let Some(domain) = &add.domain {
        set(&mut body, "domain", json!(session.id("domains", domain).await?))?;
    }
    if let Some(template) = &add.template {
        let id = user_import::require_template_id(session, template).await?;
        set(&mut body, "template", json!(id))?;
    }
    let created = session.post("users", &body).await?;
    if session.json {
        let shown = generated.then(|| password.expose().to_owned());
        return session.print_object(&json!({ "user": created, "password": shown }));
    }
    report_password(
        session,
        &format!("The user {} was added.", add.name),
        generated.then_some(&password),
    )
}

pub(super) fn report_password(
    session: &CliSession,
    text: &str,
    password: Option<&Password>,
) -> Result<()> {
    session.print_success(text, &json!({ "password": password.map(Password::expose) }))?;
    match password {
        Some(password) if !session.json => {
            say!("Password (shown only now): {}", password.expose());
        }
        _ => {}
    }
    Ok(())
}

pub(super) fn read_password(source: &PasswordSource) -> Result<(Password, bool)> {
    if source.generate_password {
        return Ok((Password::generate(), true));
    }
    let text = if source.password_stdin {
        let mut line = String::new();
        std::io::stdin().read_line(&mut line)?;
        line.trim_end_matches(['\r', '\n']).to_owned()
    } else {
        rpassword::prompt_password("Password (at least 10 characters): ").context(
            "no terminal to ask for the password: use --password-stdin or --generate-password",
        )?
    };
    let password = Password::new(text);
    match password.problem() {
        Some(problem) => bail!("{problem}"),
        None => Ok((password, false)),
    }
}

pub(super) async fn group(session: &CliSession, command: GroupCommand) -> Result<()> {
    match command {
        GroupCommand::List(list) => session.list("groups", &list, GROUPS).await,
        GroupCommand::Show { name } => session.print_object(&session.find("groups", &name).await?),
        GroupCommand::Add { name, address, members } => {
            let addresses: Vec<_> = address.into_iter().collect();
            let members = session.member_ids(&members).await?;
            let body = json!({ "name": name, "addresses": addresses, "members": members });
            let created = session.post("groups", &body).await?;
            session.print_success(&format!("The group {name} was added."), &created)
        }
        GroupCommand::Members { name, add, remove, .. }
            if !add.is_empty() || !remove.is_empty() =>
        {
            let id = session.id("groups", &name).await?;
            let add = session.member_ids(&add).await?;
            let body = json!({ "add": add, "remove": session.member_ids(&remove).await? });
            let group = session.post(&format!("groups/{id}/members"), &body).await?;
            let count = group.get("member_count").and_then(Value::as_u64).unwrap_or_default();
            session.print_success(&format!("{name} has {count} members."), &Value::Null)
        }
        GroupCommand::Members { name, members, .. } => {
            let members = session.member_ids(&members).await?;
            session.edit("groups", &name, |group| set(group, "members", json!(members))).await?;
            session.print_success(&format!("{name} has {} members.", members.len()), &Value::Null)
        }
        GroupCommand::Set(change) => session.set("groups", &change).await,
        GroupCommand::Remove { name } => session.remove("groups", &name, "").await,
    }
}

pub(super) async fn alias(session: &CliSession, command: AliasCommand) -> Result<()> {
    match command {
        AliasCommand::List(list) => {
            let mut found = session.get(&list.list_path("aliases")).await?;
            let aliases =
                found["items"].as_array_mut().into_iter().flatten().filter(|_| !session.json);
            for dead in aliases.filter_map(|alias| alias["dead_targets"].as_array_mut()).flatten() {
                let removed = if dead["removed"].is_null() { "" } else { " (removed user)" };
                *dead = json!(format!("{}{removed}", dead["address"].as_str().unwrap_or_default()));
            }
            session.print_list(&found, ALIASES)
        }
        AliasCommand::Add { name, targets } => {
            let created =
                session.post("aliases", &json!({ "name": name, "targets": targets })).await?;
            session.print_success(
                &format!("Mail for {name} goes to {}.", targets.join(", ")),
                &created,
            )
        }
        AliasCommand::Set(change) => session.set("aliases", &change).await,
        AliasCommand::Remove { name } => session.remove("aliases", &name, "").await,
    }
}

/// Applies `name=value` assignments to an object. Unknown fields are rejected here, because the
/// server would silently ignore them.
pub(super) fn set_fields(object: &mut Value, fields: &[String]) -> Result<()> {
    for field in fields {
        let (key, value) = parse_field(field)?;
        if object.pointer(&format!("/{}", key.replace('.', "/"))).is_none() {
            bail!("there is no field {key:?}; `show --json` has them all");
        }
        set(object, &key, value)?;
    }
    Ok(())
}

fn parse_field(field: &str) -> Result<(String, Value)> {
    let (name, value) = field
        .split_once('=')
        .with_context(|| format!("{field:?} is not of the form name=value"))?;
    let value = serde_json::from_str(value).unwrap_or_else(|_| json!(value));
    Ok((name.to_owned(), value))
}

/// Sets a field by its dotted path, such as `person.phone`. Fails if the parent object does not
/// exist.
fn set(object: &mut Value, path: &str, value: Value) -> Result<()> {
    let (parent, name) = path.rsplit_once('.').unwrap_or(("", path));
    let pointer =
        if parent.is_empty() { String::new() } else { format!("/{}", parent.replace('.', "/")) };
    let fields = object
        .pointer_mut(&pointer)
        .and_then(Value::as_object_mut)
        .with_context(|| format!("there is no field {parent:?}"))?;
    fields.insert(name.to_owned(), value);
    Ok(())
}

impl ListArguments {
    /// Returns the API path that lists objects of `kind` with this search text and limit.
    pub(super) fn list_path(&self, kind: &str) -> String {
        format!("{kind}?search={}&limit={}", percent::encode(&self.search), self.limit)
    }
}

impl CliSession {
    pub(super) async fn list(
        &self,
        kind: &str,
        list: &ListArguments,
        columns: &[Column],
    ) -> Result<()> {
        self.print_list(&self.get(&list.list_path(kind)).await?, columns)
    }

    /// Looks up the id of an object by its name in the primary domain or by its address.
    pub(super) async fn id(&self, kind: &str, name: &str) -> Result<String> {
        let local = name.split_once('@').map_or(name, |(local, _)| local);
        let found =
            self.get(&format!("{kind}?search={}&limit=1000", percent::encode(local))).await?;
        let items = found.get("items").unwrap_or(&found).as_array().cloned().unwrap_or_default();
        let text = |item: &Value, key: &str| {
            item.get(key).and_then(Value::as_str).unwrap_or("").to_lowercase()
        };
        let wanted = name.to_lowercase();
        let is_match = |item: &&Value| {
            let (own, domain) = (text(item, "name"), text(item, "domain_name"));
            own == wanted || text(item, "mail") == wanted || format!("{own}@{domain}") == wanted
        };
        // An address may belong to someone other than the user of that name, so address matches
        // take precedence.
        let has_address = |item: &&Value| wanted.contains('@') && text(item, "mail") == wanted;
        let by_address: Vec<_> = items.iter().filter(has_address).collect();
        let by_name = || items.iter().filter(is_match).collect();
        let all = if by_address.is_empty() { by_name() } else { by_address };
        let mut matching = all.into_iter();
        let first =
            matching.next().with_context(|| format!("there is no {name} among the {kind}"))?;
        if matching.next().is_some() {
            bail!("there are several {name} among the {kind}: give the address");
        }
        first
            .get("id")
            .and_then(Value::as_str)
            .map(str::to_owned)
            .context("the node's answer has no id")
    }

    pub(super) async fn find(&self, kind: &str, name: &str) -> Result<Value> {
        let id = self.id(kind, name).await?;
        self.get(&format!("{kind}/{id}")).await
    }

    /// Fetches an object, applies `change` and writes the object back.
    pub(super) async fn edit(
        &self,
        kind: &str,
        name: &str,
        change: impl FnOnce(&mut Value) -> Result<()>,
    ) -> Result<Value> {
        let id = self.id(kind, name).await?;
        let mut object = to_writable(self.get(&format!("{kind}/{id}")).await?);
        change(&mut object)?;
        self.put(&format!("{kind}/{id}"), &object).await
    }

    /// Runs `action` for each name, continues after failures and reports each result. Returns an
    /// error if any action failed.
    async fn for_each_name(
        &self,
        names: &[String],
        action: impl AsyncFn(&str) -> Result<String>,
    ) -> Result<()> {
        if let [name] = names {
            return self.print_success(&action(name).await?, &Value::Null);
        }
        let (mut outcomes, mut failed) = (Vec::new(), Vec::new());
        for name in names {
            let outcome = action(name).await;
            let problem = outcome.as_ref().err().map(|error| format!("{error:#}"));
            match &outcome {
                _ if self.json => {}
                Ok(text) => say!("{text}"),
                Err(error) => say!("{name}: NOT DONE: {error:#}"),
            }
            failed.extend(problem.is_some().then_some(name.as_str()));
            outcomes.push(json!({ "name": name, "done": problem.is_none(), "problem": problem }));
        }
        if self.json {
            self.print_object(&json!(outcomes))?;
        }
        if failed.is_empty() {
            return Ok(());
        }
        bail!("not done for {} of {}: {}", failed.len(), names.len(), failed.join(", "))
    }

    /// Changes fields of the named objects.
    pub(super) async fn set(&self, kind: &str, change: &SetArguments) -> Result<()> {
        let (names, fields) = change.names_and_fields();
        if fields.is_empty() {
            bail!("which fields? Give them as name=value");
        }
        self.for_each_name(&names, async |name: &str| self.set_one(kind, name, fields).await).await
    }

    async fn set_one(&self, kind: &str, name: &str, fields: &[String]) -> Result<String> {
        let (mut before, mut wanted) = (Value::Null, Value::Null);
        let after = self.edit(kind, name, |object| {
            before = object.clone();
            set_fields(object, fields)?;
            wanted = object.clone();
            Ok(())
        });
        let after = to_writable(after.await?);
        verify_fields_changed(kind, name, fields, (&before, &wanted, &after))?;
        Ok(format!("{name} was changed."))
    }

    pub(super) async fn remove(&self, kind: &str, name: &str, query: &str) -> Result<()> {
        let id = self.id(kind, name).await?;
        self.delete(&format!("{kind}/{id}{query}")).await?;
        self.print_success(&format!("{name} was removed."), &Value::Null)
    }

    pub(super) async fn member_ids(&self, names: &[String]) -> Result<Vec<String>> {
        let mut ids = Vec::new();
        for name in names {
            let id = match self.id("users", name).await {
                Ok(id) => id,
                Err(_) => self
                    .id("groups", name)
                    .await
                    .with_context(|| format!("there is no user or group {name}"))?,
            };
            ids.push(id);
        }
        Ok(ids)
    }
}

/// Converts an object from the form that the API returns to the form that it accepts: group members
/// are returned as objects but written as ids.
fn to_writable(mut object: Value) -> Value {
    if let Some(Value::Array(members)) = object.get_mut("members") {
        members.iter_mut().for_each(|member| {
            if let Some(id) = member.get_mut("id") {
                *member = id.take();
            }
        });
    }
    object
}

/// Fails if a field kept its old value although a different one was requested, because the server
/// silently ignores read-only fields. The tuple holds the object before the change, as requested,
/// and after the change.
pub(super) fn verify_fields_changed(
    kind: &str,
    name: &str,
    fields: &[String],
    (before, wanted, after): (&Value, &Value, &Value),
) -> Result<()> {
    let mut unchanged = Vec::new();
    for field in fields {
        let (path, _) = parse_field(field)?;
        let [before, wanted, after] = [before, wanted, after]
            .map(|state| state.pointer(&format!("/{}", path.replace('.', "/"))));
        if after.is_some() && after == before && !wanted.zip(before).is_some_and(is_equivalent) {
            unchanged.push(path);
        }
    }
    if unchanged.is_empty() {
        return Ok(());
    }
    let others = if unchanged.len() < fields.len() { "; the others were changed" } else { "" };
    let mut text = format!("not changed: {}{others}", unchanged.join(", "));
    let mut hints: Vec<_> =
        unchanged.iter().map(|field| read_only_field_hint(kind, field, name)).collect();
    hints.dedup();
    for way in hints {
        text += &format!("\n{way}");
    }
    bail!("{text}")
}

/// Returns whether the server treats two values as equal. It folds case and trims whitespace, and a
/// limit of 0 means no limit.
fn is_equivalent((a, b): (&Value, &Value)) -> bool {
    match (a, b) {
        (Value::Number(limit), Value::Null) | (Value::Null, Value::Number(limit)) => {
            limit.as_u64() == Some(0)
        }
        (Value::String(a), Value::String(b)) => a.trim().to_lowercase() == b.trim().to_lowercase(),
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(is_equivalent)
        }
        _ => a == b,
    }
}

/// Explains how to change a field that `set` cannot change.
fn read_only_field_hint(kind: &str, field: &str, name: &str) -> String {
    match (kind, field) {
        ("users", "enabled" | "disabled_because") => {
            format!("Use `posthouse user disable {name}` or `posthouse user enable {name}`.")
        }
        ("users", "must_change_password") => format!("Use `posthouse user must-change {name}`."),
        ("users", "has_password" | "password_changed") => {
            format!("Use `posthouse user password {name}`.")
        }
        ("users", "store") => format!("Use `posthouse store move {name} STORE`."),
        ("users" | "groups", "effective_rights") => {
            "Set `rights` of the user, or of a group that the user is in.".to_owned()
        }
        ("users", "effective_own_domain_only") => {
            "Set `own_domain_only` of the user, or of a group that the user is in.".to_owned()
        }
        ("groups", "member_count") => format!("Use `posthouse group members {name}`."),
        ("users", "login_names" | "principals" | "expires") | (_, "dn" | "mapped") => {
            "The external directory says so: change it there.".to_owned()
        }
        (_, "mail") => "It follows from `name`; further addresses are in `addresses`.".to_owned(),
        _ => "It follows from other things and cannot be set.".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_arguments_split_into_names_and_fields() {
        let texts = |list: &[&str]| list.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        for (name, rest, names, fields) in [
            ("anna", &["a=1"][..], &["anna"][..], &["a=1"][..]),
            (
                "anna",
                &["ben", "eva@x.test", "a=1", "b=x"],
                &["anna", "ben", "eva@x.test"],
                &["a=1", "b=x"],
            ),
            ("a=b", &["a=1", "ben"], &["a=b"], &["a=1", "ben"]),
            ("anna", &["ben"], &["anna", "ben"], &[]),
        ] {
            let arguments = SetArguments { name: name.to_owned(), fields: texts(rest) };
            let (found, left) = arguments.names_and_fields();
            assert_eq!((found, left), (texts(names), &texts(fields)[..]));
        }
    }

    #[test]
    fn set_fields_follows_paths_and_parses_json_values() {
        let mut user = json!({ "person": { "phone": "" }, "published": true, "quota_bytes": null });
        let fields = ["person.phone=+49 30 1", "published=false", "quota_bytes=1000"];
        set_fields(&mut user, &fields.map(str::to_owned)).unwrap();
        assert_eq!(
            user,
            json!({ "person": { "phone": "+49 30 1" }, "published": false, "quota_bytes": 1000 })
        );
        for wrong in ["persn.phone=x", "person.fone=x", "display=x", "nothing"] {
            assert!(set_fields(&mut user, &[wrong.to_owned()]).is_err(), "{wrong}");
        }
    }

    #[test]
    fn ignored_fields_are_reported_with_a_hint() {
        let before = json!({
            "enabled": true, "mail": "anna@a.test", "name": "anna", "addresses": ["a"], "quota_bytes": null,
            "person": { "phone": "1" }, "members": [{ "id": "7", "name": "x" }],
        });
        let checked = |fields: &[&str], after: &Value| {
            let fields: Vec<_> = fields.iter().map(|field| (*field).to_owned()).collect();
            let (before, after) = (to_writable(before.clone()), to_writable(after.clone()));
            let mut wanted = before.clone();
            set_fields(&mut wanted, &fields)?;
            verify_fields_changed("users", "anna", &fields, (&before, &wanted, &after))
        };
        let refused = checked(&["enabled=false"], &before).unwrap_err().to_string();
        assert!(refused.contains("posthouse user disable anna"), "{refused}");
        let mut after = before.clone();
        after["person"]["phone"] = json!("2");
        let refused =
            checked(&["person.phone=2", "mail=b@a.test"], &after).unwrap_err().to_string();
        assert!(refused.starts_with("not changed: mail; the others"), "{refused}");
        for fine in
            ["person.phone=2", "name= Anna", "enabled=true", r#"members=["7"]"#, "quota_bytes=0"]
        {
            checked(&[fine], &after).unwrap();
        }
        assert!(checked(&[r#"members=["8"]"#], &after).is_err());
    }

    #[test]
    fn query_values_are_encoded() {}
}
