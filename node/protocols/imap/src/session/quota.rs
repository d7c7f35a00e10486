//! The GETQUOTA and GETQUOTAROOT commands (RFC 9208).

use posthouse_store::{MailboxId, QuotaUsage};

use super::{
    CommandError, ImapSession, OkResponse, ResponseOutput, ResponseStream, SessionBackend,
};
use crate::codec::ResponseCode;

impl<P: SessionBackend> ImapSession<P> {
    pub(super) async fn quota<W: ResponseStream>(
        &mut self,
        root: &str,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let Some(mailbox) = self.find_quota_root(root) else {
            return Err(CommandError::no(ResponseCode::NonExistent, "no such quota root"));
        };
        self.report_quota(root, mailbox, out).await
    }

    async fn report_quota<W: ResponseStream>(
        &self,
        root: &str,
        mailbox: MailboxId,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let QuotaUsage { usage, quota } = self.client(mailbox).quota().await?;
        let mut resources = Vec::new();
        if let Some(limit) = quota.bytes {
            // STORAGE is measured in units of 1,024 bytes.
            resources.push(format!("STORAGE {} {}", usage.bytes.div_ceil(1024), limit / 1024));
        }
        if let Some(limit) = quota.items {
            resources.push(format!("MESSAGE {} {limit}", usage.items));
        }
        out.writer.text("* QUOTA ");
        out.writer.string(root);
        out.writer.text(format_args!(" ({})\r\n", resources.join(" ")));
        Ok(OkResponse::ok())
    }

    pub(super) async fn quota_root<W: ResponseStream>(
        &mut self,
        raw_name: &str,
        out: &mut ResponseOutput<W>,
    ) -> Result<OkResponse, CommandError> {
        let opened = self.open(raw_name).await?;
        out.writer.text("* QUOTAROOT ");
        out.writer.mailbox(&self.decode_mailbox_name(raw_name)?);
        let Some(root) = opened.location.quota_root() else {
            out.writer.text("\r\n");
            return Ok(OkResponse::ok());
        };
        out.writer.text(" ");
        out.writer.string(root);
        out.writer.text("\r\n");
        self.report_quota(root, opened.location.mailbox, out).await
    }
}
