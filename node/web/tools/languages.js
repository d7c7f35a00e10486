// Holds each language against the texts in the source. German must be whole; of other languages it says how much is there.
// `npm run languages -- fr` prints what French lacks, as a file to fill in.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const SOURCE = join(import.meta.dirname, "../src");
const WHOLE = ["de"];
/** Sentences of the server, which the source of the pages does not have. */
const SERVER = "server.json";
const TEXT = String.raw`("(?:[^"\\]|\\.)*")`;

const files = readdirSync(SOURCE, { recursive: true }).sort();
const read = (file) => readFileSync(join(SOURCE, file), "utf8");
const places = (text) => [...new Set(text.match(/\{\w+\}/g))].sort().join();

/** Webmail does not load the files under `admin/`. */
const isAdmin = (file) => file.startsWith("admin/");

const texts = new Map();
const complaints = [];
for (const file of files.filter((file) => /\.tsx?$/.test(file) && !file.endsWith("language.ts"))) {
  const source = read(file);
  for (const [, text] of source.matchAll(new RegExp(String.raw`\bt\(\s*${TEXT}`, "g"))) texts.set(JSON.parse(text), file);
  for (const [, , text] of source.matchAll(new RegExp(String.raw`\bplural\([^"]*?${TEXT},\s*${TEXT}`, "g"))) texts.set(JSON.parse(text), file);
  for (const [call] of source.matchAll(/(?<![.\w])t\(\s*[^"\s)].{0,40}/g)) complaints.push(`${file}: no literal text in ${call}`);
}

const languages = new Map();
const sharedKeys = new Set();
for (const file of files.filter((file) => /languages\/.*\.json$/.test(file))) {
  const code = /languages\/([\w-]+)/.exec(file)[1];
  const words = languages.get(code) ?? languages.set(code, new Map()).get(code);
  for (const [key, value] of Object.entries(JSON.parse(read(file)))) {
    const other = typeof value === "string" ? value : value.other;
    if (words.has(key) && words.get(key) !== other) complaints.push(`${file}: "${key}" is "${words.get(key)}" elsewhere`);
    if (places(key) !== places(other ?? "")) complaints.push(`${file}: "${key}" has other {places}`);
    if (!texts.has(key) && !file.endsWith(SERVER)) complaints.push(`${file}: "${key}" is not used`);
    words.set(key, other);
    if (!isAdmin(file)) sharedKeys.add(`${code} ${key}`);
  }
}

// The admin console is shown only in languages that have files under `admin/`. The others need only the texts of webmail.
const hasConsole = (code) => files.some((file) => file.startsWith(`admin/languages/${code}`));
const needed = (code) => [...texts].filter(([, file]) => hasConsole(code) || !isAdmin(file)).map(([text]) => text);
const lacking = (code) => needed(code).filter((text) => !languages.get(code)?.has(text));
const asked = process.argv[2];
if (asked) {
  console.log(JSON.stringify(Object.fromEntries(lacking(asked).map((text) => [text, text.split("|")[0]])), null, 2));
} else {
  for (const code of WHOLE) complaints.push(...lacking(code).map((text) => `${texts.get(text)}: "${text}" is not in ${code}`));
  // The files are sorted, so `texts` names a file outside `admin/` if any such file uses the text.
  for (const [text, file] of texts) {
    const misplaced = WHOLE.filter((code) => !isAdmin(file) && languages.get(code)?.has(text) && !sharedKeys.has(`${code} ${text}`));
    complaints.push(...misplaced.map((code) => `${file}: "${text}" must be in shared/languages/${code}, because webmail does not load admin/languages`));
  }
  for (const code of languages.keys()) console.log(`${code}: ${needed(code).length - lacking(code).length} of ${needed(code).length} texts`);
  for (const complaint of complaints) console.error(complaint);
  process.exitCode = complaints.length > 0 ? 1 : 0;
}
