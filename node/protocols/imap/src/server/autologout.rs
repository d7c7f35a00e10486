//! The autologout timer (RFC 9051 §5.4), and the shorter timeouts that apply before login and
//! within a command.

use tokio::time::Instant;

use super::connection::ImapConnection;

impl ImapConnection {
    /// Returns the time by which the client must send more input.
    pub(super) fn read_deadline(&self, since: Instant) -> Instant {
        let timeouts = &self.context.timeouts;
        if self.session.mailbox().is_none() {
            return (since + timeouts.pre_login).min(self.client.opened_at() + timeouts.login);
        }
        if self.framer.has_pending_input() {
            Instant::now() + timeouts.read
        } else {
            since + self.client.idle_timeout()
        }
    }
}
