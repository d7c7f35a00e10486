//! Collects the errors of a file.

use crate::{api::ConfigError, writer::quoted};

/// The number of errors that are reported.
const MAX_ERRORS: usize = 100;

/// The number of characters of a name that are compared and shown.
const MAX_NAME_CHARS: usize = 100;

#[derive(Clone, Default)]
pub(crate) struct Errors {
    all: Vec<ConfigError>,
    omitted: usize,
}

impl Errors {
    /// Adds an error. It is built only if it will be shown, because a suggestion takes time.
    pub(crate) fn add(&mut self, error: impl FnOnce() -> ConfigError) {
        match self.all.len() < MAX_ERRORS {
            true => self.all.push(error()),
            false => self.omitted += 1,
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.all.len() + self.omitted
    }

    /// Returns the errors in the order of their lines.
    pub(crate) fn into_list(self) -> Vec<ConfigError> {
        self.into_list_of("errors")
    }

    pub(crate) fn into_list_of(mut self, noun: &str) -> Vec<ConfigError> {
        self.all.sort_by_key(|error| error.line.unwrap_or(usize::MAX));
        if self.omitted > 0 {
            let message = format!("{} more {noun} are not shown", self.omitted);
            self.all.push(ConfigError { line: None, key: String::new(), message, remedy: None });
        }
        self.all
    }
}

fn shortened(name: &str) -> String {
    name.chars().take(MAX_NAME_CHARS).collect()
}

/// Returns a name from the file for a message.
pub(crate) fn shown(name: &str) -> String {
    quoted(&shortened(name))
}

/// Suggests the known name that is nearest to `name`, or all of them if they are few.
pub(crate) fn suggestion<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Option<String> {
    let known: Vec<_> = known.collect();
    let name = shortened(name).to_lowercase();
    let distance = |other: &str| {
        let other = other.to_lowercase();
        let is_part = name.len() >= 3 && other.contains(&name);
        strsim::osa_distance(&name, &other).min(if is_part { 2 } else { usize::MAX })
    };
    match known.iter().map(|one| (distance(one), *one)).min()? {
        (distance, _) if distance > name.len() / 3 + 1 && known.len() <= 12 => {
            let all: Vec<_> = known.into_iter().map(shown).collect();
            Some(format!("Use one of {}.", all.join(", ")))
        }
        (_, nearest) => Some(format!("Did you mean {}?", shown(nearest))),
    }
}
