//! Tests the attachments of events.

use super::*;

fn attach(name: &str, content: Vec<u8>) -> Element {
    let fields =
        [base::ClientId.text("c"), base::DisplayName.text(name), base::Content.opaque(content)];
    base::Attachments.of([base::Add.of(fields)])
}

fn files(data: &Element) -> &[Element] {
    data.child(base::Attachments).map(Element::children).unwrap_or_default()
}

#[test]
fn a_file_is_added_once_kept_by_every_version_and_deleted() {
    let phone = Phone::new(Version::V16_1);
    let add = [attach("a.pdf", b"agenda".to_vec())];
    let stored = phone.change(&event(WEEKLY), &add);
    assert!(stored.contains("ATTACH;FMTTYPE=application/pdf;"), "{stored}");
    assert_eq!(phone.change(&stored, &add), stored);
    for other in VERSIONS.map(Phone::new) {
        assert_eq!(other.read(&stored).has(base::Attachments), other.0.version == Version::V16_1);
        let changed = other.change(&stored, &[c::Subject.text("Crew")]);
        assert_eq!(lost_lines(&stored, &changed), ["SUMMARY:Team"]);
    }
    let response = attachments::references("1:2", &air_sync::ApplicationData.of(add));
    let reference = response[0].at(&[base::Attachment, base::FileReference]);
    assert_eq!(files(&phone.read(&stored))[0].child(base::FileReference), reference);
    let delete = vec![base::Attachments.of([base::Delete.of(reference.cloned())])];
    assert!(!phone.change(&stored, &delete).contains("ATTACH"));

    let data = phone.read(&phone.change_occurrence(&stored, "20270322T080000Z", Some(delete)));
    let exception = &exceptions(&data)[0];
    assert_eq!(files(&data).len(), 1);
    assert!(exception.has(base::Attachments) && files(exception).is_empty());
}

#[test]
fn a_file_without_content_is_skipped_and_a_large_one_is_refused() {
    let phone = Phone::new(Version::V16_1);
    let stored = event(WEEKLY);
    let empty = base::Attachments.of([base::Add.of([base::ClientId.text("c")])]);
    assert_eq!(phone.change(&stored, &[empty]), stored);
    let large = attach("a", vec![0; posthouse_groupware::js::MAX_ATTACHMENT_BYTES + 1]);
    assert_eq!(phone.try_change(&stored, &[large]).err(), Some(Error::Denied));
}
