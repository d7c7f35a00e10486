//! Media types and transfer encodings, as they were meant.

use crate::params::{self, Params};

/// Type and subtype of Content-Type. `None` if the field says nothing, so that it counts as missing; both empty if it has a word that
/// says nothing.
pub(crate) fn media_type(text: &str, params: &Params) -> Option<(String, String)> {
    let pair = |kind: &str, subtype: &str| Some((kind.to_owned(), subtype.to_owned()));
    let (kind, subtype) = text.split_once('/').unwrap_or((text, ""));
    if !kind.is_empty() && !subtype.is_empty() {
        return pair(kind, subtype);
    }
    match if kind.is_empty() { subtype } else { kind } {
        "" if params::find(params, "boundary").is_some() => pair("multipart", "mixed"),
        // `Content-Type: charset=utf-8`
        "" if !params.is_empty() => pair("text", "plain"),
        "" => None,
        "multipart" | "mixed" => pair("multipart", "mixed"),
        "alternative" => pair("multipart", "alternative"),
        "text" | "plain" | "txt" => pair("text", "plain"),
        "html" | "htm" => pair("text", "html"),
        "csv" => pair("text", "csv"),
        "jpg" | "jpeg" => pair("image", "jpeg"),
        subtype @ ("png" | "gif" | "tiff" | "webp") => pair("image", subtype),
        subtype @ ("pdf" | "zip" | "xml" | "json") => pair("application", subtype),
        "rfc822" | "message" => pair("message", "rfc822"),
        _ => pair("", ""),
    }
}

/// What a part is whose type says nothing.
pub(crate) fn guess(is_file: bool) -> (String, String) {
    let (kind, subtype) = if is_file { ("application", "octet-stream") } else { ("text", "plain") };
    (kind.to_owned(), subtype.to_owned())
}

/// Content-Transfer-Encoding in lower case.
pub(crate) fn encoding(value: &str) -> String {
    let encoding = params::parse(value).0;
    let letters: String = encoding.chars().filter(char::is_ascii_alphanumeric).collect();
    match letters.as_str() {
        "" | "none" => "7bit".to_owned(),
        "base64" | "7bit" | "8bit" | "binary" => letters,
        "quotedprintable" => "quoted-printable".to_owned(),
        _ => encoding,
    }
}
