//! The languages of the messages that the server sends to users.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A language in which the server writes bounces and other notices.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct NoticeLanguageView {
    /// The language tag in lower case, such as `fr` or `pt-br`.
    pub language: String,
    /// Whether the server has built-in texts in this language.
    pub built_in: bool,
    /// The number of uploaded texts. They take precedence over built-in texts.
    pub uploaded: usize,
    /// The keys of the texts that fall back to another language.
    pub missing: Vec<String>,
}
