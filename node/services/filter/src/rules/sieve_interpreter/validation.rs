//! Finds the commands that compile but can never be carried out, so that a script is refused when
//! it is saved.

use sieve::compiler::grammar::Capability;

use super::DISABLED_CAPABILITIES;
use crate::rules::{
    sieve_actions::{parse_mailbox, redirect_address},
    sieve_syntax::{Call, Syntax},
};

const COMPARATORS: [&str; 3] = ["i;octet", "i;ascii-casemap", "i;ascii-numeric"];

pub(super) fn validate(syntax: &Syntax) -> Result<(), String> {
    // Within an `ihave` test's block, a script may use a comparator that this server lacks.
    let has_ihave = syntax.calls().any(|call| call.name == "ihave");
    for call in syntax.calls() {
        let checked = validate_call(syntax, call);
        let checked = checked.and_then(|()| if has_ihave { Ok(()) } else { validate_match(call) });
        checked.map_err(|error| format!("line {}: {error}", call.line))?;
    }
    Ok(())
}

fn validate_call(syntax: &Syntax, call: &Call) -> Result<(), String> {
    let mut constants = call.positional(0).iter().filter(|value| syntax.is_constant(value));
    match call.name.as_str() {
        "require" => constants.try_for_each(|name| validate_extension(name)),
        "redirect" => constants.try_for_each(|to| redirect_address(to).map(drop)),
        "fileinto" if constants.any(String::is_empty) => Err("the folder name is empty".to_owned()),
        "vacation" => match call.tagged_string("from") {
            Some(from) if !from.is_empty() && syntax.is_constant(from) => {
                parse_mailbox(from).map(drop)
            }
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

fn validate_match(call: &Call) -> Result<(), String> {
    if matches!(call.name.as_str(), "date" | "currentdate") && call.has_tag("regex") {
        return Err(format!("{} does not support :regex; use :matches or :value", call.name));
    }
    match call.tagged_string("comparator") {
        Some(name) if !COMPARATORS.contains(&name) => {
            Err(format!("the comparator {name} is not supported"))
        }
        _ => Ok(()),
    }
}

fn validate_extension(name: &str) -> Result<(), String> {
    let capability = Capability::parse(name);
    if DISABLED_CAPABILITIES.contains(&capability) {
        Err(format!("the extension {name} is not allowed"))
    } else if Capability::all().contains(&capability) {
        Ok(())
    } else {
        Err(format!("the extension {name} is not supported"))
    }
}
