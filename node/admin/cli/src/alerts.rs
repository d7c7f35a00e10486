//! `posthouse alert`: active alerts, alert channels and silences.

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand, ValueEnum};
use posthouse_alerts::api::{
    AlertChannelInput, AlertChannelKind, AlertChannelView, AlertDeliveryResult, AlertEventKind,
    AlertSeverity, AlertSilenceInput, AlertSilenceView,
};
use posthouse_api_types::AlertView;
use serde_json::json;

use super::{
    CliSession,
    layout::hanging,
    lookup::pick,
    output::{TableColumn, sanitized},
    relay::password,
    time::{format_utc, format_with_age},
    units,
};

const CHANNEL_COLUMNS: &[TableColumn<AlertChannelView>] = &[
    ("NAME", |channel| json!(channel.name)),
    ("KIND", |channel| json!(channel.kind)),
    ("MIN SEVERITY", |channel| json!(channel.min_severity)),
    ("ADDRESSES", |channel| json!(channel.addresses)),
    ("EVENTS", |channel| json!(describe_events(channel))),
    ("ENABLED", |channel| json!(!channel.disabled)),
    ("LAST ATTEMPT", |channel| json!(channel.last_result.as_ref().map(|last| format_utc(last.at)))),
    ("ACCEPTED", |channel| json!(channel.last_result.as_ref().map(|last| last.accepted))),
    ("ERROR", |channel| json!(channel.last_result.as_ref().map(|last| &last.error))),
];

const SILENCE_COLUMNS: &[TableColumn<AlertSilenceView>] = &[
    ("KIND", |silence| json!(silence.kind)),
    ("SUBJECT", |silence| json!(silence.subject)),
    ("EXPIRES", |silence| json!(format_utc(silence.expires))),
    ("COMMENT", |silence| json!(silence.comment)),
    ("ID", |silence| json!(silence.id)),
];

#[derive(Debug, Subcommand)]
pub enum AlertCommand {
    /// List the problems of all reachable nodes, with their remedies.
    List,
    /// Manage the mail addresses, webhooks and heartbeat URLs that receive alerts.
    #[command(subcommand)]
    Channel(ChannelCommand),
    /// Suppress alerts for a limited time.
    #[command(subcommand)]
    Silence(SilenceCommand),
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum KindArgument {
    Mail,
    Teams,
    Slack,
    Json,
    Heartbeat,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum SeverityArgument {
    Warning,
    Critical,
}

/// The settings of a channel that can be changed.
#[derive(Debug, Args)]
pub struct ChannelOptions {
    /// A recipient of a mail channel. Can be repeated. Defaults to the administrators.
    #[arg(long = "to", value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// The lowest severity that the channel receives. Defaults to warning.
    #[arg(long, value_enum)]
    min_severity: Option<SeverityArgument>,
    /// Read the URL of a webhook or heartbeat from standard input.
    #[arg(long)]
    url_stdin: bool,
    /// The events that a JSON webhook receives, separated by commas: account.created,
    /// account.disabled, account.enabled, account.removed, role.changed, permission.changed,
    /// backup.succeeded, backup.failed. Or all, or none, which is the default.
    #[arg(long, value_name = "EVENTS", value_parser = parse_events)]
    events: Option<EventList>,
    /// Read the signing secret of a JSON webhook from standard input, after the URL. Otherwise,
    /// one is generated with the channel's first events.
    #[arg(long)]
    signing_secret_stdin: bool,
}

#[derive(Clone, Debug)]
struct EventList(Vec<AlertEventKind>);

fn parse_events(text: &str) -> Result<EventList, String> {
    let parse = |name: &str| {
        serde_json::from_value::<AlertEventKind>(json!(name.trim()))
            .map_err(|error| error.to_string().replace("variant", "event"))
    };
    match text {
        "all" => Ok(EventList(AlertEventKind::ALL.to_vec())),
        "none" => Ok(EventList(Vec::new())),
        _ => text.split(',').map(parse).collect::<Result<_, _>>().map(EventList),
    }
}

fn describe_events(channel: &AlertChannelView) -> String {
    let kinds = match channel.events.len() {
        0 => return String::new(),
        count if count == AlertEventKind::ALL.len() => "all".to_owned(),
        count => format!("{count} of {}", AlertEventKind::ALL.len()),
    };
    match channel.waiting_events {
        0 => kinds,
        waiting => format!("{kinds}, {waiting} waiting"),
    }
}

#[derive(Debug, Subcommand)]
pub enum ChannelCommand {
    /// List the channels and their last results.
    List,
    /// Add a channel. The URL of a webhook or heartbeat is a secret, so it is prompted for.
    #[command(after_help = "Examples:\n  posthouse alert channel add on-call --kind mail --to \
                            oncall@example.net\n  posthouse alert channel add operations --kind \
                            teams --min-severity critical\n  posthouse alert channel add \
                            inventory --kind json --events account.created,account.removed")]
    Add {
        /// A unique name.
        name: String,
        /// How the channel delivers alerts.
        #[arg(long, value_enum)]
        kind: KindArgument,
        #[command(flatten)]
        options: ChannelOptions,
    },
    /// Change a channel. Settings that are not specified are kept.
    Set {
        /// Name or id of the channel.
        channel: String,
        #[command(flatten)]
        options: ChannelOptions,
        /// Enable or disable the channel.
        #[arg(long)]
        enabled: Option<bool>,
    },
    /// Send a test message, and report whether the receiving server accepted it.
    Test {
        /// Name or id of the channel.
        channel: String,
        /// Send a signed event to a JSON webhook instead of an alert.
        #[arg(long)]
        event: bool,
    },
    /// Replace the signing secret of a JSON webhook with a generated one, and show it once.
    ReplaceSecret {
        /// Name or id of the channel.
        channel: String,
    },
    /// Remove a channel.
    Remove {
        /// Name or id of the channel.
        channel: String,
    },
}

#[derive(Debug, Subcommand)]
pub enum SilenceCommand {
    /// List the silences that have not expired.
    List,
    /// Suppress the alerts of one kind.
    #[command(after_help = "Example:\n  posthouse alert silence add node_unreachable --subject \
                            mail3.example.com --for 4h --comment 'disk replacement'")]
    Add {
        /// The kind of alert, as `posthouse alert list` shows it.
        kind: String,
        /// Suppress only the alerts about this subject, such as a host name.
        #[arg(long, default_value = "")]
        subject: String,
        /// Duration in minutes, or with a unit such as 4h or 30d.
        #[arg(long = "for", value_name = "DURATION", value_parser = units::parse_minutes)]
        minutes: u32,
        /// The reason for the silence.
        #[arg(long, default_value = "")]
        comment: String,
    },
    /// End a silence.
    Remove {
        /// The kind, subject or id that `posthouse alert silence list` shows.
        silence: String,
    },
}

pub(super) async fn alert(session: &CliSession, command: AlertCommand) -> Result<()> {
    match command {
        AlertCommand::List => {
            let alerts = session.get_as::<Vec<AlertView>>("alerts").await?;
            let blocks: Vec<_> = alerts.body.iter().map(describe_alert).collect();
            let text = if blocks.is_empty() {
                "No problems found.".to_owned()
            } else {
                blocks.join("\n\n")
            };
            session.print_success(&text, &alerts.json)
        }
        AlertCommand::Channel(command) => channel(session, command).await,
        AlertCommand::Silence(command) => silence(session, command).await,
    }
}

/// Renders an alert with its kind and subject, which a silence needs.
fn describe_alert(AlertView { problem, silenced }: &AlertView) -> String {
    let severity = if problem.grave { "CRITICAL  " } else { "warning   " };
    let note = if *silenced { "(silenced)" } else { "" };
    let mut lines = hanging(severity, &format!("{} {} {note}", problem.kind, problem.subject));
    lines.extend(hanging("          ", &problem.message));
    lines.extend(hanging("  Remedy: ", &problem.remedy));
    lines.join("\n")
}

async fn channel(session: &CliSession, command: ChannelCommand) -> Result<()> {
    match command {
        ChannelCommand::List => {
            let channels = session.get_as::<Vec<AlertChannelView>>("alerts/channels").await?;
            session.print_rows(&channels.json, &channels.body, None, CHANNEL_COLUMNS)
        }
        ChannelCommand::Add { name, kind, options } => add(session, name, kind, options).await,
        ChannelCommand::Set { channel, options, enabled } => {
            let AlertChannelView {
                id, name, kind, min_severity, addresses, disabled, events, ..
            } = find(session, &channel).await?;
            let disabled = enabled.map_or(disabled, |enabled| !enabled);
            let (url, signing_secret) = (None, None);
            let input = AlertChannelInput {
                name,
                kind,
                min_severity,
                addresses,
                url,
                disabled,
                events,
                signing_secret,
            };
            let path = format!("alerts/channels/{id}");
            session.client.use_list_version(&path);
            let saved = session.put_as::<AlertChannelView>(&path, &options.apply(input)?).await?;
            session.print_success(&with_secret("The channel was changed.", &saved), &saved.json)
        }
        ChannelCommand::ReplaceSecret { channel } => {
            let id = find(session, &channel).await?.id;
            let path = format!("alerts/channels/{id}/signing-secret");
            let saved = session.post_as::<AlertChannelView>(&path, &json!({})).await?;
            session.print_success(&with_secret("The secret was replaced.", &saved), &saved.json)
        }
        ChannelCommand::Test { channel, event } => {
            let test = if event { "test-event" } else { "test" };
            let path = format!("alerts/channels/{}/{test}", find(session, &channel).await?.id);
            let result = session.preview_as::<AlertDeliveryResult>(&path, &json!({})).await?;
            if result.accepted || session.json {
                let text = "The test was accepted. Check that it arrives.";
                session.print_success(text, &result.json)?;
            }
            ensure!(result.accepted, "the test failed: {}", sanitized(&result.error));
            Ok(())
        }
        ChannelCommand::Remove { channel } => {
            let path = format!("alerts/channels/{}", find(session, &channel).await?.id);
            session.print_success("The channel was removed.", &session.delete(&path).await?)
        }
    }
}

async fn add(
    session: &CliSession,
    name: String,
    kind: KindArgument,
    options: ChannelOptions,
) -> Result<()> {
    let kind = match kind {
        KindArgument::Mail => AlertChannelKind::Mail,
        KindArgument::Teams => AlertChannelKind::Teams,
        KindArgument::Slack => AlertChannelKind::Slack,
        KindArgument::Json => AlertChannelKind::Json,
        KindArgument::Heartbeat => AlertChannelKind::Heartbeat,
    };
    let input = AlertChannelInput {
        name,
        kind,
        min_severity: AlertSeverity::default(),
        addresses: Vec::new(),
        url: None,
        disabled: false,
        events: Vec::new(),
        signing_secret: None,
    };
    let mut input = options.apply(input)?;
    if kind != AlertChannelKind::Mail && input.url.is_none() {
        let url = rpassword::prompt_password("URL: ");
        input.url =
            Some(url.context("cannot prompt for the URL without a terminal: use --url-stdin")?);
    }
    let created = session.post_as::<AlertChannelView>("alerts/channels", &input).await?;
    let text = "The channel was added. Test it with posthouse alert channel test.";
    session.print_success(&with_secret(text, &created), &created.json)
}

/// Appends the signing secret to a message if the server has just generated it.
fn with_secret(text: &str, channel: &AlertChannelView) -> String {
    match &channel.new_signing_secret {
        Some(secret) => format!("{text}\nSigning secret, shown only once: {}", sanitized(secret)),
        None => text.to_owned(),
    }
}

impl ChannelOptions {
    /// Overrides the settings in `input` with those that were specified.
    fn apply(self, mut input: AlertChannelInput) -> Result<AlertChannelInput> {
        if !self.addresses.is_empty() {
            input.addresses = self.addresses;
        }
        input.min_severity = match self.min_severity {
            Some(SeverityArgument::Warning) => AlertSeverity::Warning,
            Some(SeverityArgument::Critical) => AlertSeverity::Critical,
            None => input.min_severity,
        };
        if self.url_stdin {
            input.url = Some(password(&input.name, true)?);
        }
        if self.signing_secret_stdin {
            let secret = password(&input.name, true)?;
            ensure!(!secret.trim().is_empty(), "standard input contains no signing secret");
            input.signing_secret = Some(secret);
        }
        if let Some(EventList(events)) = self.events {
            input.events = events;
        }
        Ok(input)
    }
}

async fn find(session: &CliSession, wanted: &str) -> Result<AlertChannelView> {
    let all = session.get_as::<Vec<AlertChannelView>>("alerts/channels").await?.body;
    pick(all, "alert channel", wanted, |one| (one.id, one.name.clone()))
}

async fn silence(session: &CliSession, command: SilenceCommand) -> Result<()> {
    match command {
        SilenceCommand::List => {
            let silences = session.get_as::<Vec<AlertSilenceView>>("alerts/silences").await?;
            session.print_rows(&silences.json, &silences.body, None, SILENCE_COLUMNS)
        }
        SilenceCommand::Add { kind, subject, minutes, comment } => {
            let input = AlertSilenceInput { kind, subject, minutes, comment };
            let created = session.post_as::<AlertSilenceView>("alerts/silences", &input).await?;
            let text =
                format!("The alerts are silenced until {}.", format_with_age(created.expires));
            session.print_success(&text, &created.json)
        }
        SilenceCommand::Remove { silence: wanted } => {
            let all = session.get_as::<Vec<AlertSilenceView>>("alerts/silences").await?.body;
            let id = pick(all, "silence", &wanted, |one| {
                let is_subject = one.subject.eq_ignore_ascii_case(&wanted);
                (one.id, if is_subject { one.subject.clone() } else { one.kind.clone() })
            })?
            .id;
            let response = session.delete(&format!("alerts/silences/{id}")).await?;
            session.print_success("The silence has ended.", &response)
        }
    }
}
