use ldap3_proto::proto::{
    LdapAddRequest, LdapBindCred, LdapBindRequest, LdapDerefAliases, LdapFilter,
    LdapModifyDNRequest, LdapModifyRequest, SaslCredentials,
};
use posthouse_directory::new_id;

use super::{bind::MAX_BIND_FAILURES, *};
use crate::{
    ber,
    codec::RawControl,
    controls::{MANAGE_DSA_IT, PAGED},
    result_pool::ResultPool,
    tree::StaticEntry,
};
use ldap3_proto::control::LdapControl;

fn request(id: i32, operation: Operation, op: LdapOp) -> LdapRequest {
    LdapRequest { id, operation, op: Some(op), controls: Vec::new() }
}

fn bind(id: i32, name: &str, password: &str) -> LdapRequest {
    let cred = LdapBindCred::Simple(password.into());
    let bind = LdapBindRequest { version: 3, dn: name.into(), cred };
    request(id, Operation::Bind, LdapOp::BindRequest(bind))
}

fn sasl(id: i32, mechanism: &str, token: &[u8]) -> LdapRequest {
    let cred = LdapBindCred::SASL(SaslCredentials {
        mechanism: mechanism.into(),
        credentials: token.into(),
    });
    let bind = LdapBindRequest { version: 3, dn: String::new(), cred };
    request(id, Operation::Bind, LdapOp::BindRequest(bind))
}

fn search_request(base: &str, scope: Scope) -> LdapSearchRequest {
    LdapSearchRequest {
        base: base.into(),
        scope,
        aliases: LdapDerefAliases::Never,
        sizelimit: 0,
        timelimit: 0,
        typesonly: false,
        filter: LdapFilter::Present("objectClass".into()),
        attrs: Vec::new(),
    }
}

fn search(id: i32) -> LdapRequest {
    request(id, Operation::Search, LdapOp::SearchRequest(search_request("", Scope::Subtree)))
}

fn extended(id: i32, name: &str) -> LdapRequest {
    let extended = LdapExtendedRequest { name: name.into(), value: None };
    request(id, Operation::Extended, LdapOp::ExtendedRequest(extended))
}

fn bound_user() -> BoundUser {
    BoundUser { account: AccountId(new_id()), identity: "u:anna@example.test".into() }
}

fn bound_session() -> LdapSession {
    let mut session = LdapSession::new(true);
    session.on_request(bind(1, "anna", "x"));
    session.on_bind(1, BindStep::Done(bound_user(), None));
    session
}

fn search_done(id: i32, remaining: usize) -> SearchDone {
    let entry =
        TreeEntry::Static(Arc::new(StaticEntry { dn: "cn=x".into(), attributes: Vec::new() }));
    let entries = PooledList::new(
        vec![entry; remaining],
        ResultPool::new(100).reserve(remaining, None).unwrap(),
    );
    let remaining =
        (remaining > 0).then_some(RemainingResults { entries, from: 0, code: Code::Success });
    SearchDone { remaining, ..SearchDone::new(id, Code::Success, "") }
}

/// Describes the last action: the result code of a response, or a label for any other action.
fn outcome(actions: &[SessionAction]) -> String {
    match actions.last() {
        None => "nothing".into(),
        Some(SessionAction::Send(message)) => {
            let result = match &message.op {
                LdapOp::BindResponse(r) => &r.res,
                LdapOp::ExtendedResponse(r) => &r.res,
                LdapOp::SearchResultDone(r)
                | LdapOp::ModifyResponse(r)
                | LdapOp::AddResponse(r)
                | LdapOp::DelResponse(r)
                | LdapOp::ModifyDNResponse(r)
                | LdapOp::CompareResult(r) => r,
                other => panic!("{other:?}"),
            };
            format!("{:?}", result.code)
        }
        Some(SessionAction::StartTls) => "tls".into(),
        Some(SessionAction::VerifyPassword { .. }) => "password".into(),
        Some(SessionAction::Sasl { mechanism, .. }) if mechanism.is_some() => "sasl starts".into(),
        Some(SessionAction::Sasl { .. }) => "sasl goes on".into(),
        Some(SessionAction::Search(job)) if job.resume.is_some() => "page".into(),
        Some(SessionAction::Search(_)) => "search".into(),
        Some(SessionAction::Compare { .. }) => "compare".into(),
        Some(SessionAction::AbandonSearch(_)) => "stop".into(),
        Some(SessionAction::Close) => "close".into(),
    }
}

#[test]
fn unauthenticated_client_has_limited_operations() {
    let root = LdapOp::SearchRequest(search_request("", Scope::Base));
    let compare = LdapCompareRequest { dn: "cn=x".into(), atype: "cn".into(), val: Vec::new() };
    for (what, tls, request, want) in [
        ("root", false, request(1, Operation::Search, root), "search"),
        ("search", true, search(1), "InsufficentAccessRights"),
        (
            "schema",
            true,
            request(
                1,
                Operation::Search,
                LdapOp::SearchRequest(search_request("cn=schema", Scope::Base)),
            ),
            "InsufficentAccessRights",
        ),
        (
            "compare",
            true,
            request(1, Operation::Compare, LdapOp::CompareRequest(compare)),
            "InsufficentAccessRights",
        ),
        ("password in the clear", false, bind(1, "anna", "x"), "ConfidentialityRequired"),
        ("password", true, bind(1, "anna", "x"), "password"),
        ("anonymous", true, bind(1, "", ""), "InappropriateAuthentication"),
        ("a password without a name", true, bind(1, "", "x"), "InappropriateAuthentication"),
        ("a name without a password", true, bind(1, "anna", ""), "UnwillingToPerform"),
        ("long name", true, bind(1, &"a".repeat(2_000), "x"), "InvalidDNSyntax"),
        ("sasl", false, sasl(1, "GSSAPI", b""), "sasl starts"),
        ("no mechanism", false, sasl(1, "", b""), "AuthMethodNotSupported"),
        ("StartTLS", false, extended(1, START_TLS), "tls"),
        ("StartTLS twice", true, extended(1, START_TLS), "OperationsError"),
        ("who am I", true, extended(1, OID_WHOAMI), "Success"),
        ("unknown extension", true, extended(1, "1.2.3"), "ProtocolError"),
        ("unbind", true, request(1, Operation::Unbind, LdapOp::UnbindRequest), "close"),
        ("abandon", true, request(1, Operation::Abandon, LdapOp::AbandonRequest(9)), "nothing"),
    ] {
        let actions = LdapSession::new(tls).on_request(request);
        assert_eq!(outcome(&actions), want, "{what}");
    }
}

#[test]
fn only_version_3_is_supported() {
    for version in [-1, 2, 4] {
        let cred = LdapBindCred::Simple("x".into());
        let bind = LdapBindRequest { version, dn: "anna".into(), cred };
        let request = request(1, Operation::Bind, LdapOp::BindRequest(bind));
        assert_eq!(outcome(&LdapSession::new(true).on_request(request)), "ProtocolError");
    }
}

#[test]
fn write_operations_are_rejected_with_matching_responses() {
    for (operation, op) in [
        (Operation::Delete, LdapOp::DelRequest("cn=x".into())),
        (
            Operation::Add,
            LdapOp::AddRequest(LdapAddRequest { dn: "cn=x".into(), attributes: vec![] }),
        ),
        (
            Operation::Modify,
            LdapOp::ModifyRequest(LdapModifyRequest { dn: "cn=x".into(), changes: vec![] }),
        ),
        (
            Operation::ModifyDn,
            LdapOp::ModifyDNRequest(LdapModifyDNRequest {
                dn: "cn=x".into(),
                newrdn: "cn=y".into(),
                deleteoldrdn: true,
                new_superior: None,
            }),
        ),
    ] {
        let actions = bound_session().on_request(request(2, operation, op));
        assert_eq!(outcome(&actions), "UnwillingToPerform", "{operation:?}");
    }
}

#[test]
fn failed_binds_reset_then_close_the_connection() {
    let mut session = bound_session();
    for attempt in 1..=MAX_BIND_FAILURES {
        session.on_request(bind(2, "anna", "wrong"));
        assert!(session.bound().is_none(), "starting a bind resets authentication");
        let actions = session.on_bind(2, BindStep::Failed(AuthError::WrongPassword));
        let want = if attempt == MAX_BIND_FAILURES { "close" } else { "InvalidCredentials" };
        assert_eq!(outcome(&actions), want, "{attempt}");
    }
    for (reason, tls, want) in [
        (AuthError::UnknownUser, true, "InvalidCredentials"),
        (AuthError::Disabled("x".into()), true, "InvalidCredentials"),
        (AuthError::DirectoryDown("x".into()), true, "Unavailable"),
        (AuthError::NotAvailable("PLAIN".into()), false, "ConfidentialityRequired"),
        (AuthError::NotAvailable("NTLM".into()), true, "AuthMethodNotSupported"),
    ] {
        let actions = LdapSession::new(tls).on_bind(1, BindStep::Failed(reason.clone()));
        assert_eq!(outcome(&actions), want, "{reason:?}");
    }
}

#[test]
fn sasl_exchange_blocks_other_operations() {
    let mut session = LdapSession::new(false);
    assert_eq!(outcome(&session.on_request(sasl(1, "GSSAPI", b"a"))), "sasl starts");
    let actions = session.on_bind(1, BindStep::Challenge(b"c".to_vec()));
    assert_eq!(outcome(&actions), "SaslBindInProgress");
    assert_eq!(outcome(&session.on_request(extended(2, START_TLS))), "OperationsError");
    assert_eq!(outcome(&session.on_request(sasl(3, "GSSAPI", b"b"))), "sasl goes on");
    session.on_bind(3, BindStep::Challenge(b"c".to_vec()));
    assert_eq!(outcome(&session.on_request(sasl(4, "PLAIN", b"b"))), "sasl starts", "another one");
    session.on_bind(4, BindStep::Done(bound_user(), None));
    assert_eq!(outcome(&session.on_request(search(5))), "search");
}

#[test]
fn searches_are_limited_abandoned_and_ended_by_a_bind() {
    let mut session = bound_session();
    for id in 0..MAX_SEARCHES {
        assert_eq!(outcome(&session.on_request(search(10 + id as i32))), "search");
    }
    assert_eq!(outcome(&session.on_request(search(20))), "Busy");
    let abandon = |id| request(21, Operation::Abandon, LdapOp::AbandonRequest(id));
    assert_eq!(outcome(&session.on_request(abandon(10))), "stop");
    assert_eq!(outcome(&session.on_request(abandon(10))), "nothing");
    assert_eq!(
        outcome(&session.on_search_done(search_done(10, 0), 1)),
        "nothing",
        "no answer after an abandon"
    );
    assert_eq!(outcome(&session.on_search_done(search_done(11, 0), 1)), "Success");
    let stops = session.on_request(bind(22, "anna", "x"));
    assert_eq!(
        stops.iter().filter(|a| matches!(a, SessionAction::AbandonSearch(_))).count(),
        MAX_SEARCHES - 2
    );
    assert_eq!(outcome(&stops), "password");
    let mut session = bound_session();
    session.on_request(search(5));
    assert_eq!(outcome(&session.on_request(search(5))), "close", "an id in use");
    let mut session = bound_session();
    session.on_request(search(5));
    assert_eq!(outcome(&session.on_request(extended(6, START_TLS))), "OperationsError");
}

fn control(oid: &str, critical: bool, value: Option<Vec<u8>>) -> RawControl {
    RawControl { oid: oid.into(), critical, value }
}

#[test]
fn unknown_controls_are_rejected_only_if_critical() {
    let garbage = || Some(b"garbage".to_vec());
    for (oid, critical, value, want) in [
        ("1.2.3.4", true, None, "UnavailableCriticalExtension"),
        ("1.2.3.4", false, garbage(), "search"),
        (MANAGE_DSA_IT, true, None, "search"),
        // These are Active Directory's domain scope and search options controls.
        ("1.2.840.113556.1.4.1339", true, None, "search"),
        ("1.2.840.113556.1.4.1340", true, Some(ber::encode(0x30, b"\x02\x01\x01")), "search"),
        (PAGED, true, garbage(), "ProtocolError"),
        (PAGED, false, None, "ProtocolError"),
    ] {
        let mut request = search(2);
        request.controls = vec![control(oid, critical, value)];
        assert_eq!(outcome(&bound_session().on_request(request)), want, "{oid} {critical}");
    }
    let mut request = extended(2, OID_WHOAMI);
    request.controls = vec![control(PAGED, true, None)];
    let actions = bound_session().on_request(request);
    assert_eq!(outcome(&actions), "UnavailableCriticalExtension", "only searches are paged");
    let mut request = search(2);
    request.controls = vec![control(MANAGE_DSA_IT, false, None); 2];
    assert_eq!(outcome(&bound_session().on_request(request)), "ProtocolError", "given twice");
}

#[test]
fn cancel_responds_to_both_operations() {
    let mut session = bound_session();
    session.on_request(search(7));
    let cancel = |value: Vec<u8>| {
        let extended = LdapExtendedRequest { name: CANCEL.into(), value: Some(value) };
        request(9, Operation::Extended, LdapOp::ExtendedRequest(extended))
    };
    let of = |id: u32| ber::encode(0x30, &ber::encode_integer(0x02, id));
    assert_eq!(outcome(&session.on_request(cancel(of(8)))), "NoSuchOperation");
    assert_eq!(outcome(&session.on_request(cancel(b"x".to_vec()))), "ProtocolError");
    let actions = session.on_request(cancel(of(7)));
    assert_eq!(actions[0], SessionAction::AbandonSearch(7));
    assert_eq!(outcome(&actions[..2]), "Canceled");
    assert_eq!(outcome(&actions), "Success");
    assert_eq!(outcome(&session.on_search_done(search_done(7, 0), 1)), "nothing");
}

fn page(id: i32, size: u32, cookie: &[u8]) -> LdapRequest {
    let mut request = search(id);
    let value = [ber::encode_integer(0x02, size), ber::encode(0x04, cookie)].concat();
    request.controls = vec![control(PAGED, false, Some(ber::encode(0x30, &value)))];
    request
}

fn cookie(actions: &[SessionAction]) -> Vec<u8> {
    let Some(SessionAction::Send(message)) = actions.last() else { panic!("{actions:?}") };
    match message.ctrl.first() {
        Some(LdapControl::SimplePagedResults { cookie, .. }) => cookie.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn cookie_is_single_use_and_tied_to_search_and_connection() {
    let mut session = bound_session();
    session.on_request(page(2, 10, b""));
    let first = cookie(&session.on_search_done(search_done(2, 5), 77));
    assert_eq!(first, 77u128.to_be_bytes());
    let mut other = bound_session();
    assert_eq!(outcome(&other.on_request(page(3, 10, &first))), "UnwillingToPerform");
    assert_eq!(outcome(&session.on_request(page(3, 10, b"guess"))), "UnwillingToPerform");
    assert_eq!(outcome(&session.on_request(page(4, 10, &first))), "page");
    assert_eq!(outcome(&session.on_request(page(5, 10, &first))), "UnwillingToPerform");
    assert!(cookie(&session.on_search_done(search_done(4, 0), 78)).is_empty(), "the last page");

    session.on_request(page(6, 10, b""));
    let next = cookie(&session.on_search_done(search_done(6, 5), 79));
    let mut changed = page(7, 10, &next);
    if let Some(LdapOp::SearchRequest(search)) = &mut changed.op {
        search.base = "cn=schema".into();
    }
    assert_eq!(outcome(&session.on_request(changed)), "UnwillingToPerform");

    session.on_request(page(8, 10, b""));
    let abandoned = cookie(&session.on_search_done(search_done(8, 5), 80));
    let done = session.on_request(page(9, 0, &abandoned));
    assert_eq!((outcome(&done), cookie(&done)), ("Success".into(), Vec::new()));
}

#[test]
fn paged_searches_are_bounded_and_cleared_by_a_bind() {
    let mut session = bound_session();
    let mut cookies = Vec::new();
    for n in 0..=MAX_PAGED_SEARCHES {
        session.on_request(page(10, 1, b""));
        cookies.push(cookie(&session.on_search_done(search_done(10, 5), n as u128)));
    }
    assert_eq!(outcome(&session.on_request(page(20, 1, &cookies[0]))), "UnwillingToPerform");
    assert_eq!(outcome(&session.on_request(page(21, 1, &cookies[1]))), "page");
    session.on_request(bind(22, "bob", "x"));
    session.on_bind(22, BindStep::Done(bound_user(), None));
    assert_eq!(outcome(&session.on_request(page(23, 1, &cookies[2]))), "UnwillingToPerform");
}

#[test]
fn start_tls_resets_the_session() {
    let mut session = LdapSession::new(false);
    session.on_request(sasl(1, "GSSAPI", b""));
    session.on_bind(1, BindStep::Done(bound_user(), None));
    assert!(session.bound().is_some());
    session.on_tls();
    assert!(session.bound().is_none() && session.is_tls());
}
