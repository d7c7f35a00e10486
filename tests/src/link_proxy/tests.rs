use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    time::Instant,
};

use super::*;

/// Starts a proxy from node 0 to an echo server, which is node 1.
fn start_proxied_echo(source: ConnectionSource) -> (LinkProxy, SocketAddr) {
    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = target.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in target.incoming().flatten() {
            std::thread::spawn(move || {
                let mut writer = stream.try_clone().unwrap();
                let _ = std::io::copy(&mut &stream, &mut writer);
                let _ = writer.shutdown(std::net::Shutdown::Write);
            });
        }
    });
    let proxy = LinkProxy::new().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy_address = listener.local_addr().unwrap();
    proxy.serve(listener, source, 1, address, None).unwrap();
    (proxy, proxy_address)
}

fn connect(address: SocketAddr, timeout: Duration) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(timeout)).unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

/// Sends a line, waits for its echo and returns the round-trip time.
fn round_trip(stream: &mut TcpStream) -> std::io::Result<Duration> {
    let begin = Instant::now();
    stream.write_all(b"hello\n")?;
    let mut response = [0; 6];
    stream.read_exact(&mut response)?;
    assert_eq!(&response, b"hello\n");
    Ok(begin.elapsed())
}

const SHORT_TIMEOUT: Duration = Duration::from_millis(250);
const LONG_TIMEOUT: Duration = Duration::from_secs(20);

#[test]
fn data_arrives_once_and_in_order() {
    let (proxy, address) = start_proxied_echo(ConnectionSource::Node(0));
    proxy.set_both(0, 1, LinkConditions::slow(Duration::from_millis(1), Duration::from_millis(5)));
    let mut stream = connect(address, LONG_TIMEOUT);
    let sent: Vec<u8> = (0..300_000_u32).flat_map(u32::to_le_bytes).collect();
    let mut writer = stream.try_clone().unwrap();
    let copy = sent.clone();
    let write = std::thread::spawn(move || {
        writer.write_all(&copy).unwrap();
        writer.shutdown(std::net::Shutdown::Write).unwrap();
    });
    let mut got = Vec::new();
    stream.read_to_end(&mut got).unwrap();
    write.join().unwrap();
    assert!(got == sent);
}

#[test]
fn delay_applies_per_direction() {
    let (proxy, address) = start_proxied_echo(ConnectionSource::Node(0));
    let mut stream = connect(address, LONG_TIMEOUT);
    round_trip(&mut stream).unwrap();
    let delay = Duration::from_millis(120);
    proxy.set(0, 1, LinkConditions::slow(delay, Duration::ZERO));
    assert!(round_trip(&mut stream).unwrap() >= delay);
    proxy.set(1, 0, LinkConditions::slow(delay, Duration::ZERO));
    assert!(round_trip(&mut stream).unwrap() >= 2 * delay);
}

#[test]
fn bandwidth_limit_slows_transfer() {
    let (proxy, address) = start_proxied_echo(ConnectionSource::Node(0));
    proxy.set(0, 1, LinkConditions { rate: 200_000, ..LinkConditions::default() });
    let mut stream = connect(address, LONG_TIMEOUT);
    let begin = Instant::now();
    stream.write_all(&[7; 40_000]).unwrap();
    stream.read_exact(&mut [0; 40_000]).unwrap();
    assert!(begin.elapsed() >= Duration::from_millis(150), "{:?}", begin.elapsed());
}

#[test]
fn backlog_drains_when_bandwidth_limit_is_lifted() {
    let (proxy, address) = start_proxied_echo(ConnectionSource::Node(0));
    proxy.set(0, 1, LinkConditions { rate: 10, ..LinkConditions::default() });
    let mut stream = connect(address, SHORT_TIMEOUT);
    stream.write_all(&[7; 40_000]).unwrap();
    assert!(stream.read(&mut [0; 1]).is_err());
    proxy.heal();
    stream.set_read_timeout(Some(LONG_TIMEOUT)).unwrap();
    stream.read_exact(&mut [0; 40_000]).unwrap();
}

#[test]
fn blackholed_data_arrives_after_link_heals() {
    for (from, to) in [(0, 1), (1, 0)] {
        let (proxy, address) = start_proxied_echo(ConnectionSource::Node(0));
        let mut stream = connect(address, LONG_TIMEOUT);
        round_trip(&mut stream).unwrap();
        stream.set_read_timeout(Some(SHORT_TIMEOUT)).unwrap();
        proxy.set(from, to, LinkConditions::BLACKHOLE);
        assert!(round_trip(&mut stream).is_err(), "{from} to {to} is dark");
        let mut late = connect(address, SHORT_TIMEOUT);
        assert!(round_trip(&mut late).is_err(), "nor do new connections get through");
        proxy.heal();
        let mut response = [0; 6];
        for stream in [&mut stream, &mut late] {
            stream.set_read_timeout(Some(LONG_TIMEOUT)).unwrap();
            stream.read_exact(&mut response).unwrap();
            assert_eq!(&response, b"hello\n");
        }
    }
}

#[test]
fn reset_aborts_open_connections_and_allows_new_ones() {
    let (proxy, address) = start_proxied_echo(ConnectionSource::Node(0));
    let mut stream = connect(address, LONG_TIMEOUT);
    round_trip(&mut stream).unwrap();
    proxy.reset(0, 1);
    let broken = stream.read(&mut [0; 1]);
    assert!(broken.is_err(), "{broken:?}");
    round_trip(&mut connect(address, LONG_TIMEOUT)).unwrap();
}

#[test]
fn loopback_connections_are_attributed_by_process() {
    let pids = NodePids::default();
    let (proxy, address) = start_proxied_echo(ConnectionSource::Process(pids.clone()));
    proxy.set_both(0, 1, LinkConditions::BLACKHOLE);
    round_trip(&mut connect(address, LONG_TIMEOUT)).expect("the link of an unrelated client works");
    pids.set(0, std::process::id());
    assert!(
        round_trip(&mut connect(address, SHORT_TIMEOUT)).is_err(),
        "the link of node 0 is dark"
    );
    pids.set(0, 0);
    round_trip(&mut connect(address, LONG_TIMEOUT)).unwrap();
}
