//! Golden-file tests, which detect changes to public interfaces and stored formats.
//!
//! Each file in `tests/golden` holds one fact per line, in sorted order. `UPDATE_GOLDEN=1` adds
//! new facts. It never changes or removes a line, because that marks an incompatible change.

mod documents;
mod generator;
mod interfaces;
mod replicated;

use std::{
    collections::BTreeSet,
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

const UPDATE_COMMAND: &str =
    "UPDATE_GOLDEN=1 cargo nextest run -p posthouse --bin posthouse golden::";

fn workspace_root() -> &'static Path {
    let mut ancestors = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    ancestors.find(|directory| directory.join("Cargo.lock").exists()).unwrap()
}

fn is_updating() -> bool {
    std::env::var_os("UPDATE_GOLDEN").is_some_and(|value| value == "1")
}

/// A golden file and the differences that a test has found between it and the code.
struct GoldenFile {
    path: PathBuf,
    /// The stored lines.
    lines: Vec<String>,
    /// The stored lines that no longer hold, each with the reason.
    violations: Vec<String>,
    /// The lines that the file lacks.
    additions: BTreeSet<String>,
}

impl GoldenFile {
    fn open(name: &str) -> Self {
        let path = workspace_root().join("tests/golden").join(format!("{name}.txt"));
        let lines = match fs::read_to_string(&path) {
            Ok(text) => text.lines().map(str::to_owned).collect(),
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            Err(error) => panic!("cannot read {}: {error}", path.display()),
        };
        Self { path, lines, violations: Vec::new(), additions: BTreeSet::new() }
    }

    /// Records a violation for each stored line that `check` rejects.
    fn verify(&mut self, check: impl Fn(&str) -> Result<(), String>) {
        for line in &self.lines {
            if let Err(reason) = check(line) {
                self.violations.push(format!("{line}\n    ^ {reason}"));
            }
        }
    }

    /// Requires the file to contain `line`.
    fn require(&mut self, line: String) {
        if !self.lines.contains(&line) {
            self.additions.insert(line);
        }
    }

    /// Writes the additions if the user asked for that, and describes the remaining differences.
    fn report(mut self) -> String {
        if is_updating() {
            self.lines.extend(std::mem::take(&mut self.additions));
            self.lines.sort();
            self.lines.dedup();
            fs::write(&self.path, self.lines.join("\n") + "\n").unwrap();
        }
        let path = self.path.display();
        let mut report = String::new();
        if !self.violations.is_empty() {
            report += &format!(
                "The code is incompatible with these lines of {path}:\n{}\n\
                 Restore compatibility. If the change is intended, edit the file by hand: \
                 UPDATE_GOLDEN=1 never changes or removes a line.\n",
                self.violations.join("\n")
            );
        }
        if !self.additions.is_empty() {
            report += &format!(
                "{path} lacks these lines:\n{}\nTo add them, run: {UPDATE_COMMAND}\n",
                Vec::from_iter(self.additions).join("\n")
            );
        }
        if !self.lines.is_sorted() {
            report += &format!("{path} is not sorted. To sort it, run: {UPDATE_COMMAND}\n");
        }
        report
    }
}

/// Fails the test if any of the files differs from the code.
fn finish(files: impl IntoIterator<Item = GoldenFile>) {
    let report: String = files.into_iter().map(GoldenFile::report).collect();
    assert!(report.is_empty(), "{report}");
}

/// Asserts that the golden file `name` holds exactly the given facts.
fn assert_facts(name: &str, facts: Vec<String>) {
    let facts = BTreeSet::from_iter(facts);
    let mut file = GoldenFile::open(name);
    file.verify(|line| match facts.contains(line) {
        true => Ok(()),
        false => Err("This was changed or removed.".to_owned()),
    });
    facts.into_iter().for_each(|fact| file.require(fact));
    finish([file]);
}
