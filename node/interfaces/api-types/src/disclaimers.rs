//! The disclaimer that is added to the mail of a domain's users.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// A domain's disclaimer. The templates can contain placeholders such as `{name}` and `{phone}`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DisclaimerForm {
    /// Whether the disclaimer is added to messages.
    pub enabled: bool,
    /// The plain text template. If it is empty, the text is derived from the HTML template.
    pub text: String,
    /// The HTML template. If it is empty, the HTML is derived from the plain text template.
    pub html: String,
    /// Whether only recipients outside the local domains get the disclaimer.
    pub external_only: bool,
    /// The users and groups whose mail gets no disclaimer, as far as they are visible to the caller.
    /// If a request omits the field, they are unchanged. A response omits it if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exempt_senders: Option<Vec<Uuid>>,
    /// The names of `exempt_senders`, in the same order. The field is ignored in a request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exempt_sender_names: Option<Vec<String>>,
}

/// A disclaimer to preview. It need not have been saved.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DisclaimerPreviewInput {
    /// The disclaimer.
    pub disclaimer: DisclaimerForm,
    /// The address of the sender whose directory fields are filled in. Sample values are used if it
    /// is omitted.
    pub sender: Option<String>,
}

/// A disclaimer as recipients get it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct DisclaimerPreview {
    /// The text that is added to plain text parts.
    pub text: String,
    /// The markup that is added to HTML parts. It is not sanitised.
    pub html: String,
}
