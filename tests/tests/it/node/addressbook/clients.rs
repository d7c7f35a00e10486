//! Anna's clients of the address books, one for each protocol.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    activesync::{
        Element, Phone,
        tags::{air_sync, search},
    },
    dav::DavClient,
    node::TestNode,
};
use serde_json::{Value, json};

use super::ldapsearch;

pub(crate) struct Clients<'a> {
    node: &'a TestNode,
    pub(crate) http: DavClient,
    pub(crate) phone: Phone,
    jmap_account: Value,
}

impl<'a> Clients<'a> {
    pub(crate) fn new(node: &'a TestNode) -> Result<Self> {
        let http = DavClient::new(node, Vec::new(), "anna")?;
        let session: Value =
            serde_json::from_str(&http.send("GET", "/jmap/session", &[], "")?.text)?;
        let jmap_account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"].clone();
        Ok(Self { node, http, phone: Phone::set_up(node, "anna", "phone")?, jmap_account })
    }

    /// Searches all address books, and returns the entries as LDIF.
    pub(crate) fn ldap(&self, filter: &str, attributes: &[&str]) -> Result<String> {
        let options = [&["-o", "ldif-wrap=no", "-b", "", filter], attributes].concat();
        let output = ldapsearch(self.node, "ldaps", &options);
        ensure!(output.status.success(), "{filter}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Returns the response, with unfolded vCards, to a query for a number in one address book.
    pub(crate) fn carddav(&self, book: &str, number: &str) -> Result<String> {
        let query = format!(
            "<addressbook-query xmlns='urn:ietf:params:xml:ns:carddav' xmlns:d='DAV:'>\
             <d:prop><d:getetag/><address-data/></d:prop><filter><prop-filter name='TEL'>\
             <text-match match-type='equals'>{number}</text-match>\
             </prop-filter></filter></addressbook-query>"
        );
        let path = format!("/dav/card/{}/{book}/", self.http.id);
        let response = self.http.send("REPORT", &path, &["Depth: 1"], &query)?;
        ensure!(response.status == 207, "{response:?}");
        Ok(response.text.replace("&#13;", "").replace('\r', "").replace("\n ", ""))
    }

    /// Returns the cards that a filter finds in all address books. Webmail searches in this way.
    pub(crate) fn jmap(&self, filter: &Value) -> Result<Value> {
        let ids = json!({"resultOf": "q", "name": "ContactCard/query", "path": "/ids"});
        let request = json!({
            "using": ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:contacts"],
            "methodCalls": [
                ["ContactCard/query", {"accountId": self.jmap_account, "filter": filter}, "q"],
                ["ContactCard/get", {"accountId": self.jmap_account, "#ids": ids}, "g"],
            ],
        });
        let headers = ["Content-Type: application/json"];
        let response = self.http.send("POST", "/jmap/api", &headers, &request.to_string())?;
        let body: Value =
            serde_json::from_str(&response.text).with_context(|| response.text.clone())?;
        body.pointer("/methodResponses/1/1/list").cloned().with_context(|| response.text)
    }

    /// Searches the global address list, or Anna's contacts, and returns the response as text.
    pub(crate) fn activesync(&self, is_global: bool, text: &str) -> Result<String> {
        let contacts = [air_sync::Class.text("Contacts"), search::FreeText.text(text)];
        let store: [Element; 2] = match is_global {
            true => [search::Name.text("GAL"), search::Query.text(text)],
            false => [search::Name.text("Mailbox"), search::Query.of([search::And.of(contacts)])],
        };
        Ok(format!("{:?}", self.phone.send(&search::Search.of([search::Store.of(store)]))?))
    }

    /// Sends an EWS operation, and returns the response as text.
    pub(crate) fn ews(&self, operation: &str) -> Result<String> {
        let request = format!(
            "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
             xmlns='http://schemas.microsoft.com/exchange/services/2006/messages' \
             xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types'>\
             <s:Header><t:RequestServerVersion Version='Exchange2013'/></s:Header>\
             <s:Body>{operation}</s:Body></s:Envelope>"
        );
        Ok(self
            .http
            .send("POST", "/EWS/Exchange.asmx", &["Content-Type: text/xml"], &request)?
            .text)
    }
}
