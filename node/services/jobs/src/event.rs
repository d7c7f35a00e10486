//! Waits for the event that wakes a background loop.

use tokio::sync::broadcast::{Receiver, error::RecvError};

/// Waits until a relevant event arrives or events were missed. If the channel is closed, the future
/// never completes, so that a loop with a timer falls back to polling instead of spinning.
pub async fn wait_for_event<T: Clone>(events: &mut Receiver<T>, is_relevant: fn(&T) -> bool) {
    loop {
        match events.recv().await {
            Ok(event) if !is_relevant(&event) => {}
            Ok(_) | Err(RecvError::Lagged(_)) => return,
            Err(RecvError::Closed) => return std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::pin,
        task::{Context, Waker},
    };

    use super::*;

    #[test]
    fn only_relevant_or_missed_events_end_the_wait() {
        let wakes = |sent: &[u8]| {
            let (sender, mut events) = tokio::sync::broadcast::channel(2);
            for event in sent {
                sender.send(*event).unwrap();
            }
            drop(sender);
            let wait = pin!(wait_for_event(&mut events, |event| *event == 1));
            wait.poll(&mut Context::from_waker(Waker::noop())).is_ready()
        };
        assert!(wakes(&[0, 1]));
        assert!(wakes(&[0, 0, 0]), "an event was missed");
        assert!(!wakes(&[0, 0]), "a closed channel is not an event");
    }
}
