use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};

use super::*;

fn object(value: Value) -> Object {
    value.as_object().unwrap().clone()
}

fn reference(id: &str, path: &str) -> Value {
    json!({ "resultOf": id, "name": "X/get", "path": path })
}

#[test]
fn references_follow_paths_and_flatten_lists() {
    let mut responses = MethodResponses::default();
    let response = json!({ "list": [{ "a/b": ["1", "2"] }, { "a/b": ["3"] }] });
    responses.push("X/get".into(), response, "0".into());
    let mut found = |arguments| responses.resolve(object(arguments)).map_err(|error| error.kind);
    let all = found(json!({ "#ids": reference("0", "/list/*/a~1b") })).unwrap();
    assert_eq!(all["ids"], json!(["1", "2", "3"]));
    assert_eq!(found(json!({ "#x": reference("0", "/list/1/a~1b/0") })).unwrap()["x"], "3");
    for invalid in
        [reference("1", "/list"), reference("0", "/no"), reference("0", "list"), json!(1)]
    {
        assert_eq!(found(json!({ "#ids": invalid })), Err("invalidResultReference"));
    }
    assert_eq!(found(json!({ "ids": [], "#ids": reference("0", "") })), Err("invalidArguments"));
}

#[test]
fn amplifying_result_references_hit_the_size_limit_a16() {
    let mut responses = MethodResponses::default();
    responses.push("X/get".into(), json!({ "text": "x".repeat(1000) }), "0".into());
    let rounds = (0..limits::MAX_CALLS_IN_REQUEST).take_while(|round| {
        let tenfold = (0..10).map(|n| (format!("#{n}"), reference(&round.to_string(), "")));
        let resolved = responses.resolve(tenfold.collect());
        resolved
            .map(|all| responses.push("X/get".into(), all.into(), (round + 1).to_string()))
            .is_ok()
    });
    assert_eq!(rounds.count(), 3);
}

#[test]
fn patch_changes_only_the_given_paths() {
    let before = object(json!({ "a": { "x": 1, "y": 2 }, "list": [1] }));
    let patched = |with| {
        let mut record = before.clone();
        apply_patch(&mut record, &object(with)).map(|()| Value::from(record))
    };
    let after = patched(json!({ "a/x": null, "a/z~1": 3, "list": [2] }));
    assert_eq!(after, Ok(json!({ "a": { "y": 2, "z/": 3 }, "list": [2] })));
    for invalid in [json!({ "list/0": 2 }), json!({ "b/c": 1 }), json!({ "a": {}, "a/x": 1 })] {
        assert_eq!(patched(invalid).unwrap_err().0["type"], "invalidPatch");
    }
}

#[test]
fn query_window_counts_from_either_end_or_an_anchor() {
    let all = ["a", "b", "c", "d"].map(String::from);
    for (requested, position, ids) in [
        (json!({ "position": 1, "limit": 2 }), 1, json!(["b", "c"])),
        (json!({ "position": -1 }), 3, json!(["d"])),
        (json!({ "position": -9, "limit": 1 }), 0, json!(["a"])),
        (json!({ "position": 9 }), 4, json!([])),
        (json!({ "anchor": "c", "anchorOffset": -1, "position": 3, "limit": 1 }), 1, json!(["b"])),
    ] {
        let response =
            QueryRequest::parse(&object(requested)).unwrap().window.paginate("1", &all).unwrap();
        assert_eq!((&response["position"], &response["ids"]), (&json!(position), &ids));
    }
    assert!(QueryRequest::parse(&object(json!({ "limit": -1 }))).is_err());
}

#[test]
fn mutated_request_is_parsed_exactly_or_rejected() {
    let sample = json!({ "using": ["a"], "methodCalls": [
        ["X/get", { "ids": ["1"], "list": [{ "k": [1] }], "list/0": 1 }, "0"],
        ["X/set", { "#destroy": reference("0", "/list/*/k"), "create": { "n": {} } }, "1"],
    ] });
    let (sample, mut random) = (sample.to_string().into_bytes(), StdRng::seed_from_u64(8620));
    let mut read = 0;
    for _ in 0..5000 {
        let mut bytes = sample.clone();
        let at = random.random_range(0..bytes.len());
        bytes[at] = sample[random.random_range(0..sample.len())];
        fuzz(&bytes);
        if let Ok(request) = Request::parse(&bytes) {
            let sent: Value = serde_json::from_slice(&bytes).unwrap();
            let calls =
                request.calls.iter().map(|call| json!([call.name, call.arguments, call.id]));
            assert_eq!(sent["methodCalls"], calls.collect::<Value>());
            read += 1;
        }
    }
    assert!(read > 500, "{read}");
}
