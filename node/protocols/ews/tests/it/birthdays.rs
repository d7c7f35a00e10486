//! Tests the birthday calendar in Exchange's model of series, which ActiveSync uses too.

use posthouse_calendar::{BirthdayCalendarError, FolderActor, property};
use posthouse_groupware::birthdays::EventTitles;
use posthouse_items::Class;

use crate::support::{Descendants, TestServer, TestUser};

async fn turn_on(user: &TestUser) -> Result<(), BirthdayCalendarError> {
    let actor = FolderActor::user(user.session.account());
    let name = vec![property::display_name("Birthdays")];
    user.session.service.calendar.add_birthday_calendar(&actor, user.id, name).await.map(drop)
}

#[tokio::test]
async fn birthdays_on_29_february_are_a_yearly_series() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let card = "BEGIN:VCARD\r\nVERSION:4.0\r\nUID:ida\r\nFN:Ida\r\nBDAY:--0229\r\nEND:VCARD\r\n";
    anna.put_object(Class::Contacts, "ida.vcf", card).await;
    turn_on(anna).await.unwrap();
    let service = &anna.session.service.calendar;
    let sources = service.birthday_sources(anna.id).await.unwrap().unwrap();
    let titles = EventTitles { birthday: "{name}".into(), anniversary: String::new() };
    service.update_birthdays(&sources, &titles).await.unwrap();

    let request = "<FindFolder Traversal='Deep'><ParentFolderIds>\
        <t:DistinguishedFolderId Id='msgfolderroot'/></ParentFolderIds></FindFolder>";
    let folders = anna.ok(request).await;
    let mut calendars = folders.all("CalendarFolder").into_iter();
    let calendar = calendars.find(|one| one.texts("DisplayName") == ["Birthdays"]).unwrap();
    let id = calendar.find("FolderId").attribute("Id").unwrap();
    let request = format!(
        "<FindItem Traversal='Shallow'><ParentFolderIds><t:FolderId Id='{id}'/></ParentFolderIds>\
         </FindItem>"
    );
    let found = anna.ok(&request).await;
    let request = format!(
        "<GetItem><ItemShape><t:BaseShape>AllProperties</t:BaseShape></ItemShape><ItemIds>\
         <t:ItemId Id='{}'/></ItemIds></GetItem>",
        found.find("ItemId").attribute("Id").unwrap()
    );
    let item = anna.ok(&request).await;
    assert_eq!(item.texts("Subject"), ["Ida"]);
    assert_eq!(item.texts("LegacyFreeBusyStatus"), ["Free"]);
    let rule = item.find("RelativeYearlyRecurrence");
    let parts = ["DayOfWeekIndex", "DaysOfWeek", "Month"].map(|name| rule.texts(name).concat());
    assert_eq!(parts, ["Last", "Day", "February"]);
}
