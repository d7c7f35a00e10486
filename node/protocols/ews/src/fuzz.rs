//! The entry point for the fuzzer. It panics if an invariant is violated.

use std::fmt::Debug;

use posthouse_items::search::keywords;

use crate::{
    availability::working_hours,
    edit::Edit,
    find::Query,
    ids::{AttachmentRef, ChangeKey, FolderRef, ItemRef, Opaque},
    inbox_rules::conditions,
    notifications::{SubscriptionId, Watermark},
    shape::{PropertyPath, Shape},
    soap,
    xml::{Element, ElementExt},
};

/// Requests that reach each parser. They have no namespaces, which the parsers ignore.
pub const FUZZ_SEEDS: [&str; 5] = [
    "<Envelope><Body><FindItem><ItemShape><BaseShape>IdOnly</BaseShape><AdditionalProperties>\
     <FieldURI FieldURI='item:Subject'/><ExtendedFieldURI PropertyTag='0x1081' \
     PropertyType='Integer'/></AdditionalProperties></ItemShape><IndexedPageItemView \
     MaxEntriesReturned='10' Offset='5' BasePoint='End'/><Restriction><And><Not><Exists>\
     <FieldURI FieldURI='item:Categories'/></Exists></Not><IsGreaterThan>\
     <FieldURI FieldURI='item:DateTimeReceived'/><FieldURIOrConstant>\
     <Constant Value='2026-03-29T01:30:00Z'/></FieldURIOrConstant></IsGreaterThan>\
     <Contains ContainmentMode='Prefixed'><FieldURI FieldURI='item:Subject'/><Constant Value='a'/>\
     </Contains></And></Restriction><SortOrder><FieldOrder Order='Descending'>\
     <FieldURI FieldURI='item:Size'/></FieldOrder></SortOrder></FindItem></Body></Envelope>",
    "<Envelope><Body><UpdateItem><ItemChange><ItemId Id='AgAQAAAAAAAAAAAAAAAAAAAAAQEBAQ==' \
     ChangeKey='AwE='/><Updates><SetItemField><IndexedFieldURI FieldIndex='Home' \
     FieldURI='contacts:PhysicalAddress:Street'/><Contact><PhysicalAddresses/></Contact>\
     </SetItemField><DeleteItemField><FieldURI FieldURI='item:Body'/></DeleteItemField></Updates>\
     </ItemChange></UpdateItem></Body></Envelope>",
    "<Envelope><Body><CreateItem><Message><Subject>a</Subject><ExtendedProperty>\
     <ExtendedFieldURI PropertySetId='00062008-0000-0000-c000-000000000046' PropertyId='34051' \
     PropertyType='StringArray'/><Values><Value>b</Value></Values></ExtendedProperty></Message>\
     </CreateItem></Body></Envelope>",
    "<Envelope><Body><Rule Query='subject:(a OR b) size:1..2mb received>=3/1/2026'><Conditions>\
     <ContainsSenderStrings><String>a</String></ContainsSenderStrings><WithinSizeRange>\
     <MinimumSize>9</MinimumSize></WithinSizeRange></Conditions><Exceptions><ContainsBodyStrings>\
     <String>b</String></ContainsBodyStrings></Exceptions></Rule></Body></Envelope>",
    "<Envelope><Body><Root xmlns='WorkingHours.xsd'><WorkHoursVersion1><TimeZone><Bias>0</Bias>\
     <Standard><ChangeDate><Time>03:00:00</Time><Date>00/10/05</Date><DayOfWeek>0</DayOfWeek>\
     </ChangeDate></Standard><DaylightSavings><Bias>-60</Bias><ChangeDate><Time>02:00:00</Time>\
     <Date>00/03/05</Date><DayOfWeek>0</DayOfWeek></ChangeDate></DaylightSavings></TimeZone>\
     <TimeSlot><Start>08:00:00</Start><End>17:00:00</End></TimeSlot><WorkDays>Monday</WorkDays>\
     </WorkHoursVersion1></Root></Body></Envelope>",
];

/// Parses an envelope, and passes each of its elements to every parser that needs no session.
pub fn fuzz(data: &[u8]) {
    if let Ok(envelope) = Element::parse_up_to(data, data.len()) {
        let _ = soap::operation(&envelope);
        parse_element(&envelope);
    }
}

fn parse_element(element: &Element) {
    let _ = (Shape::parse(Some(element)), PropertyPath::parse(element), Query::parse(element));
    let _ = (Edit::of_new(element), Edit::of_updates(element));
    let _ = (element.time_value(), element.base64_value());
    let _ = working_hours::document::read(element);
    let _ = conditions::parse(element).map(|rule| conditions::render(&rule));
    let text = element.text();
    for value in element.attributes.iter().map(|(_, value)| value.as_str()).chain([&*text]) {
        let _ = keywords::parse(value, keywords::Context::for_mail(0));
        check_opaque::<FolderRef>(value);
        check_opaque::<ItemRef>(value);
        check_opaque::<ChangeKey>(value);
        check_opaque::<AttachmentRef>(value);
        check_opaque::<SubscriptionId>(value);
        check_opaque::<Watermark>(value);
    }
    element.children().for_each(parse_element);
}

fn check_opaque<T: Opaque + Debug + PartialEq>(text: &str) {
    if let Some(value) = T::decode(text) {
        assert_eq!(T::decode(&value.encode()), Some(value));
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::AccountId;
    use posthouse_store::FolderId;
    use proptest::{prelude::*, sample::Index};

    use super::*;

    #[test]
    fn seeds_are_requests() {
        for seed in FUZZ_SEEDS {
            let envelope = Element::parse_up_to(seed.as_bytes(), seed.len()).unwrap();
            assert!(soap::operation(&envelope).is_ok());
        }
    }

    proptest! {
        #[test]
        fn requests_with_other_values_are_parsed_without_a_panic(
            seed in prop::sample::select(&FUZZ_SEEDS[..]),
            values in prop::collection::vec((any::<Index>(), "[-+:0-9xé]{0,24}|A[Qgw][A-Za-z]{0,38}"), 0..4),
        ) {
            // Every second part is the value of an attribute.
            let mut parts: Vec<_> = seed.split('\'').collect();
            for (index, value) in &values {
                let at = 2 * index.index(parts.len() / 2) + 1;
                parts[at] = value;
            }
            fuzz(parts.join("'").as_bytes());
        }

        #[test]
        fn requests_with_another_text_are_parsed_without_a_panic(
            seed in prop::sample::select(&FUZZ_SEEDS[3..]),
            (index, text) in (any::<Index>(), "[-/:0-9é ]{0,12}"),
        ) {
            let ends: Vec<_> = seed.match_indices("</").map(|(at, _)| at).collect();
            let (before, after) = seed.split_at(*index.get(&ends));
            let before = before.trim_end_matches(|ch| ch != '>');
            fuzz([before, &text, after].concat().as_bytes());
        }

        #[test]
        fn ids_survive_a_round_trip_and_keep_their_kind(
            (owner, folder, validity, uid, key) in any::<(u128, u64, u32, u32, u64)>(),
            (name, occurrence) in any::<(String, Option<i64>)>(),
        ) {
            let (owner, folder) = (AccountId(uuid::Uuid::from_u128(owner)), FolderId(folder));
            let message = ItemRef::Message { owner, folder, validity, uid };
            for item in [message, ItemRef::Object { owner, folder, name, occurrence }] {
                let (parent, id) = (item.folder(), item.encode());
                prop_assert_eq!(FolderRef::decode(&parent.encode()), Some(parent));
                prop_assert_eq!(ItemRef::decode(&id), Some(item.clone()));
                prop_assert_eq!((FolderRef::decode(&id), AttachmentRef::decode(&id)), (None, None));
                let attachment = AttachmentRef { item, key };
                prop_assert_eq!(AttachmentRef::decode(&attachment.encode()), Some(attachment));
            }
        }
    }
}
