//! Tests each remote storage backend against a real server: Samba, NFS-Ganesha, MinIO, and a local
//! disk that gets unmounted.

mod node;
mod server;

use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt, path::Path};

use bytes::Bytes;
use futures_util::{StreamExt, future::join_all, stream};
use posthouse_remote_storage::{Fault, Kind, Location, Place, Result, join, net, shown};
use posthouse_tests::clients::wait_for;
use serde_json::{Value, json};

use self::server::{SECRET, Server, inside, run};

fn at(description: &Value) -> Location {
    serde_json::from_value(description.clone()).unwrap()
}

fn but(description: &Value, field: &str, value: Value) -> Location {
    let mut description = description.clone();
    description[field] = value;
    at(&description)
}

fn fault<T: std::fmt::Debug>(done: Result<T>) -> Fault {
    let error = done.unwrap_err();
    println!("{error}");
    assert!(!error.to_string().contains(SECRET));
    error.fault
}

async fn names(place: &dyn Place, folder: &str) -> Vec<String> {
    place.list(folder).await.unwrap().into_iter().map(|entry| entry.name).collect()
}

async fn keeps_files(place: &dyn Place) {
    assert_eq!(names(place, "").await, [""; 0]);
    // The file is larger than a single request of any protocol can carry.
    let large: Bytes = (0..9_000_017u32).map(|n| (n % 251) as u8).collect();
    let odd = "a/b c/Gr\u{fc}\u{df}e + 100% #1?:2,S";
    for (path, content) in [
        ("a/large", large.clone()),
        ("a/empty", Bytes::new()),
        (odd, "first and longer".into()),
        (odd, "second".into()),
    ] {
        place.put(path, content.clone()).await.unwrap();
        assert!(place.read(path, 10 << 20).await.unwrap() == content, "{path}");
    }
    assert_eq!(names(place, "a/b c").await, [&odd[6..]]);
    let listed = place.list("a").await.unwrap();
    let seen: Vec<_> = listed.iter().map(|entry| (&*entry.name, entry.kind, entry.size)).collect();
    assert_eq!(
        seen,
        [("b c", Kind::Folder, 0), ("empty", Kind::File, 0), ("large", Kind::File, 9_000_017)]
    );
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() as i64;
    assert!((now - listed[2].modified.unwrap()).abs() < 600);

    for (offset, length) in
        [(0, 1), (1_048_570, 20), (9_000_010, 100), (9_000_017, 5), (5, 0), (u64::MAX, u64::MAX)]
    {
        let within = |at: u64| at.min(large.len() as u64) as usize;
        let wanted = large.slice(within(offset)..within(offset.saturating_add(length)));
        assert_eq!(place.read_range("a/large", offset, length).await.unwrap(), wanted);
    }
    assert_eq!(fault(place.read(odd, 5).await), Fault::TooLarge);
    for missing in ["a/nothing", "nowhere/nothing"] {
        assert_eq!(fault(place.read(missing, 5).await), Fault::NotFound);
        assert_eq!(fault(place.list(missing).await), Fault::NotFound);
        place.remove(missing).await.unwrap();
    }
    for outside in ["../x", "a/../../x", "/etc/passwd", "a//b", ".", ""] {
        assert_eq!(fault(place.put(outside, "x".into()).await), Fault::Invalid);
        assert_eq!(fault(place.read(outside, 5).await), Fault::Invalid);
        assert_eq!(fault(place.remove(outside).await), Fault::Invalid);
    }
    place.remove("a/large").await.unwrap();
    assert_eq!(names(place, "a").await, ["b c", "empty"]);

    let paths = ["new/deep/1", "new/deep/2", "new/deep/3", "new/4"];
    let together = join_all(paths.map(|path| place.put(path, path.into()))).await;
    assert_eq!(together, [Ok(()), Ok(()), Ok(()), Ok(())]);
}

async fn outlasts_trouble(server: &mut Server, location: &Location, place: &dyn Place) {
    place.put("kept/file", "as it was".into()).await.unwrap();
    server.fill();
    assert_eq!(fault(place.put("kept/file", vec![1; 3 << 20].into()).await), Fault::Full);
    assert_eq!(place.read("kept/file", 100).await.unwrap(), "as it was");
    assert_eq!(names(place, "kept").await, ["file"], "half a file is left");
    server.make_room();
    wait_for("room", async || place.put("kept/more", "x".into()).await.ok()).await.unwrap();

    server.stop().await;
    assert_eq!(fault(place.put("kept/file", "lost".into()).await), Fault::Away);
    assert_eq!(fault(place.read("kept/file", 100).await), Fault::Away);
    assert_eq!(fault(place.list("").await), Fault::Away);
    assert_eq!(fault(place.remove("kept/file").await), Fault::Away);
    server.start(location).await;
    assert_eq!(place.read("kept/file", 100).await.unwrap(), "as it was");
    // A server restart between two calls is invisible to the caller.
    server.stop().await;
    server.start(location).await;
    place.put("kept/file", "anew".into()).await.unwrap();
}

/// Checks the reading of files that another mail server left on the disk.
async fn reads_what_others_wrote(server: &Server, place: &dyn Place) {
    let old = server.lab.join("disk/mail/old");
    fs::create_dir(&old).unwrap();
    for number in 0..1500 {
        fs::write(old.join(format!("{number:04}.a-name-as-long-as-those-of-a-maildir")), "")
            .unwrap();
    }
    fs::write(old.join(OsStr::from_bytes(b"Entw\xfcrfe")), "Latin-1").unwrap();
    run(
        "echo secret >outside; ln -s \"$PWD/outside\" disk/mail/old/link; ln -s \"$PWD\" disk/mail/old/up; mkfifo disk/mail/old/pipe",
        &server.lab,
    );
    let all = place.list("old").await.unwrap();
    assert_eq!(all.iter().filter(|entry| entry.name.ends_with("maildir")).count(), 1500);
    for path in ["old/link", "old/up/outside"] {
        assert_ne!(fault(place.read(path, 100).await), Fault::Away);
    }
    assert!(place.put("old/up/planted", "x".into()).await.is_err());
    // Samba hides names that are not valid Unicode, and shows a FIFO as an empty file.
    if server.kind != "smb" {
        assert_eq!(fault(place.read("old/pipe", 100).await), Fault::Invalid);
        let latin = all.iter().find(|entry| shown(&entry.name) == "Entw%FCrfe").unwrap();
        assert_eq!(place.read(&join("old", &latin.name), 100).await.unwrap(), "Latin-1");
        assert_eq!(all.iter().filter(|entry| entry.kind == Kind::Other).count(), 3);
    }
}

/// Runs the checks that apply to every backend.
async fn is_a_place(server: &mut Server, location: &Location, written: &str) {
    let place = location.open(SECRET).unwrap();
    keeps_files(&*place).await;
    if location.needs_secret() {
        let wrong = location.open("another password").unwrap();
        assert_eq!(fault(wrong.list("").await), Fault::Refused);
        assert_eq!(fault(wrong.put("x", "x".into()).await), Fault::Refused);
    }
    if server.kind != "s3" {
        reads_what_others_wrote(server, &*place).await;
    }
    outlasts_trouble(server, location, &*place).await;
    node::uses(server, &*place, written).await;
}

async fn listing(location: Location) -> Result<usize> {
    Ok(location.open(SECRET)?.list("").await?.len())
}

#[test]
fn a_folder_on_a_disk_that_goes() {
    inside(async |lab: &Path| {
        let mut server = Server::new("folder", lab);
        let location = Location::folder(lab.join("disk/mail")).settled().await.unwrap();
        is_a_place(&mut server, &location, &format!("{location}/{{}}")).await;
        server.stop().await;
        assert_eq!(
            fs::read_dir(lab.join("disk/mail")).unwrap().count(),
            0,
            "the own disk was written to"
        );
        assert_eq!(fault(Location::folder(lab.join("mistyped")).settled().await), Fault::Away);
    });
}

#[test]
fn a_share_of_samba() {
    inside(async |lab: &Path| {
        let mut server = Server::new("smb", lab);
        let share = json!({"kind": "smb", "host": "localhost", "share": "backups", "path": "mail", "user": "WORKGROUP\\root"});
        server.start(&at(&share)).await;
        is_a_place(&mut server, &at(&share), "smb://root@localhost/backups/mail/{}").await;
        assert_eq!(fault(listing(but(&share, "share", json!("other"))).await), Fault::Away);
        let readable = but(&share, "share", json!("readable")).open(SECRET).unwrap();
        assert_eq!(readable.read("kept/file", 100).await.unwrap(), "anew");
        assert_eq!(fault(readable.put("kept/file", "x".into()).await), Fault::Refused);
    });
}

#[test]
fn an_export_of_ganesha() {
    inside(async |lab: &Path| {
        let mut server = Server::new("nfs", lab);
        let export = json!({"kind": "nfs", "host": "localhost", "export": lab.join("disk"), "path": "mail", "uid": 1234});
        server.start(&at(&export)).await;
        let written = format!("nfs://localhost{}/disk?uid=1234&path=mail/{{}}", lab.display());
        is_a_place(&mut server, &at(&export), &written).await;
        assert_eq!(fault(listing(but(&export, "export", json!("/other"))).await), Fault::Refused);
        assert_eq!(fault(listing(but(&export, "uid", json!(4321))).await), Fault::Refused);
        assert!(listing(but(&export, "port", json!(2049))).await.unwrap() > 0);
    });
}

#[test]
fn a_bucket_of_minio() {
    let install = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/need-minio");
    assert!(std::process::Command::new(install).status().unwrap().success());
    inside(async |lab: &Path| {
        let mut server = Server::new("s3", lab);
        let own = rcgen::generate_simple_self_signed(["s3.test".to_owned()]).unwrap();
        fs::create_dir(lab.join("certs")).unwrap();
        fs::write(lab.join("certs/public.crt"), own.cert.pem()).unwrap();
        fs::write(lab.join("certs/private.key"), own.signing_key.serialize_pem()).unwrap();
        let fingerprint = net::fingerprint(own.cert.der());
        let bucket = json!({"kind": "s3", "endpoint": "https://s3.test:9000", "bucket": "backups", "path": "mail", "access_key": "posthouse", "fingerprint": fingerprint});
        server.start(&at(&bucket)).await;
        let written =
            format!("https://posthouse@s3.test:9000/backups/mail/{{}}?fingerprint={fingerprint}");
        is_a_place(&mut server, &at(&bucket), &written).await;
        for other in [Value::Null, json!("00".repeat(32))] {
            let shown = Fault::Untrusted { fingerprint: fingerprint.clone() };
            assert_eq!(fault(listing(but(&bucket, "fingerprint", other)).await), shown);
        }
        let other = but(&bucket, "bucket", json!("other")).open(SECRET).unwrap();
        assert_eq!(fault(other.read("kept/file", 100).await), Fault::Away);

        // One page of a listing has 1,000 entries.
        let by_host = but(&bucket, "host_style", json!(true)).open(SECRET).unwrap();
        let put =
            async |number| by_host.put(&format!("many/{number}"), Bytes::new()).await.unwrap();
        stream::iter(0..1010).for_each_concurrent(8, put).await;
        assert_eq!(by_host.list("many").await.unwrap().len(), 1010);
    });
}
