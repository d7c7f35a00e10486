//! Lets mail clients configure themselves from an address alone: autoconfig for Thunderbird and
//! related clients, and Autodiscover for Outlook, Macs and phones. The response is the same for
//! every address, so it does not reveal which users exist. No password is required.

mod autoconfig;
mod ews;
mod mobilesync;
mod settings;

use std::sync::Arc;

use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, State},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing::{any, get, post},
};
use posthouse_directory::{ClientPort, ClientPorts};
use posthouse_mime::html::escape_html;
use posthouse_net::xml::Element;
use serde_json::json;

pub use self::settings::ClientSettings;

/// The maximum size of an Autodiscover request.
const MAX_REQUEST_BYTES: usize = 16 << 10;
/// Clients differ in how they capitalise each segment of the path.
const SPELLINGS: [&str; 3] = ["autodiscover", "Autodiscover", "AutoDiscover"];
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
        .route("/mail/config-v1.1.xml", get(autoconfig::client_config))
        .route("/.well-known/autoconfig/mail/config-v1.1.xml", get(autoconfig::client_config));
    for path in SPELLINGS.iter().flat_map(|first| SPELLINGS.map(|last| format!("/{first}/{last}")))
    {
        router = router
            .route(&format!("{path}.json"), get(autodiscover_v2))
            .route(&format!("{path}.json/v1.0/{{address}}"), get(autodiscover_v2))
            .route(&format!("{path}.xml"), any(autodiscover))
            .route(&format!("{path}.svc"), post(ews::get_user_settings));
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
/// supported protocols are ActiveSync, EWS and the XML form of Autodiscover.
async fn autodiscover_v2(State(settings): State<SettingsSource>, uri: Uri) -> Response {
    let ClientSettings { public_url, activesync_url, ews_url, .. } = settings();
    let mut urls = vec![("AutodiscoverV1", format!("{public_url}/autodiscover/autodiscover.xml"))];
    urls.extend(activesync_url.map(|url| ("ActiveSync", url)));
    urls.extend(ews_url.map(|url| ("EWS", url)));
    let is_requested = |protocol: &str| {
        let wanted = format!("Protocol={protocol}");
        uri.query().unwrap_or_default().split('&').any(|given| given.eq_ignore_ascii_case(&wanted))
    };
    if let Some((protocol, url)) = urls.iter().find(|(protocol, _)| is_requested(protocol)) {
        return Json(json!({ "Protocol": protocol, "Url": url })).into_response();
    }
    let supported: Vec<_> = urls.iter().map(|(protocol, _)| *protocol).collect();
    let message = format!("This server supports only these protocols: {}.", supported.join(", "));
    let error = json!({ "ErrorCode": "InvalidProtocol", "ErrorMessage": message });
    (StatusCode::BAD_REQUEST, Json(error)).into_response()
}

async fn autodiscover(
    State(settings): State<SettingsSource>,
    headers: HeaderMap,
    request_body: Bytes,
) -> Response {
    let ClientSettings { host, ports, activesync_url, ews_url, .. } = settings();
    let request_body = String::from_utf8_lossy(&request_body);
    let address = Element::parse_lenient(&request_body).ok().as_ref().and_then(email_address);
    let address = address.filter(|address| !address.contains(['"', '>'])).unwrap_or_default();
    if request_body.contains("mobilesync") {
        return (XML, mobilesync::response(&address, activesync_url.as_deref())).into_response();
    }
    // Microsoft's EWS libraries use SOAP Autodiscover only if they find this header here.
    let soap = ews_url.is_some().then_some([("x-soap-enabled", "True")]);
    let (user, protocols) = match ews_url.filter(|_| ews::is_wanted(&headers)) {
        // A client that does not name itself may know only one of the two.
        Some(url) if !headers.contains_key(header::USER_AGENT) => {
            (ews::user(&address), mail_protocols(&address, &host, ports) + &ews::protocols(&url))
        }
        Some(url) => (ews::user(&address), ews::protocols(&url)),
        None => (String::new(), mail_protocols(&address, &host, ports)),
    };
    let text = format!(
        "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n<Autodiscover xmlns=\"http://schemas.microsoft.com/exchange/autodiscover/responseschema/2006\">\
         <Response xmlns=\"http://schemas.microsoft.com/exchange/autodiscover/outlook/responseschema/2006a\">{user}\
         <Account><AccountType>email</AccountType><Action>settings</Action>{protocols}</Account></Response></Autodiscover>\n"
    );
    (XML, soap, text).into_response()
}

fn mail_protocols(address: &str, host: &str, ports: ClientPorts) -> String {
    let (address, host) = (escape_html(address), escape_html(host));
    // Autodiscover cannot name Kerberos for these protocols. `SPA` would make Outlook use NTLM and
    // nothing else.
    let protocol = |(kind, ClientPort { number: port, .. }): (&str, ClientPort)| {
        format!(
            "<Protocol><Type>{kind}</Type><Server>{host}</Server><Port>{port}</Port><LoginName>{address}</LoginName>\
             <DomainRequired>off</DomainRequired><SPA>off</SPA><SSL>on</SSL><Encryption>SSL</Encryption><AuthRequired>on</AuthRequired></Protocol>"
        )
    };
    let all = [("IMAP", ports.imaps), ("POP3", ports.pop3s), ("SMTP", ports.submissions)];
    all.into_iter().filter(|(_, port)| port.is_enabled).map(protocol).collect()
}

#[cfg(test)]
mod tests {
    use axum::{
        body::Body,
        http::{Request, request::Builder},
    };
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;

    const ENDPOINT: &str = "https://mail.example.test/Microsoft-Server-ActiveSync";
    const EWS: &str = "https://www.example.test:8443/EWS/Exchange.asmx";

    async fn send(method: &str, path: &str, body: &str) -> String {
        send_with(None, method, path, body).await
    }

    async fn send_with(url: Option<&'static str>, method: &str, path: &str, body: &str) -> String {
        respond(url, None, Request::builder().method(method).uri(path), body).await
    }

    async fn respond(
        activesync_url: Option<&'static str>,
        ews_url: Option<&'static str>,
        request: Builder,
        body: &str,
    ) -> String {
        let settings = move || ClientSettings {
            activesync_url: activesync_url.map(str::to_owned),
            ews_url: ews_url.map(str::to_owned),
            host: "mail.example.test".to_owned(),
            public_url: "https://mail.example.test".to_owned(),
            ports: ClientPorts::default(),
            kerberos: Vec::new(),
            prefers_kerberos: true,
        };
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
    async fn xml_names_ews_only_to_clients_that_want_it_and_only_while_it_is_enabled() {
        let body = "<Autodiscover><EMailAddress>r&amp;d@example.test</EMailAddress></Autodiscover>";
        let request = |agent: &str| {
            Request::post("/autodiscover/autodiscover.xml").header("user-agent", agent)
        };
        for agent in [
            "macOS/15.1 AppleExchangeWebServices/836",
            "Mac OS X/10.13.6 (17G65); ExchangeWebServices/7.3 (300)",
            "eM Client/10",
            "Evolution/3.46",
        ] {
            let text = respond(None, Some(EWS), request(agent), body).await;
            let root = Element::parse(text.strip_prefix("200 OK ").unwrap().as_bytes()).unwrap();
            let account = root.child_named("Response").unwrap().child_named("Account").unwrap();
            let values = |name: &str| -> Vec<String> {
                let protocols = account.children_named("Protocol");
                protocols.map(|one| one.child_named(name).unwrap().text().into_owned()).collect()
            };
            assert_eq!(values("Type"), ["EXCH", "EXPR"]);
            assert_eq!(values("Server"), ["www.example.test"; 2]);
            assert_eq!(["EwsUrl", "ASUrl", "OOFUrl"].map(values), [[EWS; 2]; 3]);
        }
        for (url, request) in [
            (None, request("MacOutlook/16.90")),
            (Some(EWS), request("MacOutlook/16.90").header("x-mapihttpcapability", "1")),
            (Some(EWS), request("Mozilla/5.0 Gecko/20100101 Thunderbird/140.0")),
            (Some(EWS), request("Microsoft Office/16.0 (Microsoft Outlook 16.0)")),
        ] {
            let text = respond(None, url, request, body).await;
            assert!(text.contains("<Type>IMAP</Type>") && !text.contains("EXCH"), "{text}");
        }
        let anonymous = Request::post("/Autodiscover/autodiscover.xml");
        let text = respond(None, Some(EWS), anonymous, body).await;
        assert!(text.contains("<Type>IMAP</Type>") && text.contains("<EwsUrl>"), "{text}");
        let request = Request::get("/Autodiscover/Autodiscover.json?Protocol=Ews");
        let expected = json!({ "Protocol": "EWS", "Url": EWS });
        assert_eq!(respond(None, Some(EWS), request, "").await, format!("200 OK {expected}"));
    }

    #[tokio::test]
    async fn soap_returns_the_requested_settings_and_names_the_missing_ones() {
        let send = async |url, users: usize| {
            let users = "<User><Mailbox>r&amp;d@example.test</Mailbox></User>".repeat(users);
            let body = format!(
                "<s:Envelope xmlns:s='s'><s:Body><GetUserSettingsRequestMessage xmlns='a'><Request>\
                 <Users>{users}</Users><RequestedSettings><Setting>ExternalEwsUrl</Setting>\
                 <Setting>UserDisplayName</Setting><Setting>&lt;UserDN</Setting></RequestedSettings>\
                 </Request></GetUserSettingsRequestMessage></s:Body></s:Envelope>"
            );
            respond(None, url, Request::post("/autodiscover/autodiscover.svc"), &body).await
        };
        let text = send(Some(EWS), 2).await;
        Element::parse(text.strip_prefix("200 OK ").unwrap().as_bytes()).unwrap();
        for part in [
            &format!("<Name>ExternalEwsUrl</Name><Value>{EWS}</Value>"),
            "<Name>UserDisplayName</Name><Value>r&amp;d@example.test</Value>",
            "<SettingName>&lt;UserDN</SettingName>",
            "<SettingName>",
        ] {
            assert_eq!(text.matches(part).count(), 2, "{part}: {text}");
        }
        assert!(!text.contains("InternalEwsUrl"), "{text}");
        assert!(send(Some(EWS), 21).await.starts_with("400"));
        assert!(send(None, 1).await.starts_with("404"));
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
