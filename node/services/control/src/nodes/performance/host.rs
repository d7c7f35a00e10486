//! Measures the machine, or the container in which the node runs.
//!
//! The sandbox of the systemd unit hides `/proc/stat` and `/proc/meminfo`, and in a container they
//! describe the host. The root of the cgroup hierarchy has neither problem, so `/proc` is only the
//! fallback for systems without cgroup v2.

use std::{fs, path::Path, time::Duration};

use nix::sys::{statvfs::statvfs, sysinfo::sysinfo};

/// The unit of `/proc/stat` (`USER_HZ`).
const TICK_MICROS: u64 = 10_000;

/// The bytes of a memory or a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Usage {
    pub(super) used: u64,
    pub(super) total: u64,
}

/// The time that all processors have worked so far.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProcessorTime {
    /// The monotonic time of the reading.
    at: Duration,
    busy: Duration,
    processors: u32,
}

impl ProcessorTime {
    pub(super) fn read(at: Duration) -> Option<Self> {
        let (micros, processors) = match field(&cgroup_file("cpu.stat"), "usage_usec") {
            Some(micros) => (micros, std::thread::available_parallelism().ok()?.get()),
            None => parse_proc_stat(&fs::read_to_string("/proc/stat").ok()?)?,
        };
        Some(Self {
            at,
            busy: Duration::from_micros(micros),
            processors: processors.try_into().ok()?,
        })
    }

    pub(super) fn percent_since(self, earlier: Self) -> Option<f64> {
        let capacity = self.at.checked_sub(earlier.at)? * self.processors;
        let busy = self.busy.checked_sub(earlier.busy)?;
        (!capacity.is_zero()).then(|| (100.0 * busy.div_duration_f64(capacity)).min(100.0))
    }
}

/// Returns the busy time in microseconds, and the number of processors.
fn parse_proc_stat(text: &str) -> Option<(u64, usize)> {
    let numbers = text.lines().next()?.split_whitespace().skip(1).map(|word| word.parse().ok());
    let ticks: Vec<u64> = numbers.collect::<Option<_>>()?;
    let [user, nice, system, _idle, _iowait, irq, softirq, ..] = ticks[..] else { return None };
    let processors = text.lines().skip(1).filter(|line| line.starts_with("cpu")).count();
    Some(((user + nice + system + irq + softirq) * TICK_MICROS, processors))
}

pub(super) fn memory() -> Option<Usage> {
    let info = sysinfo().ok()?;
    let machine =
        Usage { used: info.ram_total().saturating_sub(info.ram_unused()), total: info.ram_total() };
    cgroup_memory(machine, cgroup_file)
        .or_else(|| parse_meminfo(&fs::read_to_string("/proc/meminfo").ok()?))
}

/// Returns the memory without the caches that the kernel can reclaim. `machine` includes them.
fn cgroup_memory(machine: Usage, read: impl Fn(&str) -> String) -> Option<Usage> {
    let stat = read("memory.stat");
    let files = field(&stat, "active_file")? + field(&stat, "inactive_file")?;
    let caches = files + field(&stat, "slab_reclaimable").unwrap_or(0);
    // Only the cgroup of a container has these two files.
    let used = read("memory.current").trim().parse().unwrap_or(machine.used);
    let limit = read("memory.max").trim().parse().unwrap_or(u64::MAX);
    Some(Usage { used: used.saturating_sub(caches), total: machine.total.min(limit) })
}

fn parse_meminfo(text: &str) -> Option<Usage> {
    let total = field(text, "MemTotal:")? * 1024;
    Some(Usage { used: total.saturating_sub(field(text, "MemAvailable:")? * 1024), total })
}

/// Returns the use of the file system that holds `path`. Blocks reserved for root count as used.
pub(super) fn disk(path: &Path) -> Option<Usage> {
    let stat = statvfs(path).ok()?;
    let used = stat.blocks().saturating_sub(stat.blocks_available());
    Some(Usage { used: used * stat.fragment_size(), total: stat.blocks() * stat.fragment_size() })
}

fn cgroup_file(name: &str) -> String {
    fs::read_to_string(Path::new("/sys/fs/cgroup").join(name)).unwrap_or_default()
}

/// Returns the number after `name` in a text with one name and value per line.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        (words.next()? == name).then(|| words.next()?.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_use_is_the_busy_share_of_all_processors() {
        let stat = "cpu  100 20 30 9000 400 5 45 7 0 0\ncpu0 1\ncpu1 1\nintr 5\n";
        assert_eq!(parse_proc_stat(stat), Some((2_000_000, 2)));
        let time = |at, busy| ProcessorTime {
            at: Duration::from_secs(at),
            busy: Duration::from_secs(busy),
            processors: 2,
        };
        for (at, busy, expected) in
            [(20, 15, Some(25.0)), (20, 99, Some(100.0)), (10, 10, None), (20, 5, None)]
        {
            assert_eq!(time(at, busy).percent_since(time(10, 10)), expected, "{at} {busy}");
        }
    }

    #[test]
    fn memory_excludes_caches_and_respects_the_limit_of_a_container() {
        let stat = "anon 1\ninactive_file 100\nactive_file 50\nslab_reclaimable 10\n";
        for (stat, current, max, expected) in [
            (stat, "", "", Some(Usage { used: 740, total: 1000 })),
            (stat, "300\n", "max\n", Some(Usage { used: 140, total: 1000 })),
            (stat, "300\n", "500\n", Some(Usage { used: 140, total: 500 })),
            ("", "", "", None),
        ] {
            let read = |name: &str| match name {
                "memory.stat" => stat.to_owned(),
                "memory.current" => current.to_owned(),
                _ => max.to_owned(),
            };
            assert_eq!(cgroup_memory(Usage { used: 900, total: 1000 }, read), expected);
        }
        let meminfo = "MemTotal:  8 kB\nMemFree:  1 kB\nMemAvailable:  6 kB\n";
        assert_eq!(parse_meminfo(meminfo), Some(Usage { used: 2048, total: 8192 }));
    }
}
