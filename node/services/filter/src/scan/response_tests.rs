//! Tests the interpretation of responses that the real programs send only in some configurations.

use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, duplex},
    time::timeout_at,
};

use super::{
    tests::{deadline, mock_server, scan_request, scan_with},
    *,
};

/// Returns the result for a filter that sends `response`, and the request that it received.
async fn query(
    url: &str,
    request: ScanRequest<'_>,
    response: &str,
) -> (Result<ExternalScore, String>, String) {
    let filter = ScannerAddress::parse_list(url).unwrap().remove(0);
    let (client, server) = duplex(4096);
    let serve = async move {
        let (mut server, mut received) = (BufReader::new(server), String::new());
        while !received.as_bytes().ends_with(request.message) {
            assert_ne!(server.read_line(&mut received).await.unwrap(), 0, "{received}");
        }
        server.write_all(response.as_bytes()).await.unwrap();
        received
    };
    tokio::join!(query_spam_filter(&filter, Box::new(client), &request), serve)
}

async fn points(url: &str, response: String) -> i32 {
    query(url, scan_request(), &response).await.0.unwrap().points
}

#[tokio::test]
async fn rspamd_receives_any_envelope_and_may_fail() {
    let recipients = ["jörg@a.test".to_owned(), "b@a.test".to_owned()];
    let request = ScanRequest {
        helo: "x\r\nPass: all\0",
        sender: "",
        recipients: &recipients,
        ..scan_request()
    };
    let (result, received) =
        query("rspamd:/run/r", request, "HTTP/1.1 503 Busy\r\n\r\n{\"score\":0}").await;
    assert_eq!(result, Err("HTTP status 503 Service Unavailable".to_owned()));
    let fields = "\r\nhelo: xPass: all\r\nfrom: \r\n";
    assert!(received.starts_with("POST /checkv2 ") && received.contains(fields), "{received}");
    assert!(received.contains("\r\nrcpt: jörg@a.test\r\nrcpt: b@a.test\r\n"), "{received}");
}

#[tokio::test]
async fn verdict_of_a_spam_filter_overrides_its_score() {
    for (action, score, required, expected) in [
        ("add header", 9.0, "15", 90),
        ("add header", 9.0, "null", 90),
        ("rewrite subject", 4.0, "15", 60),
        ("reject", 0.0, "15", 60),
        ("no action", 3.0, "15", 12),
        ("no action", -5.0, "15", -20),
        ("no action", 40.0, "15", 0),
        ("greylist", 5.99, "6", 59),
        ("soft reject", 5.0, "15", 20),
        ("soft reject", 8.0, "15", 80),
    ] {
        let json =
            format!(r#"{{"action":"{action}","score":{score},"required_score":{required}}}"#);
        let found = points("rspamd://x", format!("HTTP/1.1 200 OK\r\n\r\n{json}")).await;
        assert_eq!(found, expected, "{json}");
    }
    // spamd rounds a score of 4.96 to its threshold.
    for (verdict, expected) in [("False", 59), ("True", 60)] {
        let response = format!("SPAMD/1.1 0 EX_OK\r\nSpam: {verdict} ; 5.0 / 5.0\r\n\r\n");
        assert_eq!(points("spamd://x", response).await, expected);
    }
}

#[tokio::test]
async fn icap_server_may_return_the_body_while_it_receives_it() {
    let (client, server) = duplex(4096);
    tokio::spawn(async move {
        let (reader, mut writer) = tokio::io::split(server);
        let (mut reader, mut head) = (BufReader::new(reader), String::new());
        while head.matches("\r\n\r\n").count() < 3 {
            reader.read_line(&mut head).await.unwrap();
        }
        let head = "ICAP/1.0 200 OK\r\nEncapsulated: res-hdr=0, res-body=19\r\n\r\n\
                    HTTP/1.1 200 OK\r\n\r\n";
        writer.write_all(head.as_bytes()).await.unwrap();
        let _ = tokio::io::copy(&mut reader, &mut writer).await;
    });
    let scanner = ScannerAddress::parse_list("icap://x/echo").unwrap().remove(0);
    let message = vec![b'x'; 1 << 20];
    let request = ScanRequest { message: &message, ..scan_request() };
    let result = timeout_at(deadline(), query_scanner(&scanner, Box::new(client), &request)).await;
    assert_eq!(result.ok(), Some(Ok(ScanResult::Clean)));
}

#[tokio::test]
async fn icap_detection_needs_no_response_body() {
    let modified = "content modified by the scanner";
    let cases: [(&[u8], &str); 3] = [
        (b"ICAP/1.0 200 OK\r\nX-Virus-Name: Test.A\r\nEncapsulated: null-body=0\r\n\r\n", "Test.A"),
        (b"ICAP/1.0 201 Created\r\nX-Violations-Found: 1\r\n\ta.doc\r\nX-Virus-ID: B\r\n\r\n", "B"),
        (
            b"ICAP/1.0 200 OK\r\nEncapsulated: res-hdr=0, null-body=19\r\n\r\nHTTP/1.1 200 OK\r\n\r\n",
            modified,
        ),
    ];
    for (response, threat) in cases {
        let server = mock_server(b"\r\n0\r\n\r\n", response).await;
        let result = scan_with(&format!("icap://{server}/av")).await;
        assert_eq!(result, ScanResult::Infected(threat.to_owned()));
    }
}
