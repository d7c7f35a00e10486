//! Keeps the message that a connection receives within the node's memory budget.

use std::io;

use posthouse_memory::{RECEIVING, Share, Spill};

use crate::session::Session;

#[derive(Default)]
pub(super) struct MessageMemory {
    share: Share,
    /// The part of the body for which the budget had no room.
    spill: Option<Spill>,
}

impl MessageMemory {
    /// Accounts for what the session holds. The message is dropped only if it cannot be spilled.
    pub(super) async fn adjust(&mut self, session: &mut Session) {
        self.spill.take_if(|_| session.taken_at().is_none());
        if self.fits(session)
            || (Box::pin(self.spill_body(session)).await.is_some() && self.fits(session))
        {
            return;
        }
        session.drop_message();
        self.fits(session);
    }

    fn fits(&mut self, session: &Session) -> bool {
        RECEIVING.try_resize(&mut self.share, session.buffered_len())
    }

    async fn spill_body(&mut self, session: &mut Session) -> Option<()> {
        let body = session.take_body()?;
        if self.spill.is_none() {
            self.spill = Spill::new().await;
        }
        self.spill.as_mut()?.write(&body).await.ok()
    }

    /// Completes a received message, waiting for a share if a part of it was spilled.
    pub(super) async fn complete(
        &mut self,
        taken_at: Option<usize>,
        message: &mut Vec<u8>,
    ) -> io::Result<()> {
        let Some(offset) = taken_at else { return Ok(()) };
        let mut spill = self.spill.take().ok_or(io::ErrorKind::NotFound)?;
        spill.write(&message.split_off(offset)).await?;
        message.shrink_to_fit();
        self.share = Share::default();
        self.share = RECEIVING.reserve(offset + spill.size()).await;
        *message = spill.read(std::mem::take(message)).await?;
        Ok(())
    }
}
