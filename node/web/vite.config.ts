import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

import react from "@vitejs/plugin-react";
import { lexer } from "marked";
import { defineConfig, type Plugin } from "vite";

/** A group also takes what its modules import, unless a group with a higher priority has that. */
const groups = [
  // What the first screen needs is one file, also if later ones need parts of it.
  { name: "mail", tags: ["$initial" as const], priority: 2 },
  // These two are also loaded without the editor.
  { name: "shelf", test: /mail\/offline\/shelf\.ts$/, priority: 1 },
  { name: "upload", test: /mail\/jmap\/upload\.ts$/, priority: 1 },
  // These small modules of the editor compress better together.
  { name: "writing", test: /mail\/compose\/(writing|writers|addresses)\.ts$/ },
];

/** The service worker of the pages for mail, with the names of their files: so it is another one whenever they are. */
const worker: Plugin = {
  name: "worker",
  enforce: "post",
  applyToEnvironment: ({ name }) => name === "mail",
  generateBundle(_, bundle) {
    const files = JSON.stringify(["icon.svg", ...Object.keys(bundle).filter((name) => name.startsWith("assets/"))].map((name) => `/${name}`).sort());
    const release = createHash("sha256").update(files).digest("hex").slice(0, 16);
    const parts = ["worker.js", "push-worker.js"].map((name) => readFileSync(new URL(`src/mail/offline/${name}`, import.meta.url), "utf8"));
    const source = `const RELEASE = "${release}";\nconst FILES = ${files};\n${parts.join("\n")}`;
    this.emitFile({ type: "asset", fileName: "sw.js", source });
  },
};

/** `chapter.md?headings` is the list of a chapter's headings, so that quick find need not download the manual. */
const headings: Plugin = {
  name: "headings",
  enforce: "pre",
  transform(markdown, id) {
    if (!id.endsWith(".md?headings")) return null;
    const texts = lexer(markdown).flatMap((token) => (token.type === "heading" ? [token.text] : []));
    return { code: `export default ${JSON.stringify(texts)};`, map: null, moduleType: "js" };
  },
};

const node = { target: "https://localhost:4040", secure: false };

// Everything ends up in files of our own origin: no inline scripts, no data: addresses (Content-Security-Policy).
// The two programs are built apart, so that the first screen of each is one script and one style sheet.
export default defineConfig({
  plugins: [react(), worker, headings],
  // The publisher's settings are named in full, so that no other variable of the server can reach the browser.
  envPrefix: ["POSTHOUSE_DOWNLOAD_URL", "POSTHOUSE_SOURCE_URL", "POSTHOUSE_SUPPORT_CONTACT", "POSTHOUSE_SECURITY_CONTACT"],
  build: { assetsInlineLimit: 0, modulePreload: { polyfill: false }, chunkSizeWarningLimit: 1500, reportCompressedSize: false },
  environments: {
    client: { build: { cssCodeSplit: false, rolldownOptions: { input: "index.html" } } },
    mail: {
      consumer: "client",
      build: { emptyOutDir: false, rolldownOptions: { input: "mail.html", output: { codeSplitting: { groups } } } },
    },
  },
  builder: {},
  server: { proxy: { "/api": node, "/jmap": node } },
});
