//! Pins the command line, the admin API, the settings and the metrics. Help texts and
//! descriptions are not pinned.

use std::{fs, path::Path};

use clap::{Arg, ArgAction, Command, CommandFactory};
use posthouse_directory::{SETTINGS, SettingType};
use serde_json::Value;

use super::{assert_facts, workspace_root};

#[test]
fn command_line() {
    let mut facts = Vec::new();
    let root = crate::cli::Arguments::command();
    command_facts(root.get_name(), &root, &mut facts);
    assert_facts("cli", facts);
}

fn command_facts(path: &str, command: &Command, facts: &mut Vec<String>) {
    facts.push(path.to_owned());
    for (index, argument) in command.get_positionals().enumerate() {
        argument_facts(&format!("{path} <{}>", index + 1), argument, facts);
    }
    for argument in command.get_arguments() {
        let long = argument.get_long().map(|long| format!("--{long}"));
        let short = argument.get_short().map(|short| format!("-{short}"));
        for flag in long.into_iter().chain(short) {
            argument_facts(&format!("{path} {flag}"), argument, facts);
        }
    }
    for subcommand in command.get_subcommands() {
        command_facts(&format!("{path} {}", subcommand.get_name()), subcommand, facts);
    }
}

fn argument_facts(path: &str, argument: &Arg, facts: &mut Vec<String>) {
    let mut add = |fact: String| facts.push(format!("{path}: {fact}"));
    let takes_values = argument.get_action().takes_values();
    let kind = match argument.get_action() {
        ArgAction::Append => "list",
        _ if takes_values => "value",
        _ => "switch",
    };
    let presence = if argument.is_required_set() { "required" } else { "optional" };
    add(format!("{presence} {kind}"));
    if argument.is_global_set() {
        add("global".to_owned());
    }
    if let Some(variable) = argument.get_env() {
        add(format!("env {}", variable.display()));
    }
    if let Some(delimiter) = argument.get_value_delimiter() {
        add(format!("delimiter {delimiter:?}"));
    }
    for default in argument.get_default_values() {
        add(format!("default {default:?}"));
    }
    if takes_values {
        for value in argument.get_possible_values() {
            add(format!("accepts {}", value.get_name()));
        }
    }
}

#[test]
fn admin_api() {
    let document: Value = serde_json::from_str(&posthouse_api::openapi()).unwrap();
    let mut facts = Vec::new();
    for (path, methods) in members(&document["paths"]) {
        for (method, operation) in members(methods) {
            let route = format!("{path} {}", method.to_uppercase());
            facts.push(format!("{route}: operationId {}", operation["operationId"]));
            facts.push(format!("{route}: x-need {}", operation["x-need"]));
            for parameter in elements(&operation["parameters"]) {
                let [location, name] = ["in", "name"].map(|key| parameter[key].as_str().unwrap());
                let subject = format!("{route} {location} {name}");
                if parameter["required"] == true {
                    facts.push(format!("{subject}: required"));
                }
                schema_facts(&subject, &parameter["schema"], &mut facts);
            }
            // All operations share one error response, whose schema is among the components.
            let responses = members(&operation["responses"]).filter(|(key, _)| *key != "default");
            for (name, body) in responses.chain([("request", &operation["requestBody"])]) {
                if body.is_object() && body["content"].is_null() {
                    facts.push(format!("{route} {name}"));
                }
                for (media_type, content) in members(&body["content"]) {
                    let subject = format!("{route} {name} {media_type}");
                    schema_facts(&subject, &content["schema"], &mut facts);
                }
            }
        }
    }
    for (name, schema) in members(&document["components"]["schemas"]) {
        schema_facts(name, schema, &mut facts);
    }
    assert_facts("openapi", facts);
}

fn schema_facts(subject: &str, schema: &Value, facts: &mut Vec<String>) {
    let count = facts.len();
    for keyword in ["$ref", "type"] {
        if let Some(value) = schema.get(keyword) {
            let value = value.to_string().replace("#/components/schemas/", "");
            facts.push(format!("{subject}: {keyword} {value}"));
        }
    }
    for value in elements(&schema["enum"]) {
        facts.push(format!("{subject}: enum {value}"));
    }
    for name in elements(&schema["required"]) {
        facts.push(format!("{subject}.{}: required", name.as_str().unwrap()));
    }
    for (name, property) in members(&schema["properties"]) {
        schema_facts(&format!("{subject}.{name}"), property, facts);
    }
    for keyword in ["items", "additionalProperties"] {
        if schema[keyword].is_object() {
            schema_facts(&format!("{subject}[]"), &schema[keyword], facts);
        }
    }
    for keyword in ["allOf", "anyOf", "oneOf", "prefixItems"] {
        for (index, part) in elements(&schema[keyword]).enumerate() {
            schema_facts(&format!("{subject}({keyword} {index})"), part, facts);
        }
    }
    if facts.len() == count {
        facts.push(format!("{subject}: any"));
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value))
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

#[test]
fn settings() {
    let mut facts = Vec::new();
    for setting in SETTINGS {
        let name = setting.name;
        let kind = match setting.kind {
            SettingType::Bool => "boolean",
            SettingType::Integer { .. } => "integer",
            SettingType::Text { .. } => "text",
            SettingType::Host { .. } => "host",
            SettingType::HttpsOrigin { .. } => "https origin",
            SettingType::Hosts { .. } => "hosts",
            SettingType::DomainAddresses { .. } => "domain addresses",
            SettingType::Networks { .. } => "networks",
            SettingType::Choice { of } => {
                facts.extend(of.iter().map(|choice| format!("{name}: accepts {choice:?}")));
                "choice"
            }
        };
        facts.push(format!("{name}: type {kind}"));
        facts.push(format!("{name}: default {}", setting.default));
        if setting.stored_key != name {
            facts.push(format!("{name}: stored as {}", setting.stored_key));
        }
    }
    assert_facts("settings", facts);
}

/// A metric is registered only when it is first recorded, so this test reads the source code.
#[test]
fn metrics() {
    let mut facts = Vec::new();
    metric_facts(workspace_root(), &mut facts);
    assert_facts("metrics", facts);
}

fn metric_facts(directory: &Path, facts: &mut Vec<String>) {
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type().unwrap().is_dir() {
            if !name.starts_with('.') && !["node_modules", "target", "tests"].contains(&&*name) {
                metric_facts(&entry.path(), facts);
            }
        } else if name.ends_with(".rs") {
            let source = fs::read_to_string(entry.path()).unwrap();
            // The health gauges are rendered without the recorder's macros.
            for prefix in ["# TYPE ", "gauge(\""] {
                for rest in source.split(&format!("{prefix}posthouse_")).skip(1) {
                    let name = rest.split([' ', '"']).next().unwrap();
                    facts.push(format!("posthouse_{name}: gauge"));
                }
            }
            for kind in ["counter", "gauge", "histogram"] {
                for call in source.split(&format!("{kind}!(")).skip(1) {
                    // Splitting at quotes puts the string literals at the odd indices.
                    let parts: Vec<_> = macro_arguments(call).split('"').collect();
                    assert!(parts[0].trim().is_empty(), "{name}: a metric name must be a literal");
                    let metric = parts[1];
                    facts.push(format!("{metric}: {kind}"));
                    let labels = parts[1..]
                        .as_chunks::<2>()
                        .0
                        .iter()
                        .filter(|pair| pair[1].trim().starts_with("=>"));
                    facts.extend(labels.map(|pair| format!("{metric}: label {}", pair[0])));
                }
            }
        }
    }
}

/// Returns the text before the first unmatched closing parenthesis.
fn macro_arguments(call: &str) -> &str {
    let mut depth = 1;
    let end = call.find(|c: char| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        depth == 0
    });
    &call[..end.unwrap()]
}
