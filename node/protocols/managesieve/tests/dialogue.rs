//! A complete ManageSieve session in which a client uploads and activates a script.
#![allow(clippy::unwrap_used)] // A test fails by panicking.

use std::sync::Arc;

use posthouse_auth::{AuthOptions, Authenticator, ConnectionLimiter, ServerTls};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Actor, Appearance, Change,
    Directory, DirectoryOptions, Domain, DomainId, Rights, User, UserPermissions, new_id,
};
use posthouse_filter::rules::active_script;
use posthouse_managesieve::{ManageSieveContext, serve};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tokio_util::sync::CancellationToken;

const HOST: &str = "mail.example.test";
const PASSWORD: &str = "correct horse battery";

async fn create_domain_and_user(directory: &Directory, auth: &Authenticator) {
    let actor = || Actor::System("test".into());
    let domain = DomainId(new_id());
    let change = Change::PutDomain(Domain {
        id: domain,
        name: "example.test".into(),
        aliases: Vec::new(),
        primary: true,
        description: String::new(),
    });
    directory.change(actor(), change).await.unwrap();
    let password = Some(auth.hash_password(PASSWORD).await);
    let user = Account {
        id: AccountId(new_id()),
        domain,
        name: "anna".into(),
        display_name: "Anna".into(),
        addresses: Vec::new(),
        origin: AccountOrigin::Local,
        state: AccountState::Enabled,
        published: true,
        description: String::new(),
        kind: AccountKind::User(User { password, rights: Rights::None, ..User::default() }),
        created: Timestamp(0),
        changed: Timestamp(0),
    };
    directory.change(actor(), Change::PutAccount(Box::new(user))).await.unwrap();
}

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
    let folder = tempfile::tempdir().unwrap();
    let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.path().join("domain"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    let options = AuthOptions { folder: folder.path().join("auth"), host: HOST.into() };
    let auth = Authenticator::open(directory.clone(), options).await.unwrap();
    create_domain_and_user(&directory, &auth).await;
    let certified = rcgen::generate_simple_self_signed(vec![HOST.to_owned()]).unwrap();
    let (pem, key) = (certified.cert.pem(), certified.signing_key.serialize_pem());
    let tls = ServerTls::new(pem.as_bytes(), key.as_bytes()).unwrap();
    let context = ManageSieveContext {
        directory: directory.clone(),
        auth,
        tls,
        limiter: ConnectionLimiter::new(),
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let running = tokio::spawn(serve(listener, Arc::new(context), stop.clone()));

    let mut stream = TcpStream::connect(address).await.unwrap();
    let greeting = send_command(&mut stream, "").await;
    assert!(greeting.contains("\"STARTTLS\"") && greeting.contains("fileinto"), "{greeting}");
    assert!(!greeting.contains("PLAIN"), "no password in clear: {greeting}");
    assert!(send_command(&mut stream, "LISTSCRIPTS\r\n").await.starts_with("NO"));
    assert_eq!(send_command(&mut stream, "STARTTLS\r\n").await, "OK\r\n");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certified.cert.der().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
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
    directory.change(Actor::System("test".into()), forbid).await.unwrap();
    let response = send_command(&mut stream, "PUTSCRIPT \"mine\" {5+}\r\nkeep;\r\n").await;
    assert!(response.starts_with("NO") && response.contains("disabled mail rules"), "{response}");
    assert_eq!(send_command(&mut stream, "LOGOUT\r\n").await, "OK\r\n");
    let anna = directory.user_by_login("anna").unwrap().id.0;
    assert_eq!(active_script(&directory, anna).unwrap().text, "discard;");
    stop.cancel();
    running.await.unwrap();
    node.shutdown().await.unwrap();
}
