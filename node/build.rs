//! Embeds the web UI in the binary. A checkout has the built UI in `node/web/dist` (`make web`).
//! Otherwise, as with `cargo install --git`, this script builds it, which requires Node.js and npm.
//! Without them the server still works, and a placeholder page explains how to get the web UI.

use std::{
    env, fs,
    io::{Error, Result},
    path::{Path, PathBuf},
    process::Command,
};

const WEB_DIR: &str = "web";
/// The manual, which is built into the admin console.
const DOCS_DIR: &str = "../docs";
/// The oldest major version of Node.js that builds the web UI, as in `node/web/package.json`.
const MIN_NODE_VERSION: u32 = 26;

fn main() -> Result<()> {
    println!("cargo::rustc-check-cfg=cfg(pages, values(\"checkout\", \"made\", \"missing\"))");
    let built = Path::new(WEB_DIR).join("dist");
    // An `index.html` without assets is a placeholder left by an earlier build without Node.js.
    if built.join("index.html").exists() && built.join("assets").exists() {
        println!("cargo::rerun-if-changed={}", built.display());
        println!("cargo::rustc-cfg=pages=\"checkout\"");
        return Ok(());
    }
    // Watch the whole directory, because a build in the checkout writes its output there.
    println!("cargo::rerun-if-changed={WEB_DIR}");
    println!("cargo::rerun-if-changed={DOCS_DIR}");
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    let pages = out.join("pages");
    let outcome = match build_web_ui(&out.join("source"), &pages) {
        Ok(()) => "made",
        Err(reason) => {
            // A different `PATH` may provide a usable Node.js.
            println!("cargo::rerun-if-env-changed=PATH");
            println!(
                "cargo::warning=Posthouse is being built without the admin console and webmail: \
                 {reason}."
            );
            println!(
                "cargo::warning=Everything else works. To include them, install Node.js \
                 {MIN_NODE_VERSION} or later with npm, and build again."
            );
            let _ = fs::remove_dir_all(&pages);
            fs::create_dir_all(&pages)?;
            fs::copy("src/no-pages.html", pages.join("index.html"))?;
            "missing"
        }
    };
    println!("cargo::rerun-if-changed=src/no-pages.html");
    println!("cargo::rustc-cfg=pages=\"{outcome}\"");
    let folder = pages
        .to_str()
        .ok_or_else(|| Error::other("the path of the target directory is not valid UTF-8"))?;
    let code = format!("#[derive(Embed)]\n#[folder = {folder:?}]\nstruct Files;\n");
    fs::write(out.join("pages.rs"), code)
}

/// Builds the web UI from a copy of its sources, because a build script must not write to the
/// source tree.
fn build_web_ui(source: &Path, pages: &Path) -> Result<()> {
    check_node_version()?;
    let _ = fs::remove_dir_all(source);
    let web = source.join("node/web");
    copy_sources(Path::new(WEB_DIR), &web)?;
    copy_sources(Path::new(DOCS_DIR), &source.join("docs"))?;
    let npm = |args: &[&str]| run(Command::new("npm").args(args).current_dir(&web));
    npm(&["ci", "--include=dev", "--no-audit", "--no-fund"])?;
    npm(&["run", "build"])?;
    let _ = fs::remove_dir_all(pages);
    fs::rename(web.join("dist"), pages)?;
    fs::remove_dir_all(source)
}

fn check_node_version() -> Result<()> {
    let version = run(Command::new("node").arg("--version"))?;
    match version.trim().trim_start_matches('v').split('.').next().map(str::parse::<u32>) {
        Some(Ok(major)) if major >= MIN_NODE_VERSION => Ok(()),
        _ => Err(Error::other(format!("Node.js {} is too old", version.trim()))),
    }
}

/// Runs a command and returns its standard output. The output is captured because Cargo interprets
/// whatever this script prints.
fn run(command: &mut Command) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command
        .output()
        .map_err(|error| Error::other(format!("{name} cannot be started ({error})")))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let args: Vec<_> = command.get_args().map(|word| word.to_string_lossy()).collect();
    let lines: Vec<_> =
        printed.lines().map(str::trim).filter(|line| !line.is_empty()).take(8).collect();
    Err(Error::other(format!("{name} {} failed ({})", args.join(" "), lines.join("; "))))
}

/// Copies a directory recursively, except for `node_modules` and `dist`.
fn copy_sources(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (name, target) = (entry.file_name(), to.join(entry.file_name()));
        if name == "node_modules" || name == "dist" {
            continue;
        }
        match entry.file_type()?.is_dir() {
            true => copy_sources(&entry.path(), &target)?,
            false => drop(fs::copy(entry.path(), target)?),
        }
    }
    Ok(())
}
