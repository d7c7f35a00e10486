// The logic of the site pages, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { describeSite, select, siteChoices } = await importSource("admin/pages/sites/model");
const { moveUp, ruleKinds } = await importSource("admin/pages/account-rules/model");

test("a site without a store stays selectable and is marked", () => {
  for (const [current, labels] of [
    ["", ["hq"]],
    ["hq", ["hq"]],
    ["closed", ["hq", "closed (no store)"]],
  ]) {
    assert.deepEqual(
      siteChoices(["hq"], current).map((choice) => choice.label),
      labels,
    );
  }
});

test("a list names the site of a misplaced mailbox", () => {
  assert.equal(describeSite({ effective_site: "hq", mailbox_site: "hq" }), "hq");
  assert.equal(describeSite({ effective_site: "branch", mailbox_site: "hq" }), "branch (mailbox in hq)");
});

test("SCIM offers no rules that need LDAP", () => {
  const scim = ruleKinds(true).map((kind) => kind.value);
  const onlyLdap = ruleKinds(false).filter((kind) => !scim.includes(kind.value));
  assert.deepEqual(
    onlyLdap.map((kind) => kind.value),
    ["ou", "site_attribute"],
  );
});

test("a rule changes places with its predecessor", () => {
  for (const [index, order] of [
    [0, "abc"],
    [1, "bac"],
    [2, "acb"],
  ]) {
    assert.equal(moveUp([..."abc"], index).join(""), order);
  }
});

test("only movable mailboxes are selected, and other pages are kept", () => {
  const rows = ["misplaced", "moving", "no_store"].map((state) => ({ id: state, state }));
  const selected = select(new Set(["elsewhere"]), rows, true);
  assert.deepEqual([...selected], ["elsewhere", "misplaced"]);
  assert.deepEqual([...select(selected, rows, false)], ["elsewhere"]);
});
