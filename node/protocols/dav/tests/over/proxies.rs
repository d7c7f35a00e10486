//! Tests delegation as Apple's Calendar uses it (`calendar-proxy`).

use posthouse_directory::{Delegate, Share, ShareAccess};
use posthouse_store::FolderUse;

use crate::support::{NAMESPACES, TestClient, TestServer, event, meeting};

fn principal(user: &TestClient) -> String {
    format!("/dav/principals/{}/", user.id.0)
}

fn group(owner: &TestClient, access: &str) -> String {
    format!("{}calendar-proxy-{access}/", principal(owner))
}

async fn set_members(user: &TestClient, group: &str, members: &[String]) -> u16 {
    let hrefs = Vec::from_iter(members.iter().map(|one| format!("<href>{one}</href>"))).concat();
    let set = format!("<set><prop><group-member-set>{hrefs}</group-member-set></prop></set>");
    let body = format!("<propertyupdate {NAMESPACES}>{set}</propertyupdate>");
    user.send("PROPPATCH", group, &[], &body).await.status
}

/// Returns the hrefs in a property, without that of the resource.
async fn hrefs(user: &TestClient, path: &str, property: &str) -> Vec<String> {
    user.propfind(path, "0", property).await.element_texts("href").split_off(1)
}

/// Returns Ben's access as a proxy, on which Anna's groups and his own principal must agree.
async fn bens_access(TestServer { anna, ben, .. }: &TestServer) -> Option<&'static str> {
    let mut found = None;
    for access in ["read", "write"] {
        let members = hrefs(anna, &group(anna, access), "<group-member-set/>").await;
        let owners =
            hrefs(ben, &principal(ben), &format!("<S:calendar-proxy-{access}-for/>")).await;
        let groups = hrefs(ben, &principal(ben), "<group-membership/>").await;
        let is_member = members == [principal(ben)];
        assert_eq!(owners == [principal(anna)], is_member, "{access}");
        assert_eq!(groups == [group(anna, access)], is_member, "{access}");
        found = found.xor(is_member.then_some(access));
    }
    found
}

#[tokio::test]
async fn shares_and_delegation_determine_the_proxy_and_its_access() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    anna.put_event("a", "SUMMARY:Plan").await;
    for (share, is_delegate, access, get, put) in [
        (None, false, None, 404, 404),
        (None, true, None, 404, 404),
        (Some(ShareAccess::Busy), true, None, 404, 404),
        (Some(ShareAccess::Read), true, Some("read"), 200, 403),
        (Some(ShareAccess::Write), false, Some("read"), 200, 204),
        (Some(ShareAccess::Write), true, Some("write"), 200, 204),
    ] {
        server.share(share).await;
        server.change(Delegate { owner: anna.id, delegate: ben.id }.set(is_delegate)).await;
        let path = anna.path("calendar/a.ics");
        assert_eq!(bens_access(&server).await, access, "{share:?} {is_delegate}");
        assert_eq!(ben.get(&path).await.status, get, "{share:?} {is_delegate}");
        assert_eq!(ben.put(&path, &event("a", "SUMMARY:Plan")).await.status, put, "{share:?}");
    }

    server.share(None).await;
    server.change(Delegate { owner: anna.id, delegate: ben.id }.set(false)).await;
    let tasks = server.folder_id(anna.id, FolderUse::Tasks).await;
    for (folder, grantee) in [(Share::ALL, Share::domain(server.domain)), (tasks, ben.id)] {
        server.change(Share::set(anna.id, folder, grantee, Some(ShareAccess::Read))).await;
        assert_eq!(bens_access(&server).await, None, "{folder}");
    }
}

#[tokio::test]
async fn proxy_finds_the_owners_home_and_invites_from_it() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    anna.put_event("private", "SUMMARY:Doctor\nCLASS:PRIVATE").await;
    let listing = anna.propfind(&principal(anna), "1", "<resourcetype/>").await;
    assert!(listing.has_element("calendar-proxy-write"), "{listing:?}");
    assert_eq!(set_members(anna, &group(anna, "write"), &[principal(ben)]).await, 207);

    let expand = format!(
        "<expand-property {NAMESPACES}>\
         <property name='calendar-proxy-write-for' namespace='http://calendarserver.org/ns/'>\
         <property name='calendar-home-set' namespace='urn:ietf:params:xml:ns:caldav'/>\
         <property name='schedule-outbox-URL' namespace='urn:ietf:params:xml:ns:caldav'/>\
         </property></expand-property>"
    );
    let found = ben.send("REPORT", &principal(ben), &[], &expand).await.element_texts("href");
    assert_eq!(found[1..], [principal(anna), anna.path(""), anna.path("outbox/")]);
    // This client would list the calendar twice.
    let other = ben.send("REPORT", &principal(ben), &[("user-agent", "DAVx5/4.4")], &expand).await;
    assert_eq!(other.element_texts("href"), [principal(ben)]);

    let home = ben.propfind(&anna.path(""), "1", "<resourcetype/><quota-used-bytes/>").await;
    assert_eq!(
        home.element_texts("href"),
        ["", "calendar/", "inbox/", "outbox/"].map(|one| anna.path(one))
    );
    assert!(!home.has_element("shared") && !home.has_element("quota-used-bytes"), "{home:?}");
    let changes = ben.sync(&anna.path("calendar/"), "", "<C:calendar-data/>").await;
    assert_eq!(changes.element_texts("href"), [anna.path("calendar/private.ics")]);
    assert!(!changes.text.contains("Doctor"), "{changes:?}");

    let invitation = event("m", &meeting("anna", "chen", "NEEDS-ACTION"));
    assert_eq!(ben.put(&anna.path("calendar/m.ics"), &invitation).await.status, 201);
    let sent = server.spooled_invitations().await;
    assert!(sent.len() == 1 && sent[0].1.contains("SENT-BY"), "{sent:?}");

    for (method, path, status) in [
        ("MKCALENDAR", anna.path("new/"), 403),
        ("DELETE", anna.path("calendar/"), 403),
        ("DELETE", anna.path("inbox/a.ics"), 403),
        ("PROPFIND", anna.path("tasks/"), 404),
        ("PROPFIND", anna.card_path(""), 404),
    ] {
        assert_eq!(ben.send(method, &path, &[], "").await.status, status, "{method} {path}");
    }
}

#[tokio::test]
async fn owner_replaces_the_members_of_the_groups() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let member = [principal(ben)];
    // Calendar changes the access with one request for each group, in either order.
    for (access, members, expected) in [
        ("read", &member[..], Some("read")),
        ("write", &member[..], Some("write")),
        ("read", &[][..], Some("write")),
        ("read", &member[..], Some("read")),
        ("write", &[][..], Some("read")),
        ("write", &member[..], Some("write")),
        ("write", &[][..], None),
    ] {
        assert_eq!(set_members(anna, &group(anna, access), members).await, 207);
        assert_eq!(bens_access(&server).await, expected, "{access} {members:?}");
        assert_eq!(server.directory.acts_for(ben.id, anna.id), expected == Some("write"));
    }

    server.change(Share::set(anna.id, Share::ALL, ben.id, Some(ShareAccess::Read))).await;
    for (user, access, members) in [
        (ben, "write", vec![principal(ben)]),
        (anna, "write", vec![principal(anna)]),
        (anna, "write", vec![principal(ben), "mailto:x@remote.test".into()]),
        (anna, "read", Vec::new()),
    ] {
        assert_eq!(set_members(user, &group(anna, access), &members).await, 403, "{members:?}");
        assert_eq!(bens_access(&server).await, Some("read"));
    }
    assert!(hrefs(ben, &group(anna, "read"), "<group-member-set/>").await.is_empty());
}
