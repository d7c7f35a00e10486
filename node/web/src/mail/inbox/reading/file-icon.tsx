import type { ReactElement } from "react";

const PAGE = "M5.5 3h9L19 7.5V21H5.5z";

/** Each file type has a pattern for its extensions, a colour, and a symbol that is drawn on the page. */
const TYPES: [kind: string, extensions: RegExp, colour: string, symbol: string][] = [
  ["pdf", /^pdf$/, "#e03131", "M10 17.5v-8h2.5a2.2 2.2 0 0 1 0 4.5H10"],
  ["document", /^(do[ct][xm]?|odt|rtf|pages)$/, "#1c7ed6", "M8.5 10.5l1.6 6.5 2.1-5 2.1 5 1.6-6.5"],
  ["spreadsheet", /^(xl[st][xmb]?|ods|csv|numbers)$/, "#2f9e44", "M9.5 10.5l5.5 7M15 10.5l-5.5 7"],
  ["presentation", /^(p[op][ts][xm]?|odp|key)$/, "#e8590c", "M9 17.5v-3M12.2 17.5v-7M15.5 17.5v-5"],
  ["archive", /^(zip|7z|rar|tar|t?gz|bz2|xz)$/, "#b07d00", "M10.5 6h1M11.5 9h1M10.5 12h1M10.5 15h3v3h-3z"],
  ["media", /^(mp[34]|m4[av]|wav|ogg|opus|mov|avi|mkv|webm)$/, "#9c5fd4", "M10 10.5l5.5 3.3L10 17z"],
  ["image", /^(png|jpe?g|gif|webp|avif|heic|tiff?|bmp|svg)$/, "#0c8599", "M6 18l4.5-5 3 3 2-1.5 3 3M14 10.5v.1"],
  ["other", /^/, "#868e96", "M9 12h6.5M9 16h6.5"],
];

export function FileIcon({ extension }: { extension: string }): ReactElement {
  const [kind, , colour, symbol] = TYPES.find(([, extensions]) => extensions.test(extension))!;
  return <svg className="line-icon" data-icon={kind} color={colour} width={24} height={24} viewBox="0 0 24 24" aria-hidden><path d={PAGE + symbol} /></svg>;
}
