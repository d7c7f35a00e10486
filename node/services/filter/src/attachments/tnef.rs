//! Inspects `winmail.dat` (TNEF, MS-OXTNEF), which Outlook sends in place of attachments.

use posthouse_mime::tnef::{Tnef, TnefAttachment, TnefObject};

use super::{
    AttachmentKind, Inspector, MAX_DEPTH, file_names,
    magic::{self, Container},
    media_type, nested_name, rule_name, uuencode,
};

/// Inspects every file, item and object in a TNEF stream.
pub(super) fn inspect(
    inspector: &mut Inspector,
    name: &str,
    bytes: &[u8],
    depth: usize,
) -> AttachmentKind {
    let Some(tnef) = Tnef::parse(bytes) else { return AttachmentKind::Unchecked };
    for file in &tnef.attachments {
        inspect_attachment(inspector, &nested_name(name, &file.name), file, depth + 1);
    }
    // The body becomes a text part when it is unpacked, and clients find these files there.
    let text = tnef.body().map(|body| body.text).unwrap_or_default();
    for file in uuencode::files(text.as_bytes()) {
        let name = nested_name(name, &file.name);
        inspector.inspect_file(&name, &file.content, AttachmentKind::Other, depth + 1);
    }
    if tnef.is_truncated { AttachmentKind::Unchecked } else { AttachmentKind::Other }
}

fn inspect_attachment(
    inspector: &mut Inspector,
    name: &str,
    file: &TnefAttachment<'_>,
    depth: usize,
) {
    use AttachmentKind::{Other, Unchecked};
    let mut inspect_as_file = |content, minimum| {
        inspect_content(inspector, name, file, (content, minimum), depth);
    };
    // A client that cannot open an object offers its placeholder as a file.
    if let Some(content) = file.content {
        inspect_as_file(content, Other);
    }
    match file.object {
        Some(TnefObject::Item(stream)) => inspect_item(inspector, name, stream, depth),
        Some(TnefObject::Ole(data)) => {
            let is_compound = magic::detect_container(data) == Some(Container::Compound);
            inspect_as_file(data, if is_compound { Other } else { Unchecked });
        }
        Some(TnefObject::Unreadable) => inspect_as_file(&[], Unchecked),
        _ if file.content.is_some() || file.name.is_empty() => {}
        Some(TnefObject::WebLink) => inspect_as_file(&[], Other),
        None => inspect_as_file(&[], Unchecked),
    }
}

/// Inspects content under the names and the type of `file`. Its kind is at least `minimum`.
fn inspect_content(
    inspector: &mut Inspector,
    name: &str,
    file: &TnefAttachment<'_>,
    (content, minimum): (&[u8], AttachmentKind),
    depth: usize,
) {
    let recorded = inspector.files.len();
    inspector.inspect_file(name, content, declared_kind(file, content).max(minimum), depth);
    // A container is recorded after the files in it.
    let own = inspector.files.iter_mut().skip(recorded).next_back();
    if let Some(record) = own.filter(|_| inspector.lists_all) {
        record.file_names.extend([rule_name(&file.name), rule_name(&file.short_name)]);
        record.file_names.dedup();
        record.media_types.extend(file.media_type.clone());
        record.media_types.extend(media_type::of(file).map(str::to_owned));
        record.media_types.dedup();
    }
}

/// Inspects an embedded item. Its name is not classified, because it is a subject such as
/// `Your order at example.com`.
fn inspect_item(inspector: &mut Inspector, name: &str, stream: &[u8], depth: usize) {
    if !inspector.count_file() {
        return inspector.record_limit(name);
    }
    let kind = match depth {
        MAX_DEPTH.. => AttachmentKind::Unchecked,
        _ => inspect(inspector, name, stream, depth),
    };
    // Rules see the extension with which the item is unpacked.
    inspector.record(&format!("{name}.eml"), kind);
}

/// Returns the most harmful kind that the names and the media type of a file indicate.
fn declared_kind(file: &TnefAttachment<'_>, content: &[u8]) -> AttachmentKind {
    let names = [&file.name, &file.short_name];
    let by_name = names.map(|name| file_names::classify_with_content(name, content));
    let media_type = file.media_type.as_deref().and_then(|text| text.split_once('/'));
    let by_type = media_type.map(|(kind, subtype)| file_names::classify_media_type(kind, subtype));
    by_name.into_iter().chain(by_type).max().unwrap_or_default()
}
