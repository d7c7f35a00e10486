//! Recognises HTML and SVG files that only display their own content.
//!
//! The checks deliberately do not parse the file. They treat every `<` as the start of a tag and
//! every `=` as an attribute, so comments, quotes and the differences between HTML and XML parsers
//! cannot hide anything from them.

/// Elements that run scripts, take input, embed other documents or change attributes.
const ACTIVE_ELEMENTS: &str = "animate applet base button embed fencedframe foreignobject form \
    frame handler iframe input isindex listener object portal script select set textarea";
/// Attributes that are active whatever their value.
const ACTIVE_ATTRIBUTES: &str = "action base download formaction ping srcdoc srcset";
/// Attributes whose value is a URL.
const URL_ATTRIBUTES: &str = "background href poster src";
/// The declarations and processing instructions that can neither define nor load markup.
const STATIC_DECLARATIONS: &[&str] =
    &["!--", "!doctype", "![cdata[", "![if", "![endif", "?xml ", "?xpacket"];
/// The prefixes of URLs that refer to the file itself or to an image in the message.
const LOCAL_URLS: &[&str] = &["#", "cid:", "data:image/png", "data:image/jpeg", "data:image/gif"];

/// Returns whether the file is empty or is markup without a script, a form or a reference to
/// anything outside the message.
pub(super) fn is_static(file: &[u8]) -> bool {
    let file = file.strip_prefix(b"\xef\xbb\xbf").unwrap_or(file).trim_ascii();
    if file.first().is_some_and(|first| *first != b'<') {
        return false;
    }
    let text = String::from_utf8_lossy(file).to_ascii_lowercase();
    // UTF-16, ISO 2022 and the transfer encodings of MHTML would hide markup from the checks.
    let is_encoded = text.contains(['\0', '\x1b']) || text.contains("content-transfer-encoding");
    !is_encoded
        && !text.contains("@import")
        && text.split("url(").skip(1).all(|url| value_starts_with(url, LOCAL_URLS))
        && text.split('<').skip(1).all(is_static_tag)
        && text.split('=').zip(text.split('=').skip(1)).all(is_static_attribute)
}

/// Checks the text that follows a `<`.
fn is_static_tag(tag: &str) -> bool {
    if tag.starts_with(['!', '?']) {
        return STATIC_DECLARATIONS.iter().any(|start| tag.starts_with(start));
    }
    let mut words = tag.split(|c: char| c.is_ascii_whitespace() || matches!(c, '/' | '>'));
    let local_name = words.next().and_then(|name| name.rsplit(':').next());
    !is_listed(ACTIVE_ELEMENTS, local_name.unwrap_or_default())
}

/// Checks the text before and after a `=`.
fn is_static_attribute((before, value): (&str, &str)) -> bool {
    let mut words = before.trim_end().rsplit(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    match words.next().unwrap_or_default() {
        "http-equiv" => value_starts_with(value, &["content-", "x-ua-compatible"]),
        name if is_listed(URL_ATTRIBUTES, name) => value_starts_with(value, LOCAL_URLS),
        // The names of event handlers begin with "on".
        name => !name.starts_with("on") && !is_listed(ACTIVE_ATTRIBUTES, name),
    }
}

fn value_starts_with(value: &str, prefixes: &[&str]) -> bool {
    let value = value.trim_ascii_start();
    let value = value.strip_prefix(['"', '\'']).unwrap_or(value);
    prefixes.iter().any(|prefix| value.starts_with(prefix))
}

fn is_listed(list: &str, name: &str) -> bool {
    !name.is_empty() && list.split_ascii_whitespace().any(|one| one == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_preceding_text_hides_active_content() {
        let seed = b"<html><!-- a --><p title=\"b\" style='fill:url(#c)'><![CDATA[d]]></p>";
        assert!(is_static(seed));
        for start in crate::fuzz::mutated(seed, 1_000) {
            for active in ["<script>", "<p onclick=x>", "<a href=//x.test>"] {
                let file = [&start, active.as_bytes()].concat();
                assert!(!is_static(&file), "{}", file.escape_ascii());
            }
        }
    }
}
