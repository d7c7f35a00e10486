// Tests the logic of the settings for shared and delegated mailboxes, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { chosenAccount, homeOf } = await importSource("mail/settings/mailbox-choice");
const { unansweredOriginal } = await importSource("mail/settings/cancelled-reply");

test("only a well-formed account ID selects another mailbox", () => {
  const own = `a${"1".repeat(32)}`;
  const other = "2".repeat(32);
  for (const [search, home] of [
    ["", "/session"],
    [`?mailbox=${own}`, "/session"],
    [`?mailbox=a${other}`, `/session/mailboxes/${other}`],
    [`?mailbox=a${other}/x`, "/session"],
    ["?mailbox=support", "/session"],
  ]) {
    assert.equal(homeOf(chosenAccount(search, own), own), home, search);
  }
});

test("a cancelled reply leaves its original unanswered unless Sent has another", () => {
  const email = (id, folder, parent, keywords = {}) => ({
    id,
    messageId: [id],
    inReplyTo: parent ? [parent] : null,
    mailboxIds: { [folder]: true },
    keywords,
  });
  const original = email("question", "inbox", null, { $answered: true });
  const draft = email("draft", "drafts", "question");
  for (const [name, emails, expected] of [
    ["the only reply", [original, draft], "question"],
    ["still in Sent", [original, email("draft", "sent", "question")], "question"],
    ["a sent reply", [original, draft, email("other", "sent", "question")], undefined],
    ["a reply to another message", [original, draft, email("other", "sent", "x")], "question"],
    [
      "the customer's follow-up",
      [original, draft, email("other", "inbox", "question")],
      "question",
    ],
    ["not marked", [email("question", "inbox"), draft], undefined],
    ["not a reply", [original, email("draft", "drafts")], undefined],
  ]) {
    assert.equal(unansweredOriginal({ emails, sentFolderId: "sent" }, "draft")?.id, expected, name);
  }
});
