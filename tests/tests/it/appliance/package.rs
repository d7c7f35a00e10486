//! Tests the Debian package on a clean system. It is installed beside another mail server, set up,
//! upgraded, removed, reinstalled and purged, and the mail must survive every step.

mod antivirus;

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::ensure;
use posthouse_floating_address::{AddressClient, DEFAULT_SOCKET};
use posthouse_tests::{
    cluster::wait,
    debian::DebianContainer,
    node::{PASSWORD, server_binary},
    wire::{Imap, Smtp},
};

const TIMEOUT: Duration = Duration::from_secs(30);
const ANSWERS: &str =
    "host = 'mail.example.test'\ndomain = 'example.test'\n[administrator]\nname = 'admin'\n";
const DATA: &str = "/var/lib/posthouse";

/// Builds a package from the server binary under test.
fn build_package(folder: &Path, version: &str) -> PathBuf {
    let build = Path::new(env!("CARGO_MANIFEST_DIR")).join("../image/package/build");
    let output = Command::new(build)
        .env("PACKAGE_DEBUG", "1")
        .env("PACKAGE_PROGRAM", server_binary())
        .env("PACKAGE_VERSION", version)
        .env("PACKAGE_OUT", folder)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    PathBuf::from(String::from_utf8_lossy(&output.stdout).trim())
}

/// Installs a package and returns the output of dpkg.
fn install(debian: &DebianContainer, package: &Path) -> String {
    fs::copy(package, debian.path("/var/tmp/posthouse.deb")).unwrap();
    debian.shell("dpkg --install /var/tmp/posthouse.deb").unwrap()
}

/// Waits until the node serves IMAP, and returns the Message-IDs in the administrator's INBOX.
fn inbox_ids(debian: &DebianContainer) -> Vec<String> {
    let ca = debian.path(&format!("{DATA}/tls/ca.pem"));
    let address = SocketAddr::from((debian.ip(), 993));
    let read = || Imap::login(address, &ca, "admin", PASSWORD)?.message_ids("INBOX");
    wait(TIMEOUT, read).unwrap_or_else(|error| panic!("{error:#}\n{}", debian.log()))
}

/// Checks that the address service works in its sandbox, and that its socket belongs to the node.
fn check_address_service(debian: &DebianContainer) {
    let owner = debian.shell(&format!("stat --format='%U %a' {DEFAULT_SOCKET}")).unwrap();
    assert_eq!(owner.trim(), "posthouse 600");
    // Both ends of this link are in the container, so no announcement leaves it.
    let add_link = "ip link add lan0 type veth peer name lan1 && ip link set lan0 up \
                    && ip link set lan1 up && ip address add 192.0.2.1/24 dev lan0";
    debian.shell(add_link).unwrap();
    let client = AddressClient::new(debian.path(DEFAULT_SOCKET));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let address = "192.0.2.100".parse().unwrap();
    let assigned = wait(TIMEOUT, || Ok(runtime.block_on(client.assign(address, TIMEOUT))?));
    let journal = debian.shell("journalctl --no-pager --unit=posthouse-address").unwrap();
    assert!(assigned.is_ok(), "{assigned:?}\n{journal}");
    assert!(debian.shell("ip address show lan0").unwrap().contains("192.0.2.100/32"));
    debian.shell("ip link delete lan0").unwrap();
}

#[test]
fn mail_survives_package_upgrade_removal_and_purge() {
    check_life_cycle(&DebianContainer::start().unwrap(), "13.");
}

#[test]
fn debian_12_runs_the_same_package() {
    check_life_cycle(&DebianContainer::start_debian_12().unwrap(), "12.");
}

fn check_life_cycle(debian: &DebianContainer, version_prefix: &str) {
    let debian_version = debian.shell("cat /etc/debian_version").unwrap();
    assert!(debian_version.starts_with(version_prefix), "{debian_version}");
    let folder = tempfile::tempdir().unwrap();
    let [old, new] = ["1.0.0", "1.1.0"].map(|version| build_package(folder.path(), version));
    // Another service occupies port 25 on loopback, as Exim does.
    let other =
        "systemd-run --quiet --unit=other systemd-socket-activate --listen=127.0.0.1:25 /bin/cat";
    debian.shell(other).unwrap();
    debian.shell("until ss -ltnH sport = :25 | grep -q .; do sleep 0.05; done").unwrap();

    // Until it is set up, the node listens only on the set-up port.
    let output = install(debian, &old);
    assert!(
        output.contains("posthouse status") && output.contains("is listening on port 25"),
        "{output}"
    );
    let listening = debian.shell("ss -ltnpH | grep posthouse").unwrap();
    assert!(listening.contains(":4040") && listening.lines().count() == 1, "{listening}");
    let output = debian.shell("posthouse status").unwrap();
    assert!(output.contains(&format!("https://{}:4040/", debian.ip())), "{output}");
    let code =
        output.split_whitespace().find(|word| word.len() == 14 && word.as_bytes()[4] == b'-');
    let journal = debian.shell("journalctl --no-pager").unwrap();
    assert!(!journal.contains(code.unwrap()), "the code is in the log");

    // Root runs the set-up with a file that only root can read, and all created files belong to the
    // service user.
    let answers = debian.path("/root/answers.toml");
    fs::write(&answers, format!("{ANSWERS}password = '{PASSWORD}'\n")).unwrap();
    debian.shell("chmod 600 /root/answers.toml && systemctl stop posthouse").unwrap();
    let output = debian.shell("posthouse setup --answers /root/answers.toml").unwrap();
    assert!(
        output.contains("the port is in use by") && output.contains("systemctl start posthouse"),
        "{output}"
    );
    assert_eq!(debian.shell(&format!("find {DATA} ! -user posthouse")).unwrap(), "");

    // All services but SMTP start, and SMTP starts as soon as port 25 is free.
    debian.shell("systemctl start posthouse").unwrap();
    assert_eq!(inbox_ids(debian), [""; 0]);
    let status = debian.shell("posthouse status --json").unwrap();
    assert!(
        status.contains(
            "smtp is not listening on [::]:25: the port is in use by a process of user root"
        ),
        "{status}"
    );
    debian.shell("systemctl stop other").unwrap();
    let smtp = SocketAddr::from((debian.ip(), 25));
    let mut smtp = wait(TIMEOUT, || Smtp::connect(smtp)).unwrap();
    let message = "From: <a@remote.example>\r\nMessage-ID: <kept>\r\nSubject: kept\r\n\r\ntext";
    let reply = smtp.deliver("admin@example.test", message).unwrap();
    assert!(reply.starts_with("250"), "{reply}");

    let process = || debian.shell("systemctl show --property=MainPID posthouse").unwrap();
    let before = process();
    install(debian, &new);
    assert_ne!(process(), before, "the old program still runs");
    assert_eq!(inbox_ids(debian), ["kept"]);
    check_address_service(debian);

    debian.shell("dpkg --remove posthouse").unwrap();
    assert!(Smtp::connect(SocketAddr::from((debian.ip(), 25))).is_err(), "it still runs");
    assert!(!debian.path(DEFAULT_SOCKET).exists(), "the address service still listens");
    install(debian, &new);
    assert_eq!(inbox_ids(debian), ["kept"]);

    let output = debian.shell("dpkg --purge posthouse").unwrap();
    assert!(output.contains("has been kept"), "{output}");
    install(debian, &new);
    assert_eq!(inbox_ids(debian), ["kept"]);

    // Purging a node that was never set up leaves no files behind.
    debian.shell(&format!("dpkg --purge posthouse && rm -r {DATA}")).unwrap();
    install(debian, &new);
    let gone = debian.shell("dpkg --purge posthouse").and_then(|output| {
        ensure!(!debian.path(DATA).exists(), "{output}");
        Ok(())
    });
    gone.unwrap();
}
