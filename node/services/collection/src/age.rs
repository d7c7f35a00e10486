//! Recognises mail that has waited at the provider for long, as most mail in a first run has.

use posthouse_cluster::Timestamp;
use posthouse_import::SourceItem;
use posthouse_mime::{Date, Header};
use posthouse_mta::CollectedMessage;

/// Returns when the provider received a message, in seconds since the Unix epoch.
///
/// Old mail skips the sender checks, so the Date field, which the sender chooses, is never used. The
/// provider's Received field precedes INTERNALDATE, which changes when the provider moves a mailbox.
pub(crate) fn received(item: &SourceItem, message: &[u8]) -> Option<u64> {
    let header = Header::parse(message);
    let newest = header.all("Received").next().map(|field| header.text(&field));
    let stamped = newest.and_then(|text| Date::parse(text.rsplit_once(';')?.1)).map(Date::seconds);
    let received = stamped.or(item.received).and_then(|seconds| u64::try_from(seconds).ok());
    // Some servers report the epoch if they do not know the time.
    received.filter(|seconds| *seconds > 0)
}

/// Returns whether the provider received a message more than [`CollectedMessage::MAX_AGE`] ago.
pub(crate) fn is_old(item: &SourceItem, message: &[u8], now: Timestamp) -> bool {
    received(item, message).is_some_and(|seconds| {
        now.seconds().saturating_sub(seconds) > CollectedMessage::MAX_AGE.as_secs()
    })
}

#[cfg(test)]
mod tests {
    use posthouse_mime::format_date;

    use super::*;

    #[test]
    fn only_the_providers_times_make_a_message_old() {
        const NOW: u64 = 1_800_000_000;
        let ago = |days: u64| NOW - days * 86_400;
        let field = |days| format!("Received: by mx;\r\n\t{}\r\n", format_date(ago(days)));
        for (header, internal_date, expected) in [
            (field(8), None, true),
            (field(6), None, false),
            (field(3000), Some(NOW), true),
            (field(0) + &field(3000), Some(ago(3000)), false),
            (format!("Received: by mx\r\n{}", field(3000)), None, false),
            (format!("Date: {}\r\n", format_date(ago(3000))), None, false),
            (String::new(), Some(ago(8)), true),
            (String::new(), Some(0), false),
            (String::new(), Some(NOW + 86_400), false),
        ] {
            let received = internal_date.map(u64::cast_signed);
            let item = SourceItem { received, ..SourceItem::default() };
            let found = is_old(&item, header.as_bytes(), Timestamp(NOW * 1000));
            assert_eq!(found, expected, "{header} {internal_date:?}");
        }
    }
}
