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
        let must_yield = self.share.bytes() > 0 && RECEIVING.is_contended();
        let is_intact =
            (self.fits(session) && !must_yield) || Box::pin(self.spill_body(session)).await;
        if !is_intact || !self.fits(session) {
            session.drop_message();
            self.fits(session);
        }
    }

    fn fits(&mut self, session: &Session) -> bool {
        RECEIVING.try_resize(&mut self.share, session.buffered_len())
    }

    /// Returns `false` if a part of the message has been lost.
    async fn spill_body(&mut self, session: &mut Session) -> bool {
        if self.spill.is_none() {
            self.spill = Spill::new().await;
        }
        match self.spill.as_mut().and_then(|spill| Some((spill, session.take_body()?))) {
            Some((spill, body)) => spill.write(&body).await.is_ok(),
            None => true,
        }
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
        self.share = RECEIVING
            .reserve_in_time(offset + spill.size())
            .await
            .ok_or(io::ErrorKind::TimedOut)?;
        *message = spill.read(std::mem::take(message)).await?;
        Ok(())
    }
}
