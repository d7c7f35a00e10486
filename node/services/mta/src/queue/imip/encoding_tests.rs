use super::ItipContent;

#[test]
fn line_that_is_folded_inside_a_character_is_decoded() {
    let message = b"From: pia@x.test\r\nContent-Type: text/calendar; charset=utf-8\r\n\r\n\
        BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:K\xc3\r\n \xb6ln\r\n\
        END:VEVENT\r\nEND:VCALENDAR\r\n";
    let ItipContent::Invitation(invitation) = ItipContent::parse(message) else {
        panic!("the message contains no invitation");
    };
    assert!(invitation.text().contains("SUMMARY:Köln\r\n"), "{}", invitation.text());
}
