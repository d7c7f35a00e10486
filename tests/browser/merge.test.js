// The merge of a form with what others have saved, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { Conflict, mergeFields } = await importSource("shared/api/merge");

const merged = (base, mine, theirs) => mergeFields({ it: base }, { it: mine }, { it: theirs }).it;
const rules = (names) => [...names].map((name) => ({ name }));

test("changes of different values and items are both kept", () => {
  for (const [base, mine, theirs, expected] of [
    [1, 2, 1, 2],
    [1, 1, 3, 3],
    [1, 2, 2, 2],
    [undefined, null, "x", "x"],
    [{ a: 1, b: 1 }, { a: 2, b: 1 }, { a: 1, b: 3, c: 4 }, { a: 2, b: 3, c: 4 }],
    [["a"], ["a", "mine"], ["a", "theirs"], ["a", "theirs", "mine"]],
    [["a", "b"], ["a", "b", "c"], ["b"], ["b", "c"]],
    [["a", "b"], ["b"], ["a", "b", "c"], ["b", "c"]],
    [rules("ab"), rules("ba"), rules("abc"), rules("bca")],
    [rules("ab"), rules("Ab"), rules("aB"), rules("AB")],
    [rules("abc"), rules("abC"), rules("Abc"), rules("AbC")],
  ]) {
    assert.deepEqual(merged(base, mine, theirs), expected);
  }
});

test("changes of the same value or item conflict", () => {
  for (const [base, mine, theirs] of [
    [1, 2, 3],
    [rules("a"), rules("b"), rules("c")],
    [rules("ab"), rules("Ab"), rules("b")],
    [rules("ab"), rules("b"), rules("Ab")],
    [rules("ab"), rules("abc"), rules("ba")],
    [{ text: "a" }, { text: "a", html: "<p>a" }, { text: "b" }],
  ]) {
    assert.throws(() => merged(base, mine, theirs), Conflict);
  }
});
