//! Tests a node whose clients ask for more memory or connections than it has.

mod downloads;
mod growth;
mod slow_reader;

use std::{
    fs,
    net::TcpStream,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp, tls_config},
};

const ATTACHMENT_BYTES: usize = 25_000_000;
const PIECE_BYTES: usize = 500_000;
/// A client waits for its turn.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);

fn connect(node: &TestNode, service: &str) -> Result<LineStream> {
    LineStream::tls_with_timeout(node.port(service), &tls_config(&node.ca())?, TRANSFER_TIMEOUT)
}

fn http(
    node: &TestNode,
    user: &str,
    request: &str,
    (kind, body): (&str, &[u8]),
) -> Result<LineStream> {
    let (mut stream, length) = (connect(node, "https")?, body.len());
    let login = STANDARD.encode(format!("{user}:{PASSWORD}"));
    let head = format!(
        "{request} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {login}\r\n\
         Content-Type: {kind}\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.send(head.as_bytes())?;
    body.chunks(PIECE_BYTES).try_for_each(|piece| stream.send(piece))?;
    succeeded(stream).context(request.to_owned())
}

/// Reads and checks the status line of an HTTP response.
fn succeeded(mut stream: LineStream) -> Result<LineStream> {
    let status = stream.line()?;
    ensure!(status.starts_with("HTTP/1.1 20"), "{status}");
    Ok(stream)
}

fn soap(body: &str) -> String {
    let namespace = "http://schemas.microsoft.com/exchange/services/2006";
    format!(
        "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
         xmlns='{namespace}/messages' xmlns:t='{namespace}/types'><s:Body>{body}</s:Body></s:Envelope>"
    )
}

/// Returns the node's highest resident memory since the last call, in MiB.
fn take_peak_memory(node: &TestNode) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{}/status", node.pid()))?;
    let peak = status.split_once("VmHWM:").unwrap().1.split_whitespace().next().unwrap();
    fs::write(format!("/proc/{}/clear_refs", node.pid()), "5")?;
    Ok(peak.parse::<u64>()? >> 10)
}

/// Does the work, and prints what it has cost the node as a row of a table. Returns the peak memory.
fn measure(node: &TestNode, name: &str, work: impl FnOnce() -> Result<()>) -> Result<u64> {
    let cpu_millis = || -> Result<u64> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", node.pid()))?;
        let ticks = stat.rsplit_once(") ").unwrap().1.split(' ').skip(11).take(2);
        Ok(10 * ticks.map(str::parse::<u64>).sum::<Result<u64, _>>()?)
    };
    take_peak_memory(node)?;
    let (begin, before) = (Instant::now(), cpu_millis()?);
    work().context(name.to_owned())?;
    let (seconds, peak) = (begin.elapsed().as_secs_f64(), take_peak_memory(node)?);
    println!("| {name} | {seconds:.1} s | {} ms of CPU | {peak} MiB |", cpu_millis()? - before);
    Ok(peak)
}

#[test]
fn unfinished_uploads_exceed_the_budget_and_all_arrive_whole() -> Result<()> {
    let node = TestNode::start()?;
    let body = String::from_iter((0..ATTACHMENT_BYTES / 100).map(|line| format!("{line:098}\r\n")));
    let message = |number| format!("Message-ID: <{number}@client.test>\r\n\r\n{body}");
    let mut uploads = Vec::new();
    for number in 0..14 {
        let (message, by_imap) = (message(number), number < 2);
        let (mut stream, start) = if by_imap {
            let append = format!("b APPEND INBOX {{{}}}", message.len());
            (connect(&node, "imaps")?, [format!("a LOGIN anna \"{PASSWORD}\""), append].to_vec())
        } else {
            let login = format!("AUTH PLAIN {}", STANDARD.encode(format!("\0anna\0{PASSWORD}")));
            let envelope = ["MAIL FROM:<anna@example.test>", "RCPT TO:<anna@example.test>", "DATA"];
            (
                connect(&node, "submissions")?,
                [&["EHLO client.test", &login][..], &envelope]
                    .concat()
                    .into_iter()
                    .map(String::from)
                    .collect(),
            )
        };
        stream.send(format!("{}\r\n", start.join("\r\n")).as_bytes())?;
        while !["+ ", "354 "]
            .contains(&stream.line()?.split_inclusive(' ').next().unwrap_or_default())
        {}
        message.as_bytes().chunks(PIECE_BYTES).try_for_each(|piece| stream.send(piece))?;
        uploads.push((stream, if by_imap { ("\r\n", "b OK") } else { (".\r\n", "250") }));
    }
    for (stream, (end, _)) in &mut uploads {
        stream.send(end.as_bytes())?;
    }
    for (mut stream, (_, success)) in uploads {
        let reply = stream.line()?;
        ensure!(reply.starts_with(success), "{reply}");
    }
    let mut imap = connect(&node, "imaps")?;
    imap.send(
        format!("a LOGIN anna \"{PASSWORD}\"\r\nb EXAMINE INBOX\r\nc FETCH 1:* BODY[TEXT]\r\n")
            .as_bytes(),
    )?;
    let mut whole = 0;
    loop {
        match imap.line()? {
            line if line.starts_with("c ") => break,
            line if line.contains("BODY[TEXT] {") => {
                whole += usize::from(imap.bytes(body.len())? == body.as_bytes())
            }
            _ => {}
        }
    }
    assert_eq!(whole, 14);
    Ok(())
}

#[test]
fn connections_cannot_take_the_descriptors_that_the_node_needs() -> Result<()> {
    let node = TestNode::start()?;
    let mut smtp = Smtp::connect(node.port("smtp"))?;
    node.json(["setting", "set", "sessions.per_address", "5000"])?;
    let limit = fs::read_dir(format!("/proc/{}/fd", node.pid()))?.count() + 100;
    let arguments = [format!("--pid={}", node.pid()), format!("--nofile={limit}")];
    ensure!(Command::new("prlimit").args(arguments).status()?.success());
    let idle = (0..150).map(|_| TcpStream::connect(node.port("imap")));
    let idle = idle.collect::<Result<Vec<_>, _>>()?;
    node.wait_for_log(&["connections are refused: too many open files"])?;
    let reply = smtp.deliver("anna@example.test", "Message-ID: <during>\r\n\r\nx")?;
    ensure!(reply.starts_with("250"), "{reply}");

    drop(idle);
    let mut imap = wait(TIMEOUT, || Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD))?;
    assert_eq!(imap.message_ids("INBOX")?, ["during"]);
    ensure!(!node.log().contains("Too many open files"), "{}", node.log());
    Ok(())
}
