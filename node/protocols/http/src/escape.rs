//! Escapes text that is inserted into the XML and HTML templates of this crate.

/// Escapes `&`, `<`, `>` and `"`. Unlike [`posthouse_net::xml::write_text`], this function leaves
/// control characters unchanged.
pub(crate) fn escape_markup(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
