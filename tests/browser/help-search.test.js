// The text search of the manual, without a browser.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const root = join(import.meta.dirname, "../../node/web");
const load = (name) => importSource(`admin/${name}`);
const { CHAPTERS } = await load("help/contents");
const { buildIndex, findSections } = await load("help/search");
const { sectionPath, splitSections } = await load("help/sections");
const { snippet } = await load("help/snippet");
const { KEYWORDS } = await load("search/keywords");

const SAMPLE = `# Sample

The *mail queue* is [listed](target.md).<!-- comment -->

## Limits

- A queue of mail
  - Size < 5 & \`a<b>\`

| Name | Value |
| --- | --- |
| Port | 25 |

## Mail queue

~~~sh
# not a heading
~~~

## Limits

The mail queue, the mail queue.
`;
const sample = splitSections({ title: "Sample", path: "sample" }, SAMPLE);
const manual = CHAPTERS.flatMap((chapter) => splitSections(chapter, readFileSync(join(root, `../../docs/${chapter.path}.md`), "utf8")));
const find = (index, text) => findSections(index, text).map(sectionPath);

test("sections have unique anchors and text without markup", () => {
  assert.deepEqual(sample.map(({ anchor, text }) => [anchor, text]), [
    ["", "The mail queue is listed."],
    ["limits", "A queue of mail Size < 5 & a<b> Name · Value · Port · 25"],
    ["mail-queue", "# not a heading"],
    ["limits-1", "The mail queue, the mail queue."],
  ]);
});

test("a heading outranks a phrase, which outranks separate words", () => {
  assert.deepEqual(find(buildIndex(sample, {}), "MAIL queue"), ["sample#mail-queue", "sample#limits-1", "sample", "sample#limits"]);
});

test("every word must occur in the visible text", () => {
  for (const text of ["", " ", ".*(", "queue xyzzy", "target", "comment"]) assert.deepEqual(find(buildIndex(sample, {}), text), [], text);
});

test("the keywords of a page find its section", () => {
  assert.deepEqual(find(buildIndex(sample, { "/queue": "sample#limits" }), "Warteschlange"), ["sample#limits"]);
});

test("a snippet shows the passage with the most words of the query", () => {
  const filler = "word ".repeat(50);
  const text = `Mail ${filler}mail queue ${filler}end`;
  assert.match(snippet(text, "queue mail"), /^… (word ){8}mail queue (word ){22}…$/);
  assert.match(snippet(text, "end"), /^… (word ){8}end$/);
  assert.match(snippet(text, "synonym"), /^Mail (word ){31}…$/);
  assert.equal(snippet("", "mail"), "");
});

test("headings, text and synonyms find their section of the manual first", () => {
  const index = buildIndex(manual, {});
  const expected = {
    "compromised account": "guide/troubleshooting#an-account-is-compromised",
    "hacked account": "guide/troubleshooting#an-account-is-compromised",
    "autoreply": "guide/forwarding#set-an-out-of-office-reply",
    "white list": "guide/allow-and-block-lists",
    "BitLocker": "guide/disk-encryption",
    "QUEUERUNNER": "guide/install-debian#freeing-port-25",
  };
  for (const [text, path] of Object.entries(expected)) assert.equal(find(index, text)[0], path, text);
});

test("every section that has synonyms exists", () => {
  const paths = new Set(manual.map(sectionPath));
  assert.deepEqual(Object.keys(KEYWORDS).filter((key) => /^\w+\//.test(key) && !paths.has(key)), []);
});
