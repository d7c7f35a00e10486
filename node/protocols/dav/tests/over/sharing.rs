//! Tests shared folders and published calendars.

use posthouse_directory::{
    Account, AccountKind, AccountState, AliasInfo, Change, Delegate, Publication, ResourceInfo,
    SettingChange, Share, ShareAccess, User, key,
};
use posthouse_store::{FolderUse, MailboxId, ObjectChange, Property, Request, Response};

use crate::support::{NAMESPACES, TestServer, event, query};

const ALARM: &str = "BEGIN:VALARM\nTRIGGER:-PT5M\nEND:VALARM";

#[tokio::test]
async fn free_busy_access_reveals_only_times() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    anna.put_event("secret-1", &format!("SUMMARY:secret\nLOCATION:secret\nX-A:secret\n{ALARM}"))
        .await;
    anna.put_event("secret-2", "SUMMARY:secret\nTRANSP:TRANSPARENT").await;
    let tasks = site.folder_id(anna.id, FolderUse::Tasks).await;
    site.change(Share::set(anna.id, tasks, ben.id, Some(ShareAccess::Busy))).await;
    let path = site.share(Some(ShareAccess::Busy)).await;
    assert_eq!(ben.calendar_names().await, ["Calendar", "Tasks", "Calendar (ANNA)"]);

    let synced = ben.sync(&path, "", "<getetag/><C:calendar-data/>").await;
    let [href] = &synced.element_texts("href")[..] else { panic!("{synced:?}") };
    let multiget = format!(
        "<C:calendar-multiget {NAMESPACES}><prop><C:calendar-data/></prop><href>{href}</href></C:calendar-multiget>"
    );
    for response in [
        ben.get(href).await,
        ben.get(&path).await,
        ben.send("REPORT", &path, &[], &multiget).await,
        ben.send("REPORT", &path, &[], &query("", "")).await,
    ] {
        let text = &response.text;
        assert!(text.contains("SUMMARY:Busy") && text.contains("20900102T090000Z"), "{response:?}");
        assert!(!text.contains("secret") && !text.contains("VALARM"), "{text}");
    }
    assert_eq!(
        ben.propfind(&path, "1", "<getetag/>").await.element_texts("href"),
        [path.clone(), href.clone()]
    );
    assert_eq!(ben.get(&format!("{path}secret-1.ics")).await.status, 404);
    for name in ["UID", "SUMMARY", "LOCATION"] {
        let filter = format!(
            "<C:prop-filter name='{name}'><C:text-match>secret</C:text-match></C:prop-filter>"
        );
        assert!(
            !ben.send("REPORT", &path, &[], &query("", &filter)).await.has_element("href"),
            "{name}"
        );
    }
    let own = anna.get(&anna.path("calendar/secret-1.ics")).await;
    assert!(!synced.element_texts("getetag")[0].contains(own.header("etag").trim_matches('"')));
    let rights = ben.propfind(&path, "0", "<current-user-privilege-set/>").await;
    assert!(
        rights.has_element("read-free-busy")
            && !rights.has_element("read")
            && !rights.has_element("bind")
    );

    // A cancelled event is reported to Ben as removed. A change of his access invalidates his sync
    // token.
    let token = &synced.element_texts("sync-token")[0];
    anna.put_event("secret-1", "STATUS:CANCELLED").await;
    let changes = ben.sync(&path, token, "<getetag/>").await;
    assert!(
        changes.element_texts("href") == [href.clone()]
            && changes.element_texts("status")[0].contains("404"),
        "{changes:?}"
    );
    site.share(Some(ShareAccess::Read)).await;
    assert!(ben.sync(&path, token, "<getetag/>").await.has_element("valid-sync-token"));
}

#[tokio::test]
async fn private_events_alarms_and_colours_are_not_shared() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    anna.put_event("private", "SUMMARY:Dentist\nCLASS:PRIVATE").await;
    anna.put_event("open", &format!("SUMMARY:Tea\n{ALARM}")).await;
    let path = site.share(Some(ShareAccess::Own)).await;
    let (private, open) = (format!("{path}private.ics"), format!("{path}open.ics"));
    assert!(ben.get(&private).await.text.contains("SUMMARY:Busy"));
    assert!(!ben.get(&path).await.text.contains("Dentist"));
    assert!(
        !ben.propfind(&private, "0", "<current-user-privilege-set/>")
            .await
            .has_element("write-content")
    );
    assert_eq!(ben.put(&private, &event("private", "SUMMARY:x")).await.status, 403);
    assert_eq!(ben.send("DELETE", &private, &[], "").await.status, 403);
    let to = ben.path("calendar/copy.ics");
    assert_eq!(ben.send("COPY", &private, &[("destination", &to)], "").await.status, 403);

    assert!(!ben.get(&open).await.text.contains("VALARM"));
    assert_eq!(ben.put(&open, &event("open", "SUMMARY:Cake")).await.status, 204);
    let hers = anna.get(&anna.path("calendar/open.ics")).await.text;
    assert!(hers.contains("Cake") && hers.contains("VALARM"), "{hers}");

    let both = [(anna, anna.path("calendar/"), "#111111"), (ben, path, "#222222")];
    for (who, path, colour) in &both {
        let set = format!("<set><prop><A:calendar-color>{colour}</A:calendar-color></prop></set>");
        let set = format!("<propertyupdate {NAMESPACES}>{set}</propertyupdate>");
        assert_eq!(who.send("PROPPATCH", path, &[], &set).await.status, 207);
    }
    for (who, path, colour) in &both {
        assert_eq!(
            who.propfind(path, "0", "<A:calendar-color/>").await.element_texts("calendar-color"),
            [*colour]
        );
    }
}

#[tokio::test]
async fn apple_sharing_works_and_unmounting_affects_only_the_sharee() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    let own = anna.path("team/");
    assert_eq!(anna.send("MKCALENDAR", &own, &[], "").await.status, 201);
    let invite = async |who: &str| {
        let body = format!(
            "<S:share {NAMESPACES}><S:set><href>mailto:{who}</href><S:read-write/></S:set></S:share>"
        );
        anna.send("POST", &own, &[("content-type", "text/xml")], &body).await.status
    };
    assert_eq!(invite("friend@far.test").await, 403);
    assert_eq!(invite("ben@example.test").await, 200);
    let folder = site.directory.shares_of(anna.id)[0].folder;
    let path = ben.path(&format!("shared-{folder}/"));
    assert_eq!(ben.put(&format!("{path}a.ics"), &event("a", "SUMMARY:a")).await.status, 201);
    for who in [Share::EVERYBODY, Share::domain(site.domain)] {
        site.change(Share::set(anna.id, folder, who, Some(ShareAccess::Read))).await;
    }
    let invite_property = anna.propfind(&own, "0", "<S:invite/>").await;
    assert_eq!(
        invite_property.element_texts("href")[1..],
        ["mailto:anna@example.test", "mailto:ben@example.test"]
    );

    assert_eq!(ben.send("DELETE", &path, &[], "").await.status, 204);
    assert_eq!(ben.calendar_names().await, ["Calendar", "Tasks"]);
    assert_eq!(site.directory.shares_of(anna.id).len(), 2);
    assert_eq!(anna.get(&format!("{own}a.ics")).await.status, 200);
    assert_eq!(invite("ben@example.test").await, 200);
    assert_eq!(ben.calendar_names().await, ["Calendar", "Tasks", "team (ANNA)"]);

    let published = Publication { secret: "s".into(), busy_only: false, descriptions: false };
    site.change(Publication::set(anna.id, folder, Some(&published))).await;
    assert_eq!(anna.send("DELETE", &own, &[], "").await.status, 204);
    assert_eq!(site.directory.shares_of(anna.id), []);
    assert_eq!(site.directory.publication(anna.id, folder), None);
}

#[tokio::test]
async fn shared_mailboxes_rooms_and_public_folders_are_mounted() {
    let site = TestServer::new().await;
    let ben = &site.ben;
    let user = || AccountKind::User(User::default());
    let info = site.add_account("info", user(), AccountState::SharedMailbox).await;
    site.change(Delegate { owner: info, delegate: ben.id }.set(true)).await;
    assert_eq!(ben.calendar_names().await[2..], ["Calendar (INFO)", "Tasks (INFO)"]);
    let path = ben.path(&format!("shared-{}/", site.folder_id(info, FolderUse::Calendar).await));
    let private = format!("{path}a.ics");
    assert_eq!(ben.put(&private, &event("a", "SUMMARY:Ours\nCLASS:PRIVATE")).await.status, 201);
    assert!(ben.get(&private).await.text.contains("Ours"), "nobody else could see it");
    assert_eq!(ben.send("DELETE", &path, &[], "").await.status, 204);
    assert_eq!(ben.calendar_names().await[2..], ["Tasks (INFO)"]);
    site.change(Delegate { owner: info, delegate: ben.id }.set(false)).await;
    assert_eq!(ben.get(&private).await.status, 404);

    let room = site
        .add_account("room", AccountKind::Resource(ResourceInfo::default()), AccountState::Enabled)
        .await;
    site.change(Share::subscribe(ben.id, room, Share::ALL, Some(true))).await;
    assert_eq!(ben.calendar_names().await[2..], ["Calendar (ROOM)"]);
    let path = ben.path(&format!("shared-{}/", site.folder_id(room, FolderUse::Calendar).await));
    assert_eq!(ben.put(&format!("{path}a.ics"), &event("a", "SUMMARY:a")).await.status, 403);
    assert_eq!(ben.send("DELETE", &path, &[], "").await.status, 204);
    assert_eq!(site.directory.mailbox_access(ben.id, room), None);

    let public = site.add_account("public", user(), AccountState::PublicFolders).await;
    site.create_mailbox(public, None).await;
    let (name, value) = (Property::NAME.to_owned(), Some("Holidays".to_owned()));
    let properties = vec![Property { viewer: None, name, value }];
    let change =
        ObjectChange::CreateFolder { purpose: FolderUse::Calendar, slug: "h".into(), properties };
    let mailbox = MailboxId(public.0);
    site.stores.request(Request::ChangeObjects { mailbox, change }).await.unwrap();
    let all = Share::set(public, Share::ALL, Share::domain(site.domain), Some(ShareAccess::Write));
    site.change(all).await;
    assert_eq!(ben.calendar_names().await[2..], ["Holidays"]);
    let path = ben.propfind(&ben.path(""), "1", "<displayname/>").await.element_texts("href")[3]
        .clone()
        + "a.ics";
    assert_eq!(ben.put(&path, &event("a", "ATTENDEE:mailto:a@far.test")).await.status, 201);
    assert_eq!(ben.send("DELETE", &path, &[], "").await.status, 204);
    let folders = site.stores.request(Request::ObjectFolders { mailbox, viewer: None }).await;
    assert!(matches!(folders, Ok(Response::ObjectFolders(all)) if all.len() == 1));
}

#[tokio::test]
async fn published_calendar_has_only_the_chosen_details() {
    let site = TestServer::new().await;
    let lines = "SUMMARY:Fair\nDESCRIPTION:Agenda\nCATEGORIES:Debtor\nATTENDEE:mailto:eve@far.test";
    site.anna.put_event("a", lines).await;
    site.anna.put_event("b", "SUMMARY:Holiday\nTRANSP:TRANSPARENT").await;
    let folder = site.folder_id(site.anna.id, FolderUse::Calendar).await;
    let mut tags = Vec::new();
    for (busy_only, descriptions, expected) in
        [(true, true, ""), (false, false, "Fair Holiday"), (false, true, "Fair Holiday Agenda")]
    {
        let publication = Publication { secret: "s".into(), busy_only, descriptions };
        site.change(Publication::set(site.anna.id, folder, Some(&publication))).await;
        let file = site.anonymous.get(&publication.path(site.anna.id, folder)).await;
        let mut found = vec!["Fair", "Holiday", "Agenda", "Debtor", "eve@"];
        found.retain(|marker| file.text.contains(marker));
        assert_eq!((file.status, &*found.join(" ")), (200, expected));
        let tag = file.header("etag").to_owned();
        assert!(!tags.contains(&tag));
        tags.push(tag);
    }
}

#[tokio::test]
async fn contact_that_becomes_private_leaves_a_shared_address_book() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    let folder = site.folder_id(anna.id, FolderUse::Contacts).await;
    site.change(Share::set(anna.id, folder, ben.id, Some(ShareAccess::Write))).await;
    let (own, book) =
        (anna.card_path("contacts/a.vcf"), ben.card_path(&format!("shared-{folder}/")));
    let card = |class: &str| {
        format!(
            "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:a\r\nFN:Doctor\r\nCLASS:{class}\r\nEND:VCARD\r\n"
        )
    };
    assert_eq!(anna.put(&own, &card("PUBLIC")).await.status, 201);
    assert!(ben.get(&book).await.text.contains("Doctor"));
    let token = ben.sync(&book, "", "<getetag/>").await.element_texts("sync-token").remove(0);
    assert_eq!(anna.put(&own, &card("PRIVATE")).await.status, 204);

    let changes = ben.sync(&book, &token, "<getetag/>").await;
    assert!(changes.text.contains("a.vcf") && changes.text.contains(" 404 "), "{changes:?}");
    assert!(!ben.propfind(&book, "1", "<getetag/>").await.text.contains("a.vcf"));
    assert!(!ben.get(&book).await.text.contains("Doctor"));
    let shared = format!("{book}a.vcf");
    assert_eq!(ben.get(&shared).await.status, 404);
    assert_eq!(ben.put(&shared, &card("PUBLIC")).await.status, 403);
    assert!(anna.get(&own).await.text.contains("CLASS:PRIVATE"));
}

#[tokio::test]
async fn published_calendar_is_readable_until_its_url_is_revoked() {
    let site = TestServer::new().await;
    let TestServer { anna, anonymous, .. } = &site;
    anna.put_event("open", &format!("SUMMARY:Tea\n{ALARM}")).await;
    anna.put_event("private", "SUMMARY:Dentist\nCLASS:PRIVATE").await;
    let folder = site.folder_id(anna.id, FolderUse::Calendar).await;
    let publish = async |secret: &str, busy_only| {
        let publication = Publication { secret: secret.into(), busy_only, descriptions: false };
        site.change(Publication::set(anna.id, folder, Some(&publication))).await;
        publication.path(anna.id, folder)
    };
    let path = publish("first", false).await;
    let file = anonymous.get(&path).await;
    assert!(file.text.contains("SUMMARY:Tea") && file.text.contains("SUMMARY:Busy"), "{file:?}");
    assert!(!file.text.contains("Dentist") && !file.text.contains("VALARM"));
    let if_none_match = [("if-none-match", file.header("etag"))];
    assert_eq!(anonymous.send("GET", &path, &if_none_match, "").await.status, 304);
    let head = anonymous.send("HEAD", &path, &[], "").await;
    assert_eq!((head.header("etag"), &*head.text), (file.header("etag"), ""));
    for method in ["PUT", "DELETE", "POST", "PROPPATCH", "MOVE"] {
        assert_eq!(anna.send(method, &path, &[], "").await.status, 405);
    }
    publish("first", true).await;
    let times = anonymous.send("GET", &path, &if_none_match, "").await;
    assert!(
        times.text.contains("Busy") && !times.text.contains("Tea") && !times.text.contains("open")
    );
    anna.put_event("more", "SUMMARY:More").await;
    let if_none_match = [("if-none-match", times.header("etag"))];
    assert_eq!(anonymous.send("GET", &path, &if_none_match, "").await.status, 200);

    let new = publish("second", false).await;
    let mut wrong = vec![path, format!("{new}/"), new.replace(&format!("/{folder}/"), "/999/")];
    wrong.extend([new.replace("second", ""), "/dav/published/x".into()]);
    let mut responses = Vec::new();
    for path in &wrong {
        responses.push(anonymous.get(path).await);
    }
    let mut left = (*site.directory.account(anna.id).unwrap()).clone();
    left.state = AccountState::Disabled("has left".into());
    site.change(Change::PutAccount(Box::new(left))).await;
    responses.push(anonymous.get(&new).await);
    site.change(Change::RemoveAccount(anna.id)).await;
    responses.push(anonymous.get(&new).await);
    for response in &responses {
        assert_eq!(
            (response.status, &response.headers, &*response.text),
            (404, &responses[0].headers, "")
        );
    }
}

#[tokio::test]
async fn owner_of_every_listed_calendar_resolves() {
    let site = TestServer::new().await;
    let ben = &site.ben;
    let user = || AccountKind::User(User::default());
    let disabled = |reason: &str| AccountState::Disabled(reason.to_owned());
    for (name, kind, state) in [
        ("public", user(), AccountState::PublicFolders),
        ("shared", user(), AccountState::SharedMailbox),
        ("disabled", user(), disabled("on leave")),
        ("hidden", user(), AccountState::Enabled),
        ("room", AccountKind::Resource(ResourceInfo::default()), AccountState::Enabled),
    ] {
        let account = posthouse_testkit::account(site.domain, name, kind);
        let owner = site.put_account(Account { state, published: false, ..account }).await;
        site.create_mailbox(owner, None).await;
        site.folder_id(owner, FolderUse::Calendar).await;
        site.change(Share::set(owner, Share::ALL, ben.id, Some(ShareAccess::Read))).await;
        let principal = format!("/dav/principals/{}/", owner.0);
        let listing = ben.propfind(&ben.path(""), "1", "<owner/>").await;
        assert!(listing.element_texts("href").contains(&principal), "{name}");
        let response = ben.propfind(&principal, "0", "<C:calendar-user-address-set/>").await;
        assert_eq!(response.status, 207, "{name}");
        assert_eq!(response.text.contains("mailto:"), name != "public", "{name}");
    }
    let hidden = site.directory.address_owner("hidden@example.test").unwrap();
    site.change(Share::set(hidden.id, Share::ALL, ben.id, None)).await;
    let principal = format!("/dav/principals/{}/", hidden.id.0);
    assert_eq!(ben.propfind(&principal, "0", "<displayname/>").await.status, 404);
}

#[tokio::test]
async fn address_set_has_aliases_for_those_who_can_send_from_them() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    let alias = AccountKind::Alias(AliasInfo { targets: vec!["anna".into()] });
    site.add_account("sales", alias, AccountState::Enabled).await;
    let principal = format!("/dav/principals/{}/", anna.id.0);
    for (user, is_delegate, sees_alias) in
        [(anna, false, true), (ben, false, false), (ben, true, true)]
    {
        if is_delegate {
            site.change(Delegate { owner: anna.id, delegate: ben.id }.set(true)).await;
        }
        let text = user.propfind(&principal, "0", "<C:calendar-user-address-set/>").await.text;
        assert!(text.contains(r#"preferred="1">mailto:anna@example.test<"#), "{text}");
        assert_eq!(text.contains("href>mailto:sales@example.test<"), sees_alias, "{text}");
    }
}

#[tokio::test]
async fn only_the_permission_for_private_items_changes_a_readers_etag_and_sync_token() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    anna.put_event("a", "SUMMARY:Doctor\nCLASS:PRIVATE").await;
    let path = site.share(Some(ShareAccess::Read)).await;
    let token = ben.sync(&path, "", "<getetag/>").await.element_texts("sync-token").remove(0);
    for is_permitted in [false, true, false] {
        site.change(Delegate { owner: anna.id, delegate: ben.id }.grant(is_permitted)).await;
        let response = ben.get(&format!("{path}a.ics")).await;
        assert_eq!(response.text.contains("Doctor"), is_permitted);
        assert_eq!(response.header("etag").ends_with("-r\""), !is_permitted);
        let resumed = ben.sync(&path, &token, "<getetag/>").await;
        assert_eq!(resumed.has_element("valid-sync-token"), is_permitted);
    }
}

#[tokio::test]
async fn manager_of_a_shared_calendar_keeps_the_etags_of_earlier_releases() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    anna.put_event("a", "SUMMARY:Doctor\nCLASS:PRIVATE").await;
    let state = AccountState::SharedMailbox;
    site.change(Change::SetState { account: anna.id, state }).await;
    let response = ben.get(&format!("{}a.ics", site.share(Some(ShareAccess::Own)).await)).await;
    assert!(response.text.contains("Doctor"), "{response:?}");
    assert!(response.header("etag").ends_with("-o\""), "{response:?}");
}

#[tokio::test]
async fn failed_precondition_precedes_the_refusal_of_a_private_object() {
    let site = TestServer::new().await;
    site.anna.put_event("a", "SUMMARY:Doctor\nCLASS:PRIVATE").await;
    let path = format!("{}a.ics", site.share(Some(ShareAccess::Write)).await);
    let current = site.ben.get(&path).await;
    for (method, body) in [("PUT", event("a", "SUMMARY:Party")), ("DELETE", String::new())] {
        for (condition, status) in [
            (("if-match", "\"old\""), 412),
            (("if-none-match", "*"), 412),
            (("if-match", current.header("etag")), 403),
        ] {
            let headers = [("content-type", "text/calendar"), condition];
            let response = site.ben.send(method, &path, &headers, &body).await;
            assert_eq!(response.status, status, "{method} {condition:?}");
        }
    }
}

#[tokio::test]
async fn only_a_delegate_reads_and_replaces_the_owners_reminder() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    anna.put_event("a", ALARM).await;
    let path = format!("{}a.ics", site.share(Some(ShareAccess::Write)).await);
    for (is_delegate, trigger) in [(false, "-PT5M"), (true, "-PT9M")] {
        site.change(Delegate { owner: anna.id, delegate: ben.id }.set(is_delegate)).await;
        let response = ben.get(&path).await;
        assert_eq!(response.text.contains("-PT5M"), is_delegate);
        assert_eq!(response.header("etag").ends_with("-w\""), !is_delegate);
        assert_eq!(ben.put(&path, &event("a", &ALARM.replace("5M", "9M"))).await.status, 204);
        let stored = anna.get(&anna.path("calendar/a.ics")).await.text;
        assert!(stored.contains(trigger) && stored.matches("TRIGGER").count() == 1, "{stored}");
    }
}

#[tokio::test]
async fn colleague_has_personal_reminders_in_a_shared_calendar() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    anna.put_event("a", ALARM).await;
    let folder = site.share(Some(ShareAccess::Write)).await;
    let (path, mut tags) = (format!("{folder}a.ics"), std::collections::HashSet::new());
    for trigger in [Some("-PT9M"), Some("-PT1H"), None] {
        let lines = trigger.map_or("SUMMARY:x".into(), |it| ALARM.replace("-PT5M", it));
        let token = ben.sync(&folder, "", "").await.element_texts("sync-token").remove(0);
        assert_eq!(ben.put(&path, &event("a", &lines)).await.status, 204);
        assert!(ben.sync(&folder, &token, "").await.has_element("valid-sync-token"));
        let (own, report) =
            (ben.get(&path).await, ben.sync(&folder, "", "<C:calendar-data/>").await);
        for text in [&own.text, &report.text] {
            assert_eq!(text.matches("TRIGGER").count(), usize::from(trigger.is_some()), "{text}");
            assert!(text.contains(trigger.unwrap_or_default()), "{text}");
        }
        assert!(tags.insert(own.header("etag").to_owned()));
        let stored = anna.get(&anna.path("calendar/a.ics")).await.text;
        assert!(stored.contains("-PT5M") && stored.matches("TRIGGER").count() == 1, "{stored}");
    }
}

#[tokio::test]
async fn copy_from_before_reminders_were_shared_fails_its_precondition() {
    for (condition, tag) in [("if-match", "etag"), ("if-schedule-tag-match", "schedule-tag")] {
        let site = TestServer::new().await;
        let TestServer { anna, ben, .. } = &site;
        anna.put_event("a", ALARM).await;
        let path = format!("{}a.ics", site.share(Some(ShareAccess::Write)).await);
        let cached = ben.get(&path).await;
        site.change(Delegate { owner: anna.id, delegate: ben.id }.set(true)).await;
        let current = ben.get(&path).await;
        for (copy, status) in [(cached, 412), (current, 204)] {
            let headers = [("content-type", "text/calendar"), (condition, copy.header(tag))];
            let response = ben.send("PUT", &path, &headers, &copy.text).await;
            assert_eq!(response.status, status, "{condition}");
        }
    }
}

#[tokio::test]
async fn default_permission_mounts_a_subscribed_calendar_for_reading() {
    let site = TestServer::new().await;
    let TestServer { anna, ben, .. } = &site;
    anna.put_event("a", "SUMMARY:Budget").await;
    let name = key::CALENDAR_DEFAULT_PERMISSION.into();
    site.change(Change::Set(SettingChange { name, value: Some("\"read\"".into()) })).await;
    assert_eq!(ben.calendar_names().await.len(), 2);
    site.change(Share::subscribe(ben.id, anna.id, Share::ALL, Some(true))).await;
    assert_eq!(ben.calendar_names().await.len(), 3);
    let path = ben.path(&format!("shared-{}/", site.folder_id(anna.id, FolderUse::Calendar).await));
    assert!(ben.get(&format!("{path}a.ics")).await.text.contains("Budget"));
    assert_eq!(ben.put(&format!("{path}b.ics"), &event("b", "SUMMARY:b")).await.status, 403);
    assert_eq!(ben.send("DELETE", &path, &[], "").await.status, 204);
    assert_eq!(ben.calendar_names().await.len(), 2);
}
