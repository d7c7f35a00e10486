//! Sanitises untrusted HTML for display, and converts between HTML and plain text.
//!
//! [`HtmlRewriter`] first reduces the HTML to a form that is cheap to parse, and [`HtmlSanitiser`]
//! then applies the allowlist. The caller supplies the URLs of images through [`ImageResolver`].

pub mod css;
mod file_share;
pub mod links;
pub mod plain;
mod rewrite;
mod sanitiser;
mod text;
pub mod tokenizer;

use ammonia::Url;

pub use rewrite::{HtmlFeatures, HtmlRewriter, RewriteOptions};
pub use sanitiser::HtmlSanitiser;
pub use text::{to_single_line, to_text, to_visible_text};
pub use tokenizer::escape_html;

/// The origin of an image that a message body refers to.
pub enum ImageSource {
    /// A part of the message, with its Content-ID and download URL.
    Part(String, String),
    /// A `data:` URL.
    Data(String),
    Remote(Url),
}

/// Maps the image references in a message to the URLs under which the caller serves them.
pub trait ImageResolver {
    /// Classifies a reference. Returns `None` if it does not refer to an acceptable image.
    fn resolve(&mut self, source: &str) -> Option<ImageSource>;

    /// Returns the URL that the browser should request, or `None` if the image is blocked.
    fn resolve_url(&mut self, source: &str) -> Option<String>;
}
