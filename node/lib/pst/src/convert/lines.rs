//! Edits the properties of a generated object that the item model does not let a client set.

use posthouse_groupware::fold_lines;

/// The unfolded lines of an iCalendar object or a vCard.
pub(super) struct Lines(Vec<String>);

fn is_named(line: &str, name: &str) -> bool {
    line.strip_prefix(name).is_some_and(|rest| rest.starts_with([':', ';']))
}

impl Lines {
    pub(super) fn parse(content: &[u8]) -> Self {
        let text = String::from_utf8_lossy(content).replace("\r\n ", "");
        Self(text.lines().map(str::to_owned).collect())
    }

    /// Removes the properties with this name for which `is_unwanted` returns true.
    pub(super) fn remove(&mut self, name: &str, is_unwanted: impl Fn(&str) -> bool) {
        self.0.retain(|line| !(is_named(line, name) && is_unwanted(line)));
    }

    /// Gives each such component this property instead of any of the same name.
    pub(super) fn set(&mut self, component: &str, property: &str) {
        let name = property.split([':', ';']).next().unwrap_or_default();
        self.remove(name, |_| true);
        let begin = format!("BEGIN:{component}");
        let with_property = |line: String| {
            let added = (line == begin).then(|| property.to_owned());
            std::iter::once(line).chain(added)
        };
        self.0 = std::mem::take(&mut self.0).into_iter().flat_map(with_property).collect();
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        fold_lines(&self.0).into_bytes()
    }
}
