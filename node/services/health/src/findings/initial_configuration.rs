//! The finding about a configuration that the answers file included and the node could not apply.

use posthouse_alerts::{Finding, kind};
use posthouse_datadir::notice::CONFIGURATION_ERROR_FILE;

use super::own;
use crate::Health;

/// The finding omits the errors, which may name users, because alerts leave the server.
pub(super) fn finding(health: &Health) -> Option<Finding> {
    health.data_dir.join(CONFIGURATION_ERROR_FILE).exists().then(|| {
        let message = format!("{} could not apply the configuration of its answers", health.host);
        let remedy = "See the errors in the node's log. Correct the configuration file, and apply \
            it on that node in the console or with posthouse config apply. If it is no longer \
            needed, apply an export instead.";
        own(health, kind::INITIAL_CONFIGURATION_FAILED, "", message, remedy)
    })
}
