// The logic of list marks and of the delegate form. It needs no browser and no node.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { marksOf } = await importSource("mail/inbox/list/marks");
const { effectivePermissions } = await importSource("shared/parts/sharing/delegate-permissions");
const { isBlocked } = await importSource("shared/parts/blocked-sender");

test("a released message is expected in Junk if only the block list covers its sender", () => {
  const lists = { allow: ["ida@paper.test"], block: ["paper.test", "max@ink.test"] };
  for (const [from, expected] of [
    ["Max <MAX@ink.test>", true],
    ["kim@news.paper.test", true],
    ["kim@newspaper.test", false],
    ["max@ink.test <kim@ink.test>", false],
    ["ida@paper.test", false],
  ]) {
    assert.equal(isBlocked(from, lists), expected, from);
  }
});

test("a conversation has the mark of its latest scheduling message", () => {
  for (const [methods, meeting] of [
    [[null, undefined], undefined],
    [["REQUEST"], "invitation"],
    [["ADD"], "invitation"],
    [["REQUEST", null], "invitation"],
    [["REQUEST", "CANCEL"], "cancellation"],
    [["CANCEL", "REQUEST"], "invitation"],
    [["REPLY"], "response"],
    [["COUNTER"], "response"],
    [["DECLINECOUNTER"], "response"],
  ]) {
    const emails = methods.map((schedulingMethod) => ({ schedulingMethod }));
    assert.equal(marksOf(emails).meeting, meeting, String(methods));
  }
});

test("a conversation is important if one of its messages is", () => {
  for (const [values, isImportant] of [
    [["high", "normal"], true],
    [["low", "normal", null, undefined], false],
  ]) {
    const emails = values.map((importance) => ({ importance }));
    assert.equal(marksOf(emails).isImportant, isImportant, String(values));
  }
});

test("invitations are left only to a delegate who can edit the calendar", () => {
  for (const [calendar, chosen, effective] of [
    ["write", "delegate_only", "delegate_only"],
    ["own", "delegate_only", "delegate_only"],
    ["read", "delegate_only", "both"],
    ["busy", "delegate_only", "both"],
    [null, "delegate_only", "both"],
    [null, "owner_only", "owner_only"],
  ]) {
    const permissions = effectivePermissions({ calendar, meeting_messages: chosen });
    assert.equal(permissions.meeting_messages, effective, `${calendar} ${chosen}`);
  }
});
