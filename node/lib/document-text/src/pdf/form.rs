//! Extracts what a person has added to a PDF file: the values of form fields (ISO 32000-1 §12.7)
//! and the text of annotations (§12.5). Neither is part of the content of a page.

use std::collections::HashSet;

use lopdf::{Dictionary, Document, Object, decode_text_string};

use super::{MAX_STREAM_BYTES, elements};
use crate::{Text, plain};

/// The flag of a text field that holds a password (table 228).
const PASSWORD_FLAG: i64 = 1 << 13;

pub(super) fn extract(document: &Document, text: &mut Text) {
    let catalog = document.catalog().ok();
    let form = catalog.and_then(|catalog| document.get_dict_in_dict(catalog, b"AcroForm").ok());
    let mut pending = form.map(|form| entries(document, form, b"Fields")).unwrap_or_default();
    // Tools that merge files often keep the widgets of a form but drop its list of fields.
    for page in document.page_iter().filter_map(|id| document.get_dictionary(id).ok()) {
        pending.extend(entries(document, page, b"Annots"));
    }
    pending.reverse();
    let mut seen = HashSet::new();
    while let Some(object) = pending.pop().filter(|_| !text.is_full()) {
        if let Ok(field) = object.as_dict()
            && seen.insert(std::ptr::from_ref(field))
        {
            push_field(document, field, text);
            pending.extend(entries(document, field, b"Kids").into_iter().rev());
            pending.extend(field.get_deref(b"Parent", document).ok());
        }
    }
    if let Some(data) = form.and_then(|form| xfa_data(document, form)) {
        plain::extract_xml(&data, text);
    }
}

fn entries<'a>(document: &'a Document, dictionary: &'a Dictionary, key: &[u8]) -> Vec<&'a Object> {
    elements(document, dictionary.get(key).ok())
}

/// Adds the value of a field or the text of an annotation. The value of a button is a name, not a
/// string, and is therefore omitted.
fn push_field(document: &Document, field: &Dictionary, text: &mut Text) {
    let get = |key: &[u8]| field.get_deref(key, document).ok();
    let flags = get(b"Ff").and_then(|flags| flags.as_i64().ok()).unwrap_or_default();
    if flags & PASSWORD_FLAG != 0 {
        return;
    }
    let mut values = entries(document, field, b"V");
    values.extend(get(b"V"));
    // A choice can store a code as its value, and display another text.
    let chosen: HashSet<_> = values.iter().filter_map(|value| value.as_str().ok()).collect();
    for option in entries(document, field, b"Opt") {
        if let [code, label] = *elements(document, Some(option))
            && code.as_str().is_ok_and(|code| chosen.contains(code))
        {
            values.push(label);
        }
    }
    for value in values.into_iter().chain(get(b"Contents")) {
        text.push_line(&decode(value).unwrap_or_default());
    }
}

/// Decodes a text string or a text stream (§7.9.3).
fn decode(value: &Object) -> Option<String> {
    let mut bytes = match value {
        Object::Stream(stream) => stream.get_plain_content_with_limit(MAX_STREAM_BYTES).ok()?,
        _ => value.as_str().ok()?.to_vec(),
    };
    // `lopdf` drops line breaks from PDFDocEncoding, which would join words.
    if !bytes.starts_with(b"\xfe\xff") {
        bytes.iter_mut().filter(|byte| byte.is_ascii_whitespace()).for_each(|byte| *byte = b' ');
    }
    decode_text_string(&Object::string_literal(bytes)).ok()
}

/// Returns the XML with the values of an XFA form (§12.7.8), which may have no other fields.
fn xfa_data(document: &Document, form: &Dictionary) -> Option<String> {
    let packets = entries(document, form, b"XFA");
    let is_data = |packet: &&[&Object]| packet[0].as_str().is_ok_and(|name| name == b"datasets");
    let stream = packets.chunks(2).find(is_data)?.get(1)?.as_stream().ok()?;
    let xml = stream.get_plain_content_with_limit(MAX_STREAM_BYTES).ok()?;
    Some(String::from_utf8_lossy(&xml).into_owned())
}
