//! Tests the layering of this crate's modules: dependencies point only downwards.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

/// The modules, from the top layer down. Each may use only those after it.
const MODULE_ORDER: &[&str] = &[
    "fuzz",
    "node",
    "placement",
    "group",
    "raft",
    "log",
    "link",
    "join",
    "sim",
    "network",
    "tls",
    "ca",
    "sqlite",
    "secret",
    "supervisor",
    "backoff",
    "binary",
    "copy_rate",
    "error",
    "machine",
    "env",
    "watch",
    "failpoint",
    "ids",
];

/// Returns the source of a file without comments and tests.
fn code(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap();
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

/// Returns the first segment of each path in a braced list, or of a single path.
fn first_segments(paths: &str) -> Vec<String> {
    let word = |text: &str| {
        text.trim().split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap().to_owned()
    };
    let Some(list) = paths.strip_prefix('{') else { return vec![word(paths)] };
    let (mut depth, mut all, mut from) = (0, Vec::new(), 0);
    for (at, c) in list.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth > 0 => depth -= 1,
            ',' | '}' if depth == 0 => {
                all.push(word(&list[from..at]));
                from = at + 1;
                if c == '}' {
                    break;
                }
            }
            _ => {}
        }
    }
    // A trailing comma leaves an empty item.
    all.retain(|word| !word.is_empty());
    all
}

/// Maps each name that `lib.rs` re-exports to its module.
fn reexports() -> BTreeMap<String, String> {
    let lib = code(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/lib.rs"));
    let mut homes = BTreeMap::new();
    for reexport in lib.split("pub use ").skip(1) {
        let (module, names) = reexport.split_once("::").unwrap();
        let names = names.rsplit_once("::").map_or(names, |(_, last)| last);
        homes.extend(first_segments(names).into_iter().map(|name| (name, module.to_owned())));
    }
    homes
}

/// Collects the files below a directory, excluding tests.
fn add_files(dir: &Path, all: &mut Vec<PathBuf>) {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    for path in entries.filter(|path| path.file_stem().is_none_or(|name| name != "tests")) {
        match path.is_dir() {
            true => add_files(&path, all),
            false => all.push(path),
        }
    }
}

#[test]
fn modules_depend_only_on_lower_layers() {
    let (source, homes) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), reexports());
    let mut violations = Vec::new();
    for (position, module) in MODULE_ORDER.iter().enumerate() {
        let mut all = vec![source.join(module).with_extension("rs")];
        add_files(&source.join(module), &mut all);
        for file in all {
            for used in code(&file).split("crate::").skip(1).flat_map(first_segments) {
                let used = homes.get(&used).unwrap_or(&used);
                if MODULE_ORDER[..position].contains(&used.as_str()) {
                    violations.push(format!("{} uses {used}", file.display()));
                }
            }
        }
    }
    assert_eq!(violations, Vec::<String>::new());
}

#[test]
fn every_module_is_listed_in_order() {
    let lib = code(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/lib.rs"));
    let modules = lib.split("mod ").skip(1).filter_map(|rest| rest.split_once(';'));
    let tests = ["common", "order"];
    for (module, _) in modules.filter(|(module, _)| !tests.contains(module)) {
        assert!(MODULE_ORDER.contains(&module), "{module} has no place");
    }
    assert_eq!(reexports()["GroupId"], "ids");
    assert_eq!(
        first_segments("{\n  Group, raft::{Vote, wire},\n node,\n}; use x"),
        ["Group", "raft", "node"]
    );
}
