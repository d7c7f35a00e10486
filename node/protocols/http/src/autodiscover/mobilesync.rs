//! The Autodiscover response for ActiveSync clients (MS-ASCMD §2.2.1.1).

use posthouse_mime::html::escape_html;

const SCHEMAS: &str = "http://schemas.microsoft.com/exchange/autodiscover";

/// A device that gets this error tries IMAP.
const NOT_AVAILABLE: &str = "<Response><Error Time=\"00:00:00\" Id=\"0\"><ErrorCode>601</ErrorCode>\
    <Message>Provider is not available</Message><DebugData/></Error></Response>";

/// Returns the response that names the endpoint `url`, or an error if ActiveSync is disabled.
pub(super) fn response(address: &str, url: Option<&str>) -> String {
    let response = url.map_or_else(|| NOT_AVAILABLE.to_owned(), |url| settings(address, url));
    format!(
        "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n\
         <Autodiscover xmlns=\"{SCHEMAS}/responseschema/2006\">{response}</Autodiscover>\n"
    )
}

/// The address stands in for the display name, because the request is not authenticated.
fn settings(address: &str, url: &str) -> String {
    let (address, url) = (escape_html(address), escape_html(url));
    format!(
        "<Response xmlns=\"{SCHEMAS}/mobilesync/responseschema/2006\"><Culture>en:us</Culture>\
         <User><DisplayName>{address}</DisplayName><EMailAddress>{address}</EMailAddress></User>\
         <Action><Settings><Server><Type>MobileSync</Type><Url>{url}</Url><Name>{url}</Name>\
         </Server></Settings></Action></Response>"
    )
}
