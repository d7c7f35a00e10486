use std::sync::{Arc, Mutex};

use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
};

use super::*;

type Asked = Arc<Mutex<Vec<String>>>;

/// Starts a loopback server. `respond` maps `METHOD path` to a status, optionally followed by
/// header lines, and a body.
async fn serve(answer: impl Fn(&str) -> (String, String) + Send + 'static) -> (String, Asked) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, asked) = (format!("http://{}", listener.local_addr().unwrap()), Asked::default());
    let noted = asked.clone();
    tokio::spawn(async move {
        loop {
            let mut line = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while line.read_line(&mut head).await.unwrap() > 2 {}
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
            line.read_exact(&mut body).await.unwrap();
            let request = head.split(" HTTP/").next().unwrap().to_owned();
            let (status, body) = answer(&request);
            noted.lock().unwrap().push(request);
            let head =
                format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}", body.len());
            line.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
        }
    });
    (url, asked)
}

fn said(resources: &[(&str, &str)]) -> (String, String) {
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

fn dav(url: String, is_own: bool) -> Dav {
    let (person, user) = ("anna@x.test".to_owned(), "somebody".to_owned());
    let password = Zeroizing::new("secret".to_owned());
    Dav::new(DavAccount { urls: vec![url], fingerprint: None, person, user, password, is_own })
}

const CALENDAR: &str = "<resourcetype><collection/><calendar/></resourcetype>";

fn annas(request: &str) -> (String, String) {
    let home = "<calendar-home-set><href>/anna/</href></calendar-home-set>";
    let work = format!(
        "{CALENDAR}<displayname>R&amp;D</displayname><calendar-color>#FF2968FF</calendar-color>"
    );
    let tasks = format!(
        "{CALENDAR}<supported-calendar-component-set><comp name='VTODO'/></supported-calendar-component-set>"
    );
    match request {
        "PROPFIND /.well-known/caldav" => status("301 Moved\r\nlocation: /dav/"),
        "PROPFIND /dav/" => said(&[(
            "/dav/",
            "<current-user-principal><href>/p/anna</href></current-user-principal>",
        )]),
        "PROPFIND /p/anna" => said(&[("/p/anna", home)]),
        "PROPFIND /anna/" => said(&[
            ("/anna/", "<resourcetype><collection/></resourcetype>"),
            ("/anna/work/", &work),
            ("/anna/to%20do/", &tasks),
            ("/anna/bens/", "<resourcetype><calendar/><shared/></resourcetype>"),
        ]),
        "PROPFIND /anna/work/" => said(&[
            ("/anna/work/", CALENDAR),
            ("/anna/work/a%40b.ics", "<getetag>\"1\"</getetag>"),
            ("/anna/work/left out.ics", ""),
            ("/anna/work/gone.ics", ""),
            ("/anna/work/broken.ics", ""),
        ]),
        "REPORT /anna/work/" => {
            said(&[("/anna/work/a@b.ics", "<calendar-data>A:1&#13;\nB:&lt;\n</calendar-data>")])
        }
        "GET /anna/work/left%20out.ics" => ("200 OK".into(), "C:1\r\n".into()),
        "GET /anna/work/broken.ics" => status("500 Broken"),
        _ => status("404 Not Found"),
    }
}

#[tokio::test]
async fn collections_are_found_from_the_name_of_the_server_and_read() {
    let mut source = dav(serve(annas).await.0, true);
    let folders = source.folders().await.unwrap().found;
    let shown: Vec<_> =
        folders.iter().map(|f| (&*f.path[0], f.role, f.colour.as_deref())).collect();
    assert_eq!(shown, [("to do", Role::Tasks, None), ("R&D", Role::Calendar, Some("#ff2968"))]);
    let entries = source.list(&folders[1]).await.unwrap().found;
    assert_eq!(entries[0].version, "\"1\"");
    let fetched = source.fetch(&folders[1], &entries, &[]).await.unwrap();
    let bytes = |text: &'static str| Fetched::Bytes(text.into());
    assert_eq!(fetched[..3], [bytes("A:1\r\nB:<\r\n"), bytes("C:1\r\n"), Fetched::Gone]);
    assert!(matches!(&fetched[3], Fetched::Broken(why) if why.contains("500")));
}

#[tokio::test]
async fn an_administrator_gets_the_persons_collections_and_never_his_own() {
    let (url, _) = serve(|request| match request {
        "PROPFIND /x.test/anna/" => said(&[
            ("/x.test/anna/", "<calendar-home-set><href>/admin/</href></calendar-home-set>"),
            ("/x.test/anna/hers/", CALENDAR),
        ]),
        _ => said(&[("/admin/his/", CALENDAR)]),
    })
    .await;
    let found = dav(format!("{url}/{{domain}}/{{local}}/"), false).folders().await.unwrap().found;
    assert_eq!(found.iter().map(|folder| &*folder.path[0]).collect::<Vec<_>>(), ["hers"]);
    let refused = dav(url, false).folders().await.unwrap_err();
    assert!(matches!(refused, Trouble::Lasting(why) if why.contains("{name}")));
}

#[tokio::test]
async fn the_password_goes_to_no_other_server() {
    let (other, asked) = serve(annas).await;
    for answer in [
        status(&format!("302 Found\r\nlocation: {other}/dav/")),
        status(&format!("307 Found\r\nlocation: {}/dav/", other.replace("http:", ""))),
        said(&[(
            "/",
            &format!("<calendar-home-set><href>{other}/anna/</href></calendar-home-set>"),
        )]),
    ] {
        let refused =
            dav(serve(move |_| answer.clone()).await.0, true).folders().await.unwrap_err();
        assert!(matches!(&refused, Trouble::Lasting(why) if why.contains(&other)), "{refused}");
    }
    assert!(asked.lock().unwrap().is_empty());
}

#[tokio::test]
async fn what_is_listed_as_being_elsewhere_is_named() {
    let (other, asked) = serve(annas).await;
    let (calendar, event) = (format!("{other}/b/"), format!("{other}/a/1.ics"));
    let (url, _) = serve(move |request| match request {
        "PROPFIND /a/" => said(&[(&event, "")]),
        _ => said(&[("/a/", CALENDAR), (&calendar, CALENDAR)]),
    })
    .await;
    let mut source = dav(format!("{url}/{{local}}/"), false);
    let Listing { found, problems } = source.folders().await.unwrap();
    assert!(found.len() == 1 && problems[0].why.contains(&other), "{problems:?}");
    assert!(
        matches!(source.list(&found[0]).await, Err(Trouble::Folder(why)) if why.contains(&other))
    );
    assert!(asked.lock().unwrap().is_empty());
}

#[tokio::test]
async fn what_passes_is_told_from_what_lasts() {
    for (said, passes, word) in [
        ("401 No", false, "password"),
        ("503 Busy", true, "busy"),
        ("200 OK", false, "no CalDAV"),
        ("302 Round\r\nlocation: /", false, "no CalDAV"),
    ] {
        let trouble = dav(serve(|_| status(said)).await.0, true).folders().await.unwrap_err();
        assert_eq!(matches!(trouble, Trouble::Passing(_)), passes, "{trouble}");
        assert!(
            trouble.to_string().contains(word) && !trouble.to_string().contains("secret"),
            "{trouble}"
        );
    }
}
