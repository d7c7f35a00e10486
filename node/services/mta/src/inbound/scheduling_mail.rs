//! Lets the calendar service reconcile the scheduling mail that Outlook submits by SMTP. A failure
//! is only logged, because mail must not depend on the calendar.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_calendar::{CalendarError, CalendarService, OutlookMail};
use posthouse_mime::may_have_calendar;

use super::Mta;
use crate::transaction::AuthenticatedUser;

impl Mta {
    /// Enables the reconciliation. The reference is weak, because the service refers to the MTA.
    pub fn set_calendar(&self, calendar: &Arc<CalendarService>) {
        self.calendar.get_or_init(|| Arc::downgrade(calendar));
    }

    /// Replaces scheduling mail from Outlook with its corrected form.
    pub(super) async fn prepare_scheduling_mail(
        &self,
        user: Option<&AuthenticatedUser>,
        message: &mut Vec<u8>,
    ) -> Option<OutlookMail> {
        let user = user.filter(|_| may_have_calendar(message))?;
        let calendar = self.calendar.get()?.upgrade()?;
        let sender = self.directory.account(user.account)?;
        let prepared =
            Box::pin(calendar.prepare_outlook_mail(sender, Bytes::copy_from_slice(message)));
        let mail = prepared.await.inspect_err(log_failure).ok()??;
        *message = mail.email.to_vec();
        Some(mail)
    }
}

/// Records a message that has been accepted.
pub(super) async fn record(mail: OutlookMail) {
    if let Err(error) = Box::pin(mail.record()).await {
        log_failure(&error);
    }
}

fn log_failure(error: &CalendarError) {
    tracing::info!(%error, "scheduling mail not reconciled with the sender's calendar");
}
