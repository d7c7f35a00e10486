//! The attributes by which a request asks for meeting messages and for their copies.

use posthouse_items::{MailFolder, send::SentCopy};

use crate::{
    error::Result,
    lookup::{self, Folder},
    session::Session,
    xml::{Element, ElementExt},
};

/// What a request asks to be done with the messages for its change of a meeting.
#[derive(Default)]
pub(crate) enum Sending {
    #[default]
    Nothing,
    WithoutCopy,
    /// The copy goes to this folder, or else to the user's Sent Items.
    WithCopy(Option<Box<MailFolder>>),
}

impl Sending {
    /// Reads one of the attributes whose name begins with `SendMeeting`.
    ///
    /// `MessageDisposition` applies only to mail and to responses. Evolution sends `SaveOnly` with
    /// each new meeting, and expects its invitations to go out.
    pub(crate) fn of(request: &Element, attribute: &str) -> Self {
        match request.attribute_named(attribute) {
            None | Some("SendToNone") => Self::Nothing,
            Some(value) if value.ends_with("AndSaveCopy") => Self::WithCopy(None),
            Some(_) => Self::WithoutCopy,
        }
    }

    /// Reads the `MessageDisposition` of a response or a cancellation.
    pub(super) fn of_response(request: &Element) -> Self {
        match request.attribute_named("MessageDisposition") {
            Some("SaveOnly") => Self::Nothing,
            Some("SendAndSaveCopy") => Self::WithCopy(None),
            _ => Self::WithoutCopy,
        }
    }

    /// Puts the copy into the request's `SavedItemFolderId`, if that is a mail folder.
    pub(crate) async fn in_saved_folder(
        self,
        session: &Session,
        request: &Element,
    ) -> Result<Self> {
        let id = request.list("SavedItemFolderId").next();
        let (Self::WithCopy(_), Some(id)) = (&self, id) else { return Ok(self) };
        let Folder::Mail(folder) = lookup::folder(session, id).await? else { return Ok(self) };
        folder.check_writable()?;
        Ok(Self::WithCopy(Some(Box::new(folder))))
    }

    pub(crate) fn sends(&self) -> bool {
        !matches!(self, Self::Nothing)
    }

    pub(crate) fn copy(&self) -> SentCopy<'_> {
        match self {
            Self::Nothing | Self::WithoutCopy => SentCopy::None,
            Self::WithCopy(None) => SentCopy::Sent,
            Self::WithCopy(Some(folder)) => SentCopy::Folder(folder),
        }
    }
}
