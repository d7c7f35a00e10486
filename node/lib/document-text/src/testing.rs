//! Builds documents for tests and fuzz targets.

use std::io::{self, Cursor, Write};

use lopdf::{Document, Object, Stream, dictionary};
use zip::{ZipWriter, write::SimpleFileOptions};

/// A ToUnicode map from the codes 1 to 26 to the letters `a` to `z`.
pub(crate) const TO_UNICODE: &str = "/CIDInit /ProcSet findresource begin\n12 dict begin\nbegincmap\n\
    /CMapType 2 def\n1 begincodespacerange\n<0000> <FFFF>\nendcodespacerange\n\
    1 beginbfrange\n<0001> <001A> <0061>\nendbfrange\n\
    endcmap\nCMapName currentdict /CMap defineresource pop\nend\nend\n";

/// Returns a PDF file with object streams and one page, which has this content stream.
///
/// The glyphs of the simple font `F1` are 0.5 em wide. In the composite font `F2`, `a` and `b` are
/// 0.8 em wide and the other letters 0.4 em. The form `X1` shows `stamp` and then draws itself.
pub fn pdf(content: &[u8]) -> io::Result<Vec<u8>> {
    let mut file = Vec::new();
    pdf_document(content).save_modern(&mut file)?;
    Ok(file)
}

pub(crate) fn pdf_document(content: &[u8]) -> Document {
    let mut document = Document::with_version("1.7");
    let stream = |content: &[u8]| Stream::new(dictionary! {}, content.to_vec());
    let simple = dictionary! {
        "Type" => "Font", "Subtype" => "TrueType", "Encoding" => "WinAnsiEncoding",
        "FirstChar" => 32, "Widths" => vec![Object::Integer(500); 224]
    };
    let mut widths = vec![Object::Integer(1), Object::Array(vec![Object::Integer(800); 2])];
    widths.extend([3, 26, 400].map(Object::Integer));
    let descendant = document.add_object(dictionary! { "W" => widths });
    let composite = dictionary! {
        "Type" => "Font", "Subtype" => "Type0", "Encoding" => "Identity-H",
        "DescendantFonts" => vec![Object::Reference(descendant)],
        "ToUnicode" => document.add_object(stream(TO_UNICODE.as_bytes()))
    };
    let mut form = stream(b"BT /F1 10 Tf (stamp) Tj ET /X1 Do");
    form.dict.set("Subtype", "Form");
    let resources = dictionary! {
        "Font" => dictionary! { "F1" => simple, "F2" => composite },
        "XObject" => dictionary! { "X1" => document.add_object(form) }
    };
    let contents = document.add_object(stream(content));
    let page = dictionary! { "Type" => "Page", "Contents" => contents, "Resources" => resources };
    let kids = vec![Object::Reference(document.add_object(page))];
    let pages =
        document.add_object(dictionary! { "Type" => "Pages", "Kids" => kids, "Count" => 1 });
    let catalog = document.add_object(dictionary! { "Type" => "Catalog", "Pages" => pages });
    document.trailer.set("Root", catalog);
    document
}

/// Returns a ZIP archive with these names and contents.
pub fn archive(parts: &[(&str, &str)]) -> io::Result<Vec<u8>> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in parts {
        writer.start_file(*name, SimpleFileOptions::default())?;
        writer.write_all(content.as_bytes())?;
    }
    Ok(writer.finish()?.into_inner())
}
