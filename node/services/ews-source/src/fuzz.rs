//! The entry point for the fuzzer. It panics if an invariant is violated.

use posthouse_auth::{NtlmClient, NtlmTarget};
use posthouse_ews_types::xml::{Element, ElementExt};
use posthouse_groupware::{Calendar, Card};
use posthouse_import::{FolderRole, SourceFolder, settings::MailboxSettings};

use crate::{convert::Download, folders::Folder, permissions, rules, settings, soap};

/// Responses that reach each parser. They have no namespaces, which the parsers ignore.
pub const FUZZ_SEEDS: [&str; 4] = [
    "<Envelope><Body><CalendarItem><Subject>a</Subject><Body BodyType='HTML'>&lt;b>b&lt;/b></Body>\
     <Start>2026-03-02T08:00:00Z</Start><End>2026-03-02T09:00:00Z</End>\
     <IsAllDayEvent>false</IsAllDayEvent><AppointmentState>3</AppointmentState><Organizer><Mailbox>\
     <EmailAddress>b@a.test</EmailAddress></Mailbox></Organizer><RequiredAttendees><Attendee>\
     <Mailbox><EmailAddress>c@a.test</EmailAddress></Mailbox></Attendee></RequiredAttendees>\
     <Recurrence><DailyRecurrence><Interval>2</Interval></DailyRecurrence><NoEndRecurrence>\
     <StartDate>2026-03-02</StartDate></NoEndRecurrence></Recurrence><ModifiedOccurrences>\
     <Occurrence><Start>2026-03-04T10:00:00Z</Start><End>2026-03-04T11:00:00Z</End>\
     <OriginalStart>2026-03-04T08:00:00Z</OriginalStart></Occurrence></ModifiedOccurrences>\
     <DeletedOccurrences><DeletedOccurrence><Start>2026-03-06T08:00:00Z</Start></DeletedOccurrence>\
     </DeletedOccurrences><StartTimeZone Id='Romance Standard Time'/></CalendarItem></Body></Envelope>",
    "<Envelope><Body><Items><Contact><GivenName>a</GivenName><Birthday>1980-12-31T15:00:00Z\
     </Birthday><PhoneNumbers><Entry Key='HomePhone'>1</Entry></PhoneNumbers></Contact>\
     <DistributionList><Members><Member><Mailbox><Name>b</Name><EmailAddress>b@a.test\
     </EmailAddress></Mailbox></Member></Members></DistributionList><Task><DueDate>\
     2026-03-01T23:00:00Z</DueDate><Status>InProgress</Status></Task><Message><ItemClass>\
     IPM.StickyNote</ItemClass><Body>c</Body></Message></Items></Body></Envelope>",
    "<Envelope><Body><Response><InboxRules><Rule><Conditions><Importance>High</Importance>\
     </Conditions><Exceptions><ContainsBodyStrings><String>a</String></ContainsBodyStrings>\
     </Exceptions><Actions><Delete>true</Delete></Actions></Rule></InboxRules><OofSettings>\
     <OofState>Enabled</OofState><InternalReply><Message>b</Message></InternalReply></OofSettings>\
     <Permissions><Permission><UserId><DistinguishedUser>Default</DistinguishedUser></UserId>\
     <PermissionLevel>Author</PermissionLevel></Permission></Permissions></Response></Body></Envelope>",
    "<Envelope><Body><Fault><faultstring>a</faultstring><detail><ResponseCode>ErrorServerBusy\
     </ResponseCode><MessageXml><Value Name='BackOffMilliseconds'>5</Value></MessageXml></detail>\
     </Fault></Body></Envelope>",
];

/// Parses the data as an NTLM challenge and as a response. Every object that results from an item
/// must be valid.
pub fn fuzz(data: &[u8]) {
    let target = NtlmTarget { service: "HTTP/a.test", certificate: &[] };
    let _ = NtlmClient::new("a", "b").authenticate(data, &target);
    let Ok(content) = soap::parse_body(data) else { return };
    let owner = ["a@a.test".to_owned()];
    let mut all = MailboxSettings::default();
    rules::add_rules(&content, &owner, &mut all);
    settings::add_reply(&content, &mut all);
    settings::add_delegates(&content, "", &mut all);
    let folder = Folder { source: SourceFolder::default(), is_default: true, hides_private: false };
    permissions::parse(&content, &folder, "");
    content.children().chain([&content]).for_each(|item| convert(item, &owner));
}

fn convert(item: &Element, owner: &[String]) {
    for role in [FolderRole::Calendar, FolderRole::Contacts, FolderRole::Tasks, FolderRole::Notes] {
        let changed = item.list("ModifiedOccurrences");
        let occurrences = changed.map(|one| (one.clone(), Download::new(one.clone()))).collect();
        let download = Download { occurrences, ..Download::new(item.clone()) };
        match download.convert(role, owner, false) {
            Ok((card, _)) if role == FolderRole::Contacts => assert!(Card::parse(&card).is_ok()),
            Ok((object, _)) => assert!(Calendar::parse(&object).is_ok()),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_response_with_other_values_yields_valid_objects_or_an_error(
            seed in 0..FUZZ_SEEDS.len(),
            at: prop::sample::Index,
            value in "(|0|-1|true|99999999999|0001-01-01T00:00:00Z|9999-12-30T00:00:00Z|/o=a|[a-z@;,\"\n\\\\é]{1,6})",
        ) {
            let parts: Vec<_> = FUZZ_SEEDS[seed].split_inclusive('>').collect();
            let has_text = |at: &usize| !parts[*at].starts_with('<');
            let texts: Vec<_> = (0..parts.len()).filter(has_text).collect();
            let at = texts[at.index(texts.len())];
            let tag = &parts[at][parts[at].find('<').unwrap_or(0)..];
            fuzz([&parts[..at].concat(), &value, tag, &parts[at + 1..].concat()].concat().as_bytes());
        }
    }
}
