//! The dry run, which reports the messages that would not be imported and estimates the duration
//! for the rest.

use posthouse_import::Fetched;
use tokio::time::Instant;

use super::{Mail, There, append::GONE};
use crate::{
    Amount,
    here::{Fault, Room},
    patient::{Patient, portions},
};

impl Mail<'_> {
    /// Fetches the first batch of a folder, and extrapolates the time for the others from it.
    pub(super) async fn rehearse(
        &mut self,
        source: &mut Patient,
        there: &There<'_>,
    ) -> Result<(), Fault> {
        let tally = &self.visit.run.tally;
        let entries = self.news(source, there).await?;
        for entry in &entries {
            if !self.room.take(entry.size) {
                self.fail(there, entry, Room::FULL);
            }
        }
        let Some(sample) = portions(&entries).first().copied() else { return Ok(()) };
        let began = Instant::now();
        let fetched = source.fetch(there.folder, sample, &[]).await?;
        let (all, part) = (Amount::of(there.folder, &entries), Amount::of(there.folder, sample));
        let times = (all.messages as f64 / part.messages as f64)
            .max(all.bytes as f64 / part.bytes.max(1) as f64);
        *tally.seconds.lock() += began.elapsed().as_secs_f64() * times;
        for (entry, fetched) in sample.iter().zip(fetched) {
            match fetched {
                Fetched::Bytes(_) => {}
                Fetched::Gone => self.fail(there, entry, GONE),
                Fetched::Broken(why) => self.fail(there, entry, &why),
            }
        }
        tally.done(there.folder, &entries);
        Ok(())
    }
}
