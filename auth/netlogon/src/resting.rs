//! Exponential backoff for failed controllers, so that not every login has to wait for them.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Controller;

/// The delay after the first failure. Each further failure doubles it.
const FIRST: Duration = Duration::from_secs(1);
const LONGEST: Duration = Duration::from_secs(8);
/// The maximum number of controllers that are tracked.
const MAX: usize = 256;

struct Rest {
    until: Instant,
    pause: Duration,
    why: String,
}

/// The backoff state of the controllers that have failed.
#[derive(Default)]
pub(crate) struct Resting(Mutex<HashMap<Controller, Rest>>);

impl Resting {
    /// Returns the last error of a controller that is currently in backoff.
    pub(crate) fn why(&self, controller: &Controller, now: Instant) -> Option<String> {
        let resting = self.0.lock();
        let rest = resting.get(controller).filter(|rest| rest.until > now);
        rest.map(|rest| rest.why.clone())
    }

    /// Returns whether the controller has failed and has not responded since.
    pub(crate) fn knows(&self, controller: &Controller) -> bool {
        self.0.lock().contains_key(controller)
    }

    pub(crate) fn rest(&self, controller: Controller, why: String, now: Instant) {
        let mut resting = self.0.lock();
        if resting.len() >= MAX {
            resting.clear();
        }
        let before = resting.get(&controller).map(|rest| rest.pause);
        let pause = before.map_or(FIRST, |before| (before * 2).min(LONGEST));
        resting.insert(controller, Rest { until: now + pause, pause, why });
    }

    pub(crate) fn wake(&self, controller: &Controller) {
        self.0.lock().remove(controller);
    }

    pub(crate) fn wake_all(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_until_the_controller_answers() {
        let (resting, controller) = (Resting::default(), Controller::new("dc1"));
        let mut now = Instant::now();
        let rest = |now| resting.rest(controller.clone(), "gone".to_owned(), now);
        for pause in [1, 2, 4, 8, 8] {
            rest(now);
            let end = now + Duration::from_secs(pause);
            let before = end - Duration::from_millis(1);
            assert_eq!(resting.why(&controller, before).as_deref(), Some("gone"), "{pause}");
            assert_eq!(resting.why(&controller, end), None, "{pause}");
            now = end;
        }
        rest(now);
        assert!(resting.knows(&controller));
        resting.wake(&controller);
        assert!(!resting.knows(&controller));
        assert_eq!(resting.why(&controller, now), None);
        rest(now);
        assert_eq!(resting.why(&controller, now + FIRST), None, "it begins anew");
    }
}
