//! A complete ManageSieve session in which a client uploads and activates a script.
#![allow(clippy::unwrap_used)] // A test fails by panicking.

use std::sync::Arc;

use posthouse_auth::{AuthOptions, Authenticator, Gate, ServerTls};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountId, Actor, Allow, Appearance, Change, Directory, DirectoryOptions, Domain,
    DomainId, Kind, Origin, Rights, State, User, fresh_id,
};
use posthouse_filter::rules::script_in_use;
use posthouse_managesieve::{Context, serve};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tokio_util::sync::CancellationToken;

const HOST: &str = "mail.example.test";
const PASSWORD: &str = "correct horse battery";

async fn fill(directory: &Directory, auth: &Authenticator) {
    let actor = || Actor::System("test".into());
    let domain = DomainId(fresh_id());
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
        id: AccountId(fresh_id()),
        domain,
        name: "anna".into(),
        display_name: "Anna".into(),
        addresses: Vec::new(),
        origin: Origin::Local,
        state: State::Enabled,
        published: true,
        description: String::new(),
        kind: Kind::User(User { password, rights: Rights::None, ..User::default() }),
        created: Timestamp(0),
        changed: Timestamp(0),
    };
    directory.change(actor(), Change::PutAccount(Box::new(user))).await.unwrap();
}

/// Sends a command and reads until the response is complete.
async fn ask(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), line: &str) -> String {
    stream.write_all(line.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    let mut seen = Vec::new();
    loop {
        let text = String::from_utf8_lossy(&seen).into_owned();
        let last = text.trim_end().rsplit("\r\n").next().unwrap_or_default().to_owned();
        if text.ends_with("\r\n") && ["OK", "NO", "BYE"].iter().any(|word| last.starts_with(word)) {
            return text;
        }
        let mut block = [0; 4096];
        let count = stream.read(&mut block).await.unwrap();
        assert!(count > 0, "{line:?}: {text}");
        seen.extend_from_slice(&block[..count]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_stores_a_script_and_brings_it_into_use() {
    let folder = tempfile::tempdir().unwrap();
    let options = NodeOptions::alone(NodeId(1), folder.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.path().join("domain"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    let options = AuthOptions { folder: folder.path().join("auth"), host: HOST.into() };
    let auth = Authenticator::open(directory.clone(), options).await.unwrap();
    fill(&directory, &auth).await;
    let made = rcgen::generate_simple_self_signed(vec![HOST.to_owned()]).unwrap();
    let (pem, key) = (made.cert.pem(), made.signing_key.serialize_pem());
    let tls = ServerTls::new(pem.as_bytes(), key.as_bytes()).unwrap();
    let context = Context { directory: directory.clone(), auth, tls, gate: Gate::new() };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let running = tokio::spawn(serve(listener, Arc::new(context), stop.clone()));

    let mut stream = TcpStream::connect(address).await.unwrap();
    let greeting = ask(&mut stream, "").await;
    assert!(greeting.contains("\"STARTTLS\"") && greeting.contains("fileinto"), "{greeting}");
    assert!(!greeting.contains("PLAIN"), "no password in clear: {greeting}");
    assert!(ask(&mut stream, "LISTSCRIPTS\r\n").await.starts_with("NO"));
    assert_eq!(ask(&mut stream, "STARTTLS\r\n").await, "OK\r\n");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let mut stream = connector.connect(HOST.try_into().unwrap(), stream).await.unwrap();
    assert!(ask(&mut stream, "").await.contains("PLAIN"));

    // The initial response encodes the user `anna` and the password `correct horse battery`.
    let right = "AUTHENTICATE \"PLAIN\" \"AGFubmEAY29ycmVjdCBob3JzZSBiYXR0ZXJ5\"\r\n";
    assert!(
        ask(&mut stream, "AUTHENTICATE \"PLAIN\" \"AGFubmEAeA==\"\r\n").await.starts_with("NO")
    );
    assert_eq!(ask(&mut stream, right).await, "OK\r\n");
    for (line, answer) in [
        ("HAVESPACE \"mine\" 100\r\n", "OK\r\n"),
        ("PUTSCRIPT \"mine\" {8+}\r\ndiscard;\r\n", "OK\r\n"),
        ("PUTSCRIPT \"bad\" {4+}\r\nif {\r\n", "NO \"line 1"),
        ("SETACTIVE \"mine\"\r\n", "OK\r\n"),
        ("LISTSCRIPTS\r\n", "\"mine\" ACTIVE\r\nOK\r\n"),
        ("GETSCRIPT \"mine\"\r\n", "{8}\r\ndiscard;\r\nOK\r\n"),
    ] {
        let said = ask(&mut stream, line).await;
        assert!(said.starts_with(answer), "{line:?}: {said}");
    }
    let allow = Allow { rules: Some(false), ..Allow::default() };
    let forbid = Appearance { allow, ..Appearance::default() }.set(None);
    directory.change(Actor::System("test".into()), forbid).await.unwrap();
    let said = ask(&mut stream, "PUTSCRIPT \"mine\" {5+}\r\nkeep;\r\n").await;
    assert!(said.starts_with("NO") && said.contains("turned mail rules off"), "{said}");
    assert_eq!(ask(&mut stream, "LOGOUT\r\n").await, "OK\r\n");
    let anna = directory.login("anna").unwrap().id.0;
    assert_eq!(script_in_use(&directory, anna).unwrap().text, "discard;");
    stop.cancel();
    running.await.unwrap();
    node.shutdown().await.unwrap();
}
