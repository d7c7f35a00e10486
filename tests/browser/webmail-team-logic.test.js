// Tests the rules of the team inbox, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

Object.defineProperty(globalThis, "navigator", {
  value: { language: "en-US", languages: ["en-US"] },
});
const { assigneeKeyword, assigneeOf, isClosed } = await importSource("mail/inbox/team-keywords");
const { colleagueWarning } = await importSource("mail/team/colleagues");

test("the newest message with an assignee decides", () => {
  const assigned = (id) => ({ keywords: { $assigned: true, [assigneeKeyword(id)]: true } });
  const plain = { keywords: { $seen: true } };
  for (const [thread, expected] of [
    [[plain], undefined],
    [[assigned("a01"), plain], "a01"],
    [[assigned("a01"), assigned("a02"), plain], "a02"],
  ]) {
    assert.equal(assigneeOf(thread), expected);
  }
});

test("only a received message without the keyword keeps a conversation open", () => {
  const message = (folder, $closed) => ({ folder, keywords: { $closed } });
  for (const [thread, expected] of [
    [[message("inbox", false)], false],
    [[message("inbox", true), message("sent", false)], true],
    [[message("inbox", true), message("sent", true), message("inbox", false)], false],
    [[message("sent", false)], false],
    [[message("sent", true), message("sent", false)], true],
  ]) {
    const actual = isClosed(thread, ({ folder }) => folder === "sent");
    assert.equal(actual, expected, JSON.stringify(thread));
  }
});

test("a colleague's reply stops the user's once", () => {
  const anna = { id: "a1", name: "Anna" };
  const bob = { id: "a2", name: "Bob" };
  const mark = (state) => [{ member: bob, state, seconds: 9 }];
  for (const [authors, replying, known, expected] of [
    [{}, [], {}, undefined],
    [{}, mark("writing"), {}, undefined],
    [{}, mark("sending"), {}, "Bob was already sending a reply."],
    [{}, mark("sending"), { knownSenders: [bob.id] }, undefined],
    [{ e2: bob }, mark("sending"), {}, "Bob replied while you were writing."],
    [{ e2: bob }, [], { knownIds: ["e1", "e2"] }, undefined],
    [{ e2: anna }, [], {}, undefined],
  ]) {
    const warning = colleagueWarning(
      { authors, replying },
      { knownIds: ["e1"], ...known },
      anna.id,
    );
    assert.equal(warning, expected && `${expected} Yours has not been sent.`);
  }
});
