//! Exchange's merged free/busy string, which has one digit for each interval of time.

use posthouse_groupware::{
    filter::TimeRange,
    free_busy::{BusyPeriod, BusyType},
};

/// Returns one digit for each `interval` seconds of `span`, of which the last may be shorter: 0 for
/// free, 1 for tentative, 2 for busy and 3 for out of office. The highest digit within an interval
/// wins. The periods may overlap, and the caller limits the length of `span`.
pub fn merged_free_busy(periods: &[BusyPeriod], span: TimeRange, interval: u32) -> String {
    let interval = u64::from(interval.max(1));
    let offset = |time: i64| time.min(span.to).max(span.from).abs_diff(span.from);
    let mut digits = vec!['0'; offset(span.to).div_ceil(interval) as usize];
    for period in periods.iter().filter(|one| offset(one.from) < offset(one.to)) {
        let digit = match period.kind {
            BusyType::Tentative => '1',
            BusyType::Busy => '2',
            BusyType::Unavailable => '3',
        };
        let (first, end) = (offset(period.from) / interval, offset(period.to).div_ceil(interval));
        let covered = digits.iter_mut().take(end as usize).skip(first as usize);
        covered.for_each(|one| *one = digit.max(*one));
    }
    digits.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_status_within_an_interval_wins() {
        let periods = [
            BusyPeriod { from: -50, to: 300, kind: BusyType::Unavailable },
            BusyPeriod { from: 3599, to: 5400, kind: BusyType::Busy },
            BusyPeriod { from: 3600, to: 7201, kind: BusyType::Tentative },
        ];
        let digits = |from, to| merged_free_busy(&periods, TimeRange { from, to }, 1800);
        assert_eq!(digits(0, 10_800), "322110");
        assert_eq!(digits(299, 1800), "3");
        assert_eq!(digits(300, 2101), "00");
        assert_eq!(digits(100, 0), "");
    }
}
