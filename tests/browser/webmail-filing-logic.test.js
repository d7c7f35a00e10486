// The order of folders and the paths of new ones, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { mayArrange, orderOfNew, orderPatches } = await importSource("mail/inbox/folders/order");
const { newFolderAt } = await importSource("mail/inbox/folders/typed-path");

const MANAGE = { mayRename: true, mayCreateChild: true };
const folder = (id, more) => ({ id, name: id, parentId: null, role: null, sortOrder: 10, myRights: MANAGE, ...more });

test("only changed positions are stored, and the order by name is stored as none", () => {
  const [a, b, c] = [folder("a", { sortOrder: 12 }), folder("b", { sortOrder: 11 }), folder("c")];
  assert.deepEqual(orderPatches([b, c, a], [a, b, c]), [["c", { sortOrder: 12 }], ["a", { sortOrder: 13 }]]);
  assert.deepEqual(orderPatches([a, b, c], [a, b, c]), [["a", { sortOrder: 10 }], ["b", { sortOrder: 10 }]]);
});

test("a new folder follows its siblings only if they are arranged", () => {
  const all = [folder("a", { sortOrder: 12 }), folder("trash", { role: "trash", sortOrder: 40 }), folder("b", { parentId: "a" })];
  assert.deepEqual([null, "a", "b"].map((parentId) => orderOfNew(all, parentId)), [13, undefined, undefined]);
});

test("arranging needs two siblings without a role, and the right to manage all of them", () => {
  const [a, b, inbox] = [folder("a"), folder("b"), folder("inbox", { role: "inbox" })];
  assert.ok(mayArrange([inbox, a, b], a));
  assert.ok(!mayArrange([inbox, a, b], inbox));
  assert.ok(!mayArrange([inbox, a], a));
  assert.ok(!mayArrange([a, folder("b", { myRights: {} })], a));
});

test("a typed path names a new folder only where the user may create it", () => {
  const [work, news] = [folder("Work"), folder("News", { myRights: {} })];
  const existing = [work, news].map((one) => ({ folder: one, path: one.name }));
  for (const [text, mayCreateAtTop, expected] of [
    [" Bills ", true, { names: ["Bills"] }],
    ["work / 2027", false, { names: ["2027"], parent: work }],
    ["Work/2027/May", false, { names: ["2027", "May"], parent: work }],
    ["Other/Bills", true, { names: ["Other", "Bills"] }],
    ["Other/Bills", false, undefined],
    ["Bills", false, undefined],
    ...["", "WORK", "Work/", "/Bills", "Work//Bills", "News/Bills", "News/Bills/May"].map((text) => [text, true, undefined]),
  ]) {
    assert.deepEqual(newFolderAt(text, existing, mayCreateAtTop), expected, text);
  }
});
