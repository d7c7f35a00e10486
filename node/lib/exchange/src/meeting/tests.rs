use jiff::civil::date;
use posthouse_groupware::TimeZones;
use proptest::prelude::*;

use super::*;

const OUTLOOK_UID: &str = "040000008200E00074C5B7101A82E0080000000090B1C4D5A1B2DC01\
                           000000000000000010000000AABBCCDDEEFF00112233445566778899";
const SERIES: &str = "BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:m1\r\n\
    DTSTAMP:20270101T000000Z\r\nDTSTART:20270301T090000Z\r\nDTEND:20270301T100000Z\r\n\
    RRULE:FREQ=DAILY\r\nORGANIZER:mailto:olga@example.org\r\n\
    ATTENDEE;RSVP=TRUE:mailto:anna@example.org\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";
/// 2 March 2027, 09:00 UTC.
const SECOND: i64 = 1_803_978_000;

fn as_user<T>(address: &str, work: impl FnOnce(Context<'_>) -> T) -> T {
    let (zones, addresses) = (TimeZones::default(), [address.to_owned()]);
    work(Context { zones: &zones, now: 1_798_761_600, owner_addresses: &addresses, owner_name: "" })
}

#[test]
fn an_outlook_uid_is_its_own_global_object_id() {
    let id = global_object_id(OUTLOOK_UID, Some(date(2027, 3, 2)));
    assert_eq!((id.len(), &id[16..20]), (OUTLOOK_UID.len() / 2, &[7, 235, 3, 2][..]));
    assert_eq!(uid_of(&id).as_deref(), Some(OUTLOOK_UID));
    assert_eq!(unwrap_uid(OUTLOOK_UID), OUTLOOK_UID);
}

#[test]
fn a_response_creates_a_missing_copy_and_can_concern_one_occurrence() {
    as_user("anna@example.org", |context| {
        let accept = |stored| {
            respond_to_invitation(SERIES.as_bytes(), stored, ParticipationStatus::Accepted, context)
        };
        let copy = accept(None).unwrap();
        assert_eq!(accept(Some(&copy)).unwrap(), copy);
        let single = SERIES.replace("RRULE:FREQ=DAILY", "RECURRENCE-ID:20270302T090000Z");
        let decline = ParticipationStatus::Declined;
        let changed =
            respond_to_invitation(single.as_bytes(), Some(&copy), decline, context).unwrap();
        let read = Appointment::read(&changed, context).unwrap();
        assert_eq!(read.details.response, Response::Accepted);
        assert_eq!(read.occurrence(SECOND).response, Response::Declined);
        assert_eq!(
            respond(&copy, decline, Some(SECOND + 1), context),
            Err(AppointmentError::NoSuchOccurrence)
        );
    });
}

#[test]
fn the_organizer_cannot_respond_and_another_organizers_invitation_is_refused() {
    let (accept, refused) = (ParticipationStatus::Accepted, Err(AppointmentError::NotInvited));
    assert_eq!(
        as_user("olga@example.org", |context| respond(SERIES.as_bytes(), accept, None, context)),
        refused
    );
    let forged = SERIES.replace("olga@", "mallory@");
    let answer = |context: Context<'_>| {
        respond_to_invitation(forged.as_bytes(), Some(SERIES.as_bytes()), accept, context)
    };
    assert_eq!(as_user("anna@example.org", answer), refused);
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn any_uid_survives_a_global_object_id(uid in "[!-~äß]{1,80}", cut: prop::sample::Index) {
        let id = global_object_id(&uid, Some(date(2027, 3, 2)));
        let hex: String = id.iter().map(|byte| format!("{byte:02x}")).collect();
        prop_assert_eq!(uid_of(&id), Some(uid.clone()));
        prop_assert_eq!(unwrap_uid(&hex), uid);
        prop_assert_eq!(uid_of(&id[..cut.index(id.len())]), None);
    }
}
