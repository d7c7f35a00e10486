//! Reading and expanding calendars takes processor time. Much of it is done on a few threads of its own, so that mail never waits for it.

use std::sync::Arc;

use posthouse_store::{Facts, Object};
use tokio::sync::Semaphore;

use crate::{Fault, Planner};

/// Most bytes that are read in place: handing them to a thread would take longer.
pub const LIGHT: usize = 16 << 10;

/// Turns at those threads.
pub(crate) struct Turns(Arc<Semaphore>);

impl Default for Turns {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        // never one alone: a single long request would stop all calendars
        Self(Arc::new(Semaphore::new((cores / 2).max(2))))
    }
}

/// Whether a text is soon dealt with. A rule of a few letters may have thousands of dates.
pub fn is_light(text: &[u8]) -> bool {
    text.len() <= LIGHT && !text.windows(4).any(|word| word.eq_ignore_ascii_case(b"RULE"))
}

/// The same for objects of a store.
pub fn are_light<'a>(objects: impl IntoIterator<Item = &'a Object>) -> bool {
    let weight = |object: &Object| match &object.content {
        Some(_) if object.row.facts.flags & Facts::RECURRING != 0 => LIGHT + 1,
        Some(text) => text.len(),
        None => 64,
    };
    objects.into_iter().map(weight).sum::<usize>() <= LIGHT
}

impl Planner {
    /// Does work in place if it is light, and else when it is its turn.
    pub async fn work<T: Send + 'static, E: From<Fault> + Send + 'static>(
        self: &Arc<Self>,
        is_light: bool,
        work: impl FnOnce(&Self) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E> {
        if is_light {
            return work(self);
        }
        let turn = self.memory.turns.0.clone().acquire_owned().await;
        let (turn, context) =
            (turn.map_err(|error| Fault::Later(error.to_string()))?, self.clone());
        // the turn lasts as long as the work, also if the client has gone
        let work = move || {
            let _turn = turn;
            work(&context)
        };
        self.env.blocking(work).await.map_err(Fault::Later)?
    }
}
