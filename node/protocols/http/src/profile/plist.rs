//! Writes XML property lists for Apple devices.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use posthouse_mime::html::escape_html;

const PROLOGUE: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\
    <!DOCTYPE plist PUBLIC \"-//Apple//DTD PLIST 1.0//EN\" \"http://www.apple.com/DTDs/PropertyList-1.0.dtd\">\n\
    <plist version=\"1.0\">\n";

/// A dictionary whose entries are already serialised.
#[derive(Default)]
pub(crate) struct Dict(String);

impl Dict {
    pub(crate) fn text(self, key: &str, text: &str) -> Self {
        self.entry(key, &format!("<string>{}</string>", escape_xml(text)))
    }

    pub(crate) fn texts(self, key: &str, texts: &[String]) -> Self {
        let string = |text: &String| format!("<string>{}</string>\n", escape_xml(text));
        self.entry(
            key,
            &format!("<array>\n{}</array>", texts.iter().map(string).collect::<String>()),
        )
    }

    pub(crate) fn dict(self, key: &str, dict: Self) -> Self {
        self.entry(key, &dict.element())
    }

    pub(crate) fn number(self, key: &str, number: u16) -> Self {
        self.entry(key, &format!("<integer>{number}</integer>"))
    }

    pub(crate) fn flag(self, key: &str, flag: bool) -> Self {
        self.entry(key, if flag { "<true/>" } else { "<false/>" })
    }

    pub(crate) fn data(self, key: &str, bytes: &[u8]) -> Self {
        self.entry(key, &format!("<data>{}</data>", STANDARD.encode(bytes)))
    }

    pub(crate) fn list(self, key: &str, members: impl IntoIterator<Item = Self>) -> Self {
        let members: String = members.into_iter().map(|member| member.element()).collect();
        self.entry(key, &format!("<array>\n{members}</array>"))
    }

    /// Returns a complete document with this dictionary as its root.
    pub(crate) fn document(self) -> String {
        format!("{PROLOGUE}{}</plist>\n", self.element())
    }

    fn entry(mut self, key: &str, value: &str) -> Self {
        self.0.push_str(&format!("<key>{}</key>\n{value}\n", escape_xml(key)));
        self
    }

    fn element(self) -> String {
        format!("<dict>\n{}</dict>\n", self.0)
    }
}

/// Escapes text and drops the characters that XML cannot represent, because one of them would
/// invalidate the whole document.
fn escape_xml(text: &str) -> String {
    let is_representable = |c: &char| !c.is_control() && !matches!(c, '\u{fffe}' | '\u{ffff}');
    escape_html(&text.chars().filter(is_representable).collect::<String>())
}
