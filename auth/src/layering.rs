//! Checks that no layer of this crate depends on a higher one. The check reads the source files,
//! ignoring tests and comments.

use std::{collections::BTreeSet, fs, path::Path};

/// The layers from lowest to highest. Each may use only those before it.
const LAYERS: &[&str] = &["verify", "state", "policy"];
/// The modules and types that combine the layers.
const TOP_LAYER: &[&str] = &[
    "sasl",
    "api_tokens",
    "auth_state",
    "authenticator",
    "client",
    "credentials",
    "federation",
    "membership",
    "Authenticator",
    "Exchange",
    "SaslDriver",
    "Base64Driver",
    "Step",
];

fn collect_sources(folder: &Path, found: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        let name = entry.file_name().unwrap().to_string_lossy().into_owned();
        if name.starts_with("tests") {
            continue;
        }
        if entry.is_dir() {
            collect_sources(&entry, found);
        } else {
            let text = fs::read_to_string(&entry).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
            let code: String =
                code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
            found.push((entry.display().to_string(), code));
        }
    }
}

/// Returns the first segment of every path that begins with `crate::`, including grouped imports.
fn crate_imports(code: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for rest in code.split("crate::").skip(1) {
        let (mut depth, mut name, mut first) = (0_u32, String::new(), true);
        for letter in rest.chars() {
            match letter {
                '{' => depth += 1,
                '}' if depth <= 1 => break,
                '}' => depth -= 1,
                ',' if depth == 1 => first = true,
                _ if depth > 1 || !first => {}
                c if c.is_alphanumeric() || c == '_' => {
                    name.push(c);
                    continue;
                }
                c if c.is_whitespace() && name.is_empty() => continue,
                _ => first = false,
            }
            if !name.is_empty() {
                names.insert(std::mem::take(&mut name));
            }
            if depth == 0 {
                break;
            }
        }
        names.extend((!name.is_empty()).then_some(name));
    }
    names
}

#[test]
fn no_layer_depends_on_higher_layer() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut violations = Vec::new();
    for (at, layer) in LAYERS.iter().enumerate() {
        let above: Vec<_> = LAYERS[at + 1..].iter().chain(TOP_LAYER).collect();
        let mut files = Vec::new();
        collect_sources(&root.join(layer), &mut files);
        assert!(files.len() > 3, "{layer}");
        for (file, code) in files {
            let names = crate_imports(&code);
            let bad = above.iter().filter(|name| names.contains(***name));
            violations.extend(bad.map(|name| format!("{file} uses {name}")));
        }
    }
    assert!(violations.is_empty(), "{violations:#?}");
}

#[test]
fn grouped_imports_are_detected() {
    let code = "use crate::{\n    Reason, b::{c, d},\n    e::F,\n};\nuse crate::g;\ncrate::h::i();";
    let names: Vec<_> = crate_imports(code).into_iter().collect();
    assert_eq!(names, ["Reason", "b", "e", "g", "h"]);
}
