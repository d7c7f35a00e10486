//! Parses sizes and durations with units, such as `5GB` and `2h`, for files and commands.
//!
//! As in the admin console, sizes are binary: 1 KB is 1,024 bytes.

/// The lower-case spellings of each suffix, and its value in bytes or seconds.
type Suffixes = &'static [(&'static [&'static str], u64)];

const SIZES: Suffixes = &[
    (&["b", "byte", "bytes"], 1),
    (&["k", "kb", "kib"], 1 << 10),
    (&["m", "mb", "mib"], 1 << 20),
    (&["g", "gb", "gib"], 1 << 30),
    (&["t", "tb", "tib"], 1 << 40),
];

const DURATIONS: Suffixes = &[
    (&["s", "sec", "second", "seconds"], 1),
    (&["m", "min", "minute", "minutes"], 60),
    (&["h", "hour", "hours"], 3_600),
    (&["d", "day", "days"], 86_400),
    (&["w", "week", "weeks"], 7 * 86_400),
];

/// The unit in which a field, setting or option is stored.
#[derive(Clone, Copy)]
pub struct Unit {
    /// The plural of its name.
    pub name: &'static str,
    suffixes: Suffixes,
    /// The value of the unit in bytes or seconds.
    pub scale: u64,
    /// The largest value. The API uses 64 bits for sizes and, in most fields, 32 for durations.
    pub max: u64,
    /// Values that an error suggests.
    pub example: &'static str,
}

/// Bytes.
pub const BYTES: Unit =
    Unit { name: "bytes", suffixes: SIZES, scale: 1, max: u64::MAX, example: "500MB or 5GB" };
/// A rate.
pub const BYTES_PER_SECOND: Unit = Unit { name: "bytes per second", example: "20MB/s", ..BYTES };
/// Binary megabytes.
pub const MEGABYTES: Unit =
    Unit { name: "megabytes", scale: 1 << 20, max: u32::MAX as u64, ..BYTES };
/// Seconds.
pub const SECONDS: Unit = Unit {
    name: "seconds",
    suffixes: DURATIONS,
    scale: 1,
    max: u32::MAX as u64,
    example: "90s or 2h",
};
/// Minutes.
pub const MINUTES: Unit = Unit { name: "minutes", scale: 60, example: "15m or 2h", ..SECONDS };
/// Hours.
pub const HOURS: Unit = Unit { name: "hours", scale: 3_600, example: "12h or 2d", ..SECONDS };
/// Days.
pub const DAYS: Unit = Unit { name: "days", scale: 86_400, example: "30d or 8w", ..SECONDS };

impl Unit {
    /// Returns the unit that the name of a field or setting ends with.
    pub fn of(name: &str) -> Option<Self> {
        let words = name.replace(['.', '_'], " ");
        let units = [BYTES, BYTES_PER_SECOND, SECONDS, MINUTES, HOURS, DAYS];
        units.into_iter().find(|unit| words.ends_with(&format!(" {}", unit.name)))
    }

    /// Converts `text` to this unit. A number without a suffix is already in this unit.
    pub fn parse(self, text: &str) -> Result<u64, String> {
        let Self { name, example, .. } = self;
        let error = |reason: &str| {
            format!("{text:?} {reason}; enter a number of {name}, or a value such as {example}")
        };
        let invalid = || error("is not a number with a valid unit");
        let too_large = || error("is too large");

        let lower = text.trim().to_ascii_lowercase();
        let is_rate = name == BYTES_PER_SECOND.name;
        let amount = lower.strip_suffix("/s").filter(|_| is_rate).unwrap_or(lower.as_str());
        let number = amount.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let suffix = amount.strip_prefix(number).unwrap_or_default();
        let factor = match self.suffixes.iter().find(|(names, _)| names.contains(&suffix)) {
            Some((_, factor)) => *factor,
            None if suffix.is_empty() => self.scale,
            None => return Err(invalid()),
        };

        // Integer arithmetic keeps decimal fractions, such as 1.5GB, exact.
        let number = number.trim_end();
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits = format!("{whole}{fraction}");
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(invalid());
        }
        let dividend = digits.parse::<u128>().ok();
        let dividend = dividend.and_then(|digits| digits.checked_mul(u128::from(factor)));
        let dividend = dividend.ok_or_else(too_large)?;
        let divisor =
            fraction.bytes().try_fold(u128::from(self.scale), |divisor, _| divisor.checked_mul(10));
        let Some(divisor) = divisor.filter(|divisor| dividend.is_multiple_of(*divisor)) else {
            return Err(error(&format!("is not a whole number of {name}")));
        };
        let value = u64::try_from(dividend / divisor).ok();
        value.filter(|value| *value <= self.max).ok_or_else(too_large)
    }
}

/// Returns the unit of a field or setting that a file may give as a size, such as `"5GB"`.
pub(crate) fn size_unit(name: &str) -> Option<Unit> {
    Unit::of(name).filter(|unit| unit.name.starts_with(BYTES.name))
}
