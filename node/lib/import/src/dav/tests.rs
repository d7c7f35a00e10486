use std::sync::{Arc, Mutex};

use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
};

use super::*;

type RequestLog = Arc<Mutex<Vec<String>>>;

/// Starts a loopback server. `respond` maps `METHOD path` to a status, optionally followed by
/// header lines, and a body.
async fn serve(
    respond: impl Fn(&str) -> (String, String) + Send + 'static,
) -> (String, RequestLog) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, requests) =
        (format!("http://{}", listener.local_addr().unwrap()), RequestLog::default());
    let log = requests.clone();
    tokio::spawn(async move {
        loop {
            let mut connection = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while connection.read_line(&mut head).await.unwrap() > 2 {}
            let length =
                head.lines().find_map(|connection| connection.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
            connection.read_exact(&mut body).await.unwrap();
            let request = head.split(" HTTP/").next().unwrap().to_owned();
            let (status, body) = respond(&request);
            log.lock().unwrap().push(request);
            let head =
                format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}", body.len());
            connection.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
        }
    });
    (url, requests)
}

fn multistatus(resources: &[(&str, &str)]) -> (String, String) {
    let one = |(href, properties): &(&str, &str)| {
        format!(
            "<d:response><d:href>{href}</d:href><d:propstat><d:prop>{properties}</d:prop>\
             <d:status>HTTP/1.1 200 OK</d:status></d:propstat></d:response>"
        )
    };
    let all: String = resources.iter().map(one).collect();
    ("207 Multi-Status".into(), format!("<d:multistatus xmlns:d='DAV:'>{all}</d:multistatus>"))
}

fn status(status: &str) -> (String, String) {
    (status.into(), String::new())
}

fn dav(url: String, is_owner_login: bool) -> DavSource {
    let (owner, user) = ("anna@x.test".to_owned(), "somebody".to_owned());
    let password = Zeroizing::new("secret".to_owned());
    DavSource::new(DavAccount {
        urls: vec![url],
        fingerprint: None,
        older_ciphers: OlderCiphers::Never,
        owner,
        user,
        password,
        is_owner_login,
    })
}

const CALENDAR: &str = "<resourcetype><collection/><calendar/></resourcetype>";

fn annas_server(request: &str) -> (String, String) {
    let home = "<calendar-home-set><href>/anna/</href></calendar-home-set>";
    let work = format!(
        "{CALENDAR}<displayname>R&amp;D</displayname><calendar-color>#FF2968FF</calendar-color>"
    );
    let tasks = format!(
        "{CALENDAR}<supported-calendar-component-set><comp name='VTODO'/></supported-calendar-component-set>"
    );
    match request {
        "PROPFIND /.well-known/caldav" => status("301 Moved\r\nlocation: /dav/"),
        "PROPFIND /dav/" => multistatus(&[(
            "/dav/",
            "<current-user-principal><href>/p/anna</href></current-user-principal>",
        )]),
        "PROPFIND /p/anna" => multistatus(&[("/p/anna", home)]),
        "PROPFIND /anna/" => multistatus(&[
            ("/anna/", "<resourcetype><collection/></resourcetype>"),
            ("/anna/work/", &work),
            ("/anna/to%20do/", &tasks),
            ("/anna/bens/", "<resourcetype><calendar/><shared/></resourcetype>"),
        ]),
        "PROPFIND /anna/work/" => multistatus(&[
            ("/anna/work/", CALENDAR),
            ("/anna/work/a%40b.ics", "<getetag>\"1\"</getetag>"),
            ("/anna/work/left out.ics", ""),
            ("/anna/work/gone.ics", ""),
            ("/anna/work/broken.ics", ""),
        ]),
        "REPORT /anna/work/" => multistatus(&[(
            "/anna/work/a@b.ics",
            "<calendar-data>A:1&#13;\nB:&lt;\n</calendar-data>",
        )]),
        "GET /anna/work/left%20out.ics" => ("200 OK".into(), "C:1\r\n".into()),
        "GET /anna/work/broken.ics" => status("500 Broken"),
        _ => status("404 Not Found"),
    }
}

#[tokio::test]
async fn collections_are_discovered_from_the_server_url_and_fetched() {
    let mut source = dav(serve(annas_server).await.0, true);
    let folders = source.folders().await.unwrap().items;
    let shown: Vec<_> =
        folders.iter().map(|f| (&*f.path[0], f.role, f.colour.as_deref())).collect();
    assert_eq!(
        shown,
        [("to do", FolderRole::Tasks, None), ("R&D", FolderRole::Calendar, Some("#ff2968"))]
    );
    let entries = source.list(&folders[1]).await.unwrap().items;
    assert_eq!(entries[0].version, "\"1\"");
    let fetched = source.fetch(&folders[1], &entries, &[]).await.unwrap();
    let bytes = |text: &'static str| FetchResult::Bytes(text.into());
    assert_eq!(fetched[..3], [bytes("A:1\r\nB:<\r\n"), bytes("C:1\r\n"), FetchResult::Gone]);
    assert!(matches!(&fetched[3], FetchResult::Unreadable(reason) if reason.contains("500")));
}

#[tokio::test]
async fn sharees_are_read_from_each_invite_property() {
    let apple = "<invite xmlns='http://calendarserver.org/ns/'>\
        <organizer><d:href>mailto:anna@x.test</d:href></organizer>\
        <user><d:href>mailto:bob@x.test</d:href><invite-accepted/><access><read-write/></access></user>\
        <user><d:href>/principals/chen/</d:href><invite-noresponse/><access><read/></access></user></invite>";
    let webdav = "<invite xmlns='DAV:'>\
        <sharee><href>/principals/anna</href><share-access><shared-owner/></share-access></sharee>\
        <sharee><href>mailto:bob@x.test</href><share-access><read-write/></share-access><invite-accepted/></sharee></invite>";
    let nextcloud = "<invite xmlns='http://owncloud.org/ns'><user>\
        <d:href>principal:principals/groups/R%26D+Team</d:href><invite-accepted/><access><read/></access></user></invite>";
    let bob = AclEntry::new("user=bob@x.test", "lrswite");
    let chen = AclEntry { is_accepted: false, ..AclEntry::new("user=chen", "lr") };
    for (invite, expected) in [
        (webdav, vec![bob.clone()]),
        (&[apple, webdav].concat(), vec![bob, chen]),
        (nextcloud, vec![AclEntry::new("group=R&D Team", "lr")]),
        ("", Vec::new()),
    ] {
        let properties = format!("{CALENDAR}<owner-principal/>{invite}");
        let response = multistatus(&[("/a/", &properties), ("/b_shared_by_bob/", &properties)]);
        let mut source = dav(serve(move |_| response.clone()).await.0 + "/{name}/", false);
        let folders = source.folders().await.unwrap().items;
        assert_eq!((folders.len(), source.skipped_folders().len()), (1, 1));
        assert_eq!(source.acl(&folders[0]).await.unwrap(), Some(expected), "{invite}");
    }
}

#[tokio::test]
async fn administrator_login_returns_only_the_owners_collections() {
    let (url, _) = serve(|request| match request {
        "PROPFIND /x.test/anna/" => multistatus(&[
            ("/x.test/anna/", "<calendar-home-set><href>/admin/</href></calendar-home-set>"),
            ("/x.test/anna/hers/", CALENDAR),
        ]),
        _ => multistatus(&[("/admin/his/", CALENDAR)]),
    })
    .await;
    let found = dav(format!("{url}/{{domain}}/{{local}}/"), false).folders().await.unwrap().items;
    assert_eq!(found.iter().map(|folder| &*folder.path[0]).collect::<Vec<_>>(), ["hers"]);
    let refused = dav(url, false).folders().await.unwrap_err();
    assert!(matches!(refused, SourceError::Permanent(reason) if reason.contains("{name}")));
}

#[tokio::test]
async fn password_is_not_sent_to_another_origin() {
    let (other, requests) = serve(annas_server).await;
    for response in [
        status(&format!("302 Found\r\nlocation: {other}/dav/")),
        status(&format!("307 Found\r\nlocation: {}/dav/", other.replace("http:", ""))),
        multistatus(&[(
            "/",
            &format!("<calendar-home-set><href>{other}/anna/</href></calendar-home-set>"),
        )]),
    ] {
        let refused =
            dav(serve(move |_| response.clone()).await.0, true).folders().await.unwrap_err();
        assert!(
            matches!(&refused, SourceError::Permanent(reason) if reason.contains(&other)),
            "{refused}"
        );
    }
    assert!(requests.lock().unwrap().is_empty());
}

#[tokio::test]
async fn resources_on_another_origin_are_reported() {
    let (other, requests) = serve(annas_server).await;
    let (calendar, event) = (format!("{other}/b/"), format!("{other}/a/1.ics"));
    let (url, _) = serve(move |request| match request {
        "PROPFIND /a/" => multistatus(&[(&event, "")]),
        _ => multistatus(&[("/a/", CALENDAR), (&calendar, CALENDAR)]),
    })
    .await;
    let mut source = dav(format!("{url}/{{local}}/"), false);
    let Listing { items, problems } = source.folders().await.unwrap();
    assert!(items.len() == 1 && problems[0].reason.contains(&other), "{problems:?}");
    assert!(
        matches!(source.list(&items[0]).await, Err(SourceError::FolderUnreadable(reason)) if reason.contains(&other))
    );
    assert!(requests.lock().unwrap().is_empty());
}

#[tokio::test]
async fn transient_and_permanent_errors_are_distinguished() {
    for (status_line, is_transient, word) in [
        ("401 No", false, "password"),
        ("503 Busy", true, "temporarily unavailable"),
        ("200 OK", false, "No CalDAV"),
        ("302 Round\r\nlocation: /", false, "No CalDAV"),
    ] {
        let error = dav(serve(|_| status(status_line)).await.0, true).folders().await.unwrap_err();
        assert_eq!(matches!(error, SourceError::Transient(_)), is_transient, "{error}");
        assert!(
            error.to_string().contains(word) && !error.to_string().contains("secret"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn objects_with_any_line_ending_are_fetched_with_crlf() {
    const LINES: [&str; 4] = ["BEGIN:VCALENDAR", "X-A:one", " two", "END:VCALENDAR"];
    for (in_report, in_get) in [("&#13;", "\r"), ("\r", "\n"), ("&#13;\n", "\r\n")] {
        let data = format!("<calendar-data>{}{in_report}</calendar-data>", LINES.join(in_report));
        let (url, _) = serve(move |request| match request {
            "REPORT /a/" => multistatus(&[("/a/1.ics", &data)]),
            "GET /a/2.ics" => ("200 OK".into(), LINES.join(in_get) + in_get),
            _ => multistatus(&[("/a/", CALENDAR)]),
        })
        .await;
        let mut source = dav(format!("{url}/{{local}}/"), false);
        let folder = source.folders().await.unwrap().items.remove(0);
        let items = ["/a/1.ics", "/a/2.ics"]
            .map(|key| SourceItem { key: key.into(), ..Default::default() });
        let expected = FetchResult::Bytes((LINES.join("\r\n") + "\r\n").into());
        let fetched = source.fetch(&folder, &items, &[]).await.unwrap();
        assert_eq!(fetched, [expected.clone(), expected], "{in_report:?}");
    }
    let with_cr_in_a_value = Bytes::from("BEGIN:VCARD\r\nNOTE:a\rb\r\nEND:VCARD\r\n");
    assert_eq!(object_to_crlf(with_cr_in_a_value.clone()), with_cr_in_a_value);
}
