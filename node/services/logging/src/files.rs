//! Stores log lines in numbered text files of limited size, and reads them back.

use std::{
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use posthouse_api_types::LogLine;

use crate::LogRetention;

/// The size at which the next file is started.
const MAX_FILE_BYTES: u64 = 4 << 20;
/// The default number of files that are kept, including the current one.
const MAX_FILES: usize = 16;

/// Appends to the newest file of a folder. Files keep their numbers, so a concurrent reader sees no
/// line twice.
pub(super) struct LogFiles {
    folder: PathBuf,
    max_file_bytes: u64,
    max_files: usize,
    /// The current file and its size. It is `None` after an error, so that the file is reopened.
    current: Option<(File, u64)>,
}

impl LogFiles {
    pub(super) fn new(folder: PathBuf) -> Self {
        // The configured limit is not known yet, and may be higher than the default.
        let max_files = numbers(&folder).len().max(MAX_FILES);
        Self { folder, max_file_bytes: MAX_FILE_BYTES, max_files, current: None }
    }

    /// Deletes the files beyond the size limit, and the expired lines.
    pub(super) fn apply(&mut self, retention: LogRetention) -> io::Result<()> {
        let max_files = retention.max_bytes.div_ceil(self.max_file_bytes).max(1);
        self.max_files = usize::try_from(max_files).unwrap_or(usize::MAX);
        // The current file may be replaced or deleted.
        self.current = None;
        for (position, number) in numbers(&self.folder).into_iter().enumerate().rev() {
            let file = path(&self.folder, number);
            if position < self.max_files && remove_lines_before(&file, retention.expired_before)? {
                break;
            }
            fs::remove_file(file)?;
        }
        Ok(())
    }

    /// Appends a line. It is not synced, because that would compete with the writes of mail.
    pub(super) fn append(&mut self, line: &LogLine) -> io::Result<()> {
        let (mut file, size) = match self.current.take() {
            Some((file, size)) if size < self.max_file_bytes => (file, size),
            _ => self.open()?,
        };
        let text = encode(line);
        file.write_all(text.as_bytes())?;
        self.current = Some((file, size + text.len() as u64));
        Ok(())
    }

    /// Opens the newest file, or starts the next one and deletes the oldest.
    fn open(&self) -> io::Result<(File, u64)> {
        if !self.folder.is_dir() {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        }
        let mut numbers = numbers(&self.folder);
        let newest = numbers.first().copied().unwrap_or(0);
        let has_room = fs::metadata(path(&self.folder, newest))
            .is_ok_and(|found| found.len() < self.max_file_bytes);
        if !has_room {
            numbers.insert(0, newest.saturating_add(1));
        }
        for number in numbers.iter().skip(self.max_files) {
            fs::remove_file(path(&self.folder, *number))?;
        }
        let current = path(&self.folder, numbers.first().copied().unwrap_or(newest));
        let mut file =
            OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(current)?;
        end_torn_line(&mut file)?;
        let size = file.metadata()?.len();
        Ok((file, size))
    }
}

/// Removes the lines that precede the first one logged at or after `time`. Returns false, and
/// leaves the file unchanged, if there is no such line.
fn remove_lines_before(file: &Path, time: u64) -> io::Result<bool> {
    let bytes = fs::read(file)?;
    let is_kept =
        |line: &[u8]| decode(&String::from_utf8_lossy(line)).is_some_and(|line| line.at >= time);
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    let expired: usize = lines.take_while(|line| !is_kept(line)).map(<[u8]>::len).sum();
    let kept = &bytes[expired..];
    if expired > 0 && !kept.is_empty() {
        let temporary = file.with_file_name("expiry.tmp");
        let mut copy = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary)?;
        copy.write_all(kept)?;
        copy.sync_data()?;
        fs::rename(temporary, file)?;
    }
    Ok(!kept.is_empty())
}

/// Terminates a line that a crash or a full disk cut short, so that it does not swallow the next.
fn end_torn_line(file: &mut File) -> io::Result<()> {
    let Some(last) = file.metadata()?.len().checked_sub(1) else { return Ok(()) };
    let mut byte = [0];
    file.read_exact_at(&mut byte, last)?;
    if byte == *b"\n" { Ok(()) } else { file.write_all(b"\n") }
}

fn path(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("{number:08}.log"))
}

/// Returns the numbers of the files, newest first.
fn numbers(folder: &Path) -> Vec<u64> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut numbers: Vec<u64> = entries
        .filter_map(|entry| entry.file_name().to_str()?.strip_suffix(".log")?.parse().ok())
        .collect();
    numbers.sort_unstable_by_key(|number| std::cmp::Reverse(*number));
    numbers
}

fn encode(line: &LogLine) -> String {
    format!("{} {} {} {}\n", line.utc_time(), line.level, line.category, line.text)
}

fn decode(stored: &str) -> Option<LogLine> {
    let (time, rest) = stored.strip_suffix('\n')?.split_once(' ')?;
    let (level, rest) = rest.split_once(' ')?;
    let (category, text) = rest.split_once(' ')?;
    Some(LogLine {
        node: String::new(),
        at: u64::try_from(time.parse::<jiff::Timestamp>().ok()?.as_millisecond()).ok()?,
        level: level.to_owned(),
        category: category.to_owned(),
        // A power failure can leave zero bytes at the end of a file.
        text: text.trim_end_matches('\0').to_owned(),
    })
}

/// Returns the stored lines, newest first, and skips damaged ones. Each file is read only when the
/// iterator reaches it, which blocks.
pub(super) fn read(folder: &Path) -> impl Iterator<Item = LogLine> + use<> {
    let folder = folder.to_owned();
    numbers(&folder).into_iter().flat_map(move |number| {
        let bytes = fs::read(path(&folder, number)).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<LogLine> = text.split_inclusive('\n').rev().filter_map(decode).collect();
        lines
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::{super::buffer::tests::line, *};

    fn texts(folder: &Path) -> Vec<String> {
        read(folder).map(|line| line.text).collect()
    }

    #[test]
    fn oldest_files_are_deleted_and_only_the_owner_has_access() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join("server-log");
        let mut files = LogFiles { max_file_bytes: 1, ..LogFiles::new(folder.clone()) };
        for number in 0..MAX_FILES + 3 {
            files.append(&line("mail", &format!("No {number}"))).unwrap();
        }
        let expected: Vec<_> = (3..MAX_FILES + 3).rev().map(|n| format!("No {n}")).collect();
        assert_eq!(texts(&folder), expected);
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&folder), mode(&path(&folder, 4))), (0o700, 0o600));
    }

    #[test]
    fn retention_removes_lines_by_age_and_by_size() {
        // Each file takes two lines.
        for (files, expired_before, expected) in [
            (9, 0, &[7, 5, 4, 3, 2, 1][..]),
            (9, 2, &[7, 5, 4, 3, 2]),
            (9, 4, &[7, 5, 4]),
            (9, 6, &[7]),
            (2, 0, &[7, 5, 4, 3]),
        ] {
            let data = tempfile::tempdir().unwrap();
            let entry = |at: u64| LogLine { at, ..line("mail", "text") };
            let max_file_bytes = 2 * encode(&entry(1)).len() as u64;
            let mut log = LogFiles { max_file_bytes, ..LogFiles::new(data.path().to_owned()) };
            (1..=5).for_each(|at| log.append(&entry(at)).unwrap());
            log.apply(LogRetention { max_bytes: files * max_file_bytes, expired_before }).unwrap();
            log.append(&entry(7)).unwrap();
            assert_eq!(read(data.path()).map(|line| line.at).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn restart_does_not_cut_the_log_to_the_default_size() {
        let data = tempfile::tempdir().unwrap();
        let open = || LogFiles { max_file_bytes: 1, ..LogFiles::new(data.path().to_owned()) };
        let mut files = open();
        files.apply(LogRetention { max_bytes: 30, expired_before: 0 }).unwrap();
        (0..30).for_each(|_| files.append(&line("mail", "before")).unwrap());
        open().append(&line("mail", "after")).unwrap();
        assert_eq!(texts(data.path()).len(), 30);
    }

    #[test]
    fn torn_line_does_not_affect_other_lines() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path();
        let first = LogLine { at: 1_798_000_000_007, ..line("mail", "before the crash") };
        LogFiles::new(folder.to_owned()).append(&first).unwrap();
        let mut file = OpenOptions::new().append(true).open(path(folder, 1)).unwrap();
        file.write_all(b"2026-12-2\xc3\0\0").unwrap();
        assert_eq!(read(folder).map(|line| line.at).collect::<Vec<_>>(), [first.at]);
        LogFiles::new(folder.to_owned()).append(&line("mail", "after")).unwrap();
        assert_eq!(texts(folder), ["after", "before the crash"]);
    }

    #[test]
    fn writing_resumes_after_an_error() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join("server-log");
        fs::write(&folder, "a file is in the way").unwrap();
        let mut files = LogFiles::new(folder.clone());
        assert!(files.append(&line("mail", "lost")).is_err());
        fs::remove_file(&folder).unwrap();
        files.append(&line("mail", "written")).unwrap();
        assert_eq!(texts(&folder), ["written"]);
    }
}
