//! A complete ManageSieve session in which a client uploads and activates a script.
#![allow(clippy::unwrap_used)] // A test fails by panicking.

use std::sync::Arc;

use posthouse_directory::{Appearance, UserPermissions};
use posthouse_managesieve::{ManageSieveContext, serve};
use posthouse_testkit::{HOST, TestNode};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

/// Sends a command and reads until the response is complete.
async fn send_command(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), line: &str) -> String {
    stream.write_all(line.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let mut received = Vec::new();
    loop {
        let text = String::from_utf8_lossy(&received).into_owned();
        let last = text.trim_end().rsplit("\r\n").next().unwrap_or_default().to_owned();
        if text.ends_with("\r\n") && ["OK", "NO", "BYE"].iter().any(|word| last.starts_with(word)) {
            return text;
        }
        let mut block = [0; 4096];
        let count = stream.read(&mut block).await.unwrap();
        assert!(count > 0, "{line:?}: {text}");
        received.extend_from_slice(&block[..count]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_uploads_and_activates_a_script() {
    let mut node = TestNode::builder().users(&["anna"]).start().await;
    let context = ManageSieveContext {
        directory: node.directory.clone(),
        stores: node.stores.clone(),
        auth: node.auth.clone(),
        tls: node.certificate.server.clone(),
        limiter: node.limiter.clone(),
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let running = tokio::spawn(serve(listener.into(), Arc::new(context), node.stop.clone()));

    let mut stream = TcpStream::connect(address).await.unwrap();
    let greeting = send_command(&mut stream, "").await;
    assert!(greeting.contains("\"STARTTLS\"") && greeting.contains("fileinto"), "{greeting}");
    assert!(!greeting.contains("PLAIN"), "no password in clear: {greeting}");
    assert!(send_command(&mut stream, "LISTSCRIPTS\r\n").await.starts_with("NO"));
    assert_eq!(send_command(&mut stream, "STARTTLS\r\n").await, "OK\r\n");
    let connector = &node.certificate.connector;
    let mut stream = connector.connect(HOST.try_into().unwrap(), stream).await.unwrap();
    assert!(send_command(&mut stream, "").await.contains("PLAIN"));

    // The initial response encodes the user `anna` and the password `correct horse battery`.
    let valid_login = "AUTHENTICATE \"PLAIN\" \"AGFubmEAY29ycmVjdCBob3JzZSBiYXR0ZXJ5\"\r\n";
    assert!(
        send_command(&mut stream, "AUTHENTICATE \"PLAIN\" \"AGFubmEAeA==\"\r\n")
            .await
            .starts_with("NO")
    );
    assert_eq!(send_command(&mut stream, valid_login).await, "OK\r\n");
    for (line, expected) in [
        ("HAVESPACE \"mine\" 100\r\n", "OK\r\n"),
        ("PUTSCRIPT \"mine\" {8+}\r\ndiscard;\r\n", "OK\r\n"),
        ("PUTSCRIPT \"bad\" {4+}\r\nif {\r\n", "NO \"line 1"),
        ("SETACTIVE \"mine\"\r\n", "OK\r\n"),
        ("LISTSCRIPTS\r\n", "\"mine\" ACTIVE\r\nOK\r\n"),
        ("GETSCRIPT \"mine\"\r\n", "{8}\r\ndiscard;\r\nOK\r\n"),
    ] {
        let response = send_command(&mut stream, line).await;
        assert!(response.starts_with(expected), "{line:?}: {response}");
    }
    let allow = UserPermissions { rules: Some(false), ..UserPermissions::default() };
    let forbid = Appearance { allow, ..Appearance::default() }.set(None);
    node.change(forbid).await;
    let response = send_command(&mut stream, "PUTSCRIPT \"mine\" {5+}\r\nkeep;\r\n").await;
    assert!(response.starts_with("NO") && response.contains("disabled mail rules"), "{response}");
    assert_eq!(send_command(&mut stream, "LOGOUT\r\n").await, "OK\r\n");
    let anna = node.mailbox("anna").0;
    assert_eq!(
        node.active_script(posthouse_directory::AccountId(anna)).await.unwrap().text,
        "discard;"
    );
    node.stop.cancel();
    running.await.unwrap();
    node.shutdown().await;
}
