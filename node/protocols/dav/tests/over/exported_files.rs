//! Tests the form in which cards and whole calendars are served.

use posthouse_directory::ShareAccess;

use crate::support::TestServer;

#[tokio::test]
async fn vcard_21_is_served_as_vcard_3() {
    let site = TestServer::new().await;
    let (anna, book) = (&site.anna, site.anna.card_path("contacts/"));
    let card = "BEGIN:VCARD\r\nVERSION:2.1\r\nUID:1\r\n\
        FN;CHARSET=UTF-8;ENCODING=QUOTED-PRINTABLE:=4A=C3=B6=72=67\r\nEND:VCARD\r\n";
    let path = format!("{book}1.vcf");
    assert_eq!(anna.put(&path, card).await.status, 201);
    let synced = anna.sync(&book, "", "<V:address-data/>").await;
    for text in [anna.get(&path).await.text, anna.get(&book).await.text, synced.text] {
        assert!(text.contains("VERSION:3.0") && text.contains("FN:Jörg"), "{text}");
    }
}

#[tokio::test]
async fn only_the_owner_exports_the_description_of_a_calendar() {
    let site = TestServer::new().await;
    let calendar = site.anna.path("calendar/");
    let update = "<propertyupdate xmlns='DAV:'><set><prop>\
        <calendar-description xmlns='urn:ietf:params:xml:ns:caldav'>Plans</calendar-description>\
        </prop></set></propertyupdate>";
    assert_eq!(site.anna.send("PROPPATCH", &calendar, &[], update).await.status, 207);
    assert!(site.anna.get(&calendar).await.text.contains("\r\nX-WR-CALDESC:Plans\r\n"));
    let shared = site.ben.get(&site.share(Some(ShareAccess::Busy)).await).await;
    assert!(shared.status == 200 && !shared.text.contains("Plans"), "{shared:?}");
}
