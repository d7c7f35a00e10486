//! Tests the routine requests of synchronising clients.

use posthouse_directory::{AccountKind, AccountState, Change, ShareAccess, User};

use crate::support::{NAMESPACES, TestServer, event};

#[tokio::test]
async fn global_address_list_syncs_incrementally() {
    let site = TestServer::new().await;
    let (ben, path) = (&site.ben, site.ben.card_path("company/"));
    let sync = async |token: &str| ben.sync(&path, token, "<getetag/><V:address-data/>").await;
    let first = sync("").await;
    let token = &first.element_texts("sync-token")[0];
    assert_eq!(
        (first.element_texts("href").len(), sync(token).await.element_texts("href").len()),
        (2, 0)
    );
    let chen =
        site.add_account("chen", AccountKind::User(User::default()), AccountState::Enabled).await;
    let second = sync(token).await;
    assert_eq!(second.element_texts("href"), [format!("{path}{}.vcf", chen.0)]);
    assert!(second.text.contains("FN:CHEN"));
    site.change(Change::RemoveAccount(site.anna.id)).await;
    let third = sync(&second.element_texts("sync-token")[0]).await;
    assert_eq!(third.element_texts("href"), [format!("{path}{}.vcf", site.anna.id.0)]);
    assert!(third.element_texts("status")[0].contains("404"));
    assert_eq!(sync(token).await.element_texts("href").len(), 2);
    assert!(sync("urn:posthouse:company:0").await.has_element("valid-sync-token"));
    let listed =
        ben.propfind(&ben.card_path(""), "1", "<S:getctag/>").await.element_texts("getctag");
    assert_eq!(listed.last(), third.element_texts("sync-token").last());
}

#[tokio::test]
async fn quota_is_reported_and_enforced() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    site.create_mailbox(anna.id, Some(1000)).await;
    anna.put_event("a", "SUMMARY:a").await;
    let (used, wanted) =
        (event("a", "SUMMARY:a").len(), "<quota-used-bytes/><quota-available-bytes/>");
    for path in [anna.path("calendar/"), anna.card_path("")] {
        let response = anna.propfind(&path, "0", wanted).await;
        assert_eq!(response.element_texts("quota-used-bytes"), [used.to_string()]);
        assert_eq!(response.element_texts("quota-available-bytes"), [(1000 - used).to_string()]);
    }
    let large = event("b", &format!("SUMMARY:{}", "b".repeat(1000)));
    let refused = anna.put(&anna.path("calendar/b.ics"), &large).await;
    assert!(refused.status == 507 && refused.has_element("quota-not-exceeded"), "{refused:?}");
    assert!(!ben.propfind(&ben.path(""), "0", wanted).await.has_element("quota-available-bytes"));
    let shared = site.share(Some(ShareAccess::Own)).await;
    assert!(!ben.propfind(&shared, "0", wanted).await.has_element("quota-used-bytes"));
}

#[tokio::test]
async fn discovery_omits_the_quota_of_a_missing_mailbox() {
    let site = TestServer::new().await;
    site.stores.mailbox(site.mailbox("anna")).remove_mailbox().await.unwrap();
    let wanted = "<current-user-principal/><quota-used-bytes/>";
    let response = site.anna.propfind("/dav/", "0", wanted).await;
    assert_eq!(response.status, 207, "{response:?}");
    assert!(!response.has_element("quota-used-bytes"));
}

#[tokio::test]
async fn if_none_match_prevents_overwriting() {
    let site = TestServer::new().await;
    let (anna, path) = (&site.anna, site.anna.path("calendar/a.ics"));
    for (title, status) in [("SUMMARY:first", 201), ("SUMMARY:second", 412)] {
        let response = anna.send("PUT", &path, &[("if-none-match", "*")], &event("a", title)).await;
        assert_eq!(response.status, status);
    }
    assert_eq!(anna.get(&path).await.text, event("a", "SUMMARY:first"));
}

#[tokio::test]
async fn large_cards_round_trip_and_sync_in_batches() {
    let site = TestServer::new().await;
    let (anna, path) = (&site.anna, site.anna.card_path("contacts/"));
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
    let (mut token, mut batches) = (String::new(), Vec::new());
    for is_truncated in [true, false] {
        let text = anna.sync(&path, &token, "<V:address-data/>").await.text;
        assert_eq!(text.contains("number-of-matches-within-limits"), is_truncated);
        batches.push(text.matches("BEGIN:VCARD").count());
        let start = text.rfind("urn:posthouse:sync").unwrap();
        token = text[start..].split('<').next().unwrap().to_owned();
    }
    assert_eq!(batches, [16, 2]);
}

#[tokio::test]
async fn principal_search_accepts_the_python_caldav_form() {
    let site = TestServer::new().await;
    let search = format!(
        "<principal-property-search {NAMESPACES}><property-search><prop><displayname/></prop><match>ann</match>\
         </property-search><prop/><C:calendar-home-set/><displayname/></principal-property-search>"
    );
    let found = site.ben.send("REPORT", "/dav/", &[], &search).await;
    assert!(
        found.element_texts("displayname") == ["ANNA"] && found.has_element("calendar-home-set"),
        "{found:?}"
    );
}
