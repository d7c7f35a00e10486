//! Tests outgoing requests through a mock HTTP proxy on loopback.

use std::{
    io::{BufRead, BufReader, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    process::{Command, Stdio},
    sync::mpsc::{Receiver, Sender, channel},
};

use anyhow::{Result, ensure};
use posthouse_tests::node::{TestNode, server_binary};

const PASSWORD: &str = "canary secret";
/// The credentials `mail:canary secret`.
const CREDENTIALS: &str = "proxy-authorization: Basic bWFpbDpjYW5hcnkgc2VjcmV0\r\n";

/// Reports the request line of each request. After a CONNECT with the right credentials, the mock
/// itself answers the requests in the tunnel, so it connects to nothing.
fn serve(mut stream: BufReader<TcpStream>, requests: &Sender<String>) -> Result<()> {
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(stream.read_line(&mut head)? > 0, "the connection was closed");
        }
        requests.send(head.lines().next().unwrap_or_default().to_owned())?;
        let status = match (head.starts_with("CONNECT"), head.contains(CREDENTIALS)) {
            (true, true) => "200 OK",
            (false, false) => "204 No Content",
            (true, false) | (false, true) => "407 Denied\r\nContent-Length: 0",
        };
        write!(stream.get_mut(), "HTTP/1.1 {status}\r\n\r\n")?;
    }
}

fn start_mock() -> Result<(SocketAddr, Receiver<String>)> {
    let (listener, (sender, requests)) = (TcpListener::bind("127.0.0.1:0")?, channel());
    let address = listener.local_addr()?;
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let sender = sender.clone();
            std::thread::spawn(move || serve(BufReader::new(stream), &sender));
        }
    });
    Ok((address, requests))
}

/// Runs a command with one line of input, and returns whether it succeeded.
fn run_with_input(node: &TestNode, arguments: &str, input: &str) -> Result<bool> {
    let mut command = Command::new(server_binary());
    command.args(arguments.split(' ')).arg("--data").arg(node.data());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    writeln!(child.stdin.take().unwrap(), "{input}")?;
    Ok(child.wait()?.success())
}

#[test]
fn proxy_gets_the_approved_address_and_the_password_stays_secret() -> Result<()> {
    let node = TestNode::start()?;
    let ((proxy, proxied), (server, direct)) = (start_mock()?, start_mock()?);
    // The channel is disabled, so that only the test messages cause requests.
    let url = format!("http://localhost:{}/ping", server.port());
    assert!(run_with_input(&node, "alert channel add beat --kind heartbeat --url-stdin", &url)?);
    node.json(["alert", "channel", "set", "beat", "--enabled", "false"])?;
    let set = |options: &str, password| {
        run_with_input(&node, &format!("http-proxy set {proxy} --user mail{options}"), password)
    };
    let test = || node.command(["alert", "channel", "test", "beat"]);

    assert!(set("", PASSWORD)? && test()?.status.success());
    assert_eq!(direct.try_iter().last().as_deref(), Some("GET /ping HTTP/1.1"));
    assert_eq!(proxied.try_iter().count(), 0, "loopback addresses bypass the proxy by default");

    assert!(set(" --bypass=", PASSWORD)? && test()?.status.success());
    let requests: Vec<String> = proxied.try_iter().collect();
    let [connect, get] = &requests[..] else { panic!("{requests:?}") };
    let target: SocketAddr = connect.split(' ').nth(1).unwrap().parse()?;
    assert!(target.ip().is_loopback() && target.port() == server.port(), "{connect}");
    assert_eq!(get, "GET /ping HTTP/1.1");

    let shown = [node.json(["http-proxy", "show"])?, node.json(["audit", "proxy"])?];
    for text in shown.map(|value| value.to_string()).into_iter().chain([node.log()]) {
        assert!(text.contains(&proxy.port().to_string()) && !text.contains("canary"), "{text}");
    }

    assert!(!set("", "line\rbreak")? && set("", "wrong")?);
    let error = String::from_utf8(test()?.stderr)?;
    assert!(error.contains("requires a valid user name and password"), "{error}");
    assert_eq!(proxied.try_iter().count(), 1);

    node.json(["http-proxy", "remove"])?;
    assert!(test()?.status.success());
    assert_eq!(proxied.try_iter().count(), 0);
    Ok(())
}
