//! Repairs the fonts that viewers accept and `lopdf` does not. All text in such a font would be lost.

use std::collections::HashSet;

use lopdf::{Document, Object, ObjectId, Stream};

/// The maximum size of a ToUnicode map that is repaired. Those of subset fonts are far smaller.
const MAX_MAP_BYTES: usize = 256 << 10;

pub(super) fn repair_fonts(document: &mut Document) {
    let mut maps = HashSet::new();
    document.objects.values_mut().for_each(|object| add_missing_types(object, &mut maps));
    for id in maps {
        if let Ok(map) = document.get_object_mut(id).and_then(Object::as_stream_mut) {
            trim_hex_strings(map);
        }
    }
}

/// Adds the `Type` entry to the font dictionaries in an object, and collects their ToUnicode maps.
/// The parser bounds the depth of the recursion.
fn add_missing_types(object: &mut Object, maps: &mut HashSet<ObjectId>) {
    let dictionary = match object {
        Object::Dictionary(dictionary) => dictionary,
        Object::Stream(stream) => &mut stream.dict,
        _ => return,
    };
    if dictionary.has(b"BaseFont") && !dictionary.has(b"Type") {
        dictionary.set("Type", "Font");
    }
    maps.extend(dictionary.get(b"ToUnicode").and_then(Object::as_reference));
    dictionary.iter_mut().for_each(|(_, value)| add_missing_types(value, maps));
}

/// Removes the space from `< 0020>`, which macOS writes for a glyph with several meanings.
fn trim_hex_strings(map: &mut Stream) {
    let Ok(mut content) = map.get_plain_content_with_limit(MAX_MAP_BYTES) else { return };
    let length = content.len();
    let mut last = [0; 2];
    content.retain(|byte| {
        // `<<` begins a dictionary.
        let is_leading_space = *byte == b' ' && last[1] == b'<' && last[0] != b'<';
        if !is_leading_space {
            last = [last[1], *byte];
        }
        !is_leading_space
    });
    if content.len() < length {
        map.set_plain_content(content);
    }
}
