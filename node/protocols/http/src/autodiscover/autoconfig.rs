//! Autoconfig (`config-v1.1.xml`), with which Thunderbird and related clients configure themselves.

use axum::{
    extract::State,
    http::Uri,
    response::{IntoResponse, Response},
};
use posthouse_auth::Service;
use posthouse_directory::ClientPort;
use posthouse_mime::html::escape_html;

use super::{ClientSettings, SettingsSource, XML};

/// Returns the domain in `?emailaddress=`, or an empty string.
fn domain(uri: &Uri) -> String {
    let query = uri.query().unwrap_or_default().replace("%40", "@");
    let address = query.split('&').find_map(|part| part.strip_prefix("emailaddress="));
    let domain = address.and_then(|address| address.rsplit_once('@')).map(|(_, domain)| domain);
    let plain = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '-';
    domain.filter(|domain| domain.chars().all(plain)).unwrap_or_default().to_lowercase()
}

/// Returns the `authentication` elements of a service. Thunderbird uses the first method that it
/// implements, and does not try the next one if that method fails.
fn authentication(settings: &ClientSettings, service: Service) -> String {
    let methods: &[&str] = match (settings.kerberos.contains(&service), settings.prefers_kerberos) {
        (true, true) => &["GSSAPI", "password-cleartext"],
        (true, false) => &["password-cleartext", "GSSAPI"],
        (false, _) => &["password-cleartext"],
    };
    let element = |method: &&str| format!("      <authentication>{method}</authentication>\n");
    methods.iter().map(element).collect()
}

pub(super) async fn client_config(State(settings): State<SettingsSource>, uri: Uri) -> Response {
    let settings = settings();
    let (host, public_url) = (escape_html(&settings.host), escape_html(&settings.public_url));
    let domain = domain(&uri);
    let domain = if domain.is_empty() { "%EMAILDOMAIN%".to_owned() } else { domain };
    let server = |element: &str, kind: &str, service: Service, port: ClientPort, socket: &str| {
        let ClientPort { number: port, is_enabled: true } = port else { return String::new() };
        let authentication = authentication(&settings, service);
        format!(
            "    <{element} type=\"{kind}\">\n      <hostname>{host}</hostname>\n      <port>{port}</port>\n      \
             <socketType>{socket}</socketType>\n      <username>%EMAILADDRESS%</username>\n\
             {authentication}    </{element}>\n"
        )
    };
    let servers = [
        server("incomingServer", "imap", Service::Imap, settings.ports.imaps, "SSL"),
        server("incomingServer", "pop3", Service::Pop3, settings.ports.pop3s, "SSL"),
        server("outgoingServer", "smtp", Service::Submission, settings.ports.submissions, "SSL"),
        server(
            "outgoingServer",
            "smtp",
            Service::Submission,
            settings.ports.submission,
            "STARTTLS",
        ),
    ]
    .concat();
    // Thunderbird ignores these elements and discovers CalDAV and CardDAV as in RFC 6764.
    let dav = |element: &str, kind: &str| {
        format!(
            "  <{element} type=\"{kind}\">\n    <username>%EMAILADDRESS%</username>\n    \
             <authentication>http-basic</authentication>\n    <serverURL>{public_url}/dav/</serverURL>\n  </{element}>\n"
        )
    };
    let others = dav("addressBook", "carddav") + &dav("calendar", "caldav");
    let text = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<clientConfig version=\"1.1\">\n  <emailProvider id=\"{domain}\">\n    \
         <domain>{domain}</domain>\n    <displayName>{domain}</displayName>\n    \
         <displayShortName>{domain}</displayShortName>\n{servers}  </emailProvider>\n{others}</clientConfig>\n"
    );
    (XML, text).into_response()
}
