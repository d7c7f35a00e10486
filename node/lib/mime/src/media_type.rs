//! Normalises media types and transfer encodings, including malformed ones.

use crate::params::{self, Params};

/// Returns the type and subtype of a Content-Type value. Returns `None` for an empty field, which
/// counts as missing, and two empty strings for a single unrecognised word.
pub(crate) fn media_type(text: &str, params: &Params) -> Option<(String, String)> {
    let pair = |kind: &str, subtype: &str| Some((kind.to_owned(), subtype.to_owned()));
    let (kind, subtype) = text.split_once('/').unwrap_or((text, ""));
    if !kind.is_empty() && !subtype.is_empty() {
        return pair(kind, subtype);
    }
    match if kind.is_empty() { subtype } else { kind } {
        "" if params::find(params, "boundary").is_some() => pair("multipart", "mixed"),
        // The field has only parameters, as in `Content-Type: charset=utf-8`.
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

/// Returns the media type for a part whose declared type is not recognised.
pub(crate) fn default_type(is_file: bool) -> (String, String) {
    let (kind, subtype) = if is_file { ("application", "octet-stream") } else { ("text", "plain") };
    (kind.to_owned(), subtype.to_owned())
}

/// Returns the normalised Content-Transfer-Encoding, in lower case.
pub(crate) fn transfer_encoding(value: &str) -> String {
    let encoding = params::parse(value).0;
    let letters: String = encoding.chars().filter(char::is_ascii_alphanumeric).collect();
    match letters.as_str() {
        "" | "none" => "7bit".to_owned(),
        "base64" | "7bit" | "8bit" | "binary" => letters,
        "quotedprintable" => "quoted-printable".to_owned(),
        _ => encoding,
    }
}
