//! Authentication, access, throttling and the errors of single items.

use std::time::{Duration, Instant};

use posthouse_ews_source::{EwsAccount, EwsSource};
use posthouse_import::{FetchResult, ImportSource, SourceError};

use crate::mock::{Exchange, Failure, back_off, envelope, fault};

async fn error_of(account: EwsAccount) -> SourceError {
    match EwsSource::new(account) {
        Ok(mut source) => source.folders().await.unwrap_err(),
        Err(error) => error,
    }
}

fn add_notes(server: &Exchange, count: usize) {
    for number in 0..count {
        let properties = format!(
            "<t:ItemClass>IPM.StickyNote</t:ItemClass><t:Subject>Note {number}</t:Subject>"
        );
        server.state().add("notes", &format!("n{number}"), "Message", &properties);
    }
}

#[tokio::test]
async fn each_offered_scheme_signs_in_also_after_a_closed_connection() {
    for schemes in
        [vec!["Negotiate", "NTLM"], vec!["Negotiate"], vec!["NTLM", "Basic realm=\"a, b\""]]
    {
        for closes in [false, true] {
            let server = Exchange::start().await;
            server.state().schemes.clone_from(&schemes);
            server.state().closes = closes;
            assert_eq!(server.source().folders().await.unwrap().items.len(), 4, "{schemes:?}");
            assert_eq!(server.state().rejected_logins, 0);
        }
    }
}

#[tokio::test]
async fn a_wrong_login_is_tried_once() {
    for schemes in [vec!["NTLM"], vec!["NTLM", "Basic"]] {
        let server = Exchange::start().await;
        server.state().schemes = schemes;
        let error =
            error_of(EwsAccount { user: "EXAMPLE\\other".into(), ..server.account.clone() }).await;
        assert!(
            matches!(&error, SourceError::Permanent(text) if text.contains("rejected the login")),
            "{error:?}"
        );
        assert_eq!(server.state().rejected_logins, 1);
    }
}

#[tokio::test]
async fn a_wrong_setting_is_named_before_any_request_is_authenticated() {
    let server = Exchange::start().await;
    let account = || server.account.clone();
    for (account, expected) in [
        (EwsAccount { fingerprint: None, ..account() }, "Its SHA-256 fingerprint is"),
        (
            EwsAccount { url: account().url.replace("https", "http"), ..account() },
            "must have the form https",
        ),
        (EwsAccount { url: account().url + "/owa", ..account() }, "Enter the URL of EWS itself"),
        (EwsAccount { mailbox: "anna".into(), ..account() }, "by its email address"),
    ] {
        let error = error_of(account).await;
        assert!(
            matches!(&error, SourceError::Permanent(text) if text.contains(expected)),
            "{error:?}"
        );
    }
    server.state().schemes = vec!["Bearer"];
    assert!(error_of(account()).await.to_string().contains("neither NTLM nor Basic"));
    assert!(server.state().requests.is_empty());
}

#[tokio::test]
async fn an_old_server_without_impersonation_is_read_as_a_delegate() {
    let server = Exchange::start().await;
    server.open("calendar").await;
    assert!(server.state().requests.iter().all(|(_, text)| text.contains("<t:SmtpAddress>anna@")));
    server.state().is_exchange_2010 = true;
    server.state().denies_impersonation = true;
    server.state().requests.clear();
    let (mut source, _) = server.open("calendar").await;
    let opening = server.state().requests[2].1.clone();
    assert!(
        opening.contains("<t:EmailAddress>anna@") && !opening.contains("Impersonation"),
        "{opening}"
    );
    let settings = source.settings().await.unwrap().unwrap();
    assert_eq!((settings.rules, settings.out_of_office, settings.delegates), (None, None, None));
    assert_eq!(
        settings
            .problems
            .iter()
            .filter(|it| it.reason.contains("ApplicationImpersonation"))
            .count(),
        3
    );
    server.state().folders.clear();
    assert!(error_of(server.account.clone()).await.to_string().contains("or Full Access"));
}

fn fail_once(server: &Exchange, body: String) {
    let failure = Failure { operation: "GetFolder", status: 500, retry_after: None, body };
    server.state().failures.push_back(failure);
}

#[tokio::test]
async fn credentials_that_are_not_ascii_are_sent_with_ntlm() {
    let mut server = Exchange::start().await;
    server.state().schemes = vec!["NTLM", "Basic"];
    server.account.password = "gr\u{fc}n".to_owned().into();
    assert!(server.source().folders().await.is_ok());
}

#[tokio::test]
async fn a_newer_front_end_leads_to_the_schema_of_the_mailbox() {
    for code in ["ErrorInvalidSchemaVersionForMailboxVersion", "ErrorInvalidRequest"] {
        let server = Exchange::start().await;
        fail_once(&server, fault(code, ""));
        server.open("calendar").await;
        assert!(server.state().requests[1].1.contains("Exchange2010_SP2"));
    }
}

#[tokio::test]
async fn an_alias_is_replaced_once_with_the_primary_address() {
    let primary =
        "<t:MessageXml><t:Value Name='Primary'>a.berg@example.test</t:Value></t:MessageXml>";
    let refusal = || fault("ErrorNonPrimarySmtpAddress", primary);
    let server = Exchange::start().await;
    fail_once(&server, refusal());
    server.open("calendar").await;
    assert!(server.state().requests[1].1.contains("<t:EmailAddress>a.berg@"));
    fail_once(&server, refusal());
    fail_once(&server, refusal());
    assert!(error_of(server.account.clone()).await.to_string().contains("source username"));
}

/// Returns an internal server error whose cause is throttling.
fn wrapped_busy(operation: &str) -> String {
    envelope(&format!(
        "<m:{operation}Response><m:ResponseMessages><m:{operation}ResponseMessage ResponseClass='Error'>\
         <m:ResponseCode>ErrorInternalServerError</m:ResponseCode><m:MessageXml>\
         <t:Value Name='InnerErrorResponseCode'>ErrorServerBusy</t:Value>\
         <t:Value Name='BackOffMilliseconds'>1</t:Value></m:MessageXml></m:{operation}ResponseMessage>\
         </m:ResponseMessages></m:{operation}Response>"
    ))
}

#[tokio::test]
async fn a_throttled_request_is_repeated_after_the_stated_delay() {
    let busy = |milliseconds| fault("ErrorServerBusy", &back_off("t", milliseconds));
    for operation in ["GetFolder", "SyncFolderItems", "GetItem"] {
        let server = Exchange::start().await;
        add_notes(&server, 1);
        for (status, retry_after, body) in [
            (500, None, busy(150)),
            (500, None, fault("ErrorExceededFindCountLimit", &back_off("t", 1))),
            (200, None, wrapped_busy(operation)),
            (429, Some("0"), String::new()),
            (503, Some("0"), "<p>".into()),
        ] {
            server.state().failures.push_back(Failure { operation, status, retry_after, body });
        }
        let started = Instant::now();
        server.fetch("notes").await["n0"].assert_has(&["SUMMARY:Note 0"]);
        assert!(
            started.elapsed() >= Duration::from_millis(150) && server.state().failures.is_empty()
        );
    }
    for (status, body, count, is_throttled) in [
        (500, busy(3_600_000), 1, true),
        (500, busy(1), 9, true),
        (503, "<html>".to_owned(), 1, false),
        (302, "/EWS/GenericErrorPage.htm?aspxerrorpath=/EWS/Exchange.asmx".to_owned(), 1, false),
        (500, fault("ErrorMailboxStoreUnavailable", ""), 1, false),
    ] {
        let server = Exchange::start().await;
        let failure =
            || Failure { operation: "GetFolder", status, retry_after: None, body: body.clone() };
        server.state().failures.extend(std::iter::repeat_with(failure).take(count));
        let error = error_of(server.account.clone()).await;
        assert_eq!(matches!(error, SourceError::RateLimited(_)), is_throttled, "{error:?}");
        assert_eq!(matches!(error, SourceError::Transient(_)), !is_throttled, "{error:?}");
    }
}

#[tokio::test]
async fn an_error_affects_only_its_own_item() {
    let server = Exchange::start().await;
    add_notes(&server, 70);
    server.state().add(
        "notes",
        "nul",
        "Message",
        "<t:ItemClass>IPM.StickyNote</t:ItemClass><t:Subject>a&#x0;&#xB;&#xD83D;&#xFFFF;&#x62;</t:Subject>",
    );
    server.state().add(
        "notes",
        "mail",
        "Message",
        "<t:ItemClass>IPM.Note</t:ItemClass><t:Subject>Stray</t:Subject>",
    );
    for (id, code) in [
        ("n3", "ErrorServerBusy"),
        ("n5", "ErrorItemNotFound"),
        ("n6", "ErrorCorruptData"),
        ("n64", "ErrorInternalServerError"),
    ] {
        server.state().item_errors.insert(id.into(), code);
    }
    let mut all = server.fetch("notes").await;
    assert_eq!(all.remove("n5").unwrap().result, FetchResult::Gone);
    all.remove("nul").unwrap().assert_has(&["SUMMARY:ab"]);
    for (id, reason) in [
        ("n6", "\"Note 6\": No (ErrorCorruptData)"),
        ("n64", "ErrorInternalServerError"),
        ("mail", "\"Stray\": an item of the type IPM.Note"),
    ] {
        let result = all.remove(id).unwrap().result;
        assert!(
            matches!(&result, FetchResult::Unreadable(text) if text.contains(reason)),
            "{result:?}"
        );
    }
    assert_eq!(all.len(), 67);
    all.iter().for_each(|(id, note)| note.assert_has(&[&format!("SUMMARY:Note {}\r", &id[1..])]));
}

#[tokio::test]
async fn one_small_request_tells_whether_a_folder_has_changed() {
    let server = Exchange::start().await;
    add_notes(&server, 9);
    let (mut source, folder) = server.open("notes").await;
    let before = source.list(&folder).await.unwrap().items;
    let state = source.sync_state().unwrap();
    server.state().requests.clear();
    server.state().bytes_sent = 0;
    assert!(source.is_unchanged(&folder, &state).await);
    assert_eq!(server.state().count("SyncFolderItems"), 1);
    assert!(server.state().bytes_sent < 1000);
    server.state().add("notes", "n4", "Message", "<t:Subject>Changed</t:Subject>");
    assert!(!source.is_unchanged(&folder, &state).await);
    let mut after = source.list(&folder).await.unwrap().items;
    after.retain(|item| !before.contains(item));
    assert_eq!(Vec::from_iter(after.iter().map(|item| &item.key)), ["n4"]);
}
