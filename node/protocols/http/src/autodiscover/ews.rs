//! The Autodiscover responses that name Exchange Web Services: the plain XML form (MS-OXDSCLI) and
//! the SOAP operation GetUserSettings (MS-OXWSADISC). They describe the server as Exchange 2016.
//! The address stands in for the display name, because the request is not authenticated.

use axum::{
    body::Bytes,
    extract::State,
    http::{HeaderMap, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use posthouse_mime::html::escape_html;
use posthouse_net::xml::Element;

use super::SettingsSource;

/// Parts of the `User-Agent` of clients that work best with EWS. Thunderbird is not among them,
/// because it would prefer EWS to IMAP.
const AGENTS: [&str; 6] = [
    "ExchangeWebServices",
    "MacOutlook",
    "eM Client",
    "eMClient",
    "Evolution",
    "ExchangeServicesClient",
];
const NAMESPACE: &str = "http://schemas.microsoft.com/exchange/2010/Autodiscover";
const VERSION: &str = "15.01.2507.000";
/// [`VERSION`] in the bit fields of the element `ServerVersion`.
const PACKED_VERSION: &str = "73C189CB";
const SCHEMAS: &str = "Exchange2007, Exchange2007_SP1, Exchange2010, Exchange2010_SP1, \
    Exchange2010_SP2, Exchange2013, Exchange2013_SP1, Exchange2015, Exchange2016";
/// The limits of one GetUserSettings request. The size of the response is their product.
const MAX_USERS: usize = 20;
const MAX_SETTINGS: usize = 128;

/// Returns whether the plain XML form names EWS to this client. Classic Outlook, which announces
/// MAPI over HTTP, would take the response for a promise of MAPI.
pub(super) fn is_wanted(headers: &HeaderMap) -> bool {
    let agent = headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok());
    // eM Client has been seen without the field.
    agent.is_none_or(|agent| AGENTS.iter().any(|known| agent.contains(known)))
        && !headers.contains_key("x-mapihttpcapability")
}

/// Returns the element `User` of the plain XML form.
pub(super) fn user(address: &str) -> String {
    let address = escape_html(address);
    format!(
        "<User><DisplayName>{address}</DisplayName>\
         <AutoDiscoverSMTPAddress>{address}</AutoDiscoverSMTPAddress></User>"
    )
}

/// Returns the elements `Protocol` for internal and external clients. `AuthPackage` names the scheme
/// that always works, and the endpoint offers the others in its challenge.
pub(super) fn protocols(url: &str) -> String {
    let uri = url.parse::<Uri>().unwrap_or_default();
    let (host, url) = (escape_html(uri.host().unwrap_or_default()), escape_html(url));
    let protocol = |kind: &str| {
        format!(
            "<Protocol><Type>{kind}</Type><Server>{host}</Server>\
             <ServerVersion>{PACKED_VERSION}</ServerVersion><SSL>On</SSL>\
             <AuthPackage>Basic</AuthPackage><ASUrl>{url}</ASUrl><EwsUrl>{url}</EwsUrl>\
             <OOFUrl>{url}</OOFUrl></Protocol>"
        )
    };
    ["EXCH", "EXPR"].map(protocol).concat()
}

/// Handles SOAP Autodiscover, which only clients of EWS use.
pub(super) async fn get_user_settings(
    State(settings): State<SettingsSource>,
    request_body: Bytes,
) -> Response {
    let Some(url) = settings().ews_url else { return StatusCode::NOT_FOUND.into_response() };
    let Some(request) = SettingsRequest::parse(&request_body) else {
        let text = format!(
            "the request must be GetUserSettings for at most {MAX_USERS} users and \
             {MAX_SETTINGS} settings\n"
        );
        return (StatusCode::BAD_REQUEST, text).into_response();
    };
    let users: String =
        request.addresses.iter().map(|address| request.user_response(address, &url)).collect();
    let text = format!(
        "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n\
         <s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
         xmlns:a=\"http://www.w3.org/2005/08/addressing\" \
         xmlns:i=\"http://www.w3.org/2001/XMLSchema-instance\"><s:Header>\
         <a:Action>{NAMESPACE}/Autodiscover/GetUserSettingsResponse</a:Action>\
         <ServerVersionInfo xmlns=\"{NAMESPACE}\"><MajorVersion>15</MajorVersion>\
         <MinorVersion>1</MinorVersion><MajorBuildNumber>2507</MajorBuildNumber>\
         <MinorBuildNumber>0</MinorBuildNumber><Version>Exchange2016</Version></ServerVersionInfo>\
         </s:Header><s:Body><GetUserSettingsResponseMessage xmlns=\"{NAMESPACE}\"><Response>\
         <ErrorCode>NoError</ErrorCode><ErrorMessage/><UserResponses>{users}</UserResponses>\
         </Response></GetUserSettingsResponseMessage></s:Body></s:Envelope>\n"
    );
    ([(header::CONTENT_TYPE, "text/xml; charset=utf-8")], text).into_response()
}

/// A GetUserSettings request.
struct SettingsRequest {
    addresses: Vec<String>,
    /// The names of the requested settings.
    names: Vec<String>,
}

impl SettingsRequest {
    fn parse(body: &[u8]) -> Option<Self> {
        let envelope = Element::parse(body).ok()?;
        let path = ["Body", "GetUserSettingsRequestMessage", "Request"];
        let request = path.iter().try_fold(&envelope, |parent, name| parent.child_named(name))?;
        let text = |element: &Element| element.text().trim().to_owned();
        let users = request.child_named("Users")?.children();
        let addresses: Vec<_> =
            users.map(|user| user.child_named("Mailbox").map(text)).collect::<Option<_>>()?;
        let names: Vec<_> =
            request.child_named("RequestedSettings")?.children().map(text).collect();
        (addresses.len() <= MAX_USERS && names.len() <= MAX_SETTINGS)
            .then_some(Self { addresses, names })
    }

    fn user_response(&self, address: &str, url: &str) -> String {
        let known = [
            ("UserDisplayName", address),
            ("AutoDiscoverSMTPAddress", address),
            ("InternalEwsUrl", url),
            ("ExternalEwsUrl", url),
            ("EwsSupportedSchemas", SCHEMAS),
            ("ExternalEwsVersion", VERSION),
            ("CasVersion", VERSION),
        ];
        let found = known.iter().filter(|(name, _)| self.names.iter().any(|one| one == name));
        let found: String = found.map(|(name, value)| setting(name, value)).collect();
        let missing = self.names.iter().filter(|one| known.iter().all(|(name, _)| *one != name));
        let missing: String = missing.map(|name| setting_error(name)).collect();
        format!(
            "<UserResponse><ErrorCode>NoError</ErrorCode><ErrorMessage/>\
             <RedirectTarget i:nil=\"true\"/><UserSettingErrors>{missing}</UserSettingErrors>\
             <UserSettings>{found}</UserSettings></UserResponse>"
        )
    }
}

fn setting(name: &str, value: &str) -> String {
    format!(
        "<UserSetting i:type=\"StringSetting\"><Name>{name}</Name><Value>{}</Value></UserSetting>",
        escape_html(value)
    )
}

fn setting_error(name: &str) -> String {
    format!(
        "<UserSettingError><ErrorCode>SettingIsNotAvailable</ErrorCode>\
         <ErrorMessage>The server does not provide this setting.</ErrorMessage>\
         <SettingName>{}</SettingName></UserSettingError>",
        escape_html(name)
    )
}
