import react from "@vitejs/plugin-react";
import { defineConfig } from "vite";

/** All files of a language come in one piece. */
function language(id: string): string | null {
  const code = /\/languages\/([\w-]+)(\/[\w-]+)?\.json/.exec(id)?.[1];
  return code ? `language-${code}` : null;
}

const node = { target: "https://localhost:4040", secure: false };

// Everything ends up in files of our own origin: no inline scripts, no data: addresses (Content-Security-Policy).
// The two programs are built apart, so that the first screen of each is one script and one style sheet.
export default defineConfig({
  plugins: [react()],
  build: { assetsInlineLimit: 0, modulePreload: { polyfill: false }, chunkSizeWarningLimit: 1500, reportCompressedSize: false },
  environments: {
    client: { build: { cssCodeSplit: false, rolldownOptions: { input: "index.html" } } },
    mail: {
      consumer: "client",
      build: { emptyOutDir: false, rolldownOptions: { input: "mail.html", output: { codeSplitting: { groups: [{ name: language, debugName: "languages" }] } } } },
    },
  },
  builder: {},
  server: { proxy: { "/api": node, "/jmap": node } },
});
