//! Checks that the tables in the guide match the code. `UPDATE_GUIDE=1` regenerates them.

use std::{fs, path::Path};

use posthouse_imap::{
    capability::{Availability, CAPABILITIES},
    codec::limits::LIMITS,
};

fn replace_table(text: &str, name: &str, table: &str) -> String {
    let (head, rest) = text.split_once(&format!("<!-- {name} -->\n")).unwrap();
    let (_, tail) = rest.split_once("<!-- end -->").unwrap();
    format!("{head}<!-- {name} -->\n{table}<!-- end -->{tail}")
}

#[test]
fn the_guide_lists_every_capability_and_every_limit() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/imap.md");
    let text = fs::read_to_string(&path).unwrap();
    let mut capabilities =
        String::from("| Capability | Advertised | Defined in |\n| --- | --- | --- |\n");
    for spec in CAPABILITIES {
        let when = match spec.availability {
            Availability::Always => "always",
            Availability::Plaintext => "before TLS",
            Availability::BeforeLogin => "before login",
            Availability::AfterLogin => "after login",
        };
        capabilities += &format!("| {} | {when} | {} |\n", spec.name, spec.rfc);
    }
    let mut limits = String::from("| Limit | Value | When exceeded |\n| --- | --- | --- |\n");
    for spec in LIMITS {
        limits += &format!("| {} | {} | {} |\n", spec.description, spec.value, spec.when_exceeded);
    }
    let expected =
        replace_table(&replace_table(&text, "capabilities", &capabilities), "limits", &limits);
    if std::env::var_os("UPDATE_GUIDE").is_some() {
        fs::write(&path, &expected).unwrap();
    }
    assert!(
        fs::read_to_string(&path).unwrap() == expected,
        "docs/reference/imap.md is out of step: run this test with UPDATE_GUIDE=1"
    );
}
