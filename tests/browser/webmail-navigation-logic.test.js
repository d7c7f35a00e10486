// Tests the logic of favourite folders and of the search in all mailboxes, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { resolveFavourites, toggleFavourite } = await importSource("mail/inbox/folders/favourites");
const { mergedId, mergeResults, parseMergedId } = await importSource("mail/inbox/search/merge");
const { combineCommands } = await importSource("mail/inbox/search/combined-commands");

/** "a1" is folder 1 of account a. */
const favouritesOf = (text) =>
  (text.match(/\w\d/g) ?? []).map(([accountId, folderId]) => ({ accountId, folderId }));

test("a favourite is identified by its account and its folder", () => {
  const cases = [
    ["", "a1", "a1"],
    ["a1", "b1", "a1 b1"],
    ["a1", "a2", "a1 a2"],
    ["a1 b1 a2", "b1", "a1 a2"],
  ];
  for (const [before, folder, after] of cases) {
    const toggled = toggleFavourite(favouritesOf(before), favouritesOf(folder)[0]);
    assert.deepEqual(toggled, favouritesOf(after));
  }
});

test("favourites keep their order, and those without a folder or a mailbox are omitted", () => {
  const account = (id, folders) => ({ id, folder: (id) => folders.find((one) => one === id) });
  const accounts = [account("a", ["1", "2"]), account("b", ["1"])];
  const resolved = resolveFavourites(favouritesOf("b1 a3 c1 a2 b2"), accounts);
  assert.deepEqual(
    resolved.map(({ account, folder }) => account.id + folder),
    ["b1", "a2"],
  );
});

test("results are merged as far as their order is certain", () => {
  // A digit is the time of a hit, and a plus sign means that the mailbox has more.
  const cases = [
    [{ a: "", b: "" }, "", ""],
    [{ a: "+", b: "+" }, "", "ab"],
    [{ a: "951", b: "84", c: "" }, "a9 b8 a5 b4 a1", ""],
    [{ a: "95+", b: "84" }, "a9 b8 a5", "a"],
    [{ a: "98+", b: "7+" }, "a9 a8", "a"],
    [{ a: "9", b: "87+" }, "a9 b8 b7", "b"],
    [{ a: "9", b: "+" }, "", "b"],
    [{ a: "55", b: "5" }, "a5 a5 b5", ""],
  ];
  for (const [mailboxes, ids, next] of cases) {
    const results = Object.entries(mailboxes).map(([name, text]) => ({
      name,
      hits: (text.match(/\d/g) ?? []).map((time) => ({ id: name + time, receivedAt: time })),
      isComplete: !text.endsWith("+"),
    }));
    const { hits, exhausted } = mergeResults(results);
    assert.equal(hits.map(({ id }) => id).join(" "), ids);
    assert.equal(exhausted.map(({ name }) => name).join(""), next);
  }
});

test("the ID of a merged row names its account", () => {
  const accountId = `a${"0f".repeat(16)}`;
  const cases = [
    [mergedId(accountId, "e7"), { accountId, emailId: "e7" }],
    ["e7", { accountId: undefined, emailId: "e7" }],
    ["other-e7", { accountId: undefined, emailId: "other-e7" }],
    ["", { accountId: undefined, emailId: "" }],
  ];
  for (const [id, expected] of cases) assert.deepEqual(parseMergedId(id), expected);
});

test("a command for several mailboxes runs in all of them or is unavailable", async () => {
  const cases = [
    ["archive", {}, {}, "archive a, archive b"],
    ["archive", {}, { archive: undefined }, undefined],
    ["remove", {}, {}, "trash a, trash b"],
    // Deleting permanently needs a confirmation.
    ["remove", {}, { trash: undefined }, undefined],
    ["junk", { isJunk: true }, { isJunk: true }, "junk a, junk b"],
    ["junk", { isJunk: true }, {}, undefined],
    ["star", { isStarred: true }, {}, "star b"],
    ["star", { isStarred: true }, { isStarred: true }, "star a, star b"],
    ["move", {}, {}, undefined],
  ];
  for (const [name, a, b, expected] of cases) {
    const log = [];
    const commandsOf = (mailbox, overrides) => {
      const names = ["archive", "trash", "remove", "junk", "star", "move"];
      const commands = names.map((one) => [one, () => log.push(`${one} ${mailbox}`)]);
      return { isJunk: false, isStarred: false, ...Object.fromEntries(commands), ...overrides };
    };
    const command = combineCommands([commandsOf("a", a), commandsOf("b", b)])[name];
    await command?.();
    assert.equal(command && log.join(", "), expected, name);
  }
});
