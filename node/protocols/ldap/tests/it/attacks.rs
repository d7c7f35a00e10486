//! Tests hostile and broken clients on real sockets: A3, A19, A20, A21, A50.

use std::{net::SocketAddr, time::Duration};

use posthouse_directory::{AccountKind, key};
use posthouse_ldap::LdapTimeouts;
use posthouse_testkit::eventually_within;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::support;
use crate::support::{PASSWORD, TestServer, bind_as_anna, element, integer};

const START_TLS: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";
const ROOT_DSE_SEARCH: &[u8] = b"\x30\x25\x02\x01\x02\x63\x20\x04\x00\x0a\x01\x00\x0a\x01\x00\x02\x01\x00\x02\x01\x00\x01\x01\x00\
    \x87\x0bobjectClass\x30\x00";
const DISCONNECT_NOTICE_OID: &[u8] = b"1.3.6.1.4.1.1466.20036";
/// The limit for every wait. It is shorter than all of the server's default timeouts, so
/// that these cannot be what closes a connection.
const TEST_TIMEOUT: Duration = Duration::from_secs(12);

/// Sends bytes on a new connection and returns the response, or `None` if the server does not close
/// the connection.
async fn send(address: SocketAddr, bytes: &[u8]) -> Option<Vec<u8>> {
    let mut socket = TcpStream::connect(address).await.unwrap();
    let _ = socket.write_all(bytes).await;
    read_until_closed(&mut socket).await
}

/// Returns the remaining input, or `None` if the server does not close the connection.
async fn read_until_closed(socket: &mut TcpStream) -> Option<Vec<u8>> {
    let mut response = Vec::new();
    let is_closed = timeout(TEST_TIMEOUT, socket.read_to_end(&mut response)).await.is_ok();
    is_closed.then_some(response)
}

/// Asserts that the server answers a search on a new connection and keeps it open for another.
async fn assert_is_served(address: SocketAddr) {
    let mut socket = TcpStream::connect(address).await.unwrap();
    for _ in 0..2 {
        socket.write_all(ROOT_DSE_SEARCH).await.unwrap();
        let mut response = Vec::new();
        while !contains(&response, b"supportedLDAPVersion") {
            let read = timeout(TEST_TIMEOUT, socket.read_buf(&mut response)).await;
            assert_ne!(read.unwrap().unwrap(), 0, "{response:?}");
        }
    }
}

/// Waits until at most `count` connections are open.
async fn wait_for_connections(server: &TestServer, count: usize) {
    let connections = async || server.limiter.connections();
    eventually_within(TEST_TIMEOUT, "fewer connections", connections, |open| *open <= count).await;
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hostile_input_disconnects_only_its_sender() {
    let server = TestServer::start().await;
    let mut deep =
        vec![0x30, 0x83, 0x01, 0x5F, 0x00, 0x02, 0x01, 0x01, 0x63, 0x83, 0x01, 0x5E, 0xF0];
    deep.extend([0xA2, 0x80].repeat(45_000));
    for (what, bytes) in [
        ("indefinite length", vec![0x30, 0x80]),
        ("negative length", vec![0x30, 0x84, 0xFF, 0xFF, 0xFF, 0xFF]),
        ("2^31", vec![0x30, 0x84, 0x80, 0, 0, 0]),
        ("2^31 - 1", vec![0x30, 0x84, 0x7F, 0xFF, 0xFF, 0xFF]),
        ("lower size limit before bind", vec![0x30, 0x83, 0x03, 0x00, 0x00]),
        ("depth", deep),
        ("another protocol", b"EHLO x\r\n".to_vec()),
        ("a million items in an and", million_item_search()),
        ("a hundred controls", controls(100)),
        ("unbind, unbind, unbind", b"\x30\x05\x02\x01\x01\x42\x00".repeat(10_000)),
        (
            "a bind within a bind",
            [&b"\x30\x0b\x02\x01\x01\x60\x80"[..], &[0x60, 0x80].repeat(3)].concat(),
        ),
    ] {
        let response = send(server.plain, &bytes).await.expect(what);
        // An unbind is not an error, so the connection closes without a notice.
        assert_eq!(
            contains(&response, DISCONNECT_NOTICE_OID),
            !what.contains("unbind"),
            "{what}: {response:?}"
        );
    }
    assert_is_served(server.plain).await;
}

/// Returns the start of a 4 MB search whose filter is an AND of a million presence tests. The first
/// bytes are enough for the server to reject it.
fn million_item_search() -> Vec<u8> {
    let items = element(0x87, b"cn").repeat(200);
    let filter = element(0xA0, &items);
    let head = b"\x30\x84\x00\x3D\x09\x00\x02\x01\x01\x63\x84\x00\x3D\x08\xF0\x04\x00\x0a\x01\x02\x0a\x01\x00\x02\x01\x00\x02\x01\x00\x01\x01\x00";
    [&head[..], &filter].concat()
}

fn controls(count: usize) -> Vec<u8> {
    let control = element(0x30, &element(0x04, b"1.2.3"));
    let parts = [integer(1), element(0x42, b""), element(0xA0, &control.repeat(count))];
    element(0x30, &parts.concat())
}

/// Opens many connections that unbind immediately.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unbind_flood_leaks_no_connections() {
    let server = TestServer::start().await;
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let address = server.plain;
        tasks.spawn(async move {
            for _ in 0..50 {
                let mut socket = TcpStream::connect(address).await.unwrap();
                let _ = socket.write_all(&b"\x30\x05\x02\x01\x01\x42\x00".repeat(20)).await;
                assert!(read_until_closed(&mut socket).await.unwrap().is_empty());
            }
        });
    }
    while let Some(done) = tasks.join_next().await {
        done.unwrap();
    }
    wait_for_connections(&server, 0).await;
    assert_is_served(server.plain).await;
}

/// A paging cookie is invalid on any other connection, even one of the same user.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cookie_of_another_session_is_rejected() {
    let server = TestServer::start().await;
    let (mut first, mut second) = (bind_as_anna(&server).await, bind_as_anna(&server).await);
    let page = |cookie: &[u8]| {
        let value = [integer(1), element(0x04, cookie)].concat();
        ldap3::controls::RawControl {
            ctype: "1.2.840.113556.1.4.319".into(),
            crit: true,
            val: Some(element(0x30, &value)),
        }
    };
    let search = first.with_controls(vec![page(b"")]);
    let found = search.search("", ldap3::Scope::Subtree, "(cn=*)", vec!["cn"]).await.unwrap();
    assert_eq!(found.0.len(), 1);
    let value = found.1.ctrls[0].1.val.clone().unwrap();
    let cookie = &value[value.len() - 16..];
    let mut guess = cookie.to_vec();
    guess[15] ^= 1;
    for (ldap, cookie, code) in [(&mut second, cookie, 53), (&mut first, &guess[..], 53)] {
        let search = ldap.with_controls(vec![page(cookie)]);
        let found = search.search("", ldap3::Scope::Subtree, "(cn=*)", vec!["cn"]).await.unwrap();
        assert_eq!((found.0.len(), found.1.rc), (0, code));
    }
    let search = first.with_controls(vec![page(cookie)]);
    let found = search.search("", ldap3::Scope::Subtree, "(cn=*)", vec!["cn"]).await.unwrap();
    assert_eq!((found.0.len(), found.1.rc), (1, 0), "where it belongs it is good");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plaintext_pipelined_after_starttls_is_rejected() {
    let server = TestServer::start().await;
    let response = send(server.plain, &[START_TLS, ROOT_DSE_SEARCH].concat()).await.unwrap();
    assert!(!contains(&response, b"supportedLDAPVersion"), "{response:?}");
    // A lone StartTLS request succeeds, and afterwards only a TLS handshake is accepted.
    let mut socket = TcpStream::connect(server.plain).await.unwrap();
    socket.write_all(START_TLS).await.unwrap();
    let mut response = [0; 64];
    let length = socket.read(&mut response).await.unwrap();
    assert!(contains(&response[..length], b"1.3.6.1.4.1.1466.20037"));
    socket.write_all(ROOT_DSE_SEARCH).await.unwrap();
    let rest = read_until_closed(&mut socket).await.unwrap();
    assert!(!contains(&rest, b"supportedLDAPVersion"), "{rest:?}");
}

/// Covers a client that trickles bytes, one that sends nothing and one that never completes the
/// handshake.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_clients_time_out() {
    let short = Duration::from_millis(400);
    let timeouts = LdapTimeouts { handshake: short, message: short, bind: short * 3, write: short };
    let server = TestServer::with_timeouts(timeouts).await;
    // The listener accepts in order, so `drip` has been counted by the time `silent` is closed.
    let mut drip = TcpStream::connect(server.plain).await.unwrap();
    let mut silent = TcpStream::connect(server.plain).await.unwrap();
    let mut stalled = TcpStream::connect(server.tls).await.unwrap();
    let dripping = tokio::spawn(async move {
        for byte in ROOT_DSE_SEARCH {
            if drip.write_all(&[*byte]).await.is_err() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(150)).await;
        }
    });
    assert!(read_until_closed(&mut silent).await.is_some());
    assert!(read_until_closed(&mut stalled).await.is_some());
    wait_for_connections(&server, 0).await;
    drop((silent, stalled));
    dripping.abort();
}

#[tokio::test]
async fn rebind_restarts_the_bind_timeout() {
    let bind = Duration::from_secs(20);
    let server = TestServer::with_timeouts(LdapTimeouts { bind, ..LdapTimeouts::default() }).await;
    let mut ldap = support::bind_as_anna(&server).await;
    tokio::time::pause();
    tokio::time::advance(bind).await;
    tokio::time::resume();
    let wrong = ldap.simple_bind("anna@example.test", "wrong").await.unwrap();
    assert_eq!(wrong.rc, 49);
    let right = ldap.simple_bind("anna@example.test", support::PASSWORD).await.unwrap();
    assert_eq!(right.rc, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_does_not_read_times_out() {
    let timeouts = LdapTimeouts { write: Duration::from_millis(500), ..LdapTimeouts::default() };
    let server = TestServer::with_timeouts(timeouts).await;
    for n in 0..300 {
        let mut account = support::account(
            server.domain,
            &format!("u{n}"),
            "Large",
            AccountKind::User(Default::default()),
        );
        if let AccountKind::User(user) = &mut account.kind {
            user.person.photo = Some(vec![7; 100 * 1024]);
        }
        server.put_account(account).await;
    }
    let settings = ldap3::LdapConnSettings::new().set_no_tls_verify(true);
    let url = format!("ldaps://localhost:{}", server.tls.port());
    let (driver, mut ldap) = ldap3::LdapConnAsync::with_settings(settings, &url).await.unwrap();
    let driving = tokio::spawn(async move { _ = driver.drive().await });
    ldap.simple_bind("anna", PASSWORD).await.unwrap().success().unwrap();
    let stream = ldap
        .streaming_search("", ldap3::Scope::Subtree, "(cn=large)", vec!["jpegPhoto"])
        .await
        .unwrap();
    // The driver stops reading, and 30 MB do not fit in the socket buffers.
    driving.abort();
    let _ = driving.await;
    wait_for_connections(&server, 0).await;
    drop(stream);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_per_address_are_limited() {
    let server = TestServer::start().await;
    server.set(key::SESSIONS_PER_ADDRESS, "3").await;
    let mut open = Vec::new();
    for _ in 0..3 {
        let mut socket = TcpStream::connect(server.plain).await.unwrap();
        socket.write_all(ROOT_DSE_SEARCH).await.unwrap();
        socket.read_u8().await.unwrap();
        open.push(socket);
    }
    assert!(send(server.plain, ROOT_DSE_SEARCH).await.unwrap().is_empty());
    open.pop();
    wait_for_connections(&server, 2).await;
    assert_is_served(server.plain).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_sends_a_notice_of_disconnection() {
    let server = TestServer::start().await;
    let mut socket = TcpStream::connect(server.plain).await.unwrap();
    socket.write_all(ROOT_DSE_SEARCH).await.unwrap();
    socket.read_u8().await.unwrap();
    server.stop.cancel();
    let mut rest = Vec::new();
    timeout(TEST_TIMEOUT, socket.read_to_end(&mut rest)).await.unwrap().unwrap();
    assert!(contains(&rest, DISCONNECT_NOTICE_OID));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disabled_user_is_disconnected_at_the_next_request() {
    let server = TestServer::start().await;
    let settings = ldap3::LdapConnSettings::new().set_no_tls_verify(true);
    let url = format!("ldaps://localhost:{}", server.tls.port());
    let (driver, mut ldap) = ldap3::LdapConnAsync::with_settings(settings, &url).await.unwrap();
    ldap3::drive!(driver);
    ldap.simple_bind("anna", PASSWORD).await.unwrap().success().unwrap();
    let anna = server.directory.user_by_login("anna").unwrap().id;
    let state = posthouse_directory::AccountState::Disabled("test".into());
    let change = posthouse_directory::Change::SetState { account: anna, state };
    server.change(change).await;
    let found = ldap.search("", ldap3::Scope::Subtree, "(cn=*)", vec!["cn"]).await;
    assert!(found.is_err() || found.is_ok_and(|found| found.0.is_empty()));
}

/// One user repeatedly requests the expensive attributes of large groups.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expensive_search_ends_with_admin_limit_exceeded() {
    let server = TestServer::with_context(|context| context.with_max_cost(10_000)).await;
    let mut changes = Vec::new();
    let mut members = Vec::new();
    for n in 0..1_500 {
        let user = support::account(
            server.domain,
            &format!("m{n}"),
            "M",
            AccountKind::User(Default::default()),
        );
        members.push(user.id);
        changes.push(posthouse_directory::Change::PutAccount(Box::new(user)));
    }
    for n in 0..10 {
        let group =
            posthouse_directory::GroupInfo { members: members.clone(), ..Default::default() };
        let group =
            support::account(server.domain, &format!("g{n}"), "Crowd", AccountKind::Group(group));
        changes.push(posthouse_directory::Change::PutAccount(Box::new(group)));
    }
    let all = posthouse_directory::Change::All(changes);
    server.change(all).await;
    let mut ldap = bind_as_anna(&server).await;
    let crowd = "(&(objectClass=groupOfNames)(cn=crowd))";
    let costly = format!("(&{crowd}(|{}))", "(memberUid=*x*)".repeat(1_000));
    for (what, filter, attribute, code) in [
        ("names", crowd, "cn", 0),
        ("names and members", crowd, "member", 11),
        ("members for nothing", crowd, "memberUid;range=0-0", 11),
        ("members in a filter", &*costly, "cn", 11),
    ] {
        let found = ldap.search("", ldap3::Scope::Subtree, filter, vec![attribute]).await.unwrap();
        assert_eq!(found.1.rc, code, "{what}: {}", found.1.text);
        assert_eq!(code == 0, found.0.len() == 10, "{what}");
        assert_eq!(code != 0, found.1.text.contains("too many values"), "{what}: {}", found.1.text);
    }
}
