//! `posthouse group`: groups and their members.

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use posthouse_api_types::{
    AccountInput, ConditionMatches, GroupCondition, GroupInput, GroupPage, GroupView, Member,
    MemberChange, NamedSenders, Senders,
};
use posthouse_net::percent;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    CliSession,
    accounts::{ListArguments, SetArguments},
    client::ApiResponse,
    output::TableColumn,
    units::format_count,
};

const GROUPS: &[TableColumn<GroupView>] = &[
    ("NAME", |group| json!(group.account.name)),
    ("DOMAIN", |group| json!(group.account.domain_name)),
    ("MAIL", |group| json!(group.account.mail)),
    ("MEMBERS", |group| json!(group.member_count)),
    ("SYNCHRONISED", |group| json!(group.account.mapped)),
    ("KIND", |group| json!(json!(group.kind).as_str().map(|name| name.replace('_', " ")))),
];

const MATCHES: &[TableColumn<Member>] = &[
    ("NAME", |user| json!(user.name)),
    ("DISPLAY NAME", |user| json!(user.display_name)),
    ("MAIL", |user| json!(user.mail)),
];

const MEMBERS: &[TableColumn<Member>] = &[
    ("NAME", |member| json!(member.name)),
    ("KIND", |member| json!(member.kind)),
    ("MAIL", |member| json!(member.mail)),
];

/// The accounts that the API lists with a single group.
#[derive(Deserialize)]
struct GroupAccounts {
    member_count: usize,
    members: Vec<Member>,
    sender_accounts: Vec<Member>,
}

/// The condition of a dynamic group.
#[derive(Debug, Args)]
pub struct ConditionArguments {
    /// Select only users of this domain.
    #[arg(long)]
    domain: Option<String>,
    /// Select only users of this site.
    #[arg(long)]
    site: Option<String>,
    /// Select only users of this department. It can contain the wildcards `*` and `?`.
    #[arg(long)]
    department: Option<String>,
    /// Select only users of this company. It can contain wildcards.
    #[arg(long)]
    company: Option<String>,
    /// Select only users in this office. It can contain wildcards.
    #[arg(long)]
    office: Option<String>,
    /// Select only users with this job title. It can contain wildcards.
    #[arg(long)]
    title: Option<String>,
}

impl ConditionArguments {
    async fn resolve(self, session: &CliSession) -> Result<GroupCondition> {
        Ok(GroupCondition {
            domain: session.optional_uuid("domains", self.domain.as_deref()).await?,
            site: self.site.unwrap_or_default(),
            department: self.department.unwrap_or_default(),
            company: self.company.unwrap_or_default(),
            office: self.office.unwrap_or_default(),
            title: self.title.unwrap_or_default(),
        })
    }
}

#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// List groups.
    List {
        #[command(flatten)]
        list: ListArguments,
        /// Show only groups of this kind.
        #[arg(long, value_parser = ["static", "dynamic", "synchronised", "mailing_list"])]
        kind: Option<String>,
    },
    /// Show when each group, mailing list and alias last received mail, directly or indirectly.
    Activity {
        /// Show only those without recorded mail in this number of days, at most 400.
        #[arg(long, value_name = "DAYS")]
        idle_days: Option<u16>,
    },
    /// Show a group and its members.
    Show {
        /// Group name.
        name: String,
    },
    /// Add a group.
    Add {
        /// Group name, optionally followed by `@` and the domain.
        name: String,
        /// Local part of the group's address. A group without an address receives no mail.
        #[arg(long)]
        address: Option<String>,
        /// Domain of the group. Defaults to the primary domain.
        #[arg(long)]
        domain: Option<String>,
        /// Members: names of users, groups and contacts.
        members: Vec<String>,
        /// Take the address from the account that has it.
        #[arg(long)]
        take_over: bool,
    },
    /// List the members of a group, replace them, or add and remove individual members.
    #[command(
        after_help = "Examples:\n  posthouse group members sales                    list the members\n  \
                            posthouse group members sales anna otto          replace all members\n  \
                            posthouse group members sales --add eva --remove otto"
    )]
    Members {
        /// Group name.
        name: String,
        /// The complete new member list: names of users, groups and contacts.
        members: Vec<String>,
        /// Add this member and keep the others. Can be repeated.
        #[arg(long, conflicts_with = "members")]
        add: Vec<String>,
        /// Remove this member and keep the others. Can be repeated.
        #[arg(long, conflicts_with = "members")]
        remove: Vec<String>,
        /// Remove all members.
        #[arg(long, conflicts_with_all = ["members", "add", "remove"])]
        none: bool,
    },
    /// Make a group dynamic, or replace its condition. The enabled users who match all options
    /// replace the members. Without options, these are all enabled users.
    #[command(after_help = "Examples:\n  posthouse group dynamic everyone\n  \
                            posthouse group dynamic sales --department 'Sales*' --dry-run")]
    Dynamic {
        /// Group name.
        name: String,
        #[command(flatten)]
        condition: ConditionArguments,
        /// List the users who match, and change nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Make a dynamic group static. It keeps its current members.
    Static {
        /// Group name.
        name: String,
    },
    /// Accept mail for a group only from these senders. They replace the current list.
    #[command(
        after_help = "Example:\n  posthouse group senders everyone anna managers --external partner.example"
    )]
    Senders {
        /// Group name.
        name: String,
        /// Names of users and groups.
        #[arg(required_unless_present = "external")]
        accounts: Vec<String>,
        /// An external address or domain. Can be repeated.
        #[arg(long)]
        external: Vec<String>,
    },
    /// Change fields of a group: `rights=read_only own_domain_only=true members_may_send_as=true senders=inside description='Night shift'
    /// 'addresses=["night"]'`.
    Set(SetArguments),
    /// Show or set the public folder that receives the group's mail in addition to its members.
    PublicFolder {
        /// Group name.
        name: String,
        /// Name of the public folder. An empty name removes the assignment.
        folder: Option<String>,
    },
    /// Remove a group.
    Remove {
        /// Group name.
        name: String,
    },
}

pub(super) async fn group(session: &CliSession, command: GroupCommand) -> Result<()> {
    match command {
        GroupCommand::List { list, kind } => {
            let kind = kind.map(|kind| format!("&kind={kind}")).unwrap_or_default();
            let path = format!("{}{kind}", list.list_path("groups"));
            let page = session.get_as::<GroupPage>(&path).await?;
            session.print_rows(&page.json, &page.items, Some(page.total), GROUPS)
        }
        GroupCommand::Activity { idle_days } => {
            crate::group_activity::show(session, idle_days).await
        }
        GroupCommand::Show { name } => show(session, &name).await,
        GroupCommand::Add { name, address, domain, members, take_over } => {
            let named = session.new_account(&name, domain.as_deref()).await?;
            let addresses = address.into_iter().collect();
            let members = session.group_member_ids(&members).await?;
            let account = AccountInput { addresses, take_over, ..named };
            let body = GroupInput { account, members, ..GroupInput::default() };
            let created = session.post("groups", &body).await?;
            session.print_success(&format!("The group {name} was added."), &created)
        }
        GroupCommand::Members { name, add, remove, .. }
            if !add.is_empty() || !remove.is_empty() =>
        {
            let id = session.id("groups", &name).await?;
            let add = session.group_member_ids(&add).await?;
            let body = MemberChange { add, remove: session.group_member_ids(&remove).await? };
            let group =
                session.post_as::<GroupView>(&format!("groups/{id}/members"), &body).await?;
            session.print_state(&member_summary(&name, group.member_count), &Value::Null)
        }
        GroupCommand::Members { name, members, none: false, .. } if members.is_empty() => {
            let group = fetch(session, &name).await?;
            let list = json!({ "items": group.json["members"], "total": group.member_count });
            session.print_rows(&list, &group.members, Some(group.member_count), MEMBERS)
        }
        GroupCommand::Members { name, members, .. } => {
            let members = session.group_member_ids(&members).await?;
            let group = edit(session, &name, |group| group.members = members).await?;
            if group.condition.is_some() {
                bail!(
                    "{name} is a dynamic group: change its condition, or run `group static` first"
                );
            }
            session.print_state(&member_summary(&name, group.member_count), &Value::Null)
        }
        GroupCommand::Dynamic { condition, dry_run: true, .. } => {
            preview(session, condition.resolve(session).await?).await
        }
        GroupCommand::Dynamic { name, condition, .. } => {
            set_condition(session, &name, Some(condition.resolve(session).await?)).await
        }
        GroupCommand::Static { name } => set_condition(session, &name, None).await,
        GroupCommand::Senders { name, accounts, external } => {
            let named = NamedSenders { accounts: session.member_ids(&accounts).await?, external };
            let restrict = |group: &mut GroupInput| {
                group.senders = Some(Senders::Some);
                group.named_senders = Some(named);
            };
            let group = edit(session, &name, restrict).await?;
            let text = format!("{name} accepts mail only from these senders.");
            session.print_success(&text, &json!(group))
        }
        GroupCommand::PublicFolder { name, folder } => {
            super::mailing_lists::public_folder(session, "groups", &name, folder).await
        }
        GroupCommand::Set(change) => session.set("groups", &change).await,
        GroupCommand::Remove { name } => session.remove("groups", &name).await,
    }
}

async fn fetch(session: &CliSession, name: &str) -> Result<ApiResponse<GroupAccounts>> {
    session.get_as(&format!("groups/{}", session.id("groups", name).await?)).await
}

/// Prints the fields of a group with names in place of IDs, and then its members.
async fn show(session: &CliSession, name: &str) -> Result<()> {
    let ApiResponse { body: group, json: mut fields } = fetch(session, name).await?;
    if session.json {
        return session.print_object(&fields);
    }
    let senders = group.sender_accounts.iter();
    let senders = senders.map(|one| if one.mail.is_empty() { &one.name } else { &one.mail });
    fields["named_senders"]["accounts"] = senders.map(String::as_str).collect();
    fields["sender_accounts"] = Value::Null;
    fields["members"] = Value::Null;
    if let Some(Value::String(id)) = fields.pointer("/condition/domain").cloned()
        && let Ok(domain) = session.find("domains", &id).await
    {
        fields["condition"]["domain"] = domain["name"].clone();
    }
    session.print_object(&fields)?;
    if group.members.is_empty() {
        return Ok(());
    }
    say!("");
    session.print_rows(&fields, &group.members, Some(group.member_count), MEMBERS)
}

async fn edit(
    session: &CliSession,
    name: &str,
    change: impl FnOnce(&mut GroupInput),
) -> Result<GroupView> {
    Ok(serde_json::from_value(session.edit_as("groups", name, change).await?)?)
}

async fn set_condition(
    session: &CliSession,
    name: &str,
    condition: Option<GroupCondition>,
) -> Result<()> {
    let group = edit(session, name, |group| group.condition = Some(condition)).await?;
    session.print_state(&member_summary(name, group.member_count), &json!(group))
}

async fn preview(session: &CliSession, condition: GroupCondition) -> Result<()> {
    let GroupCondition { domain, site, department, company, office, title } = condition;
    let texts = [
        ("site", site),
        ("department", department),
        ("company", company),
        ("office", office),
        ("title", title),
    ];
    let fields = texts.into_iter().chain(domain.map(|id| ("domain", id.to_string())));
    let query: Vec<String> =
        fields.map(|(name, value)| format!("{name}={}", percent::encode(&value))).collect();
    let path = format!("group-preview?{}", query.join("&"));
    let found = session.get_as::<ConditionMatches>(&path).await?;
    session.print_rows(&found.json, &found.items, Some(found.total), MATCHES)
}

/// States the size of a group or mailing list.
pub(super) fn member_summary(name: &str, count: usize) -> String {
    format!("{name} has {}.", format_count(count, "member", "members"))
}
