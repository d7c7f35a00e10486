//! What became of a recipient, and when it is tried again.

use std::time::Duration;

use posthouse_cluster::env::Random;

/// Why a recipient did not get the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// Enhanced status code.
    pub(crate) status: String,
    /// In words, for the administrator and for reports. Printable.
    pub(crate) text: String,
    /// The host that said so; `None` if it was found out here.
    pub(crate) remote: Option<String>,
}

impl Failure {
    /// A cause that was found out here.
    pub(crate) fn own(status: &str, text: impl Into<String>) -> Self {
        Self { status: status.to_owned(), text: text.into(), remote: None }
    }

    /// The same, said in clear by a host that offers TLS: with TLS it may think otherwise.
    pub(crate) fn for_now(mut self) -> Self {
        if let Some(rest) = self.status.strip_prefix('5') {
            self.status = format!("4{rest}");
            self.text.push_str(" (asked in clear, because TLS with this host does not work)");
        }
        self
    }
}

/// What became of a recipient in one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It is in a mailbox here; with what became of it in calendars, if it is about a meeting.
    Delivered(Option<String>),
    /// The next hop took it.
    Sent {
        /// Its name.
        host: String,
        /// It sends reports itself.
        reports: bool,
    },
    /// Never.
    Failed(Failure),
    /// Not now.
    Deferred(Failure),
    /// Not now, because a part of the domain is out of reach: tried again soon.
    Waiting(Failure),
    /// Not tried: another node leads the spool now.
    Untried,
}

/// Pauses between attempts; the last one repeats. A fifth more or less by chance, so that entries do not stay in step.
pub(crate) const SCHEDULE: [Duration; 7] = [
    Duration::from_secs(60),
    Duration::from_secs(5 * 60),
    Duration::from_secs(15 * 60),
    Duration::from_secs(30 * 60),
    Duration::from_secs(3600),
    Duration::from_secs(2 * 3600),
    Duration::from_secs(4 * 3600),
];

/// Pauses while a part of the domain is out of reach; the last one repeats.
const SHORT_SCHEDULE: [Duration; 4] = [
    Duration::from_secs(3),
    Duration::from_secs(10),
    Duration::from_secs(20),
    Duration::from_secs(45),
];

/// The pause after so many attempts that ended as [`Outcome::Waiting`].
pub(crate) fn short_pause(attempts: u32) -> Duration {
    step(&SHORT_SCHEDULE, attempts)
}

/// The pause after so many attempts (at least 1) by a table.
fn step(schedule: &[Duration], attempts: u32) -> Duration {
    let step = usize::try_from(attempts.saturating_sub(1)).unwrap_or(usize::MAX);
    schedule.get(step).or(schedule.last()).copied().unwrap_or_default()
}

impl Outcome {
    /// All pauses of so many attempts that ended like this one: how long it has been tried, whatever clocks say.
    pub(super) fn tried_for(&self, attempts: u32) -> Duration {
        let schedule = match self {
            Self::Waiting(_) => &SHORT_SCHEDULE[..],
            _ => &SCHEDULE[..],
        };
        let begin: Duration = schedule.iter().take(attempts as usize).sum();
        let more = attempts.saturating_sub(schedule.len() as u32);
        begin.saturating_add(step(schedule, u32::MAX).saturating_mul(more))
    }
}

/// The pause after so many failed attempts (at least 1).
pub(crate) fn pause(attempts: u32, random: &dyn Random) -> Duration {
    let base = step(&SCHEDULE, attempts);
    // 80 % to 120 %
    let percent = 80 + (random.u64() % 41) as u32;
    base * percent / 100
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixed(u64);

    impl Random for Fixed {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.iter_mut().zip(self.0.to_le_bytes()).for_each(|(to, from)| *to = from);
        }
    }

    #[test]
    fn pauses_grow_by_the_table_and_vary_by_a_fifth() {
        for (attempts, random, seconds) in [
            (1, 0, 48),
            (1, 20, 60),
            (1, 40, 72),
            (2, 20, 300),
            (7, 20, 14_400),
            (100, 20, 14_400),
            (0, 20, 60),
        ] {
            assert_eq!(pause(attempts, &Fixed(random)), Duration::from_secs(seconds), "{attempts}");
        }
        assert!(pause(100, &Fixed(40)) < posthouse_store::SpoolEntry::LONGEST_PAUSE);
    }

    #[test]
    fn attempts_tell_how_long_it_has_been_tried() {
        let failure = || Failure::own("4.2.0", "later");
        for (outcome, attempts, seconds) in [
            (Outcome::Deferred(failure()), 0, 0),
            (Outcome::Deferred(failure()), 3, 21 * 60),
            (Outcome::Deferred(failure()), 9, 951 * 60),
            (Outcome::Waiting(failure()), 5, 3 + 10 + 20 + 45 + 45),
        ] {
            assert_eq!(outcome.tried_for(attempts), Duration::from_secs(seconds), "{attempts}");
        }
        assert!(Outcome::Deferred(failure()).tried_for(u32::MAX) > Duration::from_secs(1 << 40));
    }
}
