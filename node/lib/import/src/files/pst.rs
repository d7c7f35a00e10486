//! Reads Outlook PST files. `readpst` from libpst unpacks them into a temporary directory, which is
//! removed when the run ends.

use std::{
    collections::BTreeMap,
    fs, io,
    ops::Range,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use memchr::memmem;
use posthouse_mime::{Part, Structure};
use posthouse_remote_storage::Place;
use tempfile::TempDir;
use tokio::{io::AsyncWriteExt, process::Command, sync::Semaphore};

use super::{MAX_MESSAGE, hashed, marks::Marks, names, rtf, trouble};
use crate::{Entry, Flags, Role, Trouble, text::crlf};

pub(super) const PROGRAM: &str = "readpst";
/// Allows one unpacking at a time, because each uses a CPU core and much disk space.
static UNPACKING: Semaphore = Semaphore::const_new(1);
/// The disk space, in bytes, that is left free for incoming mail.
const RESERVE: u64 = 1 << 30;
const PIECE: u64 = 8 << 20;
const MAX_DEPTH: usize = 64;
/// The prefix of the random MIME boundaries that readpst generates.
const BOUNDARY: &[u8] = b"LibPST-iamunique-";
/// The file name under which readpst attaches the RTF body of a message.
const RTF_BODY: &str = "rtf-body.rtf";

/// The unpacked content of a PST file.
pub(super) struct Unpacked {
    pub(super) home: TempDir,
    /// The files, grouped by folder path and extension.
    pub(super) folders: BTreeMap<(Vec<String>, String), Vec<PathBuf>>,
    /// Descriptions of what readpst could not convert.
    pub(super) left_out: Vec<String>,
}

pub(super) fn role(extension: &str) -> Option<Role> {
    match extension {
        "eml" => Some(Role::Mail),
        "ics" => Some(Role::Calendar),
        "vcf" => Some(Role::Contacts),
        _ => None,
    }
}

fn free(folder: &Path) -> io::Result<u64> {
    let disk = nix::sys::statvfs::statvfs(folder)?;
    Ok(disk.blocks_available().saturating_mul(disk.fragment_size()))
}

/// Completes when half of the disk reserve has been used. A file can unpack to any size, and
/// readpst does not stop when the disk is full.
async fn running_out(folder: &Path) -> io::Error {
    while !free(folder).is_ok_and(|bytes| bytes < RESERVE / 2) {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    io::Error::other("this node's disk is nearly full")
}

/// Creates a temporary directory in `scratch`, and removes those that a crashed process left there.
fn home(scratch: &Path, size: u64) -> io::Result<TempDir> {
    static OURS: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| {
        format!(
            "pst-{}-",
            hashed(format!("{} {:?}", std::process::id(), std::time::SystemTime::now()).as_bytes())
        )
    });
    fs::create_dir_all(scratch)?;
    for entry in fs::read_dir(scratch)?.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with("pst-") && !name.starts_with(&*OURS) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    let needed = size.saturating_mul(3).saturating_add(RESERVE);
    if free(scratch)? < needed {
        return Err(io::Error::other(format!(
            "{} MB have to be free on this node's disk",
            needed >> 20
        )));
    }
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let home = tempfile::Builder::new().prefix(&*OURS).permissions(private).tempdir_in(scratch)?;
    fs::create_dir(home.path().join("out"))?;
    Ok(home)
}

pub(super) async fn unpack(
    place: &dyn Place,
    (path, size): (&str, u64),
    scratch: &Path,
    program: &Path,
) -> Result<Unpacked, Trouble> {
    let failed = |error: io::Error| Trouble::Folder(format!("It cannot be unpacked: {error}"));
    let command = || {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("PATH", "/usr/local/bin:/usr/bin:/bin")
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    };
    if command().arg("-V").output().await.is_err() {
        return Err(Trouble::Folder(format!(
            "Outlook's files are read by {PROGRAM}, which this node does not have. Install the package pst-utils"
        )));
    }
    let _turn = UNPACKING.acquire().await;
    let scratch = scratch.to_owned();
    let home = super::apart(move || home(&scratch, size)).await?.map_err(failed)?;
    let (copy, out) = (home.path().join("file.pst"), home.path().join("out"));
    let mut file = tokio::fs::File::create(&copy).await.map_err(failed)?;
    for offset in (0..size).step_by(PIECE as usize) {
        file.write_all(&place.read_range(path, offset, PIECE).await.map_err(trouble)?)
            .await
            .map_err(failed)?;
    }
    file.flush().await.map_err(failed)?;
    // The options select one file per item, deleted items too, UTF-8 and a single process. `-b` would discard RTF-only bodies.
    let running = command().args(["-e", "-D", "-8", "-j", "0", "-o"]).args([&out, &copy]).output();
    let running = async {
        tokio::select! {
            ended = running => ended,
            error = running_out(&out) => Err(error),
        }
    };
    let patience = Duration::from_secs(600 + size / 500_000);
    let ended = tokio::time::timeout(patience, running)
        .await
        .map_err(|late| failed(late.into()))?
        .map_err(failed)?;
    let said = String::from_utf8_lossy(&ended.stdout);
    let mut left_out: Vec<String> = said.lines().filter_map(skipped).collect();
    if !ended.status.success() {
        let errors = String::from_utf8_lossy(&ended.stderr);
        let last = errors.lines().chain(said.lines().rev()).next().unwrap_or_default();
        let last: String = last.trim().chars().take(200).collect();
        left_out
            .push(format!("{PROGRAM} gave up ({last}). Repair the file with Outlook's scanpst"));
    }
    let found = super::apart(move || {
        fs::remove_file(copy)?;
        let mut folders = BTreeMap::new();
        collect(&out, &[], &mut folders).map(|()| folders)
    });
    Ok(Unpacked { home, folders: found.await?.map_err(failed)?, left_out })
}

/// Returns a problem description for an output line such as
/// `"Contacts" - 7 items done, 1 items skipped.`
fn skipped(line: &str) -> Option<String> {
    let (folder, counts) = line.trim().rsplit_once(" - ")?;
    let count: u64 = counts.strip_suffix(" items skipped.")?.rsplit(' ').next()?.parse().ok()?;
    (count > 0).then(|| format!("{count} items of {folder} are damaged, or of a kind that {PROGRAM} does not read, such as tasks, notes and lists of contacts"))
}

fn collect(
    folder: &Path,
    path: &[String],
    all: &mut BTreeMap<(Vec<String>, String), Vec<PathBuf>>,
) -> io::Result<()> {
    let mut entries = fs::read_dir(folder)?.collect::<io::Result<Vec<_>>>()?;
    // Sorting by length first puts 9 before 10.
    entries.sort_by_cached_key(|entry| (entry.file_name().len(), entry.file_name()));
    for entry in entries {
        let name = entry.file_name().to_string_lossy().into_owned();
        let (kind, (_, extension)) = (entry.file_type()?, names::extension(&name));
        if kind.is_dir() && path.len() < MAX_DEPTH {
            collect(&entry.path(), &[path, &[name]].concat(), all)?;
        } else if kind.is_file() && role(&extension).is_some() {
            // The first level is the name of the PST file itself.
            let path = path.get(usize::from(path.len() > 1)..).unwrap_or_default();
            all.entry((path.to_vec(), extension)).or_default().push(entry.path());
        }
    }
    Ok(())
}

/// Reads an unpacked file, normalised so that the result is the same each time the PST file is
/// unpacked.
pub(super) fn read(file: &Path) -> io::Result<(Entry, Bytes)> {
    if fs::metadata(file)?.len() > MAX_MESSAGE as u64 {
        return Err(io::Error::other(format!("it has more than {} MB", MAX_MESSAGE >> 20)));
    }
    let bytes = fs::read(file)?;
    let is_mail = file.extension().is_some_and(|extension| extension == "eml");
    let (key, flags, bytes) = if is_mail {
        message(&bytes)
    } else {
        let bytes = object(&bytes);
        (hashed(&bytes), Flags::default(), bytes)
    };
    let version = if is_mail { String::new() } else { key.clone() };
    Ok((Entry { key, version, size: bytes.len() as u64, received: None, flags }, bytes))
}

/// Returns the key, the flags and the content of a message that readpst wrote.
///
/// The key is the hash of the message without its RTF bodies, which is what `readpst -b` writes. Stored migration state contains
/// such keys, and they do not depend on how RTF is converted, so a later run never imports a message a second time.
pub(super) fn message(bytes: &[u8]) -> (String, Flags, Bytes) {
    let (mut steady, mut from) = (Vec::with_capacity(bytes.len()), 0);
    let mut numbers = std::collections::HashMap::new();
    for at in memmem::find_iter(bytes, BOUNDARY).map(|at| at + BOUNDARY.len()) {
        let length = bytes[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let next = numbers.len() + 1;
        steady.extend_from_slice(&bytes[from..at]);
        steady.extend(numbers.entry(&bytes[at..at + length]).or_insert(next).to_string().bytes());
        from = at + length;
    }
    steady.extend_from_slice(&bytes[from..]);
    let (marks, mut message, text) = Marks::take(&steady, false);
    message.extend_from_slice(text);
    let message = crlf(message.into());
    let mut bodies = Vec::new();
    if memmem::find(&message, RTF_BODY.as_bytes()).is_some() {
        find_rtf_bodies(&message, &Structure::parse(&message).root, &mut bodies);
    }
    if bodies.is_empty() {
        return (hashed(&message), marks.flags, message);
    }
    bodies.sort_by_key(|body| body.range.start);
    let (mut without_rtf, mut converted, mut from) = (Vec::new(), Vec::new(), 0);
    for RtfBody { range, replacement } in bodies {
        let before = message.get(from..range.start).unwrap_or_default();
        without_rtf.extend_from_slice(before);
        converted.extend_from_slice(before);
        converted.extend(replacement);
        from = range.end;
    }
    without_rtf.extend_from_slice(&message[from..]);
    converted.extend_from_slice(&message[from..]);
    (hashed(&without_rtf), marks.flags, converted.into())
}

/// The MIME part in which readpst attached an RTF body.
struct RtfBody {
    /// The position of the part, including the boundary delimiter that precedes it.
    range: Range<usize>,
    /// This is empty if the message has another body. Otherwise it is the converted body followed by the original part.
    replacement: Vec<u8>,
}

/// Collects the RTF bodies of the message whose top-level part is `root`, and of the messages attached to it.
fn find_rtf_bodies(message: &[u8], root: &Part, found: &mut Vec<RtfBody>) {
    found.extend(rtf_body(message, root));
    for attached in root.children.iter().filter_map(|part| part.message.as_ref()) {
        find_rtf_bodies(message, &attached.root, found);
    }
}

fn rtf_body(message: &[u8], root: &Part) -> Option<RtfBody> {
    let part = root
        .children
        .iter()
        .find(|part| part.disposition.is_some() && part.subtype != "calendar")?;
    if part.subtype != "rtf" || part.file_name()? != RTF_BODY {
        return None;
    }
    let delimiter = format!("\r\n--{}\r\n", root.param("boundary")?);
    let start = message.get(..part.header as usize)?.strip_suffix(delimiter.as_bytes())?.len();
    let range = start..part.end as usize;
    let mut replacement = Vec::new();
    // The first part of a delivery report is the report's text, not the body.
    let mut parts = root.children.iter().skip(usize::from(root.subtype == "report"));
    if !parts.any(|part| has_body_text(message, part)) {
        let body = rtf::body(&part.content(message));
        let subtype = if body.is_html { "html" } else { "plain" };
        let header = format!(
            "{delimiter}Content-Type: text/{subtype}; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n\r\n"
        );
        replacement.extend(header.bytes());
        // 57 bytes fill one base64 line of 76 characters.
        for line in crlf(body.text.into()).chunks(57) {
            replacement.extend(STANDARD.encode(line).bytes().chain(*b"\r\n"));
        }
        replacement.extend_from_slice(message.get(range.clone())?);
    }
    Some(RtfBody { range, replacement })
}

/// Whether the part is, or contains, a plain text or HTML body that is not blank.
fn has_body_text(message: &[u8], part: &Part) -> bool {
    match (part.kind.as_str(), part.subtype.as_str()) {
        _ if part.disposition.is_some() => false,
        ("multipart", _) => part.children.iter().any(|part| has_body_text(message, part)),
        ("text", "plain" | "html") => !part.content(message).trim_ascii().is_empty(),
        _ => false,
    }
}

/// Normalises a calendar or contact file. readpst stamps each event with the current time, and uses
/// a number as its UID that events in other files also have.
pub(super) fn object(bytes: &[u8]) -> Bytes {
    let text = String::from_utf8_lossy(bytes);
    let value =
        |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let uid =
        hashed([value("CREATED:"), value("DTSTART"), value("SUMMARY:")].join("\n").as_bytes());
    let stamp = [value("LAST-MOD:"), value("CREATED:")].into_iter().find(|time| !time.is_empty());
    let mut lines = String::new();
    for line in text.lines().filter(|line| !matches!(*line, "" | "CATEGORIES:NONE")) {
        lines += &match line.split_once(':') {
            Some(("UID", number)) if number.starts_with("0x") => format!("UID:{uid}\r\n"),
            Some(("DTSTAMP", _)) => format!("DTSTAMP:{}\r\n", stamp.unwrap_or("19700101T000000Z")),
            Some(("LAST-MOD", time)) => format!("LAST-MODIFIED:{time}\r\n"),
            _ => format!("{line}\r\n"),
        };
    }
    if lines.starts_with("BEGIN:VJOURNAL") {
        lines = format!("BEGIN:VCALENDAR\r\nVERSION:2.0\r\n{lines}END:VCALENDAR\r\n");
    }
    lines.into()
}
