//! Tests each remote storage backend against a real server: Samba, NFS-Ganesha, MinIO, and a local
//! disk that gets unmounted.

mod node;
mod server;

use std::{ffi::OsStr, fs, os::unix::ffi::OsStrExt, path::Path};

use bytes::Bytes;
use futures_util::{StreamExt, future::join_all, stream};
use posthouse_remote_storage::{
    RemoteStorage, Result, StorageEntryKind, StorageErrorKind, StorageLocation, display_path, join,
    net,
};
use posthouse_tests::clients::wait_for;
use serde_json::{Value, json};

use self::server::{SECRET, StorageServer, run, run_isolated};

fn to_location(description: &Value) -> StorageLocation {
    serde_json::from_value(description.clone()).unwrap()
}

fn with_field(description: &Value, field: &str, value: Value) -> StorageLocation {
    let mut description = description.clone();
    description[field] = value;
    to_location(&description)
}

fn error_kind<T: std::fmt::Debug>(result: Result<T>) -> StorageErrorKind {
    let error = result.unwrap_err();
    println!("{error}");
    assert!(!error.to_string().contains(SECRET));
    error.kind
}

async fn names(storage: &dyn RemoteStorage, folder: &str) -> Vec<String> {
    storage.list(folder).await.unwrap().into_iter().map(|entry| entry.name).collect()
}

async fn check_file_operations(storage: &dyn RemoteStorage) {
    assert_eq!(names(storage, "").await, [""; 0]);
    // The file is larger than a single request of any protocol can carry.
    let large: Bytes = (0..9_000_017u32).map(|n| (n % 251) as u8).collect();
    let odd = "a/b c/Gr\u{fc}\u{df}e + 100% #1?:2,S";
    for (path, content) in [
        ("a/large", large.clone()),
        ("a/empty", Bytes::new()),
        (odd, "first and longer".into()),
        (odd, "second".into()),
    ] {
        storage.put(path, content.clone()).await.unwrap();
        assert!(storage.read(path, 10 << 20).await.unwrap() == content, "{path}");
    }
    assert_eq!(names(storage, "a/b c").await, [&odd[6..]]);
    let listed = storage.list("a").await.unwrap();
    let seen: Vec<_> = listed.iter().map(|entry| (&*entry.name, entry.kind, entry.size)).collect();
    assert_eq!(
        seen,
        [
            ("b c", StorageEntryKind::Folder, 0),
            ("empty", StorageEntryKind::File, 0),
            ("large", StorageEntryKind::File, 9_000_017)
        ]
    );
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() as i64;
    assert!((now - listed[2].modified.unwrap()).abs() < 600);

    for (offset, length) in
        [(0, 1), (1_048_570, 20), (9_000_010, 100), (9_000_017, 5), (5, 0), (u64::MAX, u64::MAX)]
    {
        let within = |position: u64| position.min(large.len() as u64) as usize;
        let wanted = large.slice(within(offset)..within(offset.saturating_add(length)));
        assert_eq!(storage.read_range("a/large", offset, length).await.unwrap(), wanted);
    }
    assert_eq!(error_kind(storage.read(odd, 5).await), StorageErrorKind::TooLarge);
    for missing in ["a/nothing", "nowhere/nothing"] {
        assert_eq!(error_kind(storage.read(missing, 5).await), StorageErrorKind::NotFound);
        assert_eq!(error_kind(storage.list(missing).await), StorageErrorKind::NotFound);
        storage.remove(missing).await.unwrap();
    }
    for invalid in ["../x", "a/../../x", "/etc/passwd", "a//b", ".", ""] {
        assert_eq!(error_kind(storage.put(invalid, "x".into()).await), StorageErrorKind::Invalid);
        assert_eq!(error_kind(storage.read(invalid, 5).await), StorageErrorKind::Invalid);
        assert_eq!(error_kind(storage.remove(invalid).await), StorageErrorKind::Invalid);
    }
    storage.remove("a/large").await.unwrap();
    assert_eq!(names(storage, "a").await, ["b c", "empty"]);

    let paths = ["new/deep/1", "new/deep/2", "new/deep/3", "new/4"];
    let together = join_all(paths.map(|path| storage.put(path, path.into()))).await;
    assert_eq!(together, [Ok(()), Ok(()), Ok(()), Ok(())]);
}

async fn check_full_disk_and_outage(
    server: &mut StorageServer,
    location: &StorageLocation,
    storage: &dyn RemoteStorage,
) {
    storage.put("kept/file", "as it was".into()).await.unwrap();
    server.fill();
    assert_eq!(
        error_kind(storage.put("kept/file", vec![1; 3 << 20].into()).await),
        StorageErrorKind::Full
    );
    assert_eq!(storage.read("kept/file", 100).await.unwrap(), "as it was");
    assert_eq!(names(storage, "kept").await, ["file"], "half a file is left");
    server.free_space();
    wait_for("room", async || storage.put("kept/more", "x".into()).await.ok()).await.unwrap();

    server.stop().await;
    assert_eq!(
        error_kind(storage.put("kept/file", "lost".into()).await),
        StorageErrorKind::Unavailable
    );
    assert_eq!(error_kind(storage.read("kept/file", 100).await), StorageErrorKind::Unavailable);
    assert_eq!(error_kind(storage.list("").await), StorageErrorKind::Unavailable);
    assert_eq!(error_kind(storage.remove("kept/file").await), StorageErrorKind::Unavailable);
    server.start(location).await;
    assert_eq!(storage.read("kept/file", 100).await.unwrap(), "as it was");
    // A server restart between two calls is invisible to the caller.
    server.stop().await;
    server.start(location).await;
    storage.put("kept/file", "rewritten".into()).await.unwrap();
}

/// Checks the reading of files that another mail server left on the disk.
async fn check_external_files(server: &StorageServer, storage: &dyn RemoteStorage) {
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
    let all = storage.list("old").await.unwrap();
    assert_eq!(all.iter().filter(|entry| entry.name.ends_with("maildir")).count(), 1500);
    for path in ["old/link", "old/up/outside"] {
        assert_ne!(error_kind(storage.read(path, 100).await), StorageErrorKind::Unavailable);
    }
    assert!(storage.put("old/up/planted", "x".into()).await.is_err());
    // Samba hides names that are not valid Unicode, and shows a FIFO as an empty file.
    if server.kind != "smb" {
        assert_eq!(error_kind(storage.read("old/pipe", 100).await), StorageErrorKind::Invalid);
        let latin = all.iter().find(|entry| display_path(&entry.name) == "Entw%FCrfe").unwrap();
        assert_eq!(storage.read(&join("old", &latin.name), 100).await.unwrap(), "Latin-1");
        assert_eq!(all.iter().filter(|entry| entry.kind == StorageEntryKind::Other).count(), 3);
    }
}

/// Runs the checks that apply to every backend.
async fn check_backend(
    server: &mut StorageServer,
    location: &StorageLocation,
    location_template: &str,
) {
    let storage = location.open(SECRET).unwrap();
    check_file_operations(&*storage).await;
    if location.needs_secret() {
        let wrong = location.open("another password").unwrap();
        assert_eq!(error_kind(wrong.list("").await), StorageErrorKind::AccessDenied);
        assert_eq!(error_kind(wrong.put("x", "x".into()).await), StorageErrorKind::AccessDenied);
    }
    if server.kind != "s3" {
        check_external_files(server, &*storage).await;
    }
    check_full_disk_and_outage(server, location, &*storage).await;
    node::check_migration_and_backup(server, &*storage, location_template).await;
}

async fn count_entries(location: StorageLocation) -> Result<usize> {
    Ok(location.open(SECRET)?.list("").await?.len())
}

#[test]
fn local_directory_backend_handles_unmounted_disk() {
    run_isolated(async |lab: &Path| {
        let mut server = StorageServer::new("folder", lab);
        let location = StorageLocation::folder(lab.join("disk/mail")).resolve().await.unwrap();
        check_backend(&mut server, &location, &format!("{location}/{{}}")).await;
        server.stop().await;
        assert_eq!(
            fs::read_dir(lab.join("disk/mail")).unwrap().count(),
            0,
            "the own disk was written to"
        );
        assert_eq!(
            error_kind(StorageLocation::folder(lab.join("mistyped")).resolve().await),
            StorageErrorKind::Unavailable
        );
    });
}

#[test]
fn smb_backend_works_with_samba() {
    run_isolated(async |lab: &Path| {
        let mut server = StorageServer::new("smb", lab);
        let share = json!({"kind": "smb", "host": "localhost", "share": "backups", "path": "mail", "user": "WORKGROUP\\root"});
        server.start(&to_location(&share)).await;
        check_backend(&mut server, &to_location(&share), "smb://root@localhost/backups/mail/{}")
            .await;
        assert_eq!(
            error_kind(count_entries(with_field(&share, "share", json!("other"))).await),
            StorageErrorKind::Unavailable
        );
        let readable = with_field(&share, "share", json!("readable")).open(SECRET).unwrap();
        assert_eq!(readable.read("kept/file", 100).await.unwrap(), "rewritten");
        assert_eq!(
            error_kind(readable.put("kept/file", "x".into()).await),
            StorageErrorKind::AccessDenied
        );
    });
}

#[test]
fn smb_backend_encrypts_when_samba_requires_it() {
    run_isolated(async |lab: &Path| {
        let mut server = StorageServer::new("smb", lab);
        let cases = [
            ("encrypted", ""),
            ("backups", "server smb encrypt = required"),
            ("encrypted", "server max protocol = SMB3_02"),
            // A share without encryption must stay usable if there is no common cipher.
            ("backups", "server smb3 encryption algorithms = AES-256-GCM"),
        ];
        for (number, (share, global)) in cases.into_iter().enumerate() {
            fs::write(lab.join("smb-global.conf"), format!("{global}\n")).unwrap();
            let location = to_location(
                &json!({"kind": "smb", "host": "localhost", "share": share, "path": number.to_string(), "user": "root"}),
            );
            server.start(&location).await;
            let (storage, content) = (location.open(SECRET).unwrap(), vec![7; 100_000]);
            assert_eq!(storage.put("a/file", content.clone().into()).await, Ok(()), "{global}");
            assert!(storage.read("a/file", 1 << 20).await.unwrap() == content, "{global}");
            assert_eq!(names(&*storage, "a").await, ["file"], "{global}");
            server.stop().await;
        }
    });
}

#[test]
fn nfs_backend_works_with_ganesha() {
    run_isolated(async |lab: &Path| {
        let mut server = StorageServer::new("nfs", lab);
        let export = json!({"kind": "nfs", "host": "localhost", "export": lab.join("disk"), "path": "mail", "uid": 1234});
        server.start(&to_location(&export)).await;
        let location_template =
            format!("nfs://localhost{}/disk?uid=1234&path=mail/{{}}", lab.display());
        check_backend(&mut server, &to_location(&export), &location_template).await;
        assert_eq!(
            error_kind(count_entries(with_field(&export, "export", json!("/other"))).await),
            StorageErrorKind::AccessDenied
        );
        assert_eq!(
            error_kind(count_entries(with_field(&export, "uid", json!(4321))).await),
            StorageErrorKind::AccessDenied
        );
        assert!(count_entries(with_field(&export, "port", json!(2049))).await.unwrap() > 0);
    });
}

/// Without MinIO, the suites report the tests in a module of this name as skipped.
mod minio {
    use super::*;

    #[test]
    fn s3_backend_works_with_minio() {
        let install = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/need-minio");
        assert!(std::process::Command::new(install).status().unwrap().success());
        run_isolated(async |lab: &Path| {
            let mut server = StorageServer::new("s3", lab);
            let own = rcgen::generate_simple_self_signed(["s3.test".to_owned()]).unwrap();
            fs::create_dir(lab.join("certs")).unwrap();
            fs::write(lab.join("certs/public.crt"), own.cert.pem()).unwrap();
            fs::write(lab.join("certs/private.key"), own.signing_key.serialize_pem()).unwrap();
            let fingerprint = net::fingerprint(own.cert.der());
            let bucket = json!({"kind": "s3", "endpoint": "https://s3.test:9000", "bucket": "backups", "path": "mail", "access_key": "posthouse", "fingerprint": fingerprint});
            server.start(&to_location(&bucket)).await;
            let location_template = format!(
                "https://posthouse@s3.test:9000/backups/mail/{{}}?fingerprint={fingerprint}"
            );
            check_backend(&mut server, &to_location(&bucket), &location_template).await;
            for other in [Value::Null, json!("00".repeat(32))] {
                let shown = StorageErrorKind::Untrusted { fingerprint: fingerprint.clone() };
                assert_eq!(
                    error_kind(count_entries(with_field(&bucket, "fingerprint", other)).await),
                    shown
                );
            }
            let other = with_field(&bucket, "bucket", json!("other")).open(SECRET).unwrap();
            assert_eq!(
                error_kind(other.read("kept/file", 100).await),
                StorageErrorKind::Unavailable
            );

            // One page of a listing has 1,000 entries.
            let by_host = with_field(&bucket, "host_style", json!(true)).open(SECRET).unwrap();
            let put =
                async |number| by_host.put(&format!("many/{number}"), Bytes::new()).await.unwrap();
            stream::iter(0..1010).for_each_concurrent(8, put).await;
            assert_eq!(by_host.list("many").await.unwrap().len(), 1010);
        });
    }
}
