//! Says whether a command has changed something, where the printers cannot tell.

use super::{CliSession, output::NOTHING_CHANGED};

impl CliSession {
    /// Replaces what the node has reported about the writes so far.
    pub(super) fn override_changed(&self, changed: bool) {
        self.client.take_changed();
        self.client.note_changed(Some(changed));
    }

    /// Prints `done`, or that nothing was changed, below a table that shows the result of writes.
    pub(super) fn print_outcome(&self, done: &str) {
        if let Some(changed) = self.client.take_changed().filter(|_| !self.json) {
            say!("{}", if changed { done } else { NOTHING_CHANGED });
        }
    }
}
