//! Prepares the body of a message for another server. It adds a disclaimer that is meant only for the
//! external recipients of a message that also has local ones. All other messages get their
//! disclaimer at submission.

use std::sync::Arc;

use posthouse_mime::Header;
use posthouse_store::Message;

use super::{
    active::{ActiveEntry, LoadError},
    dkim::is_locally_submitted,
};
use crate::{
    disclaimer,
    message::{
        Instruction,
        attached::{may_have_attached_fields, strip_attached},
    },
};

impl ActiveEntry<'_> {
    /// Returns the message as the recipients in `domain` receive it.
    pub(super) async fn message_for(&self, domain: &str) -> Result<Arc<Message>, LoadError> {
        let (message, directory) = (self.without_attached_fields().await?, &self.context.directory);
        let is_external = || directory.domain_by_name(domain).is_none();
        let user =
            Instruction::pending_disclaimer(&Header::parse(&message.0)).filter(|_| is_external());
        let selected =
            user.and_then(|user| disclaimer::select(directory, user, &message.0).ok()?);
        let Some(selected) = selected else { return Ok(message) };
        let add = move || match selected.rendered.add_and_unsign(&message.0) {
            Ok(changed) => Arc::new(Message(changed.into())),
            Err(_) => message,
        };
        self.context.env.blocking(add).await.map_err(|_| LoadError::Unavailable)
    }

    /// Local copies keep these fields, because one of them makes a message private.
    async fn without_attached_fields(&self) -> Result<Arc<Message>, LoadError> {
        let message = self.message().await?;
        if !may_have_attached_fields(&message.0)
            || !is_locally_submitted(&Header::parse(&message.0))
        {
            return Ok(message);
        }
        let strip = move || match strip_attached(&message.0) {
            Some(stripped) => Arc::new(Message(stripped.into())),
            None => message,
        };
        self.context.env.blocking(strip).await.map_err(|_| LoadError::Unavailable)
    }
}
