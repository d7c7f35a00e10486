//! Handles the end of message data.

use posthouse_mime::Header;
use posthouse_mta::{Transaction, message::MAX_HEADER};
use posthouse_smtp_proto::{DataError, Reply};

use super::{Session, SessionAction, SessionState};

impl Session {
    pub(super) fn data_error_reply(&self, error: DataError) -> Reply {
        match error {
            DataError::TooLarge => self.size_limit().1,
            error => Reply::from(error),
        }
    }

    /// Runs the checks that need no I/O on a complete message, and then requests its acceptance.
    pub(super) fn on_message(
        &mut self,
        mut transaction: Box<Transaction>,
        message: Result<Vec<u8>, DataError>,
    ) -> Option<SessionAction> {
        self.state = SessionState::Idle;
        if let Ok(message) = &message {
            self.trace.command(|| format!("({} bytes)", message.len()));
        }
        let checked = message.map_err(|error| self.data_error_reply(error)).and_then(|message| {
            let header = Header::parse(&message);
            if header.bytes().len() > MAX_HEADER {
                return Err(Reply::HeaderTooLarge);
            }
            check_hop_count(&header, self.settings.limits.max_hops)?;
            Ok(message)
        });
        match checked {
            Ok(message) => {
                transaction.message = message;
                self.state = SessionState::Accepting;
                Some(SessionAction::Accept(transaction))
            }
            Err(reply) => {
                self.record_message_rejection(&transaction, reply);
                self.reject(reply);
                None
            }
        }
    }

    pub(super) fn accepted(&mut self, reply: Reply, id: &str) {
        self.state = SessionState::Idle;
        (self.commands, self.errors) = (0, 0);
        self.reply_with(reply, Some(&format!("id {id}")));
    }
}

/// Detects a mail loop by the number of Received header fields (RFC 5321 §6.3).
fn check_hop_count(header: &Header<'_>, max_hops: usize) -> Result<(), Reply> {
    if header.hops() > max_hops { Err(Reply::Loop) } else { Ok(()) }
}
