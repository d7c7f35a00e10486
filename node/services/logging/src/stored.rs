//! The log on disk. Security lines have files of their own, so that other lines cannot displace
//! them.

use std::{io, path::Path};

use posthouse_api_types::LogLine;

use super::files::{self, LogFiles};

/// The category that is stored separately, and the name of its subfolder.
const SECURITY: &str = "security";

/// The limits of the general log, which also apply separately to the security log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRetention {
    pub max_bytes: u64,
    /// Older lines are deleted. The time is in milliseconds since the Unix epoch.
    pub expired_before: u64,
}

pub(super) struct StoredLog {
    general: LogFiles,
    security: LogFiles,
}

impl StoredLog {
    pub(super) fn new(folder: &Path) -> Self {
        Self {
            general: LogFiles::new(folder.to_owned()),
            security: LogFiles::new(folder.join(SECURITY)),
        }
    }

    pub(super) fn append(&mut self, line: &LogLine) -> io::Result<()> {
        if line.category == SECURITY {
            self.security.append(line)
        } else {
            self.general.append(line)
        }
    }

    pub(super) fn apply(&mut self, retention: LogRetention) -> io::Result<()> {
        self.general.apply(retention).and(self.security.apply(retention))
    }
}

/// Returns the lines of both logs, newest first. The iterator blocks.
pub(super) fn read(folder: &Path) -> impl Iterator<Item = LogLine> {
    let mut general = files::read(folder).peekable();
    let mut security = files::read(&folder.join(SECURITY)).peekable();
    std::iter::from_fn(move || {
        let newest = general.peek().map(|line| line.at);
        security.next_if(|line| Some(line.at) >= newest).or_else(|| general.next())
    })
}

#[cfg(test)]
mod tests {
    use super::{super::buffer::tests::line, *};

    #[test]
    fn mail_lines_do_not_displace_security_lines() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join("server-log");
        let mut log = StoredLog::new(&folder);
        log.apply(LogRetention { max_bytes: 1, expired_before: 0 }).unwrap();
        let fills_a_file = "x".repeat(4 << 20);
        for (at, category) in [(1, SECURITY), (2, "mail"), (3, "mail"), (4, SECURITY)] {
            let text = if category == SECURITY { "failed" } else { &fills_a_file };
            log.append(&LogLine { at, ..line(category, text) }).unwrap();
        }
        assert_eq!(read(&folder).map(|line| line.at).collect::<Vec<_>>(), [4, 3, 1]);
    }
}
