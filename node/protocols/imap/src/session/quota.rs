//! The GETQUOTA and GETQUOTAROOT commands (RFC 9208).

use posthouse_store::{Request, Response};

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
        if !root.is_empty() {
            return Err(CommandError::no(ResponseCode::NonExistent, "no such quota root"));
        }
        let mailbox = self.own_mailbox()?;
        let Response::Quota { usage, quota } = self.call_store(Request::Quota { mailbox }).await?
        else {
            return Err(CommandError::unexpected_response());
        };
        let mut resources = Vec::new();
        if let Some(limit) = quota.bytes {
            // STORAGE is measured in units of 1,024 bytes.
            resources.push(format!("STORAGE {} {}", usage.bytes.div_ceil(1024), limit / 1024));
        }
        if let Some(limit) = quota.items {
            resources.push(format!("MESSAGE {} {limit}", usage.items));
        }
        out.writer.untagged(format_args!("QUOTA \"\" ({})", resources.join(" ")));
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
        // The quota usage of another account's mailbox is not disclosed.
        if !opened.location.is_own() {
            out.writer.text("\r\n");
            return Ok(OkResponse::ok());
        }
        out.writer.text(" \"\"\r\n");
        self.quota("", out).await
    }
}
