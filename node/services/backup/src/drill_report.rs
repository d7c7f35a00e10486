//! The report of a restore test for an auditor, as one HTML page that needs no other file.

use std::fmt::Write;

use posthouse_cluster::Timestamp;
use posthouse_mime::{html::escape_html, utc};
use posthouse_store::BodyHash;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{RestoreTestReport, SavedMailbox};

const STYLE: &str = "body{font:15px/1.5 sans-serif;margin:2em}table{border-collapse:collapse}\
    th,td{border:1px solid #999;padding:.2em .6em;text-align:left}";
const METHOD: &str = "The newest restore point was read from the destination and restored into a \
    temporary store, which no client and no other system could reach. Every mailbox was then \
    opened, and each folder, item, flag and BLAKE3 checksum was compared with the restore point. \
    The checksum of a mailbox is the sum of the first 64 bits of its items' checksums. The recovery \
    time covers reading and restoring, on this node and beside its other work. It excludes the \
    installation of a new node and the rebuilding of search indexes.";

/// The result of a restore test for one mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestedMailbox {
    pub(crate) id: Uuid,
    pub owner: String,
    /// The number of items in the restore point.
    pub saved: u64,
    /// The number of items that were restored as they were saved.
    pub restored: u64,
    pub saved_checksum: u64,
    pub restored_checksum: u64,
}

impl TestedMailbox {
    pub(crate) fn new(saved: &SavedMailbox) -> Self {
        let (id, owner) = (saved.id.0, saved.owner.label().to_string());
        let saved = saved.messages;
        Self { id, owner, saved, restored: 0, saved_checksum: 0, restored_checksum: 0 }
    }

    pub(crate) fn add(&mut self, BodyHash(hash): BodyHash, is_restored: bool) {
        let part = hash.first_chunk().copied().map_or(0, u64::from_be_bytes);
        self.saved_checksum = self.saved_checksum.wrapping_add(part);
        if is_restored {
            self.restored += 1;
            self.restored_checksum = self.restored_checksum.wrapping_add(part);
        }
    }

    fn cells(&self) -> [String; 6] {
        [
            self.owner.clone(),
            self.saved.to_string(),
            self.restored.to_string(),
            format!("{:016x}", self.saved_checksum),
            format!("{:016x}", self.restored_checksum),
            (if self.saved == self.restored { "Complete" } else { "Incomplete" }).to_owned(),
        ]
    }
}

/// A restore test with all that its report states.
#[derive(Clone, Debug)]
pub struct DrillReport {
    pub domain: String,
    pub job: String,
    pub destination: String,
    pub summary: RestoreTestReport,
    pub mailboxes: Vec<TestedMailbox>,
}

fn time(at: Timestamp) -> String {
    utc::format(at.seconds(), "%Y-%m-%d %H:%M:%S UTC").unwrap_or_default()
}

/// Formats a number of milliseconds, rounded up to seconds.
pub fn duration(millis: u64) -> String {
    let seconds = i64::try_from(millis.div_ceil(1000)).unwrap_or(i64::MAX);
    format!("{:#}", jiff::SignedDuration::from_secs(seconds))
}

fn row<T: AsRef<str>>(page: &mut String, tag: &str, cells: impl IntoIterator<Item = T>) {
    page.push_str("<tr>");
    for cell in cells {
        let _ = write!(page, "<{tag}>{}</{tag}>", escape_html(cell.as_ref()));
    }
    page.push_str("</tr>\n");
}

impl DrillReport {
    fn facts(&self) -> Vec<(&'static str, String)> {
        let test = &self.summary;
        let mut facts = vec![
            ("Result", (if test.passed { "Passed" } else { "Failed" }).to_owned()),
            ("Domain", self.domain.clone()),
            ("Backup job", self.job.clone()),
            ("Destination", self.destination.clone()),
            ("Drill started", time(test.began)),
            ("Drill ended", time(test.ended)),
        ];
        if let Some(point) = &test.point {
            let completeness = if point.complete { "complete" } else { "incomplete" };
            facts.extend([
                ("Restore point", format!("{} of {}, {completeness}", point.id, time(point.at))),
                ("Age of the restore point", duration(test.began.0.saturating_sub(point.at.0))),
                ("Recovery time", duration(test.recovery_ms)),
                ("Mailboxes opened", format!("{} of {}", test.mailboxes, point.mailboxes)),
                ("Items verified", format!("{} of {}", test.messages, point.messages)),
                ("Bytes verified", format!("{} of {}", test.bytes, point.bytes)),
                ("Queued and scheduled messages", test.queued.to_string()),
            ]);
        }
        facts.extend(test.error.iter().map(|error| ("Error", error.clone())));
        facts.extend(test.differences.iter().map(|line| ("Not restored", line.clone())));
        facts.extend(test.damaged.iter().map(|line| ("Missing or damaged", line.clone())));
        facts
    }

    pub fn to_html(&self) -> String {
        let mut page = format!(
            "<!DOCTYPE html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>Recovery drill\
             </title><style>{STYLE}</style>\n<h1>Recovery drill</h1>\n<table>\n"
        );
        for (name, value) in self.facts() {
            row(&mut page, "td", [name, &value]);
        }
        let _ = write!(page, "</table>\n<h2>Method</h2>\n<p>{METHOD}</p>\n");
        page.push_str("<h2>Mailboxes</h2>\n<table>\n");
        let headings =
            ["Mailbox", "Saved", "Restored", "Saved checksum", "Restored checksum", "Result"];
        row(&mut page, "th", headings);
        self.mailboxes.iter().for_each(|mailbox| row(&mut page, "td", mailbox.cells()));
        page + "</table>\n</html>\n"
    }
}
