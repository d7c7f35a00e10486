//! Builds LDAP responses (RFC 4511 §4.1.9).

use ldap3_proto::{
    control::LdapControl,
    proto::{
        LdapBindResponse, LdapExtendedResponse, LdapMsg, LdapOp, LdapResult, LdapResultCode as Code,
    },
};

use super::SessionAction;
use crate::codec::Operation;

/// The OID of the notice of disconnection (RFC 4511 §4.4.1).
const NOTICE_OF_DISCONNECTION: &str = "1.3.6.1.4.1.1466.20036";

/// Builds the response to one request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Responder {
    id: i32,
    operation: Operation,
}

fn ldap_result(code: Code, message: &str) -> LdapResult {
    LdapResult { code, matcheddn: String::new(), message: message.to_owned(), referral: Vec::new() }
}

/// Builds the notice of disconnection, which tells the client why the connection is closing.
pub(crate) fn disconnect_notice(code: Code, message: &str) -> LdapMsg {
    let name = Some(NOTICE_OF_DISCONNECTION.to_owned());
    let response = LdapExtendedResponse { res: ldap_result(code, message), name, value: None };
    LdapMsg::new(0, LdapOp::ExtendedResponse(response))
}

impl Responder {
    pub(crate) fn new(id: i32, operation: Operation) -> Self {
        Self { id, operation }
    }

    pub(crate) fn id(&self) -> i32 {
        self.id
    }

    fn send(self, op: LdapOp, controls: Vec<LdapControl>) -> Vec<SessionAction> {
        vec![SessionAction::Send(Box::new(LdapMsg::new_with_ctrls(self.id, op, controls)))]
    }

    /// Sends a plain result in the response type that matches the request. Abandon and Unbind have
    /// no response.
    pub(crate) fn result(self, code: Code, message: &str) -> Vec<SessionAction> {
        let result = ldap_result(code, message);
        let op = match self.operation {
            Operation::Bind => return self.bind(result.code, message, None),
            Operation::Search => LdapOp::SearchResultDone(result),
            Operation::Modify => LdapOp::ModifyResponse(result),
            Operation::Add => LdapOp::AddResponse(result),
            Operation::Delete => LdapOp::DelResponse(result),
            Operation::ModifyDn => LdapOp::ModifyDNResponse(result),
            Operation::Compare => LdapOp::CompareResult(result),
            Operation::Extended => LdapOp::ExtendedResponse(LdapExtendedResponse {
                res: result,
                name: None,
                value: None,
            }),
            Operation::Abandon | Operation::Unbind => return Vec::new(),
        };
        self.send(op, Vec::new())
    }

    pub(crate) fn bind(
        self,
        code: Code,
        message: &str,
        saslcreds: Option<Vec<u8>>,
    ) -> Vec<SessionAction> {
        let response = LdapBindResponse { res: ldap_result(code, message), saslcreds };
        self.send(LdapOp::BindResponse(response), Vec::new())
    }

    pub(crate) fn search_done(
        self,
        code: Code,
        message: &str,
        controls: Vec<LdapControl>,
    ) -> Vec<SessionAction> {
        self.send(LdapOp::SearchResultDone(ldap_result(code, message)), controls)
    }

    pub(crate) fn extended(self, name: Option<&str>, value: Option<Vec<u8>>) -> Vec<SessionAction> {
        let name = name.map(str::to_owned);
        let response = LdapExtendedResponse { res: ldap_result(Code::Success, ""), name, value };
        self.send(LdapOp::ExtendedResponse(response), Vec::new())
    }
}
