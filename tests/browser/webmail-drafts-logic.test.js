// Tests the rules for drafts and stalled connections, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

Object.defineProperty(globalThis, "navigator", {
  value: { language: "en-US", languages: ["en-US"] },
});
// A real channel, which the JMAP session module opens, would keep the process running.
globalThis.BroadcastChannel = class extends EventTarget {};
const { mayStoreDrafts } = await importSource("mail/compose/draft-location");
const { idsOfNonDrafts } = await importSource("mail/compose/other-replies");
const { afterOwnReply, hasHiddenReply, hasNewReply, isAhead } = await importSource("mail/compose/second-reply");
const { distinctLabel } = await importSource("mail/compose/sender-label");
const { hasPendingReplyByColleague } = await importSource("mail/compose/pending-replies");
const { orStoredAfter } = await importSource("mail/offline/stalled");

test("a mailbox stores a draft only if its Drafts and Sent are writable", () => {
  for (const [rights, expected] of [
    [{ drafts: true, sent: true }, true],
    [{ drafts: true, sent: false }, false],
    [{ drafts: false, sent: true }, false],
    [{ inbox: true, drafts: true }, false],
    [{}, false],
  ]) {
    const folders = Object.entries(rights).map(([role, mayAddItems]) => ({
      role,
      myRights: { mayAddItems },
    }));
    assert.equal(mayStoreDrafts(folders), expected, JSON.stringify(rights));
  }
});

test("only an unseen reply to the same message stops another", () => {
  const email = (id, folder, parent, keywords = {}) => ({
    id,
    messageId: [`${id}@x`],
    inReplyTo: parent && [`${parent}@x`],
    mailboxIds: { [folder]: true },
    keywords,
  });
  const open = email("question", "inbox", null);
  const answered = email("question", "inbox", null, { $answered: true });
  const replied = { emailId: "question", knownIds: ["question", "seen"] };
  for (const [name, emails, wasUnanswered, expected] of [
    ["no reply", [open], true, false],
    ["a reply in another mailbox", [answered], true, true],
    ["a reply that did not set the keyword", [open, email("new", "sent", "question")], true, true],
    ["a reply that was seen", [answered, email("seen", "sent", "question")], false, false],
    ["a further reply", [answered, email("new", "sent", "question")], false, true],
    ["a draft", [open, email("new", "drafts", "question")], true, false],
    ["the customer's follow-up", [open, email("new", "inbox", "question")], true, false],
    ["a reply to another message", [open, email("new", "sent", "seen")], true, false],
    ["a deleted original", [email("new", "sent", "question")], true, false],
  ]) {
    assert.equal(
      hasNewReply({ emails, sentFolderId: "sent" }, replied, wasUnanswered),
      expected,
      name,
    );
  }
  assert.deepEqual(idsOfNonDrafts([open, email("new", "drafts", null, { $draft: true })]), [
    "question",
  ]);
});

test("a reply that only the keyword reveals stops another once", () => {
  const question = (keywords) => ({ id: "q", messageId: ["q@x"], inReplyTo: null, keywords });
  const reply = (keywords) => ({ id: "r", messageId: ["r@x"], inReplyTo: ["q@x"], keywords });
  const answered = question({ $answered: true });
  for (const [emails, knowsAnswered, expected] of [
    [[question({})], false, false],
    [[answered], false, true],
    [[answered], true, false],
    [[answered, reply({ $draft: true })], false, true],
    [[answered, reply({})], false, false],
  ]) {
    const actual = hasHiddenReply({ emails }, { emailId: "q", knowsAnswered });
    assert.equal(actual, expected, JSON.stringify([emails, knowsAnswered]));
  }
});

test("an incomplete list of scheduled replies does not show that there is none", async (t) => {
  const accountCapabilities = { "urn:posthouse:jmap": { mayManageScheduled: true } };
  const session = { state: "1", accounts: { support: { accountCapabilities } } };
  let response;
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(globalThis, "fetch", async (path) =>
    Response.json(
      path === "/jmap/session" ? session : { methodResponses: [response], sessionState: "1" },
    ),
  );
  for (const [list, isComplete, expected] of [
    [[], true, false],
    [[], false, undefined],
    [[{}], true, true],
    [[{}], false, true],
  ]) {
    response = ["ScheduledEmail/get", { list, isComplete }, "0"];
    const actual = await hasPendingReplyByColleague("support", "q@x");
    assert.equal(actual, expected, JSON.stringify(response));
  }
});

test("stored data replaces only a response that is late", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  for (const [elapsed, loadStored, expected] of [
    [99, async () => "stored", "fresh"],
    [100, async () => "stored", "stored"],
    [100, async () => undefined, "fresh"],
    [100, () => Promise.reject(new Error("no database")), "fresh"],
  ]) {
    let respond;
    const result = orStoredAfter(100, new Promise((resolve) => (respond = resolve)), loadStored);
    t.mock.timers.tick(elapsed);
    await new Promise(setImmediate);
    respond("fresh");
    assert.equal(await result, expected);
  }
  await assert.rejects(
    orStoredAfter(100, Promise.reject(new Error("refused")), async () => "stored"),
    /refused/,
  );
});

const queuedReply = (messageId, queuedAt, threadId = "t1") => ({
  messageId,
  sending: queuedAt && { queuedAt },
  source: { keyword: "$answered" },
  repliesTo: { accountId: "a", emailId: `${threadId}-original`, threadId, knownIds: [] },
});

test("a reply waits only for earlier ones in its conversation", () => {
  const second = queuedReply("second", 2);
  for (const [other, expected] of [
    [queuedReply("first", 1), true],
    [second, false],
    [queuedReply("third", 3), false],
    [queuedReply("taken back", undefined), false],
    [queuedReply("unrelated", 1, "t2"), false],
  ]) assert.equal(isAhead(other, second), expected, other.messageId);
});

test("the user's own reply does not stop the next one, but a colleague's does", () => {
  const { repliesTo, source } = afterOwnReply(queuedReply("second", 2), queuedReply("first", 1));
  const original = { id: "t1-original", messageId: ["m"], mailboxIds: {}, keywords: { $answered: true } };
  for (const [messageId, expected] of [["first", false], ["colleague's", true]]) {
    const reply = { id: "r", messageId: [messageId], inReplyTo: ["m"], mailboxIds: { sent: true }, keywords: {} };
    assert.equal(hasNewReply({ emails: [original, reply], sentFolderId: "sent" }, repliesTo, !!source), expected, messageId);
  }
  assert.equal(afterOwnReply(queuedReply("second", 2), queuedReply("unrelated", 1, "t2")), undefined);
});

test("senders with the same name and address get distinct labels", () => {
  const senders = [["A", "-- \nAnna\nSales"], ["A", "-- \nAnna\nSupport"], ["A", ""], ["B", "Bob"]].map(([label, signature]) => ({ label, signature }));
  assert.deepEqual(senders.map((one) => distinctLabel(one, senders)), ["A (Sales)", "A (Support)", "A (3)", "B"]);
});
