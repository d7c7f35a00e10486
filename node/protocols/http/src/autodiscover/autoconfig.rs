//! Autoconfig (`config-v1.1.xml`), with which Thunderbird and related clients configure themselves.

use axum::{
    extract::State,
    http::Uri,
    response::{IntoResponse, Response},
};

use super::{IMAPS_PORT, SUBMISSIONS_PORT, XML};

/// Returns the domain in `?emailaddress=`, or an empty string.
fn domain(uri: &Uri) -> String {
    let query = uri.query().unwrap_or_default().replace("%40", "@");
    let address = query.split('&').find_map(|part| part.strip_prefix("emailaddress="));
    let domain = address.and_then(|address| address.rsplit_once('@')).map(|(_, domain)| domain);
    let plain = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '-';
    domain.filter(|domain| domain.chars().all(plain)).unwrap_or_default().to_lowercase()
}

pub(super) async fn client_config(State(host): State<String>, uri: Uri) -> Response {
    let domain = domain(&uri);
    let domain = if domain.is_empty() { "%EMAILDOMAIN%".to_owned() } else { domain };
    let server = |element: &str, kind: &str, port: u16, socket: &str| {
        format!(
            "    <{element} type=\"{kind}\">\n      <hostname>{host}</hostname>\n      <port>{port}</port>\n      \
             <socketType>{socket}</socketType>\n      <username>%EMAILADDRESS%</username>\n      \
             <authentication>password-cleartext</authentication>\n    </{element}>\n"
        )
    };
    let servers = [
        server("incomingServer", "imap", IMAPS_PORT, "SSL"),
        server("incomingServer", "pop3", 995, "SSL"),
        server("outgoingServer", "smtp", SUBMISSIONS_PORT, "SSL"),
        server("outgoingServer", "smtp", 587, "STARTTLS"),
    ]
    .concat();
    let dav = |element: &str, kind: &str| {
        format!(
            "  <{element} type=\"{kind}\">\n    <username>%EMAILADDRESS%</username>\n    \
             <authentication>http-basic</authentication>\n    <serverURL>https://{host}/dav/</serverURL>\n  </{element}>\n"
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
