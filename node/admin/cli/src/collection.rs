//! `posthouse collection`: collects mail from mailboxes at a provider.

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand, ValueEnum};
use posthouse_api_types::collection::{
    self as api, CollectionAccountInput, CollectionAccountView, CollectionResult, CollectionRun,
    CollectionSettings, CollectionTest, CollectionTestInput, SortingRule,
};
use posthouse_directory::name;
use serde_json::json;

use super::{
    CliSession,
    output::{TableColumn, sanitized},
    prompt::PasswordArguments,
    relay::{TlsMode, host_and_port},
    units,
};

const COLUMNS: &[TableColumn<CollectionAccountView>] = &[
    ("SERVER", |account| json!(account.settings.host)),
    ("USER", |account| json!(account.settings.user)),
    ("DELIVER TO", |account| json!(account.settings.deliver_to)),
    ("ENABLED", |account| json!(!account.settings.disabled)),
    ("LAST RESULT", |account| json!(account.last_result.as_ref().map(summary))),
    ("ID", |account| json!(account.id)),
];

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Protocol {
    /// POP3, which collects only the inbox.
    Pop3,
    /// IMAP, which can collect any folder.
    Imap,
}

/// The options of an account. An option that is not given keeps its value.
#[derive(Debug, Args)]
pub struct AccountOptions {
    /// Protocol. The default is pop3.
    #[arg(long, value_enum)]
    protocol: Option<Protocol>,
    /// TLS mode of the connection. The default is tls.
    #[arg(long, value_enum)]
    tls: Option<TlsMode>,
    /// SHA-256 fingerprint of the only trusted certificate, instead of the system's CAs.
    #[arg(long)]
    fingerprint: Option<String>,
    /// Authenticate with APOP.
    #[arg(long, value_name = "BOOL")]
    apop: Option<bool>,
    /// IMAP folder to collect. Can be repeated. The default is INBOX.
    #[arg(long = "folder", value_name = "FOLDER")]
    folders: Option<Vec<String>>,
    /// Address that receives all mail or, with --sort-by, the mail that has no other recipient.
    #[arg(long, value_name = "ADDRESS")]
    deliver_to: Option<String>,
    /// Sort a catch-all mailbox by this header field. An empty value disables sorting.
    #[arg(long, value_name = "FIELD")]
    sort_by: Option<String>,
    /// Which field of that name is used, counted from the top. The default is 1.
    #[arg(long)]
    position: Option<u8>,
    /// Prefix that the provider adds to the address in that field.
    #[arg(long)]
    prefix: Option<String>,
    /// Use the To and Cc fields if that field names no recipient.
    #[arg(long, value_name = "BOOL")]
    use_to_and_cc: Option<bool>,
    /// Sorting rule, such as *@old.example=*@example.com. Can be repeated, and replaces all rules.
    /// An empty value removes them.
    #[arg(long = "rule", value_name = "ADDRESS=TARGET")]
    rules: Option<Vec<String>>,
    /// Deliver copies of one message that have the same recipients only once.
    #[arg(long, value_name = "BOOL")]
    drop_duplicates: Option<bool>,
    /// Position of the sending server among the public addresses in the Received fields. The
    /// default is 1, and 0 skips the sender checks.
    #[arg(long, value_name = "POSITION")]
    sender_hop: Option<u8>,
    /// Maximum number of messages per run, or 0 for no limit.
    #[arg(long, value_name = "COUNT")]
    max_messages: Option<u32>,
    /// Maximum number of megabytes per run, or 0 for no limit.
    #[arg(long, value_name = "MEGABYTES")]
    max_megabytes: Option<u32>,
    /// Leave collected messages on the server. By default, they are deleted.
    #[arg(long, value_name = "BOOL")]
    leave_on_server: Option<bool>,
    /// Delete messages that were left on the server after this many days, or 0 for never.
    #[arg(long, value_name = "DAYS")]
    remove_after_days: Option<u32>,
    /// Interval in minutes, or with a unit such as 2h. The default is 5.
    #[arg(long, value_parser = units::parse_minutes, conflicts_with = "at")]
    every: Option<u32>,
    /// Collect once a day at this local time, instead of at an interval.
    #[arg(long, value_name = "HH:MM")]
    at: Option<String>,
    /// Collect only during this schedule, named as in `posthouse schedule list`.
    #[arg(long)]
    during: Option<String>,
    /// Description for administrators.
    #[arg(long)]
    description: Option<String>,
    /// Collect on schedule. A disabled account can still be tested and run manually.
    #[arg(long, value_name = "BOOL")]
    enabled: Option<bool>,
    #[command(flatten)]
    password: PasswordArguments,
}

#[derive(Debug, Args)]
pub struct AccountName {
    /// Id, user name or server of the account.
    account: String,
}

#[derive(Debug, Subcommand)]
pub enum CollectionCommand {
    /// List the accounts and their last results.
    List,
    /// Show the settings and the last result of an account.
    Show(AccountName),
    /// Collect mail from a mailbox at a provider.
    #[command(
        after_help = "Example:\n  posthouse collection add pop.provider.example anna --deliver-to anna@example.com"
    )]
    Add {
        /// Host name, followed by :PORT if the port is not the default.
        server: String,
        /// User name at the provider.
        user: String,
        #[command(flatten)]
        options: Box<AccountOptions>,
    },
    /// Change an account.
    Set {
        #[command(flatten)]
        name: AccountName,
        /// Host name, followed by :PORT if the port is not the default.
        #[arg(long)]
        server: Option<String>,
        /// User name at the provider.
        #[arg(long)]
        user: Option<String>,
        /// Prompt for a new password.
        #[arg(long)]
        new_password: bool,
        #[command(flatten)]
        options: Box<AccountOptions>,
    },
    /// Log in and examine the mailbox, without delivering or deleting anything.
    Test(AccountName),
    /// Collect an account's mail now.
    Run(AccountName),
    /// Stop collecting from a mailbox.
    Remove(AccountName),
}

pub(super) async fn collection(session: &CliSession, command: CollectionCommand) -> Result<()> {
    match command {
        CollectionCommand::List => {
            let accounts = session.get_as::<Vec<CollectionAccountView>>("collection").await?;
            session.print_rows(&accounts.json, &accounts.body, None, COLUMNS)
        }
        CollectionCommand::Show(name) => session.print_object(&json!(find(session, &name).await?)),
        CollectionCommand::Add { server, user, options } => {
            ensure!(options.deliver_to.is_some(), "specify the recipient with --deliver-to");
            let settings = CollectionSettings { user, ..CollectionSettings::default() };
            let input = options.into_input(settings, Some(server), |_| true)?;
            let text = format!("The account {} was added.", input.settings.label());
            session.print_success(&text, &session.post("collection", &input).await?)
        }
        CollectionCommand::Set { name, server, user, new_password, options } => {
            let CollectionAccountView { id, settings: old, .. } = find(session, &name).await?;
            let settings =
                CollectionSettings { user: user.unwrap_or(old.user.clone()), ..old.clone() };
            let input = options
                .into_input(settings, server, |new| new_password || !new.has_same_login(&old))?;
            let text = format!("The account {} was changed.", input.settings.label());
            let path = format!("collection/{id}");
            session.client.use_list_version(&path);
            session.print_success(&text, &session.put(&path, &input).await?)
        }
        CollectionCommand::Test(name) => {
            let CollectionAccountView { id, settings, .. } = find(session, &name).await?;
            let account = CollectionAccountInput { settings, password: None };
            let input = CollectionTestInput { id: Some(id), account };
            let test = session.post_as::<CollectionTest>("collection/test", &input).await?;
            session.print_object(&test.json)?;
            if test.has_old_mail {
                eprintln!(
                    "Warning: the mailbox contains mail older than seven days. Collected mail \
                     arrives unread and with today's time. To keep its flags and times, copy it \
                     with posthouse migration add and remove it at the provider first."
                );
            }
            ensure!(test.error.is_empty(), "the test failed: {}", sanitized(&test.error));
            Ok(())
        }
        CollectionCommand::Run(name) => run(session, &name).await,
        CollectionCommand::Remove(name) => {
            let CollectionAccountView { id, settings, .. } = find(session, &name).await?;
            let response = session.delete(&format!("collection/{id}")).await?;
            session
                .print_success(&format!("The account {} was removed.", settings.label()), &response)
        }
    }
}

async fn run(session: &CliSession, name: &AccountName) -> Result<()> {
    let path = format!("collection/{}/run", find(session, name).await?.id);
    let run = session.post_as::<CollectionRun>(&path, &json!({})).await?;
    let Some(result) = &run.result else {
        let text = "A run is in progress. posthouse collection show reports its result.";
        return session.print_state(text, &run.json);
    };
    session.override_changed(result.collected > 0 || result.deleted > 0);
    let skipped = result.skipped_messages.iter();
    let skipped = skipped.map(|it| sanitized(&format!("Skipped {}: {}", it.message, it.reason)));
    let lines: Vec<String> = [counts(result)].into_iter().chain(skipped).collect();
    session.print_state(&lines.join("\n"), &run.json)?;
    ensure!(result.error.is_empty(), "the run failed: {}", sanitized(&result.error));
    Ok(())
}

fn counts(
    CollectionResult { collected, deleted, skipped, remaining, .. }: &CollectionResult,
) -> String {
    format!("{collected} collected, {deleted} deleted, {skipped} skipped, {remaining} remaining")
}

fn summary(result: &CollectionResult) -> String {
    if result.error.is_empty() { counts(result) } else { format!("failed: {}", result.error) }
}

async fn find(session: &CliSession, name: &AccountName) -> Result<CollectionAccountView> {
    let mut found = session.get_as::<Vec<CollectionAccountView>>("collection").await?.body;
    found.retain(|CollectionAccountView { id, settings, .. }| {
        [&id.to_string(), &settings.user, &settings.host]
            .iter()
            .any(|it| name::is_same(it, &name.account))
    });
    match (found.pop(), found.len()) {
        (Some(account), 0) => Ok(account),
        (None, _) => bail!("no matching account was found: see posthouse collection list"),
        _ => bail!("several accounts match: specify the id that posthouse collection list shows"),
    }
}

fn update<T>(setting: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *setting = value;
    }
}

/// Splits a rule at the first `=` after the first `@`, because local parts may contain `=`.
fn parse_rule(text: &str) -> Option<SortingRule> {
    let (local, rest) = text.split_once('@')?;
    let (domain, target) = rest.split_once('=')?;
    Some(SortingRule { address: format!("{local}@{domain}"), deliver_to: target.to_owned() })
}

impl AccountOptions {
    /// Applies the options to `settings`, and reads the password if it is given or needed.
    fn into_input(
        mut self,
        mut settings: CollectionSettings,
        server: Option<String>,
        needs_password: impl Fn(&CollectionSettings) -> bool,
    ) -> Result<CollectionAccountInput> {
        if let Some((host, port)) = server.as_deref().map(host_and_port).transpose()? {
            (settings.host, settings.port) = (host, port.unwrap_or(0));
        }
        let protocol = self.protocol.map(|protocol| match protocol {
            Protocol::Pop3 => api::Protocol::Pop3,
            Protocol::Imap => api::Protocol::Imap,
        });
        let tls = self.tls.map(|tls| match tls {
            TlsMode::Tls => api::TlsMode::Tls,
            TlsMode::Starttls => api::TlsMode::Starttls,
            TlsMode::None => api::TlsMode::None,
        });
        self.update_sorting(&mut settings.sorting)?;
        update(&mut settings.protocol, protocol);
        update(&mut settings.tls, tls);
        update(&mut settings.fingerprint, self.fingerprint);
        update(&mut settings.apop, self.apop);
        update(&mut settings.folders, self.folders);
        settings.folders.retain(|folder| !folder.is_empty());
        update(&mut settings.deliver_to, self.deliver_to);
        update(&mut settings.drop_duplicates, self.drop_duplicates);
        update(&mut settings.sender_hop, self.sender_hop);
        update(&mut settings.max_messages, self.max_messages);
        update(&mut settings.max_megabytes, self.max_megabytes);
        update(&mut settings.leave_on_server, self.leave_on_server);
        update(&mut settings.remove_after_days, self.remove_after_days);
        update(&mut settings.at, self.at.or(self.every.map(|_| String::new())));
        update(&mut settings.every, self.every);
        update(&mut settings.during, self.during);
        update(&mut settings.description, self.description);
        update(&mut settings.disabled, self.enabled.map(|enabled| !enabled));
        let is_needed = self.password.is_given() || needs_password(&settings);
        let password = is_needed.then(|| self.password.read(&settings.user)).transpose()?;
        Ok(CollectionAccountInput { settings, password: password.map(|it| it.to_string()) })
    }

    fn update_sorting(&mut self, sorting: &mut Option<api::Sorting>) -> Result<()> {
        if let Some(field) = self.sort_by.take() {
            let old = sorting.take().unwrap_or_default();
            *sorting = (!field.is_empty()).then_some(api::Sorting { field, ..old });
        }
        let Some(sorting) = sorting else {
            let unused = (self.position, &self.prefix, self.use_to_and_cc, &self.rules);
            ensure!(
                matches!(unused, (None, None, None, None)),
                "the sorting options require --sort-by"
            );
            return Ok(());
        };
        update(&mut sorting.position, self.position);
        update(&mut sorting.prefix, self.prefix.take());
        update(&mut sorting.use_to_and_cc, self.use_to_and_cc);
        if let Some(rules) = &self.rules {
            let parse = |text: &String| {
                parse_rule(text).with_context(|| format!("the rule {text} is not ADDRESS=TARGET"))
            };
            sorting.rules =
                rules.iter().filter(|it| !it.is_empty()).map(parse).collect::<Result<_>>()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(subcommand)]
        command: CollectionCommand,
    }

    #[test]
    fn password_comes_from_one_source() {
        for (line, expected) in [
            ("add pop.test anna --password-stdin", Some(true)),
            ("set anna --password-stdin", Some(true)),
            ("set anna", Some(false)),
            ("set anna --password-stdin --password-file x", None),
        ] {
            let parsed = Line::try_parse_from(["collection"].into_iter().chain(line.split(' ')));
            let is_given = parsed.ok().map(|parsed| match parsed.command {
                CollectionCommand::Add { options, .. } | CollectionCommand::Set { options, .. } => {
                    options.password.is_given()
                }
                other => panic!("{other:?}"),
            });
            assert_eq!(is_given, expected, "{line}");
        }
    }
}
