//! Tests against mock servers that replay the responses of real scanners.

use std::{net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket},
    time::Instant,
};

use super::*;

const MESSAGE: &[u8] = b"From: a@x.test\r\nSubject: x\r\n\r\ntext\r\n";

pub(super) fn scan_request() -> ScanRequest<'static> {
    let client = [192, 0, 2, 1].into();
    ScanRequest {
        client,
        client_name: None,
        helo: "mx.x.test",
        sender: "a@x.test",
        recipients: &[],
        message: MESSAGE,
    }
}

/// Starts a server that reads from each connection up to `end`, sends `response` and disconnects.
pub(super) async fn mock_server(end: &'static [u8], response: &'static [u8]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut seen = Vec::new();
            while !seen.ends_with(end) {
                let mut buffer = [0; 4096];
                match socket.read(&mut buffer).await {
                    Ok(count) if count > 0 => seen.extend_from_slice(&buffer[..count]),
                    _ => break,
                }
            }
            let _ = socket.write_all(response).await;
        }
    });
    address
}

pub(super) fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(60)
}

pub(super) async fn scan_with(url: &str) -> ScanResult {
    let addresses = ScannerAddress::parse_list(url).unwrap();
    Scanners::default()
        .scan(&addresses, &scan_request(), Some(Duration::from_secs(60)), deadline())
        .await
}

#[tokio::test]
async fn clamd_and_icap_responses_are_parsed() {
    let clamd = mock_server(&[0; 4], b"stream: Eicar FOUND\0").await;
    assert_eq!(scan_with(&format!("clamd://{clamd}")).await, ScanResult::Infected("Eicar".into()));
    let clean = mock_server(b"\r\n0\r\n\r\n", b"ICAP/1.0 204 No Content\r\n\r\n").await;
    assert_eq!(scan_with(&format!("icap://{clean}/av")).await, ScanResult::Clean);
    let response =
        b"ICAP/1.0 200 OK\r\nX-Infection-Found: Type=0; Resolution=2; Threat=Eicar;\r\n\r\n";
    let infected = mock_server(b"\r\n0\r\n\r\n", response).await;
    assert_eq!(
        scan_with(&format!("icap://{infected}/av")).await,
        ScanResult::Infected("Eicar".into())
    );
    let echo = b"ICAP/1.0 200 OK\r\nEncapsulated: res-hdr=0, res-body=19\r\n\r\nHTTP/1.1 200 OK\r\n\r\n24\r\nFrom: a@x.test\r\nSubject: x\r\n\r\ntext\r\n\r\n0\r\n\r\n";
    let echo = mock_server(b"\r\n0\r\n\r\n", echo).await;
    assert_eq!(scan_with(&format!("icap://{echo}/av")).await, ScanResult::Clean);
}

#[tokio::test]
async fn hanging_scanner_leaves_time_for_the_next() {
    let unresponsive = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let clamd = mock_server(&[0; 4], b"stream: OK\0").await;
    let addresses = format!("clamd://{}, clamd://{clamd}", unresponsive.local_addr().unwrap());
    let addresses = ScannerAddress::parse_list(&addresses).unwrap();
    let (scanners, request, until) = (Scanners::default(), scan_request(), deadline());
    // The first scanner accepts the connection and stays silent for its half of the time.
    let hang = async {
        let connection = unresponsive.accept().await.unwrap();
        tokio::time::pause();
        tokio::time::advance((until - Instant::now()) / 2).await;
        tokio::time::resume();
        connection
    };
    let (found, _connection) = tokio::join!(scanners.scan(&addresses, &request, None, until), hang);
    assert_eq!(found, ScanResult::Clean);
}

#[tokio::test]
async fn milter_receives_only_the_negotiated_steps() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let filter = tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut steps = String::new();
        loop {
            let length = socket.read_u32().await.unwrap() as usize;
            let mut packet = vec![0; length];
            socket.read_exact(&mut packet).await.unwrap();
            let code = packet[0] as char;
            steps.push(code);
            let response: &[u8] = match code {
                // The milter skips HELO and does not reply to header fields.
                'O' => &[0, 0, 0, 13, b'O', 0, 0, 0, 6, 0, 0, 0, 0, 0, 0, 0, 0x82],
                'L' => continue,
                'E' => b"\0\0\0\x14y550 5.7.1 no thanks\0",
                'Q' => return steps,
                _ => b"\0\0\0\x01c",
            };
            socket.write_all(response).await.unwrap();
        }
    });
    let found = scan_with(&format!("milter://{address}")).await;
    assert_eq!(filter.await.unwrap(), "OCMTLLNBEQ");
    assert!(
        matches!(&found, ScanResult::Infected(text) if text.starts_with("550 5.7.1")),
        "{found:?}"
    );
}

#[tokio::test]
async fn scanner_outage_defers_mail_for_a_limited_time() {
    // A socket that does not listen refuses connections, and nobody else can take its port.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let closed = format!("clamd://{}", socket.local_addr().unwrap());
    let addresses = ScannerAddress::parse_list(&closed).unwrap();
    let scanners = Scanners::default();
    let scan =
        async |max_outage| scanners.scan(&addresses, &scan_request(), max_outage, deadline()).await;
    assert!(matches!(scan(Some(Duration::from_secs(60))).await, ScanResult::Deferred(_)));
    assert!(matches!(scan(None).await, ScanResult::Deferred(_)));
    assert_eq!(scanners.responds(&addresses), Some(false));
    assert!(scanners.current_outage(&addresses).is_some());
    assert!(matches!(scan(Some(Duration::ZERO)).await, ScanResult::Overdue(_)));
    // The next scanner in the list responds.
    let works = mock_server(&[0; 4], b"stream: OK\0").await;
    let addresses = ScannerAddress::parse_list(&format!("{closed}, clamd://{works}")).unwrap();
    assert_eq!(scanners.responds(&addresses), None);
    let found = scanners.scan(&addresses, &scan_request(), None, deadline()).await;
    assert_eq!(scanners.responds(&addresses), Some(true));
    assert_eq!((found, scanners.current_outage(&addresses)), (ScanResult::Clean, None));
    // The result is now cached.
    assert_eq!(scan(None).await, ScanResult::Clean);
}

#[test]
fn one_clean_result_does_not_override_a_virus_or_an_outage_of_the_other_scanner() {
    use ScanResult::{Clean, Deferred, Infected, Overdue, Unchecked};
    let text = String::new;
    for (winner, loser) in [
        (Infected(text()), Deferred(text())),
        (Infected(text()), Clean),
        (Deferred(text()), Clean),
        (Unchecked(text()), Clean),
        (Clean, Overdue(text())),
    ] {
        assert_eq!(winner.clone().combine(loser.clone()), winner);
        assert_eq!(loser.combine(winner.clone()), winner);
    }
    for (winner, loser) in [
        (Overdue(text()), Clean),
        (Overdue(text()), Unchecked(text())),
        (Infected(text()), Overdue(text())),
        (Deferred(text()), Overdue(text())),
    ] {
        assert_eq!(winner.clone().combine_forms(loser.clone()), winner);
        assert_eq!(loser.combine_forms(winner.clone()), winner);
    }
}

#[tokio::test]
async fn message_that_always_times_out_is_overdue_on_third_attempt() {
    let unresponsive = mock_server(b"never", b"").await;
    let addresses = ScannerAddress::parse_list(&format!("clamd://{unresponsive}")).unwrap();
    let scanners = Scanners::default();
    for wanted in [false, false, true] {
        let until = Instant::now() + Duration::from_millis(50);
        let found =
            scanners.scan(&addresses, &scan_request(), Some(Duration::from_secs(60)), until).await;
        assert_eq!(matches!(found, ScanResult::Overdue(_)), wanted, "{found:?}");
    }
}

#[tokio::test]
async fn rspamd_score_is_scaled_by_its_threshold() {
    let response = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n{\"score\":7.5,\"required_score\":15,\"symbols\":{\"A\":{\"score\":7.5},\"B\":{\"score\":-1}}}";
    let url = ScannerAddress::parse_list(&format!(
        "rspamd://{}",
        mock_server(b"text\r\n", response).await
    ))
    .unwrap();
    let score = external_score(&url[0], &scan_request(), deadline()).await.unwrap();
    assert_eq!(score, ExternalScore { points: 30, rules: vec!["A".into()] });
}

#[tokio::test]
async fn only_clamd_is_contacted_on_standby() {
    let server = mock_server(b"never", b"").await;
    for is_on_standby in [true, false] {
        let _gate = posthouse_net::egress::install(move || is_on_standby);
        for scheme in ["clamd", "icap", "milter", "rspamd", "spamd"] {
            let address = ScannerAddress::parse_list(&format!("{scheme}://{server}")).unwrap();
            let is_refused = address[0].connect().await.err().map(|text| text.contains("standby"));
            let expected = (is_on_standby && scheme != "clamd").then_some(true);
            assert_eq!(is_refused, expected, "{scheme} {is_on_standby}");
        }
    }
}
