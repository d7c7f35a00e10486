//! Stores the averages of the samples, at one resolution for each period.
//!
//! Rows are evicted in the order in which they were written, never by their time. A clock that is
//! wrong therefore adds rows outside the period, but does not erase the history.

use std::{fs, path::Path, time::Duration};

use posthouse_api_types::{PerformancePeriod, PerformancePoint};
use posthouse_cluster::Timestamp;
use rusqlite::{Connection, ErrorCode, Result, params};

const BUSY_TIMEOUT: Duration = Duration::from_secs(2);
/// How many periods are kept at each resolution. The second one absorbs the rows of a wrong clock.
const KEPT_PERIODS: u32 = 2;

const SCHEMA: &str = "create table if not exists average (
    sequence integer primary key, step integer not null, start integer not null,
    metric text not null, total real not null, samples integer not null, unique (step, start, metric))";
const ADD_SAMPLE: &str = "insert into average (step, start, metric, total, samples)
    values (?, ?, ?, ?, 1) on conflict (step, start, metric)
    do update set total = total + excluded.total, samples = samples + 1";
const EVICT: &str = "delete from average where sequence in (
    select sequence from average where step = ? order by sequence desc limit -1 offset ?)";
const SELECT: &str = "select metric, total / samples from average where step = ? and start = ?";

#[derive(Clone, Copy, Debug)]
pub(super) enum Metric {
    Processor,
    MemoryUsed,
    MemoryTotal,
    DiskUsed,
    DiskTotal,
    Connections,
}

impl Metric {
    const ALL: [Self; 6] = [
        Self::Processor,
        Self::MemoryUsed,
        Self::MemoryTotal,
        Self::DiskUsed,
        Self::DiskTotal,
        Self::Connections,
    ];

    /// Returns the value of the column `metric`.
    const fn key(self) -> &'static str {
        match self {
            Self::Processor => "processor",
            Self::MemoryUsed => "memory used",
            Self::MemoryTotal => "memory total",
            Self::DiskUsed => "disk used",
            Self::DiskTotal => "disk total",
            Self::Connections => "connections",
        }
    }

    fn set(self, point: &mut PerformancePoint, average: f64) {
        let bytes = Some(average as u64);
        let rounded = Some((average * 10.0).round() / 10.0);
        match self {
            Self::Processor => point.processor_percent = rounded,
            Self::MemoryUsed => point.memory_used_bytes = bytes,
            Self::MemoryTotal => point.memory_total_bytes = bytes,
            Self::DiskUsed => point.disk_used_bytes = bytes,
            Self::DiskTotal => point.disk_total_bytes = bytes,
            Self::Connections => point.connections = rounded,
        }
    }
}

fn open(path: &Path) -> Result<Connection> {
    let db = Connection::open(path)?;
    db.busy_timeout(BUSY_TIMEOUT)?;
    db.execute_batch(SCHEMA)?;
    Ok(db)
}

/// Returns the step of `period` and the start of the interval that contains `time`, in seconds.
fn interval(period: PerformancePeriod, time: Timestamp) -> (i64, i64) {
    let step = period.step().as_secs().cast_signed();
    (step, (time.0 / 1000).cast_signed() / step * step)
}

/// Adds a sample to the averages. A damaged database is replaced. This function blocks.
pub(super) fn record(path: &Path, now: Timestamp, sample: &[(Metric, f64)]) -> Result<()> {
    let result = write(path, now, sample);
    let code = result.as_ref().err().and_then(rusqlite::Error::sqlite_error_code);
    if !matches!(code, Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase)) {
        return result;
    }
    tracing::warn!(target: "warning", "the performance history is damaged; starting a new one");
    let _ = fs::remove_file(path);
    write(path, now, sample)
}

fn write(path: &Path, now: Timestamp, sample: &[(Metric, f64)]) -> Result<()> {
    let mut db = open(path)?;
    let transaction = db.transaction()?;
    add(&transaction, now, sample)?;
    transaction.commit()
}

fn add(db: &Connection, now: Timestamp, sample: &[(Metric, f64)]) -> Result<()> {
    for period in PerformancePeriod::ALL {
        let (step, start) = interval(period, now);
        for (metric, value) in sample {
            db.prepare_cached(ADD_SAMPLE)?.execute(params![step, start, metric.key(), value])?;
        }
        let kept = KEPT_PERIODS * period.points() * Metric::ALL.len() as u32;
        db.prepare_cached(EVICT)?.execute(params![step, kept])?;
    }
    Ok(())
}

/// Returns a point for each interval of the period that ends with `until`. This function blocks.
pub(super) fn read(
    path: &Path,
    period: PerformancePeriod,
    until: Timestamp,
) -> Result<Vec<PerformancePoint>> {
    let mut db = open(path)?;
    let snapshot = db.transaction()?;
    let (step, last) = interval(period, until);
    let starts = (0..period.points()).rev().map(|age| last - i64::from(age) * step);
    starts.filter(|start| *start >= 0).map(|start| read_point(&snapshot, step, start)).collect()
}

fn read_point(db: &Connection, step: i64, start: i64) -> Result<PerformancePoint> {
    let mut point = PerformancePoint { at: start.unsigned_abs() * 1000, ..Default::default() };
    let mut statement = db.prepare_cached(SELECT)?;
    let mut rows = statement.query([step, start])?;
    while let Some(row) = rows.next()? {
        let key: String = row.get(0)?;
        if let Some(metric) = Metric::ALL.into_iter().find(|metric| metric.key() == key) {
            metric.set(&mut point, row.get(1)?);
        }
    }
    Ok(point)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A midnight in 2024.
    const START: Timestamp = Timestamp(20_000 * 86_400_000);

    fn processor(path: &Path, period: PerformancePeriod, until: Timestamp) -> Vec<Option<f64>> {
        read(path, period, until).unwrap().iter().map(|point| point.processor_percent).collect()
    }

    #[test]
    fn every_period_has_averages_and_gaps() {
        for period in PerformancePeriod::ALL {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("db");
            let end = START.after(period.step() * 2);
            for (time, value) in [(START, 10.0), (START.after(period.step() / 2), 20.0), (end, 0.0)]
            {
                record(&path, time, &[(Metric::Processor, value)]).unwrap();
            }
            let values = processor(&path, period, end);
            assert_eq!(values.len(), period.points() as usize);
            assert!(values.ends_with(&[None, Some(15.0), None, Some(0.0)]), "{period:?}");
        }
    }

    #[test]
    fn clock_jumps_do_not_erase_the_history() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("db");
        let future = START.after(Duration::from_hours(10 * 365 * 24));
        for (time, value) in [(START, 10.0), (future, 50.0), (Timestamp(0), 90.0)] {
            record(&path, time, &[(Metric::Processor, value)]).unwrap();
        }
        for period in PerformancePeriod::ALL {
            let values: Vec<f64> = processor(&path, period, START).into_iter().flatten().collect();
            assert_eq!(values, [10.0], "{period:?}");
            assert_eq!(processor(&path, period, Timestamp(0)), [Some(90.0)]);
        }
    }

    #[test]
    fn oldest_rows_are_evicted() {
        let db = open(Path::new(":memory:")).unwrap();
        let sample = Metric::ALL.map(|metric| (metric, 1.0));
        for minute in 0..200 {
            add(&db, START.after(Duration::from_mins(minute)), &sample).unwrap();
        }
        let sql = "select count(distinct start), min(start) from average where step = 60";
        let found: (i64, i64) =
            db.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?))).unwrap();
        assert_eq!(found, (120, START.0.cast_signed() / 1000 + 80 * 60));
    }

    #[test]
    fn damaged_database_is_reported_and_then_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("db");
        fs::write(&path, [b'x'; 4096]).unwrap();
        assert!(read(&path, PerformancePeriod::Hour, START).is_err());
        record(&path, START, &[(Metric::Processor, 5.0)]).unwrap();
        assert!(processor(&path, PerformancePeriod::Hour, START).ends_with(&[Some(5.0)]));
    }
}
