//! The findings about ActiveSync devices.

use posthouse_alerts::{Finding, kind};
use posthouse_devices::LoopingDevice;

use crate::Health;

/// Reports the devices that loop, and those that wait in quarantine.
pub(super) fn findings(health: &Health) -> Vec<Finding> {
    let looping = |LoopingDevice { key, device, command }| {
        let user = health.devices.user_name(key.0);
        let message = format!(
            "the device {} ({}) of {user} repeats {command} without progress and is throttled",
            device.client_id, device.device_type
        );
        let remedy = "Record a protocol trace of the user to find the cause. Removing the \
            account from the device and adding it again usually ends the loop.";
        Finding::new(kind::DEVICE_LOOPING, &format!("{user} {}", device.client_id), message, remedy)
    };
    let mut all: Vec<_> = health.devices.looping_devices().into_iter().map(looping).collect();
    let message = match health.devices.quarantined_count() {
        0 => return all,
        1 => "1 device is in quarantine".to_owned(),
        count => format!("{count} devices are in quarantine"),
    };
    let remedy = "Allow or block each quarantined device in the list of devices.";
    all.push(Finding::new(kind::DEVICE_QUARANTINED, "", message, remedy));
    all
}
