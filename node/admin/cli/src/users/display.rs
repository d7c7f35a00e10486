//! `posthouse user list`, `user show` and `user memberships`.

use anyhow::Result;
use posthouse_api_types::{
    AdminRole, MailboxRightsView, Memberships, UserGroupView, UserPage, UserView,
};
use serde_json::{Map, Value, json};

use super::several::find_users;
use crate::{
    CliSession,
    accounts::ListArguments,
    output::TableColumn,
    sites::describe_site,
    time::{format_age, format_utc, now},
    units::format_size,
    user_filter::UserFilterArguments,
};

const USERS: &[TableColumn<UserView>] = &[
    ("NAME", |user| json!(user.account.name)),
    ("DOMAIN", |user| json!(user.account.domain_name)),
    ("DISPLAY NAME", |user| json!(user.account.display_name)),
    ("MAIL", |user| json!(user.account.mail)),
    ("ENABLED", |user| json!(user.account.enabled)),
    ("SYNCHRONISED", |user| json!(user.account.mapped)),
    ("SITE", |user| json!(describe_site(&user.site))),
    ("RIGHTS", |user| role(&user.effective_rights)),
    ("SIZE", |user| json!(user.used_bytes.map(format_size))),
    ("QUOTA", |user| json!(user.effective_quota_bytes.map(format_size))),
    ("LAST SIGN-IN", |user| json!(user.last_login.map(|at| format_age(at, now())))),
];
const GROUPS: &[TableColumn<UserGroupView>] = &[
    ("GROUP", |group| json!(group.name)),
    ("MAIL", |group| json!(group.mail)),
    ("MEMBERSHIP", |group| json!(if group.nested { "through a group" } else { "direct" })),
    ("RIGHTS", |group| role(&group.rights)),
];
const MAILBOXES: &[TableColumn<MailboxRightsView>] = &[
    ("MAILBOX", |mailbox| json!(mailbox.name)),
    ("MAIL", |mailbox| json!(mailbox.mail)),
    ("CAN OPEN", |mailbox| json!(mailbox.can_open)),
    ("ALL FOLDERS", |mailbox| json!(mailbox.all_folders)),
    ("DELEGATE", |mailbox| json!(mailbox.acts_for)),
];

/// The switches that `user show` mentions only while they are on.
const EXCEPTIONS: &[&str] = &[
    "has_photo",
    "must_change_password",
    "on_hold",
    "own_domain_only",
    "password_reported",
    "sending_locked",
];
/// The fields that `user show` omits while they equal another one.
const ECHOES: &[(&str, &str)] = &[
    ("effective_own_domain_only", "own_domain_only"),
    ("effective_quota_bytes", "quota_bytes"),
    ("effective_rights", "rights"),
    ("enabled_locally", "enabled"),
    ("mailbox_site", "effective_site"),
];

fn role(role: &AdminRole) -> Value {
    if matches!(role, AdminRole::None) { Value::Null } else { json!(role) }
}

pub(super) async fn list(
    session: &CliSession,
    list: &ListArguments,
    filter: UserFilterArguments,
) -> Result<()> {
    let query = filter.query(session).await?;
    let page = session.get_as::<UserPage>(&format!("{}{query}", list.list_path("users"))).await?;
    let users = &page.items;
    let varies = |select: fn(&UserView) -> Value| {
        users.iter().zip(users.iter().skip(1)).any(|(one, next)| select(one) != select(next))
    };
    let mut columns = USERS.to_vec();
    columns.retain(|&(heading, select)| match heading {
        "DOMAIN" => varies(select),
        "SITE" => {
            varies(select) || users.iter().any(|it| it.site.effective_site != it.site.mailbox_site)
        }
        "SYNCHRONISED" => users.iter().any(|user| user.account.mapped),
        _ => true,
    });
    session.print_rows(&page.json, users, Some(page.total), &columns)
}

pub(super) async fn show(session: &CliSession, names: &[String]) -> Result<()> {
    print_each(session, names, "", |user| session.print_object(&condensed(user))).await
}

pub(super) async fn memberships(session: &CliSession, names: &[String]) -> Result<()> {
    let print = |response: Value| -> Result<()> {
        let Memberships { groups, mailboxes } = serde_json::from_value(response)?;
        match groups.is_empty() {
            true => say!("The user is in no group."),
            false => session.print_rows(&Value::Null, &groups, None, GROUPS)?,
        }
        say!("");
        match mailboxes.is_empty() {
            true => say!("The user has no rights in other mailboxes."),
            false => session.print_rows(&Value::Null, &mailboxes, None, MAILBOXES)?,
        }
        Ok(())
    };
    print_each(session, names, "/memberships", print).await
}

/// Prints what the API has at `suffix` below each user. With `--json`, several names give an array.
async fn print_each(
    session: &CliSession,
    names: &[String],
    suffix: &str,
    print: impl Fn(Value) -> Result<()>,
) -> Result<()> {
    let mut responses = Vec::new();
    for (index, user) in find_users(session, names).await?.iter().enumerate() {
        let response = session.get(&format!("{}{suffix}", user.path())).await?;
        if session.json {
            responses.push(response);
            continue;
        }
        if names.len() > 1 {
            say!("{}== {} ==", if index == 0 { "" } else { "\n" }, user.name);
        }
        print(response)?;
    }
    match (names, responses.as_slice()) {
        _ if !session.json => Ok(()),
        ([_], [response]) => session.print_object(response),
        _ => session.print_object(&json!(responses)),
    }
}

/// Shortens a user to what a reader needs.
fn condensed(user: Value) -> Value {
    let Value::Object(mut fields) = user else { return user };
    for (echo, original) in ECHOES {
        if fields.get(*echo) == fields.get(*original) {
            fields.remove(*echo);
        }
    }
    fields.retain(|name, value| {
        value.as_bool() != Some(false) || !EXCEPTIONS.contains(&name.as_str())
    });
    let protocols = fields.get("protocols").and_then(Value::as_object).map(describe_protocols);
    fields.insert("protocols".to_owned(), json!(protocols));
    if let Some(Value::Object(times)) = fields.get_mut("last_sign_ins") {
        times.values_mut().for_each(|at| *at = json!(at.as_u64().map(format_utc)));
    }
    Value::Object(fields)
}

fn describe_protocols(protocols: &Map<String, Value>) -> String {
    let off = protocols.iter().filter(|(_, is_on)| is_on.as_bool() == Some(false));
    match Vec::from_iter(off.map(|(name, _)| name.as_str())).as_slice() {
        [] => "all".to_owned(),
        off if off.len() == protocols.len() => "none".to_owned(),
        off => format!("all except {}", off.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_keep_what_differs_from_the_usual() {
        let user = json!({
            "enabled": false, "enabled_locally": false, "rights": "none", "effective_rights": "full",
            "on_hold": true, "sending_locked": false, "protocols": { "imap": true, "pop3": false },
            "last_sign_ins": { "imap": 1_700_000_000_000_u64 },
        });
        let expected = json!({
            "enabled": false, "rights": "none", "effective_rights": "full", "on_hold": true,
            "protocols": "all except pop3", "last_sign_ins": { "imap": "2023-11-14T22:13:20Z" },
        });
        assert_eq!(condensed(user), expected);
    }
}
