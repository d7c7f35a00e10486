//! Daily and monthly mail totals. Days and months are in UTC.

use std::collections::BTreeMap;

use posthouse_mime::utc;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::MailCount;

const SECONDS_PER_DAY: u64 = 24 * 3600;

/// The period that one row of the statistics covers.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StatisticsInterval {
    /// A day in UTC.
    #[default]
    Day,
    /// A calendar month in UTC.
    Month,
}

impl StatisticsInterval {
    /// Returns the first day of the interval that contains `day`, in days since the Unix epoch.
    pub fn start(self, day: u64) -> u64 {
        match (self, utc::date_time(day * SECONDS_PER_DAY)) {
            (Self::Month, Some(date)) => day + 1 - u64::from(date.day().unsigned_abs()),
            _ => day,
        }
    }

    fn label(self, day: u64) -> String {
        let pattern = match self {
            Self::Day => "%Y-%m-%d",
            Self::Month => "%Y-%m",
        };
        utc::format(day * SECONDS_PER_DAY, pattern).unwrap_or_default()
    }
}

/// The totals of one day or month.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct MailTotals {
    /// The day or month, such as `2026-05-04` or `2026-05`.
    pub period: String,
    /// The accepted messages. Older releases did not divide them into `received` and `submitted`.
    pub accepted: u64,
    /// The accepted messages from other servers, including collected mail.
    pub received: u64,
    /// The accepted messages from users and local devices.
    pub submitted: u64,
    /// The deliveries to other servers, per recipient.
    pub sent: u64,
    /// The delivery attempts that were deferred, per recipient. One message can count repeatedly.
    pub deferred: u64,
    /// The deliveries that failed permanently, per recipient.
    pub failed: u64,
    /// The accepted messages that were classified as junk.
    pub junk: u64,
    /// The permanent rejections.
    pub refused: u64,
    /// The temporary rejections.
    pub postponed: u64,
}

impl MailTotals {
    fn add(&mut self, count: &MailCount) {
        let total = match count.what.as_str() {
            "accepted" => &mut self.accepted,
            "received" => &mut self.received,
            "submitted" => &mut self.submitted,
            "sent" => &mut self.sent,
            "deferred" => &mut self.deferred,
            "failed" => &mut self.failed,
            "junk" => &mut self.junk,
            "refused" => &mut self.refused,
            "postponed" => &mut self.postponed,
            _ => return,
        };
        *total += count.messages;
    }

    /// Returns a row for each interval from the day `first` to the day `last`, even without mail.
    pub fn from_counts(
        counts: &[MailCount],
        interval: StatisticsInterval,
        (first, last): (u64, u64),
    ) -> Vec<Self> {
        let empty = |day| (day, Self { period: interval.label(day), ..Self::default() });
        let starts = (first..=last).map(|day| interval.start(day));
        let mut rows: BTreeMap<u64, Self> = starts.map(empty).collect();
        for count in counts {
            if let Some(row) = rows.get_mut(&interval.start(count.day)) {
                row.add(count);
            }
        }
        rows.into_values().collect()
    }

    fn csv_line(&self) -> String {
        let Self { period, accepted, received, submitted, sent, deferred, .. } = self;
        let Self { failed, junk, refused, postponed, .. } = self;
        format!(
            "{period},{accepted},{received},{submitted},{sent},{deferred},{failed},{junk},\
             {refused},{postponed}\r\n"
        )
    }
}

/// The mail totals of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MailStatistics {
    /// The days or months, oldest first.
    pub items: Vec<MailTotals>,
    /// The nodes that did not respond. Their mail is missing.
    pub silent: Vec<String>,
}

impl MailStatistics {
    /// Renders the totals as a CSV file (RFC 4180).
    pub fn to_csv(&self) -> String {
        let header = "period,accepted,received,submitted,sent,deferred_attempts,failed,junk,\
                      refused,postponed\r\n";
        let lines = self.items.iter().map(MailTotals::csv_line);
        std::iter::once(header.to_owned()).chain(lines).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_added_by_day_or_month_without_their_causes() {
        // Day 31 is 1 February 1970.
        let counts = [
            (30, "received", 1),
            (31, "received", 2),
            (31, "refused", 3),
            (31, "refused:virus", 3),
            (33, "received", 4),
            (33, "deferred", 5),
        ];
        let counts = counts.map(|(day, what, messages)| MailCount {
            day,
            what: what.into(),
            messages,
            bytes: 0,
        });
        for (interval, days, expected) in [
            (
                StatisticsInterval::Day,
                (31, 32),
                ["1970-02-01,0,2,0,0,0,0,0,3,0", "1970-02-02,0,0,0,0,0,0,0,0,0"],
            ),
            (
                StatisticsInterval::Month,
                (0, 33),
                ["1970-01,0,1,0,0,0,0,0,0,0", "1970-02,0,6,0,0,5,0,0,3,0"],
            ),
        ] {
            let items = MailTotals::from_counts(&counts, interval, days);
            let csv = MailStatistics { items, silent: Vec::new() }.to_csv();
            assert_eq!(Vec::from_iter(csv.lines().skip(1)), expected);
        }
    }
}
