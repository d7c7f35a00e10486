//! Extracts the text of Office Open XML (ECMA-376) and OpenDocument files, which are ZIP archives
//! of XML parts.

use std::io::{BufRead, BufReader, Cursor, Read};

use quick_xml::{
    Reader,
    escape::resolve_xml_entity,
    events::{BytesStart, Event},
};
use zip::ZipArchive;

use crate::Text;

/// The maximum number of bytes that are decompressed from one archive.
pub(crate) const MAX_XML_BYTES: u64 = 32 << 20;

/// The name prefixes of the parts that contain text, with the most important parts first.
const PARTS: &[(&str, Dialect)] = &[
    ("word/document", Dialect::OfficeOpenXml),
    ("word/header", Dialect::OfficeOpenXml),
    ("word/footer", Dialect::OfficeOpenXml),
    ("word/footnotes", Dialect::OfficeOpenXml),
    ("word/endnotes", Dialect::OfficeOpenXml),
    ("word/comments", Dialect::OfficeOpenXml),
    ("xl/sharedStrings", Dialect::OfficeOpenXml),
    ("xl/worksheets/", Dialect::OfficeOpenXml),
    ("ppt/slides/", Dialect::OfficeOpenXml),
    ("ppt/notesSlides/", Dialect::OfficeOpenXml),
    ("content.xml", Dialect::OpenDocument),
    // This part contains the page headers and footers.
    ("styles.xml", Dialect::OpenDocument),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    OfficeOpenXml,
    OpenDocument,
}

impl Dialect {
    /// Returns whether an element separates words. Runs and spans do not, because editors split
    /// words over them.
    fn separates_words(self, element: &str) -> bool {
        let separators: &[&str] = match self {
            Self::OfficeOpenXml => {
                &["p", "tab", "ptab", "br", "cr", "noBreakHyphen", "si", "rPh", "c"]
            }
            Self::OpenDocument => &["p", "h", "s", "tab", "line-break", "note", "creator", "date"],
        };
        separators.contains(&element)
    }
}

pub(crate) fn extract(file: &[u8], text: &mut Text) {
    let Ok(mut archive) = ZipArchive::new(Cursor::new(file)) else { return };
    let mut remaining = MAX_XML_BYTES;
    for (prefix, dialect) in PARTS {
        let names = archive.file_names_raw().enumerate();
        let indexes: Vec<usize> = names
            .filter(|(_, name)| name.starts_with(prefix.as_bytes()) && name.ends_with(b".xml"))
            .map(|(index, _)| index)
            .collect();
        for index in indexes {
            let Ok(part) = archive.by_index(index) else { continue };
            let mut xml = Read::take(part, remaining);
            extract_part(BufReader::new(&mut xml), *dialect, text);
            remaining = xml.limit();
            text.separate();
        }
    }
}

/// Extracts the text of a part up to its end or its first syntax error.
fn extract_part(xml: impl BufRead, dialect: Dialect, text: &mut Text) {
    let mut reader = Reader::from_reader(xml);
    reader.config_mut().expand_empty_elements = true;
    // All character data of OpenDocument is text. Office Open XML also uses character data for
    // formulas, field codes and deleted text.
    let is_all_text = dialect == Dialect::OpenDocument;
    let (mut buffer, mut is_text, mut is_literal_cell) = (Vec::new(), is_all_text, false);
    while !text.is_full() {
        buffer.clear();
        match reader.read_event_into(&mut buffer) {
            Ok(Event::Start(element)) => {
                let name = element.local_name().into_inner();
                if dialect.separates_words(name) {
                    text.separate();
                }
                if name == "c" {
                    is_literal_cell = !is_shared_string(&element);
                }
                is_text = is_all_text || name == "t" || (name == "v" && is_literal_cell);
            }
            Ok(Event::End(element)) => {
                if dialect.separates_words(element.local_name().into_inner()) {
                    text.separate();
                }
                is_text = is_all_text;
            }
            Ok(Event::Text(content)) if is_text => text.push(&content),
            Ok(Event::CData(content)) if is_text => text.push(&content),
            Ok(Event::GeneralRef(reference)) if is_text => match reference.resolve_char_ref() {
                Ok(Some(c)) => text.push(c.encode_utf8(&mut [0; 4])),
                _ => text.push(resolve_xml_entity(&reference).unwrap_or(" ")),
            },
            Ok(Event::Eof) | Err(_) => break,
            Ok(_) => {}
        }
    }
}

/// Returns whether the value of a spreadsheet cell is an index into the shared strings.
fn is_shared_string(cell: &BytesStart<'_>) -> bool {
    matches!(cell.try_get_attribute("t"), Ok(Some(kind)) if kind.value == "s")
}
