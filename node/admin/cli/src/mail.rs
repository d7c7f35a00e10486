//! `posthouse message`, `sender`, `script` and `rules`: message tracking, sender allow and block
//! lists, Sieve scripts and users' mail rules.

mod dns_records;

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand, ValueEnum};
use jiff::Timestamp;
use posthouse_api_types::{Correction, MessageEvent, MessageList, SpamTrainingInput};
use posthouse_directory::name;
use posthouse_filter::{
    api::{ScriptText, UserRulesView},
    rules::SenderList,
};
use posthouse_mime::utc;
use posthouse_net::percent;
use serde_json::{Value, json};

pub(super) use self::dns_records::dns;
use super::{
    CliSession,
    input_file::{CharsetArgument, read_text, read_unicode},
    layout::fitted,
    output::sanitized,
    recoverable_items::parse_time,
    time::{days_ago, format_utc, parse_instant},
};

/// The number of days for which message tracking keeps its events.
const TRACKED_DAYS: u16 = 30;

/// Selects messages.
#[derive(Debug, Args)]
pub struct MessageArguments {
    /// Any part of a sender, a recipient or the subject, or a whole IP address or message id from
    /// the logs. By default, the newest messages are shown.
    #[arg(default_value = "")]
    text: String,
    /// Show only messages since this time: `2h`, `3d`, `2026-05-04` or `2026-05-04T14:30` (local
    /// time).
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<u64>,
    /// Show only messages before this time.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    before: Option<u64>,
    /// Show only rejected messages.
    #[arg(long)]
    refused: bool,
    /// Show only messages that were delivered to Junk.
    #[arg(long)]
    junk: bool,
    /// Maximum number of messages.
    #[arg(long, default_value_t = 20)]
    limit: usize,
    /// Report the message with this id as misclassified, and train the spam filter with the correct
    /// classification.
    #[arg(long, value_name = "WHAT", conflicts_with_all = ["refused", "junk"])]
    is: Option<Classification>,
    /// With --is wanted: add the author to the allow list, if the author's address was
    /// authenticated.
    #[arg(long, requires = "is")]
    allow: bool,
}

/// The correct classification of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Classification {
    /// The message was wrongly classified as spam.
    Wanted,
    /// The message is spam that was not detected.
    Spam,
}

#[derive(Debug, Subcommand)]
pub enum RulesCommand {
    /// Print a user's rules in the format that `set` accepts.
    Show {
        /// Login name or address.
        user: String,
    },
    /// Replace a user's rules. A hand-written Sieve script is deactivated but remains stored.
    Set {
        /// Login name or address.
        user: String,
        /// A JSON file in the format that `show` prints, or `-` for standard input.
        file: PathBuf,
    },
    /// Deactivate a user's hand-written Sieve script. It remains stored, and the rules apply again.
    DeactivateScript {
        /// Login name or address.
        user: String,
    },
    /// Enable or disable the out-of-office reply. The rules are not changed.
    #[command(name = "out-of-office")]
    Away {
        /// Login name or address.
        user: String,
        /// The text of the reply. If omitted, the reply is disabled.
        text: Option<String>,
        /// When replies start, such as 2026-12-18T17:00+01:00. Without an offset, the time is in
        /// this computer's time zone.
        #[arg(long, requires = "text", value_parser = parse_instant)]
        start: Option<Timestamp>,
        /// When replies end, in the same format as --start.
        #[arg(long, requires = "text", value_parser = parse_instant)]
        end: Option<Timestamp>,
        /// Last day in the user's time zone, such as 2026-12-24.
        #[arg(long, requires = "text", conflicts_with = "end")]
        until: Option<String>,
    },
}

fn end_of_day(text: &str, zone: &str) -> Result<i64> {
    let day = utc::parse_date(text).context("--until must be a date such as 2026-12-24")?;
    Ok(day.tomorrow()?.in_tz(zone)?.timestamp().as_second())
}

pub(super) async fn rules(session: &CliSession, command: RulesCommand) -> Result<()> {
    let (RulesCommand::Show { user }
    | RulesCommand::Set { user, .. }
    | RulesCommand::DeactivateScript { user }
    | RulesCommand::Away { user, .. }) = &command;
    let path = format!("users/{}/rules", session.id("users", user).await?);
    let now = session.get_as::<UserRulesView>(&path).await?;
    let by_hand = &now.by_hand;
    let wanted = match &command {
        RulesCommand::Show { .. } if session.json => return session.print_object(&now.json),
        RulesCommand::Show { .. } => {
            if !by_hand.is_empty() {
                eprintln!(
                    "These rules are inactive because the Sieve script {by_hand:?} is active; \
                     --json shows it."
                );
            }
            if by_hand.is_empty() && now.rules.rules.is_empty() && !now.rules.away.enabled {
                eprintln!("There are no rules. The out-of-office reply is off.");
            }
            for (verb, time) in [("starts", &now.away_starts_at), ("ends", &now.away_ends_at)] {
                if now.rules.away.enabled && !time.is_empty() {
                    eprintln!("The out-of-office reply {verb} at {}.", sanitized(time));
                }
            }
            let lines = serde_json::to_string_pretty(&json!(now.rules))?;
            for line in lines.lines() {
                say!("{}", sanitized(line));
            }
            return Ok(());
        }
        RulesCommand::DeactivateScript { .. } => {
            let view = session.post(&format!("{path}/deactivate-script"), &json!({})).await?;
            let text = format!("No hand-written Sieve script of {user} is active now.");
            return session.print_state(&text, &view);
        }
        RulesCommand::Set { file, .. } => {
            serde_json::from_str(&read_unicode(file)?).context("the file is not valid JSON")?
        }
        RulesCommand::Away { .. } if !by_hand.is_empty() => {
            bail!(
                "the hand-written Sieve script {by_hand:?} is active, and this command would \
                 deactivate it"
            )
        }
        RulesCommand::Away { text, start, end, until, .. } => {
            let mut rules = now.rules.clone();
            rules.away.enabled = text.is_some();
            if let Some(text) = text {
                rules.away.text = text.clone();
                let start = start.map(|at| at.as_second());
                let end = match until.as_deref().map(str::trim) {
                    None | Some("") => end.map(|at| at.as_second()),
                    Some(day) => Some(end_of_day(day, &now.time_zone)?),
                };
                if end.is_some_and(|end| end <= Timestamp::now().as_second()) {
                    eprintln!("Warning: the period has already ended, so no replies will be sent.");
                }
                // Clearing the period makes both times explicit, so the server keeps no stored one.
                rules.away.set_period(None, None);
                rules.away.set_period(start, end);
            }
            json!(rules)
        }
    };
    let saved = session.put(&path, &wanted).await?;
    let RulesCommand::Away { text, .. } = &command else {
        return session.print_success(&format!("The rules of {user} were saved."), &saved);
    };
    let state = if text.is_some() { "on" } else { "off" };
    session.print_state(&format!("The out-of-office reply of {user} is {state}."), &saved)
}

pub(super) fn percent_encode_all(text: &str) -> String {
    percent::utf8_percent_encode(text, percent::NON_ALPHANUMERIC).to_string()
}

async fn reclassify(session: &CliSession, id: &str, is: Classification, allow: bool) -> Result<()> {
    if id.is_empty() || allow && is == Classification::Spam {
        bail!("specify the id of a message; --allow is valid only with --is wanted");
    }
    let path = format!("messages/{}/misclassified", percent_encode_all(id));
    let input = SpamTrainingInput { spam: is == Classification::Spam };
    let done = session.post_as::<Correction>(&path, &input).await?;
    let (problem, author) = (done.problem.as_str(), done.author.as_str());
    if !problem.is_empty() && author.is_empty() {
        bail!("{problem}");
    }
    let learnt =
        if problem.is_empty() { "The spam filter was trained with the message." } else { problem };
    let more = match (author, allow) {
        ("", true) => {
            " The author is not authenticated, so the allow list was not changed.".to_owned()
        }
        ("", false) => String::new(),
        (_, false) => format!(" Use --allow to add {author} to the allow list."),
        (_, true) => {
            for domain in &done.domains {
                update_sender_lists(
                    session,
                    &format!("domains/{domain}/senders"),
                    SenderAction::Allow,
                    &[author.to_owned()],
                )
                .await?;
            }
            format!(" Mail from {author} is always accepted if the sender is authenticated.")
        }
    };
    session.print_success(&format!("{learnt}{more}"), &done.json)
}

/// Whether `typed` names the `stored` list entry. `@domain` and `*@domain` are stored as `domain`.
fn is_same_entry(typed: &str, stored: &str) -> bool {
    let domain = typed.strip_prefix("*@").or_else(|| typed.strip_prefix('@'));
    [Some(typed), domain].into_iter().flatten().any(|form| name::is_same(form, stored))
}

/// Moves `senders` to the list that `action` selects, or removes them from both lists. Returns the
/// updated lists.
async fn update_sender_lists(
    session: &CliSession,
    path: &str,
    action: SenderAction,
    senders: &[String],
) -> Result<Value> {
    let mut lists = session.get_as::<SenderList>(path).await?.body;
    for (list, list_action) in
        [(&mut lists.allow, SenderAction::Allow), (&mut lists.block, SenderAction::Block)]
    {
        list.retain(|entry| !senders.iter().any(|sender| is_same_entry(sender, entry)));
        if list_action == action {
            list.extend_from_slice(senders);
        }
    }
    session.put(path, &lists).await
}

/// How mail from a sender is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SenderAction {
    /// Always accept the mail, if the sender is authenticated.
    Allow,
    /// Always reject the mail.
    Block,
    /// Remove the sender from both lists, so that the spam score decides.
    Forget,
}

#[derive(Debug, Subcommand)]
pub enum SenderCommand {
    /// Show the allow list and the block list.
    List {
        /// Show the lists of this domain.
        #[arg(long)]
        domain: Option<String>,
    },
    /// Allow or block an address, a domain or a network.
    Set {
        /// How to handle the mail.
        action: SenderAction,
        /// Senders, such as news@example.com, example.com, 192.0.2.0/24 or the network group
        /// @partners.
        senders: Vec<String>,
        /// Apply only to recipients in this domain.
        #[arg(long)]
        domain: Option<String>,
    },
}

#[derive(Debug, Subcommand)]
pub enum ScriptCommand {
    /// Print the script.
    Show {
        /// Print the script of this domain.
        #[arg(long)]
        domain: Option<String>,
    },
    /// Validate and activate a script. An empty file removes the script.
    Set {
        /// The script file, or `-` for standard input.
        file: PathBuf,
        #[command(flatten)]
        encoding: CharsetArgument,
        /// Apply the script only to mail for this domain's users.
        #[arg(long)]
        domain: Option<String>,
    },
}

pub(super) async fn script(session: &CliSession, command: ScriptCommand) -> Result<()> {
    let path = async |domain: Option<String>| -> Result<String> {
        Ok(match domain {
            Some(domain) => format!("domains/{}/script", session.id("domains", &domain).await?),
            None => "script".to_owned(),
        })
    };
    match command {
        ScriptCommand::Show { domain } => {
            let script = session.get_as::<ScriptText>(&path(domain).await?).await?;
            if session.json {
                return session.print_object(&script.json);
            }
            match script.text.trim_end() {
                "" => eprintln!("No script is set."),
                text => say!("{text}"),
            }
            Ok(())
        }
        ScriptCommand::Set { file, encoding, domain } => {
            let script = ScriptText { text: read_text(session, &file, encoding.charset)? };
            let set = session.put(&path(domain).await?, &script).await?;
            let what = if script.text.trim().is_empty() {
                "The script was removed."
            } else {
                "The script is active."
            };
            session.print_success(what, &set)
        }
    }
}

fn format_spam_score(tenths: i32) -> String {
    let size = tenths.unsigned_abs();
    format!("{}{}.{}", if tenths < 0 { "-" } else { "" }, size / 10, size % 10)
}

pub(super) async fn message(session: &CliSession, arguments: MessageArguments) -> Result<()> {
    if let Some(is) = arguments.is {
        return reclassify(session, &arguments.text, is, arguments.allow).await;
    }
    let mut query = format!("messages?limit={}&junk={}", arguments.limit, arguments.junk);
    if arguments.refused {
        query += "&what=refused";
    }
    query.extend(arguments.since.map(|since| format!("&since={since}")));
    query.extend(arguments.before.map(|before| format!("&before={before}")));
    let path = format!("{query}&text={}", percent_encode_all(&arguments.text));
    let found = session.get_as::<MessageList>(&path).await?;
    // The tolerance keeps `--since 30d` from causing the warning, even across a change of DST.
    if arguments.since.is_some_and(|since| since + 2 * 3_600_000 < days_ago(TRACKED_DAYS)) {
        eprintln!(
            "Warning: message tracking covers only the last {TRACKED_DAYS} days. For longer \
             periods, see `posthouse group activity` and `posthouse statistics`."
        );
    }
    if session.json {
        return session.print_object(&found.json);
    }
    for (index, events) in found.items.chunk_by(|one, next| one.id == next.id).enumerate() {
        let Some(first @ MessageEvent { id, subject, .. }) = events.first() else { continue };
        let subject = if subject.is_empty() { String::new() } else { format!("  {subject:?}") };
        say!("{}{}{subject}", if index == 0 { "" } else { "\n" }, sanitized(id));
        say!("  From: {}", sanitized(sender_of(first)));
        if let Some(status) = found.statuses.get(id) {
            say!("  Status: {}", status.label());
        }
        for line in events.iter().flat_map(|event| event_lines(event, sender_of(first))) {
            say!("{line}");
        }
    }
    if found.items.is_empty() && found.silent.is_empty() {
        say!("No tracked message matches. Tracking covers at most the last {TRACKED_DAYS} days.");
    }
    for host in &found.silent {
        say!(
            "{host} did not respond, or cannot read its tracking data; its events are not listed."
        );
    }
    for host in &found.partial {
        say!("{host} answered only in part; some of its events may be missing.");
    }
    Ok(())
}

fn sender_of(event: &MessageEvent) -> &str {
    if event.from.is_empty() { "<>" } else { &event.from }
}

/// Renders an event. Its sender is named only if it is not `sender`, as after a forward.
fn event_lines(event: &MessageEvent, sender: &str) -> Vec<String> {
    let MessageEvent { at, what, to, text, .. } = event;
    let from = Some(sender_of(event)).filter(|from| *from != sender);
    let from = from.map(|from| format!(" from {from}")).unwrap_or_default();
    let junk = if event.junk { ", delivered to Junk" } else { "" };
    let summary = format!("{what}{from} → {}: {text}{junk}", to.join(", "));
    let mut lines = fitted(&format!("  {} ", format_utc(*at)), &summary);
    if !event.groups.is_empty() {
        lines.extend(fitted("    through ", &event.groups.join(", ")));
    }
    if !event.mailboxes.is_empty() {
        lines.extend(fitted("    expanded to the mailboxes ", &event.mailboxes.join(", ")));
    }
    if !event.by.is_empty() {
        let score = format_spam_score(event.points);
        lines.extend(fitted("    ", &format!("{} (spam score {score})", event.by)));
    }
    for reason in &event.because {
        let score = format!("    {:>5}  ", format_spam_score(reason.points));
        lines.extend(fitted(&score, &reason.text));
    }
    lines
}

pub(super) async fn sender(session: &CliSession, command: SenderCommand) -> Result<()> {
    let path = async |domain: Option<String>| -> Result<String> {
        Ok(match domain {
            Some(domain) => format!("domains/{}/senders", session.id("domains", &domain).await?),
            None => "senders".to_owned(),
        })
    };
    match command {
        SenderCommand::List { domain } => {
            session.print_object(&session.get(&path(domain).await?).await?)
        }
        SenderCommand::Set { action, senders, domain } => {
            if senders.is_empty() {
                bail!("specify an address, a domain or a network");
            }
            let lists =
                update_sender_lists(session, &path(domain).await?, action, &senders).await?;
            let what = match action {
                SenderAction::Allow => "always accepted if the sender is authenticated",
                SenderAction::Block => "always rejected",
                SenderAction::Forget => "filtered normally",
            };
            session.print_state(&format!("Mail from {} is {what}.", senders.join(", ")), &lists)
        }
    }
}
