//! Copies a PST file to a temporary directory, which is removed when the run ends, and unpacks it
//! there with `readpst` from libpst. Only a file that `posthouse_pst` cannot open is unpacked, or one
//! that a migration has begun to import in this way.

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
use posthouse_mime::{BodyPart, Header, MessageStructure};
use posthouse_remote_storage::RemoteStorage;
use tempfile::TempDir;
use tokio::{io::AsyncWriteExt, process::Command, sync::Semaphore};

use super::{
    MAX_MESSAGE_SIZE, content_hash, names, pst_meetings, rtf, status_headers::StatusHeaders,
    to_source_error,
};
use crate::{
    FolderRole, SourceError, SourceFlags, SourceItem,
    message::{arrival_time, preamble_length},
    text::to_crlf,
};

pub(super) const READPST: &str = "readpst";
/// The name of the copy in the temporary directory.
pub(super) const COPY_NAME: &str = "file.pst";
/// The extensions of the files that readpst writes.
pub(super) const EXTENSIONS: [(&str, FolderRole); 3] =
    [("eml", FolderRole::Mail), ("ics", FolderRole::Calendar), ("vcf", FolderRole::Contacts)];
/// Allows one copy at a time, so that each sees the disk space that the others have taken.
static COPY_PERMIT: Semaphore = Semaphore::const_new(1);
/// Allows one unpacking at a time, because each uses a CPU core and much disk space.
static UNPACK_PERMIT: Semaphore = Semaphore::const_new(1);
/// The disk space, in bytes, that is left free for incoming mail.
const DISK_RESERVE: u64 = 1 << 30;
const CHUNK_SIZE: u64 = 8 << 20;
const MAX_DEPTH: usize = 64;
/// The prefix of the random MIME boundaries that readpst generates.
pub(super) const BOUNDARY: &[u8] = b"LibPST-iamunique-";
/// The file name under which readpst attaches the RTF body of a message.
const RTF_BODY: &str = "rtf-body.rtf";

/// The unpacked content of a PST file.
pub(super) struct UnpackedPst {
    pub(super) directory: TempDir,
    /// The files, grouped by folder path and extension.
    pub(super) folders: BTreeMap<(Vec<String>, String), Vec<PathBuf>>,
    /// Descriptions of what readpst could not convert.
    pub(super) problems: Vec<String>,
}

pub(super) fn role(extension: &str) -> Option<FolderRole> {
    EXTENSIONS.iter().find(|(known, _)| *known == extension).map(|(_, role)| *role)
}

pub(super) fn folder_key(file: &str, path: &[String], extension: &str) -> String {
    format!("pst:{file}:{}:{extension}", path.join("/"))
}

fn extraction_error(error: io::Error) -> SourceError {
    SourceError::FolderUnreadable(format!("The PST file cannot be extracted: {error}"))
}

fn check_free_space(folder: &Path, size: u64) -> io::Result<()> {
    let needed = size.saturating_add(DISK_RESERVE);
    if free_space(folder)? < needed {
        return Err(io::Error::other(format!(
            "{} MB of free disk space is required on this node",
            needed >> 20
        )));
    }
    Ok(())
}

fn free_space(folder: &Path) -> io::Result<u64> {
    let disk = nix::sys::statvfs::statvfs(folder)?;
    Ok(disk.blocks_available().saturating_mul(disk.fragment_size()))
}

/// Completes when half of the disk reserve has been used. A file can unpack to any size, and
/// readpst does not stop when the disk is full.
async fn wait_for_low_disk(folder: &Path) -> io::Error {
    while !free_space(folder).is_ok_and(|bytes| bytes < DISK_RESERVE / 2) {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    io::Error::other("this node's disk is nearly full")
}

/// Creates a temporary directory in `scratch`, and removes those that a crashed process left there.
fn create_work_dir(scratch: &Path, size: u64) -> io::Result<TempDir> {
    static PREFIX: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| {
        format!(
            "pst-{}-",
            content_hash(
                format!("{} {:?}", std::process::id(), std::time::SystemTime::now()).as_bytes()
            )
        )
    });
    fs::create_dir_all(scratch)?;
    for entry in fs::read_dir(scratch)?.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with("pst-") && !name.starts_with(&*PREFIX) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    check_free_space(scratch, size)?;
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let directory =
        tempfile::Builder::new().prefix(&*PREFIX).permissions(private).tempdir_in(scratch)?;
    fs::create_dir(directory.path().join("out"))?;
    Ok(directory)
}

/// Copies a file to [`COPY_NAME`] in a new directory. Both readers need random access, which would be
/// slow on remote storage.
pub(super) async fn copy(
    storage: &dyn RemoteStorage,
    (path, size): (&str, u64),
    scratch: &Path,
) -> Result<TempDir, SourceError> {
    let _permit = COPY_PERMIT.acquire().await;
    let scratch = scratch.to_owned();
    let directory = super::run_blocking(move || create_work_dir(&scratch, size)).await?;
    let directory = directory.map_err(extraction_error)?;
    let copy = directory.path().join(COPY_NAME);
    let mut file = tokio::fs::File::create(copy).await.map_err(extraction_error)?;
    for offset in (0..size).step_by(CHUNK_SIZE as usize) {
        let chunk = storage.read_range(path, offset, CHUNK_SIZE).await.map_err(to_source_error)?;
        file.write_all(&chunk).await.map_err(extraction_error)?;
    }
    file.flush().await.map_err(extraction_error)?;
    Ok(directory)
}

/// Unpacks the result of [`copy`], and removes the copy.
pub(super) async fn unpack(
    directory: TempDir,
    size: u64,
    program: &Path,
) -> Result<UnpackedPst, SourceError> {
    let failed = extraction_error;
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
        return Err(SourceError::FolderUnreadable(format!(
            "{READPST} is not installed on this node: install the pst-utils package"
        )));
    }
    let _permit = UNPACK_PERMIT.acquire().await;
    check_free_space(directory.path(), size.saturating_mul(2)).map_err(failed)?;
    let copy = directory.path().join(COPY_NAME);
    let out = directory.path().join("out");
    // The options request one file per item (`-e`), deleted items too (`-D`), UTF-8 (`-8`) and a
    // single process (`-j 0`). `-b` is not used, because it would discard bodies that exist only as
    // RTF.
    let running = command().args(["-e", "-D", "-8", "-j", "0", "-o"]).args([&out, &copy]).output();
    let running = async {
        tokio::select! {
            ended = running => ended,
            error = wait_for_low_disk(&out) => Err(error),
        }
    };
    let time_limit = Duration::from_secs(600 + size / 500_000);
    let ended = tokio::time::timeout(time_limit, running)
        .await
        .map_err(|elapsed| failed(elapsed.into()))?
        .map_err(failed)?;
    let stdout = String::from_utf8_lossy(&ended.stdout);
    let mut problems: Vec<String> = stdout.lines().filter_map(parse_skipped).collect();
    if !ended.status.success() {
        let errors = String::from_utf8_lossy(&ended.stderr);
        let last = errors.lines().chain(stdout.lines().rev()).next().unwrap_or_default();
        let last: String = last.trim().chars().take(200).collect();
        problems.push(format!("{READPST} failed ({last}). Repair the file with Outlook's scanpst"));
    }
    let found = super::run_blocking(move || {
        fs::remove_file(copy)?;
        let mut folders = BTreeMap::new();
        collect(&out, &[], &mut folders).map(|()| folders)
    });
    Ok(UnpackedPst { directory, folders: found.await?.map_err(failed)?, problems })
}

/// Returns a problem description for an output line such as
/// `"Contacts" - 7 items done, 1 items skipped.`
fn parse_skipped(line: &str) -> Option<String> {
    let (folder, counts) = line.trim().rsplit_once(" - ")?;
    let count: u64 = counts.strip_suffix(" items skipped.")?.rsplit(' ').next()?.parse().ok()?;
    (count > 0).then(|| {
        format!(
            "{count} items in {folder} are damaged or of a type that \
        {READPST} does not support, such as tasks, notes and contact lists"
        )
    })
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
            // The first directory level is named after the PST file itself, so it is removed from
            // the paths of the folders below it.
            let path = path.get(usize::from(path.len() > 1)..).unwrap_or_default();
            all.entry((path.to_vec(), extension)).or_default().push(entry.path());
        }
    }
    Ok(())
}

/// Reads an unpacked file, normalised so that the result is the same each time the PST file is
/// unpacked.
pub(super) fn read(file: &Path) -> io::Result<(SourceItem, Bytes)> {
    if fs::metadata(file)?.len() > MAX_MESSAGE_SIZE as u64 {
        return Err(io::Error::other(format!(
            "the item is larger than {} MB",
            MAX_MESSAGE_SIZE >> 20
        )));
    }
    let bytes = fs::read(file)?;
    let is_mail = file.extension().is_some_and(|extension| extension == "eml");
    let (key, flags, bytes) = if is_mail {
        message(&bytes)
    } else {
        let bytes = normalize_object(&bytes);
        (content_hash(&bytes), SourceFlags::default(), bytes)
    };
    let version = if is_mail { String::new() } else { key.clone() };
    let bytes = bytes.slice(preamble_length(&bytes)..);
    let received = if is_mail { arrival_time(&bytes) } else { None };
    Ok((SourceItem { key, version, size: bytes.len() as u64, received, flags }, bytes))
}

/// Returns whether readpst found no Internet address for the sender or the recipients of a message,
/// as happens with mail between the users of one Exchange organisation.
pub(super) fn lacks_addresses(message: &[u8]) -> bool {
    let header = Header::parse(message);
    let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
    // An empty group, such as `undisclosed-recipients:;`, has no addresses to lose.
    first("From").is_some_and(|from| from.contains("<MAILER-DAEMON>"))
        || first("To").is_some_and(|to| !to.trim().is_empty() && !to.contains(['@', ':']))
}

/// Returns the key, the flags and the content of a message that readpst wrote.
///
/// The key is the hash of the message without its RTF bodies, that is, in the form that
/// `readpst -b` writes. Stored migration state identifies messages by this key. Because the key
/// does not depend on how RTF is converted, a later run never imports a message a second time.
pub(super) fn message(bytes: &[u8]) -> (String, SourceFlags, Bytes) {
    let (mut normalized, mut from) = (Vec::with_capacity(bytes.len()), 0);
    let mut numbers = std::collections::HashMap::new();
    for at in memmem::find_iter(bytes, BOUNDARY).map(|at| at + BOUNDARY.len()) {
        let length = bytes[at..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let next = numbers.len() + 1;
        normalized.extend_from_slice(&bytes[from..at]);
        normalized
            .extend(numbers.entry(&bytes[at..at + length]).or_insert(next).to_string().bytes());
        from = at + length;
    }
    normalized.extend_from_slice(&bytes[from..]);
    let (status, mut message, text) = StatusHeaders::extract(&normalized, false);
    message.extend_from_slice(text);
    let message = pst_meetings::normalize(to_crlf(message.into()));
    let mut bodies = Vec::new();
    if memmem::find(&message, RTF_BODY.as_bytes()).is_some() {
        find_rtf_bodies(&message, &MessageStructure::parse(&message).root, &mut bodies);
    }
    if bodies.is_empty() {
        return (content_hash(&message), status.flags, message);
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
    (content_hash(&without_rtf), status.flags, converted.into())
}

/// The MIME part in which readpst attached an RTF body.
struct RtfBody {
    /// The position of the part, including the boundary delimiter that precedes it.
    range: Range<usize>,
    /// The bytes that replace the part: nothing if the message has another body, and otherwise the
    /// converted body followed by the original part.
    replacement: Vec<u8>,
}

/// Collects the RTF bodies of the message whose top-level part is `root`, and of the messages attached to it.
fn find_rtf_bodies(message: &[u8], root: &BodyPart, found: &mut Vec<RtfBody>) {
    found.extend(rtf_body(message, root));
    for attached in root.children.iter().filter_map(|part| part.message.as_ref()) {
        find_rtf_bodies(message, &attached.root, found);
    }
}

fn rtf_body(message: &[u8], root: &BodyPart) -> Option<RtfBody> {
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
        let body = rtf::extract_body(&part.content(message));
        let subtype = if body.is_html { "html" } else { "plain" };
        let header = format!(
            "{delimiter}Content-Type: text/{subtype}; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n\r\n"
        );
        replacement.extend(header.bytes());
        // 57 bytes fill one base64 line of 76 characters.
        for line in to_crlf(body.text.into()).chunks(57) {
            replacement.extend(STANDARD.encode(line).bytes().chain(*b"\r\n"));
        }
        replacement.extend_from_slice(message.get(range.clone())?);
    }
    Some(RtfBody { range, replacement })
}

/// Whether the part is, or contains, a plain text or HTML body that is not blank.
fn has_body_text(message: &[u8], part: &BodyPart) -> bool {
    match (part.kind.as_str(), part.subtype.as_str()) {
        _ if part.disposition.is_some() => false,
        ("multipart", _) => part.children.iter().any(|part| has_body_text(message, part)),
        ("text", "plain" | "html") => !part.content(message).trim_ascii().is_empty(),
        _ => false,
    }
}

/// Normalises a calendar or contact file that readpst wrote. DTSTAMP and UID are replaced with
/// values derived from the content, because readpst writes the current time as DTSTAMP, and as UID
/// a number that is not unique across PST files.
pub(super) fn normalize_object(bytes: &[u8]) -> Bytes {
    let text = String::from_utf8_lossy(bytes);
    let value =
        |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let uid = content_hash(
        [value("CREATED:"), value("DTSTART"), value("SUMMARY:")].join("\n").as_bytes(),
    );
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
