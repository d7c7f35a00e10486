//! Inspects `winmail.dat` (TNEF, MS-OXTNEF), which Outlook sends in place of attachments.

use posthouse_mime::tnef::{Tnef, TnefAttachment};

use super::{AttachmentKind, Inspector, file_names, nested_name, rule_name};

/// Inspects every file in a TNEF stream.
pub(super) fn inspect(
    inspector: &mut Inspector,
    name: &str,
    bytes: &[u8],
    depth: usize,
) -> AttachmentKind {
    let Some(tnef) = Tnef::parse(bytes) else { return AttachmentKind::Unchecked };
    for file in tnef.attachments.iter().filter(|one| one.content.is_some() || !one.name.is_empty())
    {
        let recorded = inspector.files.len();
        let content = file.content.unwrap_or_default();
        let name = nested_name(name, &file.name);
        inspector.inspect_file(&name, content, declared_kind(file), depth + 1);
        // A container is recorded after the files in it.
        let own = inspector.files.iter_mut().skip(recorded).next_back();
        if let Some(record) = own.filter(|_| inspector.lists_all) {
            record.file_names.extend([rule_name(&file.name), rule_name(&file.short_name)]);
            record.file_names.dedup();
            record.media_types.extend(file.media_type.clone());
        }
    }
    if tnef.is_truncated { AttachmentKind::Unchecked } else { AttachmentKind::Other }
}

/// Returns the most harmful kind that the names and the media type of a file indicate.
fn declared_kind(file: &TnefAttachment<'_>) -> AttachmentKind {
    let content = file.content.unwrap_or_default();
    let names = [&file.name, &file.short_name];
    let by_name = names.map(|name| file_names::classify_with_content(name, content));
    let media_type = file.media_type.as_deref().and_then(|text| text.split_once('/'));
    let by_type = media_type.map(|(kind, subtype)| file_names::classify_media_type(kind, subtype));
    // An embedded object has no content that could be inspected.
    let by_content = file.content.is_none().then_some(AttachmentKind::Unchecked);
    by_name.into_iter().chain(by_type).chain(by_content).max().unwrap_or_default()
}
