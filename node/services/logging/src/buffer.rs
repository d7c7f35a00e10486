//! Buffers the most recent log lines in memory, and searches them together with the log files. The
//! buffer keeps recent lines available while the files cannot be written.

use std::{
    collections::VecDeque,
    fmt::Write,
    path::PathBuf,
    sync::{Arc, LazyLock, OnceLock},
    time::{SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;
use posthouse_api_types::{LogLine, LogSearch};
use tokio::sync::broadcast;
use tracing::{
    Event, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{Layer, layer::Context};

use super::{
    stored::{self, LogRetention},
    writer::LogWriter,
};

const MAX_BUFFERED_LINES: usize = 10_000;
const MAX_LINE_CHARS: usize = 2_000;
/// The number of lines by which a slow syslog server may fall behind.
const MAX_SYSLOG_BACKLOG: usize = 1_000;

/// A ring buffer of recent log lines.
pub struct LogBuffer {
    lines: Mutex<VecDeque<Arc<LogLine>>>,
    pub(super) new_lines: broadcast::Sender<Arc<LogLine>>,
    writer: OnceLock<LogWriter>,
}

/// The log buffer of this process. It is global because the tracing subscriber is global.
pub static LOG_BUFFER: LazyLock<LogBuffer> = LazyLock::new(LogBuffer::new);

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
        let level = event.metadata().level().to_string().to_lowercase();
        LOG_BUFFER.record(&level, event.metadata().target(), &(text.message + &text.fields));
    }
}

impl LogBuffer {
    fn new() -> Self {
        Self {
            lines: Mutex::default(),
            new_lines: broadcast::channel(MAX_SYSLOG_BACKLOG).0,
            writer: OnceLock::new(),
        }
    }

    /// Writes the buffered lines and all later ones to files in `folder`.
    pub fn persist(&self, folder: PathBuf) {
        match LogWriter::start(folder) {
            Ok(writer) => {
                // The lock is held until the writer is set, so that each line is written once.
                let lines = self.lines.lock();
                lines.iter().for_each(|line| writer.write(line.clone()));
                let _ = self.writer.set(writer);
            }
            Err(error) => tracing::warn!(target: "warning", %error, "cannot write the log files"),
        }
    }

    /// Applies limits to the buffer and the files. Returns false if the call must be repeated,
    /// because the files are not open or their writer is behind.
    pub fn retain(&self, retention: LogRetention) -> bool {
        self.lines.lock().retain(|line| line.at >= retention.expired_before);
        self.writer.get().is_some_and(|writer| writer.retain(retention))
    }

    pub(super) fn flush(&self) {
        if let Some(writer) = self.writer.get() {
            writer.flush();
        }
    }

    /// Adds a line with the current time.
    pub(super) fn record(&self, level: &str, category: &str, text: &str) {
        let plain = |c: char| if c.is_control() { ' ' } else { c };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.add(LogLine {
            node: String::new(),
            at: u64::try_from(now.as_millis()).unwrap_or(u64::MAX),
            level: level.to_owned(),
            category: category.to_owned(),
            text: text.chars().map(plain).take(MAX_LINE_CHARS).collect(),
        });
    }

    fn add(&self, line: LogLine) {
        let line = Arc::new(line);
        {
            let mut lines = self.lines.lock();
            if lines.len() >= MAX_BUFFERED_LINES {
                lines.pop_front();
            }
            lines.push_back(line.clone());
            if let Some(writer) = self.writer.get() {
                writer.write(line.clone());
            }
        }
        let _ = self.new_lines.send(line);
    }

    /// Returns the most recent matching lines, newest first. This function blocks if it has to read
    /// the log files. An earlier release may have written those, so `mask` can replace the text of
    /// their lines, which then match only by what remains.
    pub fn find(&self, search: &LogSearch, mask: impl Fn(&str) -> Option<String>) -> Vec<LogLine> {
        let wanted = search.contains.to_lowercase();
        let range = search.since.unwrap_or(0)..search.until.unwrap_or(u64::MAX);
        let is_match = |line: &LogLine| {
            range.contains(&line.at)
                && (search.category.is_empty() || line.category == search.category)
                && (wanted.is_empty() || line.text.to_lowercase().contains(&wanted))
        };
        // The search works on a copy, so that it does not delay the threads that log.
        let recent = self.lines.lock().clone();
        let matches = recent.iter().rev().filter(|line| is_match(line));
        let mut found: Vec<LogLine> =
            matches.take(search.limit).map(|line| LogLine::clone(line)).collect();
        let oldest = recent.front().map_or(u64::MAX, |line| line.at);
        if let Some(writer) = self.writer.get().filter(|_| range.start <= oldest) {
            let older = stored::read(&writer.folder).filter(|line| precedes(line, &recent));
            let missing = search.limit - found.len();
            let masked = |line: LogLine| match mask(&line.text) {
                Some(text) => LogLine { text, ..line },
                None => line,
            };
            // Masking can be slow, so only candidates are masked.
            found.extend(older.filter(is_match).map(masked).filter(is_match).take(missing));
        }
        found
    }
}

/// Returns whether a stored line was logged before the buffered lines.
fn precedes(stored: &LogLine, buffered: &VecDeque<Arc<LogLine>>) -> bool {
    let Some(oldest) = buffered.front() else { return true };
    let mut simultaneous = buffered.iter().take_while(|line| line.at == oldest.at);
    stored.at < oldest.at
        || (stored.at == oldest.at && simultaneous.all(|line| line.text != stored.text))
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
        let recent = LogBuffer::new();
        for number in 0..MAX_BUFFERED_LINES + 5 {
            recent.add(line(
                if number % 2 == 0 { "mail" } else { "security" },
                &format!("No {number}"),
            ));
        }
        let find = |category: &str, contains: &str, limit: usize| {
            let (category, contains) = (category.to_owned(), contains.to_owned());
            recent
                .find(&LogSearch { category, contains, limit, since: None, until: None }, |_| None)
        };
        let found = find("mail", "no 100", 3);
        assert_eq!(found[0].text, format!("No {}", MAX_BUFFERED_LINES + 4));
        assert_eq!(
            (find("", "", usize::MAX).len(), find("x", "", 9).len()),
            (MAX_BUFFERED_LINES, 0)
        );
    }

    #[test]
    fn find_joins_files_and_buffer_without_duplicates() {
        let data = tempfile::tempdir().unwrap();
        let at = |at: u64| LogLine { at, ..line("mail", &format!("at {at}")) };
        let mut stored = stored::StoredLog::new(data.path());
        for time in [1, 2, 3] {
            stored.append(&at(time)).unwrap();
        }
        let recent = LogBuffer::new();
        recent.add(at(3));
        recent.persist(data.path().to_owned());
        recent.add(at(4));
        recent.flush();
        let times = |since: Option<u64>, until: Option<u64>| -> Vec<u64> {
            let found = recent.find(&LogSearch { since, until, ..LogSearch::default() }, |_| None);
            found.iter().map(|line| line.at).collect()
        };
        assert_eq!(times(None, None), [4, 3, 2, 1]);
        assert_eq!(times(Some(2), Some(4)), [3, 2]);
        let masked = |contains: &str| -> Vec<String> {
            let search = LogSearch { contains: contains.to_owned(), ..LogSearch::default() };
            let found = recent.find(&search, |text| (text == "at 1").then(|| "at ?".to_owned()));
            found.into_iter().map(|line| line.text).collect()
        };
        assert_eq!(masked("at"), ["at 4", "at 3", "at 2", "at ?"]);
        assert!(masked("at 1").is_empty());
        assert!(recent.retain(LogRetention { max_bytes: 1 << 20, expired_before: 4 }));
        recent.flush();
        assert_eq!(times(None, None), [4]);
    }
}
