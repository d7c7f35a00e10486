//! Handles the end of message data.

use posthouse_mime::Header;

use super::{Action, Session, State, Transaction};
use crate::{
    codec::{Flaw, Reply},
    message::MAX_HEADER,
};

impl From<Flaw> for Reply {
    fn from(flaw: Flaw) -> Self {
        match flaw {
            Flaw::Nul => Self::NulInMessage,
            Flaw::TooLarge => Self::TooLarge,
            Flaw::NoMemory => Self::NoMemory,
        }
    }
}

impl Session {
    /// Runs the checks that need no I/O on a complete message, and then requests its acceptance.
    pub(super) fn on_message(
        &mut self,
        mut transaction: Box<Transaction>,
        message: Result<Vec<u8>, Flaw>,
    ) -> Option<Action> {
        self.state = State::Idle;
        let refusal = |flaw| match flaw {
            Flaw::TooLarge => self.largest().1,
            flaw => Reply::from(flaw),
        };
        let checked = message.map_err(refusal).and_then(|message| {
            let header = Header::of(&message);
            match header.bytes().len() {
                length if length > MAX_HEADER => Err(Reply::HeaderTooLarge),
                _ if header.hops() > self.settings.limits.hops => Err(Reply::Loop),
                _ => Ok(message),
            }
        });
        match checked {
            Ok(message) => {
                transaction.message = message;
                self.state = State::Accepting;
                Some(Action::Accept(transaction))
            }
            Err(reply) => {
                self.note_message(&transaction, reply);
                self.refuse(reply);
                None
            }
        }
    }

    pub(super) fn accepted(&mut self, reply: Reply, id: &str) {
        self.state = State::Idle;
        (self.commands, self.errors) = (0, 0);
        self.reply_with(reply, Some(&format!("id {id}")));
    }
}
