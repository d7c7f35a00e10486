//! Tests the routine requests of synchronising clients.

use posthouse_directory::{Access, Change, Kind, State, User};

use crate::support::{SPACES, Site, event};

#[tokio::test]
async fn of_the_companys_book_only_what_has_changed_comes_again() {
    let site = Site::new().await;
    let (ben, path) = (&site.ben, site.ben.cards("company/"));
    let sync = async |token: &str| ben.sync(&path, token, "<getetag/><V:address-data/>").await;
    let first = sync("").await;
    let token = &first.all("sync-token")[0];
    assert_eq!((first.all("href").len(), sync(token).await.all("href").len()), (2, 0));
    let chen = site.add("chen", Kind::User(User::default()), State::Enabled).await;
    let second = sync(token).await;
    assert_eq!(second.all("href"), [format!("{path}{}.vcf", chen.0)]);
    assert!(second.text.contains("FN:CHEN"));
    site.change(Change::RemoveAccount(site.anna.id)).await;
    let third = sync(&second.all("sync-token")[0]).await;
    assert_eq!(third.all("href"), [format!("{path}{}.vcf", site.anna.id.0)]);
    assert!(third.all("status")[0].contains("404"));
    assert_eq!(sync(token).await.all("href").len(), 2);
    assert!(sync("urn:posthouse:company:0").await.has("valid-sync-token"));
    let listed = ben.find(&ben.cards(""), "1", "<S:getctag/>").await.all("getctag");
    assert_eq!(listed.last(), third.all("sync-token").last());
}

#[tokio::test]
async fn programs_are_told_how_much_room_is_left_and_when_there_is_none() {
    let site = Site::new().await;
    let Site { anna, ben, .. } = &site;
    site.make_mailbox(anna.id, Some(1000)).await;
    anna.keep("a", "SUMMARY:a").await;
    let (used, wanted) =
        (event("a", "SUMMARY:a").len(), "<quota-used-bytes/><quota-available-bytes/>");
    for path in [anna.path("calendar/"), anna.cards("")] {
        let told = anna.find(&path, "0", wanted).await;
        assert_eq!(told.all("quota-used-bytes"), [used.to_string()]);
        assert_eq!(told.all("quota-available-bytes"), [(1000 - used).to_string()]);
    }
    let large = event("b", &format!("SUMMARY:{}", "b".repeat(1000)));
    let refused = anna.put(&anna.path("calendar/b.ics"), &large).await;
    assert!(refused.status == 507 && refused.has("quota-not-exceeded"), "{refused:?}");
    assert!(!ben.find(&ben.path(""), "0", wanted).await.has("quota-available-bytes"));
    let shared = site.share(Some(Access::Own)).await;
    assert!(!ben.find(&shared, "0", wanted).await.has("quota-used-bytes"));
}

#[tokio::test]
async fn what_is_said_to_be_new_replaces_nothing() {
    let site = Site::new().await;
    let (anna, path) = (&site.anna, site.anna.path("calendar/a.ics"));
    for (title, status) in [("SUMMARY:first", 201), ("SUMMARY:second", 412)] {
        let answer = anna.send("PUT", &path, &[("if-none-match", "*")], &event("a", title)).await;
        assert_eq!(answer.status, status);
    }
    assert_eq!(anna.get(&path).await.text, event("a", "SUMMARY:first"));
}

#[tokio::test]
async fn photos_of_a_megabyte_come_back_and_many_of_them_in_portions() {
    let site = Site::new().await;
    let (anna, path) = (&site.anna, site.anna.cards("contacts/"));
    let photo = format!("\r\n {}", "QUJD".repeat(18)).repeat(14_000);
    let card = |uid| {
        format!(
            "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{uid}\r\nFN:A\r\nPHOTO;ENCODING=b:{photo}\r\nEND:VCARD\r\n"
        )
    };
    for uid in 0..18 {
        assert_eq!(anna.put(&format!("{path}{uid}.vcf"), &card(uid)).await.status, 201);
    }
    assert!(anna.get(&format!("{path}0.vcf")).await.text == card(0));
    let (mut token, mut portions) = (String::new(), Vec::new());
    for is_cut in [true, false] {
        let text = anna.sync(&path, &token, "<V:address-data/>").await.text;
        assert_eq!(text.contains("number-of-matches-within-limits"), is_cut);
        portions.push(text.matches("BEGIN:VCARD").count());
        let start = text.rfind("urn:posthouse:sync").unwrap();
        token = text[start..].split('<').next().unwrap().to_owned();
    }
    assert_eq!(portions, [16, 2]);
}

#[tokio::test]
async fn people_are_found_also_if_the_question_is_written_as_python_does() {
    let site = Site::new().await;
    let search = format!(
        "<principal-property-search {SPACES}><property-search><prop><displayname/></prop><match>ann</match>\
         </property-search><prop/><C:calendar-home-set/><displayname/></principal-property-search>"
    );
    let found = site.ben.send("REPORT", "/dav/", &[], &search).await;
    assert!(found.all("displayname") == ["ANNA"] && found.has("calendar-home-set"), "{found:?}");
}
