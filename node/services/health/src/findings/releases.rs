//! Findings about available releases, failing checks and old images.

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{AvailableRelease, UpdateCheck};

/// The age in whole days from which an image is reported.
const OUTDATED_IMAGE_DAYS: u64 = 90;
const INSTALL_REMEDY: &str = "On an appliance, install it under System › Updates. Otherwise, \
    install the new package or container image on one node at a time.";
const WINDOW_REMEDY: &str = "Remove the cause, and install the release under System › Updates.";
const CHECK_REMEDY: &str = "Check the URL under System › Updates, the node's connection to that \
    server, and its clock. If the index is still refused, contact its publisher.";
const UNCHECKED_REMEDY: &str = "Enter the URL of the release index under System › Updates.";
const IMAGE_REMEDY: &str =
    "Install a current release, which includes the security fixes of the operating system.";

/// Returns the findings that follow from the last check of the node `node`, whose name is `host`.
pub(super) fn findings(check: &UpdateCheck, host: &str, node: u64) -> Vec<Finding> {
    let mut all = Vec::new();
    if let Some(release) = &check.available {
        all.push(available(release));
        if !check.window_problem.is_empty() {
            let version = &release.version;
            let reason = &check.window_problem;
            let message = format!("release {version} was not installed automatically: {reason}");
            all.push(Finding::new(kind::AUTOMATIC_UPDATE_FAILED, version, message, WINDOW_REMEDY));
        }
    }
    if check.checked.is_none() {
        let message = "the server has not checked for security updates";
        all.push(Finding::new(kind::UPDATES_UNCHECKED, "", message, UNCHECKED_REMEDY));
    }
    if !check.problem.is_empty() {
        let message = format!("the check for updates fails on {host}: {}", check.problem);
        let finding = Finding::new(kind::UPDATE_CHECK_FAILING, host, message, CHECK_REMEDY);
        all.push(finding.on_node(node));
    }
    if let Some(days) = check.image_age_days.filter(|days| *days >= OUTDATED_IMAGE_DAYS) {
        let message = format!("the system image of {host} is {days} days old");
        all.push(Finding::new(kind::IMAGE_OUTDATED, host, message, IMAGE_REMEDY).on_node(node));
    }
    all
}

/// The subject is the version, so that a cluster reports each release once.
fn available(release: &AvailableRelease) -> Finding {
    let version = &release.version;
    let (kind, noun) = match release.security {
        true => (kind::SECURITY_UPDATE_AVAILABLE, "security update"),
        false => (kind::UPDATE_AVAILABLE, "update"),
    };
    Finding::new(kind, version, format!("{noun} {version} is available"), INSTALL_REMEDY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_result_of_a_check_has_its_finding() {
        let checked = || UpdateCheck { checked: Some(1), ..UpdateCheck::default() };
        let aged = |days| UpdateCheck { image_age_days: Some(days), ..checked() };
        let offering = |security| UpdateCheck {
            available: Some(AvailableRelease { version: "2".into(), security, notes_url: None }),
            ..checked()
        };
        for (check, expected) in [
            (UpdateCheck::default(), "updates_unchecked/"),
            (checked(), ""),
            (aged(89), ""),
            (aged(90), "image_outdated/mail"),
            (offering(false), "update_available/2"),
            (
                UpdateCheck { problem: "expired".into(), ..offering(true) },
                "security_update_available/2 update_check_failing/mail",
            ),
            (
                UpdateCheck { window_problem: "rolled back".into(), ..offering(false) },
                "update_available/2 automatic_update_failed/2",
            ),
        ] {
            let keys: Vec<_> = findings(&check, "mail", 1).iter().map(Finding::key).collect();
            assert_eq!(keys.join(" "), expected, "{check:?}");
        }
    }
}
