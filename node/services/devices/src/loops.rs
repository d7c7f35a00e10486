//! Detects and throttles devices that repeat their requests without making progress.
//!
//! An exchange is a request with its response. A minute counts as looping if nearly all of its
//! exchanges, and many of them, equal a recent one. A first synchronisation or a busy mailbox never
//! does, because each of its Sync requests has a new key.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use posthouse_directory::{Change, DocumentKey};

use crate::{
    Device, DeviceKey, DeviceService,
    record::{StoredKey, device_key, key_bytes},
    system_actor,
};

const WINDOW: Duration = Duration::from_secs(60);
/// The number of repeated exchanges from which a window counts as looping.
const MIN_REPEATS: u32 = 20;
/// The number of consecutive looping windows after which a device is throttled.
const MIN_WINDOWS: u32 = 3;
/// The longest cycle of exchanges that is recognised.
const MAX_CYCLE: usize = 16;
const THROTTLE: Duration = Duration::from_secs(60);
/// A pause of this length ends a loop. It is longer than [`THROTTLE`].
const MAX_PAUSE: Duration = Duration::from_secs(5 * 60);

/// The ephemeral space in which all nodes see the looping devices. The value is the command.
const LOOP_SPACE: &str = "device-loop";
/// How long a device is listed after it was last throttled.
const LISTED_FOR: Duration = Duration::from_secs(15 * 60);

/// A device that has recently been throttled.
#[derive(Clone, Debug)]
pub struct LoopingDevice {
    pub key: DeviceKey,
    pub device: Device,
    /// A command of the loop.
    pub command: String,
}

#[derive(Debug, PartialEq, Eq)]
enum Detection {
    /// The device has started to loop.
    Started,
    /// The device has resumed its loop after it was throttled.
    Continued,
}

/// The recent exchanges of one device with this node.
#[derive(Default)]
pub(crate) struct LoopDetector {
    recent: VecDeque<u64>,
    last_exchange: Duration,
    window_start: Duration,
    exchanges: u32,
    repeats: u32,
    looping_windows: u32,
    throttled_until: Duration,
}

impl LoopDetector {
    /// Counts an exchange. Returns a detection if the device is throttled from now on.
    fn observe(&mut self, fingerprint: u64, now: Duration) -> Option<Detection> {
        if self.recent.is_empty() || now.saturating_sub(self.last_exchange) >= MAX_PAUSE {
            *self = Self { window_start: now, ..Self::default() };
        }
        self.last_exchange = now;
        self.exchanges += 1;
        if self.recent.contains(&fingerprint) {
            self.repeats += 1;
        } else {
            self.recent.truncate(MAX_CYCLE - 1);
            self.recent.push_front(fingerprint);
        }
        if now.saturating_sub(self.window_start) < WINDOW { None } else { self.close_window(now) }
    }

    fn close_window(&mut self, now: Duration) -> Option<Detection> {
        let is_looping = self.repeats >= MIN_REPEATS && self.repeats >= self.exchanges / 10 * 8;
        self.looping_windows = if is_looping { self.looping_windows + 1 } else { 0 };
        (self.window_start, self.exchanges, self.repeats) = (now, 0, 0);
        if self.looping_windows < MIN_WINDOWS {
            return None;
        }
        self.throttled_until = now + THROTTLE;
        self.window_start = self.throttled_until;
        let is_new = self.looping_windows == MIN_WINDOWS;
        Some(if is_new { Detection::Started } else { Detection::Continued })
    }
}

impl DeviceService {
    /// Counts an exchange for the detection of loops. Equal exchanges have equal fingerprints.
    pub fn note_exchange(self: &Arc<Self>, key: DeviceKey, command: &str, fingerprint: u64) {
        let now = self.env.clock.monotonic();
        let detection = self.memory.lock().device(key, now).loops.observe(fingerprint, now);
        let Some(detection) = detection else { return };
        // A device without a record is throttled but not listed, which bounds the list.
        let Some(device) = self.device(key) else { return };
        if detection == Detection::Started {
            tracing::warn!(target: "warning",
                "{} repeats {command} without progress and is throttled",
                self.describe(key.0, &device));
        }
        let change = Change::PutEphemeral {
            space: LOOP_SPACE.to_owned(),
            key: key_bytes(key),
            value: Some(command.into()),
            expires: self.env.clock.now().after(LISTED_FOR),
            only_new: false,
        };
        let service = self.clone();
        tokio::spawn(async move {
            if let Err(error) = service.directory.change(system_actor(), change).await {
                tracing::debug!(%error, "cannot list a looping device");
            }
        });
    }

    pub(crate) fn is_throttled(&self, key: DeviceKey) -> bool {
        let now = self.env.clock.monotonic();
        now < self.memory.lock().device(key, now).loops.throttled_until
    }

    pub(crate) fn looping_command(&self, key: DeviceKey) -> Option<String> {
        let command = self.directory.ephemeral(LOOP_SPACE, &key_bytes(key))?;
        Some(String::from_utf8_lossy(&command).into_owned())
    }

    /// Returns the devices that any node has recently throttled.
    pub fn looping_devices(&self) -> Vec<LoopingDevice> {
        let looping = |(key, command): (Vec<u8>, Arc<Vec<u8>>)| {
            let key = device_key(StoredKey::decode(&key)?);
            let command = String::from_utf8_lossy(&command).into_owned();
            Some(LoopingDevice { key, device: self.device(key)?, command })
        };
        self.directory.ephemerals(LOOP_SPACE).into_iter().filter_map(looping).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends exchanges for ten minutes, except while throttled. Returns the detections with their
    /// times in seconds.
    fn detections(interval_ms: usize, fingerprint: fn(u64) -> u64) -> Vec<(u64, Detection)> {
        let (mut detector, mut all) = (LoopDetector::default(), Vec::new());
        for (number, time) in (0..600_000).step_by(interval_ms).enumerate() {
            let now = Duration::from_millis(time);
            if now >= detector.throttled_until {
                let detection = detector.observe(fingerprint(number as u64), now);
                all.extend(detection.map(|detection| (now.as_secs(), detection)));
            }
        }
        all
    }

    #[test]
    fn device_that_retries_without_progress_is_reported_once_and_throttled_repeatedly() {
        use Detection::{Continued, Started};
        let expected = [(180, Started), (300, Continued), (420, Continued), (540, Continued)];
        assert_eq!(detections(1000, |_| 7), expected);
        assert_eq!(detections(200, |number| number % 5), expected, "a cycle of five commands");
    }

    #[test]
    fn progress_and_slow_polling_are_not_loops() {
        assert_eq!(detections(100, |number| number), [], "a first synchronisation");
        let busy_inbox = |number| if number % 2 == 0 { 0 } else { number };
        assert_eq!(detections(200, busy_inbox), [], "equal Pings between new Syncs");
        assert_eq!(detections(5000, |_| 7), [], "polling");
    }
}
