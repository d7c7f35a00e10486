//! Tests against mock servers that replay the responses of real scanners.

use std::{net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    time::Instant,
};

use super::*;

const MESSAGE: &[u8] = b"From: a@x.test\r\nSubject: x\r\n\r\ntext\r\n";

fn letter() -> Letter<'static> {
    let client = [192, 0, 2, 1].into();
    Letter { client, helo: "mx.x.test", sender: "a@x.test", recipients: &[], message: MESSAGE }
}

/// Starts a server that reads from each connection up to `end`, sends `response` and disconnects.
async fn server(end: &'static [u8], answer: &'static [u8]) -> SocketAddr {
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
            let _ = socket.write_all(answer).await;
        }
    });
    address
}

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(5)
}

async fn ask(place: &str) -> Scanned {
    let places = Place::list(place).unwrap();
    Scanners::default().scan(&places, &letter(), Some(Duration::from_secs(60)), soon()).await
}

#[tokio::test]
async fn scanners_of_each_kind_are_understood() {
    let clamd = server(&[0; 4], b"stream: Eicar FOUND\0").await;
    assert_eq!(ask(&format!("clamd://{clamd}")).await, Scanned::Found("Eicar".into()));
    let clean = server(b"\r\n0\r\n\r\n", b"ICAP/1.0 204 No Content\r\n\r\n").await;
    assert_eq!(ask(&format!("icap://{clean}/av")).await, Scanned::Clean);
    let answer =
        b"ICAP/1.0 200 OK\r\nX-Infection-Found: Type=0; Resolution=2; Threat=Eicar;\r\n\r\n";
    let ill = server(b"\r\n0\r\n\r\n", answer).await;
    assert_eq!(ask(&format!("icap://{ill}/av")).await, Scanned::Found("Eicar".into()));
    let echo = b"ICAP/1.0 200 OK\r\nEncapsulated: res-hdr=0, res-body=19\r\n\r\nHTTP/1.1 200 OK\r\n\r\n24\r\nFrom: a@x.test\r\nSubject: x\r\n\r\ntext\r\n\r\n0\r\n\r\n";
    let echo = server(b"\r\n0\r\n\r\n", echo).await;
    assert_eq!(ask(&format!("icap://{echo}/av")).await, Scanned::Clean);
}

#[tokio::test]
async fn one_that_hangs_leaves_time_for_the_next() {
    let mute = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let clamd = server(&[0; 4], b"stream: OK\0").await;
    let places = format!("clamd://{}, clamd://{clamd}", mute.local_addr().unwrap());
    let places = Place::list(&places).unwrap();
    let until = Instant::now() + Duration::from_secs(2);
    let found = Scanners::default().scan(&places, &letter(), None, until).await;
    assert_eq!(found, Scanned::Clean);
}

#[tokio::test]
async fn a_milter_is_told_what_it_wants_to_know() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let filter = tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut steps = String::new();
        loop {
            let length = socket.read_u32().await.unwrap() as usize;
            let mut packet = vec![0; length];
            socket.read_exact(&mut packet).await.unwrap();
            let letter = packet[0] as char;
            steps.push(letter);
            let answer: &[u8] = match letter {
                // The milter skips HELO and does not reply to header fields.
                'O' => &[0, 0, 0, 13, b'O', 0, 0, 0, 6, 0, 0, 0, 0, 0, 0, 0, 0x82],
                'L' => continue,
                'E' => b"\0\0\0\x14y550 5.7.1 no thanks\0",
                'Q' => return steps,
                _ => b"\0\0\0\x01c",
            };
            socket.write_all(answer).await.unwrap();
        }
    });
    let found = ask(&format!("milter://{address}")).await;
    assert_eq!(filter.await.unwrap(), "OCMTLLNBEQ");
    assert!(matches!(&found, Scanned::Found(text) if text.starts_with("550 5.7.1")), "{found:?}");
}

#[tokio::test]
async fn a_scanner_that_is_down_loses_no_mail_and_holds_none_for_ever() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed = format!("clamd://{}", listener.local_addr().unwrap());
    drop(listener);
    let places = Place::list(&closed).unwrap();
    let scanners = Scanners::default();
    let scan = async |patience| scanners.scan(&places, &letter(), patience, soon()).await;
    assert!(matches!(scan(Some(Duration::from_secs(60))).await, Scanned::NotNow(_)));
    assert!(matches!(scan(None).await, Scanned::NotNow(_)));
    assert!(scanners.problem(&places).is_some());
    assert!(matches!(scan(Some(Duration::ZERO)).await, Scanned::Missed(_)));
    // The next scanner in the list responds.
    let works = server(&[0; 4], b"stream: OK\0").await;
    let places = Place::list(&format!("{closed}, clamd://{works}")).unwrap();
    let found = scanners.scan(&places, &letter(), None, soon()).await;
    assert_eq!((found, scanners.problem(&places)), (Scanned::Clean, None));
    // The result is now cached.
    assert_eq!(scan(None).await, Scanned::Clean);
}

#[tokio::test]
async fn a_message_that_is_too_heavy_for_the_scanner_is_taken_at_the_third_attempt() {
    let silent = server(b"never", b"").await;
    let places = Place::list(&format!("clamd://{silent}")).unwrap();
    let scanners = Scanners::default();
    for wanted in [false, false, true] {
        let until = Instant::now() + Duration::from_millis(50);
        let found = scanners.scan(&places, &letter(), Some(Duration::from_secs(60)), until).await;
        assert_eq!(matches!(found, Scanned::Missed(_)), wanted, "{found:?}");
    }
}

#[tokio::test]
async fn rspamd_rates_by_its_own_limit() {
    let answer = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n{\"score\":7.5,\"required_score\":15,\"symbols\":{\"A\":{\"score\":7.5},\"B\":{\"score\":-1}}}";
    let place = Place::list(&format!("rspamd://{}", server(b"text\r\n", answer).await)).unwrap();
    let rated = rate(&place[0], &letter(), soon()).await.unwrap();
    assert_eq!(rated, Rated { points: 30, rules: vec!["A".into()] });
}
