//! Message tracking, mail statistics, reports, logs and DNS record checks.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    Correction, DnsRecords, LogLines, LogSearch, MailCount, MailReport, MessageList, MessageSearch,
    SpamTrainingInput, TopAddresses,
};
use posthouse_control::nodes::{Answers, message_tracking::Reclassify};
use posthouse_directory::{Change, name};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{domains, logs::redact};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
    validate,
};

/// The maximum number of messages in a response.
const MAX_MESSAGES: usize = 500;
/// The number of days for which message tracking keeps its events.
const TRACKED_DAYS: u64 = 30;
const MILLIS_PER_DAY: u64 = 24 * 3_600_000;

/// The messages to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(default)]
pub(crate) struct MessageFilter {
    /// Any part of a sender, a recipient or the subject, ignoring case, or a whole client IP
    /// address or message ID from the logs; empty for all messages.
    text: String,
    /// Matches messages with this event: `accepted`, `refused`, `postponed`, `sorted`, `discarded`,
    /// `corrected`, `delivered`, `sent`, `deferred`, `failed`, `held` or `released`.
    what: Option<String>,
    /// Matches only messages that were delivered to the Junk folder.
    junk: bool,
    /// The start of the period, in milliseconds since the Unix epoch.
    since: u64,
    /// The end of the period (exclusive); 0 means now.
    before: u64,
    /// The maximum number of messages, up to 500.
    limit: usize,
}

impl Default for MessageFilter {
    fn default() -> Self {
        Self { text: String::new(), what: None, junk: false, since: 0, before: 0, limit: 50 }
    }
}

/// The period to cover.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Days {
    /// The number of days up to and including today, at most 400.
    #[serde(default = "Days::usual")]
    days: u64,
}

impl Days {
    const fn usual() -> u64 {
        30
    }
}

/// Mail statistics.
#[derive(serde::Serialize, ToSchema)]
pub(crate) struct MailCounts {
    /// The counts per day and event, from all nodes that responded.
    items: Vec<MailCount>,
    /// The host names of nodes that failed or did not respond.
    silent: Vec<String>,
}

/// Reports received from other servers.
#[derive(serde::Serialize, ToSchema)]
pub(crate) struct MailReports {
    /// The totals per domain and source.
    items: Vec<MailReport>,
    /// The host names of nodes that failed or did not respond.
    silent: Vec<String>,
}

/// Tracks messages across all nodes, newest first: whether they were accepted, rejected or sent,
/// and why.
#[operation(GET "/messages", Read, tag = "mail")]
async fn list_messages(
    State(context): State<Arc<HttpContext>>,
    Params(filter): Params<MessageFilter>,
) -> Result<Json<MessageList>, Problem> {
    let MessageFilter { text, what, junk, since, before, limit } = filter;
    let text = name::search_text(&validate::line("text", &text)?);
    let limit = limit.clamp(1, MAX_MESSAGES);
    let known = [
        "accepted",
        "refused",
        "postponed",
        "sorted",
        "discarded",
        "corrected",
        "delivered",
        "sent",
        "deferred",
        "failed",
        "held",
        "released",
    ];
    let what = what.filter(|what| !what.is_empty());
    if what.as_deref().is_some_and(|what| !known.contains(&what)) {
        return Err(Problem::invalid("what", "the value is not a known message tracking event"));
    }
    if before != 0 && before <= since {
        return Err(Problem::invalid("before", "the end of the period must be after its start"));
    }
    let search = MessageSearch { text, what, junk, since, before, limit };
    Ok(Json(context.nodes.search_messages(search).await))
}

/// Returns the daily numbers of received, sent, rejected and spam messages.
#[operation(GET "/messages/counts", Read, tag = "mail")]
async fn mail_counts(
    State(context): State<Arc<HttpContext>>,
    Params(Days { days }): Params<Days>,
) -> Json<MailCounts> {
    let today = context.env.clock.now().0 / MILLIS_PER_DAY;
    let since = (today + 1).saturating_sub(days.clamp(1, 400));
    let Answers { items, silent } = context.nodes.mail_counts(since).await;
    Json(MailCounts { items, silent })
}

/// Returns the 20 senders and the 20 recipients with the most accepted messages.
///
/// The numbers come from message tracking, which covers at most 30 days.
#[operation(GET "/messages/top-addresses", Read, tag = "mail")]
async fn top_addresses(
    State(context): State<Arc<HttpContext>>,
    Params(Days { days }): Params<Days>,
) -> Result<Json<TopAddresses>, Problem> {
    if !(1..=TRACKED_DAYS).contains(&days) {
        return Err(Problem::invalid("days", format!("enter 1 to {TRACKED_DAYS} days")));
    }
    let today = context.env.clock.now().0 / MILLIS_PER_DAY;
    Ok(Json(context.nodes.top_addresses((today + 1).saturating_sub(days) * MILLIS_PER_DAY).await))
}

/// Returns the reports that other servers have sent about the local domains.
///
/// The reports show which hosts send mail in the name of these domains, and whether connections
/// were encrypted.
#[operation(GET "/reports", Read, tag = "mail")]
async fn mail_reports(
    State(context): State<Arc<HttpContext>>,
    Params(Days { days }): Params<Days>,
) -> Json<MailReports> {
    let now = context.env.clock.now().seconds();
    let since = now.saturating_sub(days.clamp(1, 400) * 24 * 3600);
    let Answers { items, silent } = context.nodes.mail_reports(since).await;
    Json(MailReports { items, silent })
}

/// Reports a misclassified message. The Bayes filters of the recipients' domains are trained on it.
#[operation(POST "/messages/{id}/misclassified", Full,
    operation_id = "report_misclassified_message", tag = "mail")]
async fn correct_message(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<String>,
    Input(SpamTrainingInput { spam }): Input<SpamTrainingInput>,
) -> Result<Json<Correction>, Problem> {
    let id = validate::line("id", &id)?.to_lowercase();
    let Answers { items, silent } =
        context.nodes.ask_all(Reclassify { id: id.clone(), is_spam: spam }).await;
    // If the sender connected to several nodes, a successful result takes precedence.
    let correction = items.into_iter().min_by_key(|one| !one.problem.is_empty());
    let correction = correction.ok_or_else(|| unknown_message(&silent))?;
    if correction.problem.is_empty() {
        let text = format!(
            "trained the spam filter on message {id} as {}",
            if spam { "spam" } else { "not spam" }
        );
        context.directory.change(caller.actor, Change::Audit(text)).await?;
    }
    Ok(Json(correction))
}

fn unknown_message(silent: &[String]) -> Problem {
    if silent.is_empty() {
        return Problem::not_found("message");
    }
    let text = format!("the message was not found, but {} did not answer", silent.join(", "));
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
        .remedy("Check that these nodes are running, see their logs, and try again.")
}

/// Returns the newest log lines of all nodes.
#[operation(GET "/logs", Read, tag = "status")]
async fn list_log(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(search): Params<LogSearch>,
) -> Json<LogLines> {
    let limited = LogSearch { limit: search.limit.min(2_000), ..search.clone() };
    let mut found = context.nodes.search_logs(limited).await;
    redact(&context, &caller, &search.contains, &mut found.items);
    Json(found)
}

/// Returns the DNS records that a domain needs, compared with their current values.
#[operation(GET "/domains/{id}/records", SeeAccounts, tag = "domains")]
async fn domain_records(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<DnsRecords>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    Ok(Json(DnsRecords { items: context.health.dns.records(&domain).await }))
}
