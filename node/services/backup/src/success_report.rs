//! The optional message after a successful backup.

use std::sync::Arc;

use posthouse_cluster::env::BoxFuture;

use crate::BackupReport;

/// Sends a message to the administrators.
pub type ReportSender = Arc<dyn Fn(SuccessReport) -> BoxFuture<()> + Send + Sync>;

pub struct SuccessReport {
    pub subject: String,
    pub text: String,
}

impl SuccessReport {
    /// Returns `None` unless the run created a complete restore point.
    pub(crate) fn new(plan_name: &str, run: &BackupReport) -> Option<Self> {
        let point = run.point.as_ref().filter(|point| point.complete && run.error.is_none())?;
        let minutes = run.ended.since(run.began).as_secs().div_ceil(60);
        let text = format!(
            "The backup job {plan_name:?} created restore point {}.\n\n\
             Mailboxes: {}\nMessages: {}\nUploaded: {} MiB\nDuration: {minutes} min\n",
            point.id,
            point.mailboxes,
            point.messages,
            run.sent.div_ceil(1 << 20),
        );
        Some(Self { subject: format!("Backup succeeded: {plan_name}"), text })
    }
}
