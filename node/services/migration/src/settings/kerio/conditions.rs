//! Converts a Sieve test to the conditions of a rule.

use posthouse_filter::rules::sieve_syntax::{Argument, Call};
use posthouse_import::settings::{RuleComparison, RuleTest};

use super::{
    Unconvertible,
    syntax::{Test, describe, tags},
};

/// Maximum number of comparisons into which one test is expanded.
const MAX_COMPARISONS: usize = 10_000;

/// Groups that must all hold, each of which holds if one of its tests does.
type Groups = Vec<Vec<RuleTest>>;

/// Returns the conditions. The ways in which they differ from the test are added to `changes`.
pub(super) fn convert(
    test: &Test,
    changes: &mut Vec<&'static str>,
) -> Result<Groups, Unconvertible> {
    groups(test, false, changes)
}

fn groups(
    test: &Test,
    is_negated: bool,
    changes: &mut Vec<&'static str>,
) -> Result<Groups, Unconvertible> {
    let name = test.call.name.as_str();
    match (name, &test.operands[..]) {
        ("true", []) if !is_negated => Ok(Vec::new()),
        ("not", [operand]) => groups(operand, !is_negated, changes),
        ("allof" | "anyof", operands @ [_, ..]) => {
            let each = operands.iter().map(|operand| groups(operand, is_negated, changes));
            let each = each.collect::<Result<Vec<_>, _>>()?;
            if (name == "allof") != is_negated || each.len() == 1 {
                return Ok(each.concat());
            }
            let is_flat = each.iter().all(|groups| groups.len() == 1);
            is_flat.then(|| vec![each.concat().concat()]).ok_or(Unconvertible::Nesting)
        }
        _ => {
            let all = alternatives(&test.call, changes).filter(|all| !all.is_empty());
            let all = if is_negated { all.and_then(negate) } else { all.map(|all| vec![all]) };
            let not = if is_negated { "not " } else { "" };
            all.ok_or_else(|| Unconvertible::Condition(format!("{not}{}", describe(&test.call))))
        }
    }
}

fn negate(alternatives: Vec<RuleTest>) -> Option<Groups> {
    let lacks = |test: RuleTest| {
        let is_contains = test.comparison == RuleComparison::Contains;
        is_contains.then(|| vec![RuleTest { comparison: RuleComparison::Lacks, ..test }])
    };
    alternatives.into_iter().map(lacks).collect()
}

/// Returns the comparisons of which one must hold, or `None` if the test has no equivalent.
fn alternatives(call: &Call, changes: &mut Vec<&'static str>) -> Option<Vec<RuleTest>> {
    let fields = match (call.name.as_str(), &call.arguments[..]) {
        ("size", [Argument::Tag(tag), Argument::Number(bytes)]) if tag == "over" => {
            let text = (bytes / 1024).to_string();
            let comparison = RuleComparison::Over;
            return Some(vec![RuleTest { field: "size".into(), comparison, text }]);
        }
        ("body", _) => vec!["body".to_owned()],
        ("header" | "address", _) => header_fields(call.positional(1), changes)?,
        _ => return None,
    };
    let comparison = comparison(call)?;
    let keys = call.positional(0);
    // A rule's pattern has no escape character.
    let has_escape = comparison == RuleComparison::Matches && keys.concat().contains('\\');
    if has_escape || fields.len() * keys.len() > MAX_COMPARISONS {
        return None;
    }
    let pairs = fields.iter().flat_map(|field| keys.iter().map(move |key| (field, key)));
    let tests =
        pairs.map(|(field, key)| RuleTest { field: field.clone(), comparison, text: key.clone() });
    Some(if call.name == "address" {
        tests.flat_map(on_address).collect()
    } else {
        tests.collect()
    })
}

fn comparison(call: &Call) -> Option<RuleComparison> {
    let mut comparison = RuleComparison::Is;
    for tag in tags(call) {
        match tag {
            "contains" => comparison = RuleComparison::Contains,
            "matches" => comparison = RuleComparison::Matches,
            "is" | "all" | "text" => {}
            "comparator" if call.tagged_string(tag) == Some("i;ascii-casemap") => {}
            _ => return None,
        }
    }
    Some(comparison)
}

fn header_fields(names: &[String], changes: &mut Vec<&'static str>) -> Option<Vec<String>> {
    let mut fields: Vec<_> = names.iter().map(|name| name.to_lowercase()).collect();
    let has = |name: &str| fields.iter().any(|field| field == name);
    // In a rule, these names do not stand for header fields.
    if has("body") || has("size") {
        return None;
    }
    match (has("to"), has("cc")) {
        (true, true) => fields.retain(|field| field != "cc"),
        (true, false) => changes.push("its condition on To now also applies to Cc"),
        _ => {}
    }
    Some(fields)
}

/// Adapts a comparison with an address to the whole field, which may also have a display name.
fn on_address(test: RuleTest) -> Vec<RuleTest> {
    let compares_address = ["from", "to"].contains(&test.field.as_str());
    let in_brackets = match test.comparison {
        RuleComparison::Is if !compares_address => {
            (RuleComparison::Contains, format!("<{}>", test.text))
        }
        RuleComparison::Matches => (RuleComparison::Matches, format!("*<{}>*", test.text)),
        _ => return vec![test],
    };
    let (comparison, text) = in_brackets;
    vec![test.clone(), RuleTest { comparison, text, ..test }]
}
