//! Downloads the log as a file, and switches debug logging.

use std::{collections::BTreeSet, fmt::Write, sync::Arc};

use axum::{
    Json,
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_api_types::{DebugLogging, DebugLoggingInput, LogLine, LogSearch};
use posthouse_control::nodes::{Answers, logs::DebugTopics};

use super::{cluster::audit, settings::redactor_for};
use crate::{Caller, HttpContext, Input, Problem, problem::Params};

/// The number of lines that are requested from the nodes at a time.
const PAGE_LINES: usize = 2_000;
/// The maximum number of lines in a log file.
pub(super) const MAX_FILE_LINES: usize = 50_000;
const MAX_DEBUG_MINUTES: u32 = 24 * 60;

/// The newest lines that match a search, and what is missing from them.
#[derive(Default)]
pub(super) struct LogExcerpt {
    /// The lines, newest first.
    pub(super) lines: Vec<LogLine>,
    silent: BTreeSet<String>,
    is_truncated: bool,
}

impl LogExcerpt {
    /// Collects lines in pages, so that no response of another node becomes large.
    pub(super) async fn collect(context: &HttpContext, search: LogSearch) -> Self {
        let mut excerpt = Self::default();
        let wanted = search.limit.min(MAX_FILE_LINES);
        let mut next = LogSearch { limit: PAGE_LINES, ..search };
        while excerpt.lines.len() <= wanted {
            let mut page = context.nodes.search_logs(next.clone()).await;
            next.until = end_page(&mut page.items);
            excerpt.silent.extend(page.silent);
            excerpt.lines.extend(page.items);
            if next.until.is_none() {
                break;
            }
        }
        excerpt.is_truncated = excerpt.lines.len() > wanted;
        excerpt.lines.truncate(wanted);
        excerpt
    }

    /// Formats the lines, oldest first, below notes on what is missing.
    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        if self.is_truncated {
            let _ = writeln!(text, "# Only the newest {} lines are included.", self.lines.len());
        }
        for node in &self.silent {
            let _ = writeln!(text, "# Lines of {node} are missing, because it did not respond.");
        }
        for line in self.lines.iter().rev() {
            let LogLine { node, level, category, text: message, .. } = line;
            let _ = writeln!(text, "{} {node} {level:5} {category}: {message}", line.utc_time());
        }
        text
    }
}

/// Removes the secrets that the caller may not see, and the lines that matched `wanted` only in a
/// secret.
pub(super) fn redact(
    context: &HttpContext,
    caller: &Caller,
    wanted: &str,
    lines: &mut Vec<LogLine>,
) {
    let Some(redactor) = redactor_for(context, caller) else { return };
    let wanted = wanted.to_lowercase();
    lines.retain_mut(|line| {
        line.text = redactor.redact(&line.text);
        line.text.to_lowercase().contains(&wanted)
    });
}

/// Returns the `until` of the next page, or `None` after the last page. A full page may end within
/// a millisecond, so the lines of that millisecond are left to the next page.
fn end_page(lines: &mut Vec<LogLine>) -> Option<u64> {
    let (newest, oldest) = (lines.first()?.at, lines.get(PAGE_LINES - 1)?.at);
    if newest == oldest {
        return Some(oldest);
    }
    lines.retain(|line| line.at > oldest);
    Some(oldest + 1)
}

/// Returns a response that browsers save as `posthouse-{kind}-{time}.{extension}`.
pub(super) fn attachment(
    context: &HttpContext,
    (kind, extension): (&str, &str),
    content_type: &str,
    bytes: Vec<u8>,
) -> Response {
    let time = posthouse_mime::utc::format(context.env.clock.now().0 / 1000, "%Y%m%d-%H%M%S");
    let name = format!("posthouse-{kind}-{}.{extension}", time.unwrap_or_default());
    let headers = [
        (header::CONTENT_TYPE, content_type.to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
    ];
    (headers, bytes).into_response()
}

/// Returns the newest log lines of all nodes as a text file, oldest first. For this operation,
/// `limit` may be up to 50,000.
#[operation(GET "/logs/download", Read, tag = "status",
    responses((status = 200, content_type = "text/plain", body = String)))]
async fn download_log(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(search): Params<LogSearch>,
) -> Response {
    let mut log = LogExcerpt::collect(&context, search.clone()).await;
    redact(&context, &caller, &search.contains, &mut log.lines);
    let text = log.text();
    attachment(&context, ("log", "txt"), "text/plain; charset=utf-8", text.into_bytes())
}

async fn debug_topics(context: &HttpContext, change: Option<DebugLoggingInput>) -> DebugLogging {
    let Answers { items: nodes, silent } = context.nodes.ask_all(DebugTopics(change)).await;
    DebugLogging { nodes, silent }
}

/// Returns the debug topics that are enabled on each node.
#[operation(GET "/logs/debug", Read, tag = "status")]
async fn debug_logging(State(context): State<Arc<HttpContext>>) -> Json<DebugLogging> {
    Json(debug_topics(&context, None).await)
}

/// Enables debug topics on all nodes for a limited time, and disables all other topics.
#[operation(PUT "/logs/debug", Full, without_quorum, tag = "status")]
async fn set_debug_logging(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<DebugLoggingInput>,
) -> Result<Json<DebugLogging>, Problem> {
    let DebugLoggingInput { mut topics, minutes } = input;
    if !(1..=MAX_DEBUG_MINUTES).contains(&minutes) {
        let message = format!("the duration must be from 1 to {MAX_DEBUG_MINUTES} minutes");
        return Err(Problem::invalid("minutes", message));
    }
    topics.sort_unstable();
    topics.dedup();
    let names: Vec<_> = topics.iter().map(|topic| format!("{topic:?}").to_lowercase()).collect();
    let text = match names.is_empty() {
        true => "disabled debug logging".to_owned(),
        false => format!("enabled debug logging for {minutes} minutes: {}", names.join(", ")),
    };
    audit(&context, &caller, text).await;
    Ok(Json(debug_topics(&context, Some(DebugLoggingInput { topics, minutes })).await))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(times: impl Iterator<Item = u64>) -> Vec<LogLine> {
        times.map(|at| LogLine { at, ..LogLine::default() }).collect()
    }

    #[test]
    fn pages_end_between_two_milliseconds() {
        let mut lines = page((0..PAGE_LINES as u64).rev().map(|number| 100 + number / 2));
        assert_eq!((end_page(&mut lines), lines.len()), (Some(101), PAGE_LINES - 2));
        assert_eq!(end_page(&mut lines), None);
        assert_eq!(end_page(&mut page(std::iter::repeat_n(7, PAGE_LINES))), Some(7));
    }
}
