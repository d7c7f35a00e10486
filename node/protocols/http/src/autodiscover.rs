//! Lets mail clients configure themselves from an address alone: autoconfig for Thunderbird and
//! related clients, and Autodiscover for Outlook and phones. The response is the same for every
//! address, so it does not reveal which users exist. No password is required.

mod autoconfig;
mod mobilesync;
mod settings;

use std::sync::Arc;

use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, State},
    http::{StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing::{any, get},
};
use posthouse_mime::html::escape_html;
use posthouse_net::xml::Element;
use serde_json::json;

pub use self::settings::ClientSettings;

/// The IMAP port with implicit TLS.
pub(crate) const IMAPS_PORT: u16 = 993;
/// The submission port with implicit TLS.
pub(crate) const SUBMISSIONS_PORT: u16 = 465;
/// The maximum size of an Autodiscover request.
const MAX_REQUEST_BYTES: usize = 16 << 10;
const XML: [(header::HeaderName, &str); 1] =
    [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];

/// Returns the current settings. It is called for each request, so changes apply immediately.
type SettingsSource = Arc<dyn Fn() -> ClientSettings + Send + Sync>;

/// Builds the routes that mail clients use before they have a password. They are also served on
/// port 80.
pub fn autodiscover_router(
    settings: impl Fn() -> ClientSettings + Send + Sync + 'static,
) -> Router {
    let settings: SettingsSource = Arc::new(settings);
    let mut router = Router::new()
        .route("/autodiscover/autodiscover.json", get(autodiscover_v2))
        .route("/autodiscover/autodiscover.json/v1.0/{address}", get(autodiscover_v2))
        .route("/mail/config-v1.1.xml", get(autoconfig::client_config))
        .route("/.well-known/autoconfig/mail/config-v1.1.xml", get(autoconfig::client_config));
    // Clients differ in how they capitalise the path.
    for path in [
        "/autodiscover/autodiscover.xml",
        "/Autodiscover/Autodiscover.xml",
        "/AutoDiscover/AutoDiscover.xml",
        "/autodiscover/Autodiscover.xml",
    ] {
        router = router.route(path, any(autodiscover));
    }
    router.layer(DefaultBodyLimit::max(MAX_REQUEST_BYTES)).with_state(settings)
}

/// Returns the text of the first `EMailAddress` element, at any depth and in any namespace.
fn email_address(element: &Element) -> Option<String> {
    match element.name.parts() {
        (_, "EMailAddress") => Some(element.text().trim().to_owned()),
        _ => element.children().find_map(email_address),
    }
}

/// Handles Autodiscover V2, which returns the URL of one protocol. It cannot describe IMAP, so the
/// supported protocols are ActiveSync and the XML form of Autodiscover.
async fn autodiscover_v2(State(settings): State<SettingsSource>, uri: Uri) -> Response {
    let ClientSettings { public_url, activesync_url, .. } = settings();
    let mut urls = vec![("AutodiscoverV1", format!("{public_url}/autodiscover/autodiscover.xml"))];
    urls.extend(activesync_url.map(|url| ("ActiveSync", url)));
    let is_requested = |protocol: &str| {
        let wanted = format!("Protocol={protocol}");
        uri.query().unwrap_or_default().split('&').any(|given| given.eq_ignore_ascii_case(&wanted))
    };
    if let Some((protocol, url)) = urls.iter().find(|(protocol, _)| is_requested(protocol)) {
        return Json(json!({ "Protocol": protocol, "Url": url })).into_response();
    }
    let message = match urls.len() {
        1 => "This server supports only the protocol AutodiscoverV1.",
        _ => "This server supports only the protocols ActiveSync and AutodiscoverV1.",
    };
    let error = json!({ "ErrorCode": "InvalidProtocol", "ErrorMessage": message });
    (StatusCode::BAD_REQUEST, Json(error)).into_response()
}

async fn autodiscover(State(settings): State<SettingsSource>, request_body: Bytes) -> Response {
    let request_body = String::from_utf8_lossy(&request_body);
    let address = Element::parse_lenient(&request_body).ok().as_ref().and_then(email_address);
    let address = address.filter(|address| !address.contains(['"', '>'])).unwrap_or_default();
    if request_body.contains("mobilesync") {
        let text = mobilesync::response(&address, settings().activesync_url.as_deref());
        return (XML, text).into_response();
    }
    let address = escape_html(&address);
    let host = escape_html(&settings().host);
    // Autodiscover cannot name Kerberos for these protocols. `SPA` would make Outlook use NTLM and
    // nothing else.
    let protocol = |kind: &str, port: u16| {
        format!(
            "<Protocol><Type>{kind}</Type><Server>{host}</Server><Port>{port}</Port><LoginName>{address}</LoginName>\
             <DomainRequired>off</DomainRequired><SPA>off</SPA><SSL>on</SSL><Encryption>SSL</Encryption><AuthRequired>on</AuthRequired></Protocol>"
        )
    };
    let protocols =
        [protocol("IMAP", IMAPS_PORT), protocol("POP3", 995), protocol("SMTP", SUBMISSIONS_PORT)]
            .concat();
    let text = format!(
        "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n<Autodiscover xmlns=\"http://schemas.microsoft.com/exchange/autodiscover/responseschema/2006\">\
         <Response xmlns=\"http://schemas.microsoft.com/exchange/autodiscover/outlook/responseschema/2006a\">\
         <Account><AccountType>email</AccountType><Action>settings</Action>{protocols}</Account></Response></Autodiscover>\n"
    );
    (XML, text).into_response()
}

#[cfg(test)]
mod tests {
    use axum::{body::Body, http::Request};
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;

    const ENDPOINT: &str = "https://mail.example.test/Microsoft-Server-ActiveSync";

    async fn send(method: &str, path: &str, body: &str) -> String {
        send_with(None, method, path, body).await
    }

    async fn send_with(url: Option<&'static str>, method: &str, path: &str, body: &str) -> String {
        let settings = move || ClientSettings {
            activesync_url: url.map(str::to_owned),
            host: "mail.example.test".to_owned(),
            public_url: "https://mail.example.test".to_owned(),
            kerberos: Vec::new(),
            prefers_kerberos: true,
        };
        let request = Request::builder().method(method).uri(path);
        let request = request.body(Body::from(body.to_owned())).unwrap();
        let response = autodiscover_router(settings).oneshot(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        format!("{status} {}", String::from_utf8(body.to_vec()).unwrap())
    }

    #[tokio::test]
    async fn clients_discover_the_server_and_markup_is_not_reflected() {
        let path = "/.well-known/autoconfig/mail/config-v1.1.xml?emailaddress=anna%40Example.test";
        let text = send("GET", path, "").await;
        for part in [
            "200",
            "<domain>example.test</domain>",
            "<port>993</port>",
            "<calendar type=\"caldav\">",
            "<addressBook type=\"carddav\">",
            "<serverURL>https://mail.example.test/dav/</serverURL>",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
        let text = send("GET", "/mail/config-v1.1.xml?emailaddress=a@%3Cscript%3E", "").await;
        assert!(text.contains("%EMAILDOMAIN%") && !text.contains("script"), "{text}");
        let request_body = "<Autodiscover xmlns='x'><Request><EMailAddress>anna@example.test</EMailAddress></Request></Autodiscover>";
        let text = send("POST", "/Autodiscover/Autodiscover.xml", request_body).await;
        assert!(text.contains("<LoginName>anna@example.test</LoginName>"), "{text}");
        let phone = "<AcceptableResponseSchema>http://x/mobilesync/y</AcceptableResponseSchema>";
        let text = send("POST", "/autodiscover/autodiscover.xml", phone).await;
        assert!(text.contains("601") && !text.contains("<Server>"), "{text}");
    }

    #[tokio::test]
    async fn json_autodiscover_refers_only_to_the_xml_form_without_activesync() {
        let path = "/autodiscover/autodiscover.json/v1.0/anna@example.test?Protocol=AutodiscoverV1";
        let text = send("GET", path, "").await;
        let url = r#""Url":"https://mail.example.test/autodiscover/autodiscover.xml""#;
        assert!(text.starts_with("200") && text.contains(url), "{text}");
        let path = "/autodiscover/autodiscover.json?Email=anna@example.test&Protocol=ActiveSync";
        let text = send("GET", path, "").await;
        assert!(text.starts_with("400") && text.contains("InvalidProtocol"), "{text}");
    }

    #[tokio::test]
    async fn phones_discover_activesync_in_xml_and_json() {
        let schema = "http://schemas.microsoft.com/exchange/autodiscover/mobilesync";
        let request_body = format!(
            "<Autodiscover xmlns='{schema}/requestschema/2006'><Request>\
             <EMailAddress>r&amp;d@example.test</EMailAddress>\
             <AcceptableResponseSchema>{schema}/responseschema/2006</AcceptableResponseSchema>\
             </Request></Autodiscover>"
        );
        let path = "/Autodiscover/Autodiscover.xml";
        let text = send_with(Some(ENDPOINT), "POST", path, &request_body).await;
        let root = Element::parse_lenient(text.strip_prefix("200 OK ").unwrap()).unwrap();
        assert_eq!(email_address(&root).as_deref(), Some("r&d@example.test"));
        assert!(text.contains(&format!("<Response xmlns=\"{schema}/responseschema/2006\">")));
        assert!(text.contains(&format!("<Type>MobileSync</Type><Url>{ENDPOINT}</Url>")), "{text}");
        for path in [
            "/autodiscover/autodiscover.json?Email=anna@example.test&Protocol=ActiveSync",
            "/autodiscover/autodiscover.json/v1.0/nobody@example.test?protocol=activesync",
        ] {
            let expected = json!({ "Protocol": "ActiveSync", "Url": ENDPOINT });
            let text = send_with(Some(ENDPOINT), "GET", path, "").await;
            assert_eq!(text, format!("200 OK {expected}"));
        }
        let path = "/autodiscover/autodiscover.json?Protocol=EWS";
        assert!(send_with(Some(ENDPOINT), "GET", path, "").await.starts_with("400"));
    }

    #[tokio::test]
    async fn login_name_is_the_escaped_address_or_empty() {
        for (content, expected) in [
            ("<a:EMailAddress> r&amp;d@example.test </a:EMailAddress>", "r&amp;d@example.test"),
            ("<EMailAddress><![CDATA[<b]]></EMailAddress>", "&lt;b"),
            ("<EMailAddress>&lt;b/&gt;</EMailAddress>", ""),
            ("<EMailAddress>", ""),
        ] {
            let request_body = format!("<Autodiscover><Request>{content}</Request></Autodiscover>");
            let text = send("POST", "/autodiscover/autodiscover.xml", &request_body).await;
            assert!(text.contains(&format!("<LoginName>{expected}</LoginName>")), "{text}");
        }
    }
}
