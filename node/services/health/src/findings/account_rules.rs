//! The findings about account rules, and about mailboxes in the wrong site.

use posthouse_accounts::{rules::problems, sites::schedule::stranded};
use posthouse_alerts::{Finding, kind};
use posthouse_directory::Directory;
use posthouse_jobs::fail_run;

use crate::Health;

/// Examines all accounts, and records the findings.
pub(super) async fn scan(health: &Health) {
    let directory = health.directory.clone();
    match tokio::task::spawn_blocking(move || findings(&directory)).await {
        Ok(found) => *health.checks.account_rules.lock() = found,
        Err(error) => fail_run(error),
    }
}

fn findings(directory: &Directory) -> Vec<Finding> {
    let faulty = directory.sources().into_iter().filter_map(|source| {
        let problems = Some(problems(directory, &source)).filter(|all| !all.is_empty())?;
        let message = format!("the account rules of {}: {}", source.name, problems.join("; "));
        let remedy = "Correct or remove these rules of the directory connection.";
        Some(Finding::new(kind::ACCOUNT_RULE_FAULTY, &source.name, message, remedy))
    });
    let count = stranded(directory).len();
    let misplaced = (count > 0).then(|| {
        let message = format!("mailboxes that are not in the site of their account: {count}");
        let remedy = "Move them to their sites, or name an existing schedule in the setting \
            mailbox.site_move_schedule.";
        Finding::new(kind::MAILBOX_MISPLACED, "", message, remedy)
    });
    faulty.chain(misplaced).collect()
}
