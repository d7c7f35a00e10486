//! Buffers the most recent log lines in memory for the web UI.

use std::{
    collections::VecDeque,
    fmt::Write,
    sync::{Arc, LazyLock},
    time::{SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;
use posthouse_api_types::LogLine;
use tokio::sync::broadcast;
use tracing::{
    Event, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{Layer, layer::Context};

const MAX_BUFFERED_LINES: usize = 10_000;
const MAX_LINE_CHARS: usize = 2_000;
/// The number of lines by which a slow syslog server may fall behind.
const MAX_SYSLOG_BACKLOG: usize = 1_000;

/// A ring buffer of recent log lines.
pub(crate) struct LogBuffer {
    lines: Mutex<VecDeque<Arc<LogLine>>>,
    pub(super) new_lines: broadcast::Sender<Arc<LogLine>>,
}

/// The log buffer of this process. It is global because the tracing subscriber is global.
pub(crate) static LOG_BUFFER: LazyLock<LogBuffer> = LazyLock::new(|| LogBuffer {
    lines: Mutex::default(),
    new_lines: broadcast::channel(MAX_SYSLOG_BACKLOG).0,
});

#[derive(Default)]
struct EventText {
    message: String,
    fields: String,
}

impl Visit for EventText {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

/// A tracing layer that adds every event that passes the filter to the log buffer.
pub(super) struct LogBufferLayer;

impl<S: Subscriber> Layer<S> for LogBufferLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = EventText::default();
        event.record(&mut text);
        let level = *event.metadata().level();
        let plain = |c: char| if c.is_control() { ' ' } else { c };
        let whole = text.message + &text.fields;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        LOG_BUFFER.add(LogLine {
            node: String::new(),
            at: u64::try_from(now.as_millis()).unwrap_or(u64::MAX),
            level: level.to_string().to_lowercase(),
            category: event.metadata().target().to_owned(),
            text: whole.chars().map(plain).take(MAX_LINE_CHARS).collect(),
        });
    }
}

impl LogBuffer {
    fn add(&self, line: LogLine) {
        let line = Arc::new(line);
        {
            let mut lines = self.lines.lock();
            if lines.len() >= MAX_BUFFERED_LINES {
                lines.pop_front();
            }
            lines.push_back(line.clone());
        }
        let _ = self.new_lines.send(line);
    }

    /// Returns the most recent lines that contain a text, newest first. An empty category matches
    /// all categories.
    pub(crate) fn find(&self, category: &str, contains: &str, limit: usize) -> Vec<LogLine> {
        let wanted = contains.to_lowercase();
        let is_match = |line: &&Arc<LogLine>| {
            (category.is_empty() || line.category == category)
                && (wanted.is_empty() || line.text.to_lowercase().contains(&wanted))
        };
        let lines = self.lines.lock();
        lines.iter().rev().filter(is_match).take(limit).map(|line| LogLine::clone(line)).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn line(category: &str, text: &str) -> LogLine {
        LogLine {
            node: String::new(),
            at: 1_798_000_000_000,
            level: "warn".into(),
            category: category.into(),
            text: text.into(),
        }
    }

    #[test]
    fn find_returns_newest_matching_lines() {
        let recent = LogBuffer { lines: Mutex::default(), new_lines: broadcast::channel(1).0 };
        for number in 0..MAX_BUFFERED_LINES + 5 {
            recent.add(line(
                if number % 2 == 0 { "mail" } else { "security" },
                &format!("No {number}"),
            ));
        }
        let found = recent.find("mail", "no 100", 3);
        assert_eq!(found[0].text, format!("No {}", MAX_BUFFERED_LINES + 4));
        assert_eq!(
            (recent.find("", "", usize::MAX).len(), recent.find("x", "", 9).len()),
            (MAX_BUFFERED_LINES, 0)
        );
    }
}
