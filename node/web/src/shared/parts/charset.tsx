// Shows the character encoding in which the server read a file, and lets the user choose another.

import { Alert, Select } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../language";

/** The number of names that are shown as a sample. */
const MAX_NAMES = 20;

const LANGUAGES = new Intl.DisplayNames([document.documentElement.lang || "en"], {
  type: "language",
});

/** The labels of the encodings, by their names in the API. */
const CHARSETS: Record<string, string | undefined> = {
  "utf-8": "Unicode (UTF-8)",
  "utf-16le": "Unicode (UTF-16)",
  "windows-1252": t("Windows, Western Europe"),
  "windows-1250": t("Windows, Central Europe"),
  "windows-1251": t("Windows, Cyrillic"),
  "windows-1257": t("Windows, Baltic"),
  "windows-1253": `Windows, ${LANGUAGES.of("el")}`,
  "windows-1254": `Windows, ${LANGUAGES.of("tr")}`,
  "windows-1255": `Windows, ${LANGUAGES.of("he")}`,
  "windows-1256": `Windows, ${LANGUAGES.of("ar")}`,
  macintosh: t("Mac, Western Europe"),
  "x-mac-cyrillic": t("Mac, Cyrillic"),
  shift_jis: LANGUAGES.of("ja"),
  "euc-kr": LANGUAGES.of("ko"),
  gbk: LANGUAGES.of("zh-Hans"),
  big5: LANGUAGES.of("zh-Hant"),
};

interface ChoiceProps {
  charset: string;
  onChange: (charset: string) => void;
}

export function CharsetChoice({ charset, onChange }: ChoiceProps): ReactElement {
  const names = new Set([...Object.keys(CHARSETS), charset]);
  return (
    <Select
      label={t("Character encoding")}
      description={t(
        "Select another encoding if names contain wrong characters. If none fits, save the file as UTF-8.",
      )}
      allowDeselect={false}
      maw={420}
      value={charset}
      // Selecting the guessed encoding confirms it.
      onOptionSubmit={onChange}
      data={[...names].map((value) => ({ value, label: CHARSETS[value] ?? value }))}
    />
  );
}

/** Names a guessed encoding, with those of `names` that depend on it. */
export function CharsetGuess({
  charset,
  names,
}: {
  charset: string;
  names: string[];
}): ReactElement {
  const affected = new Set(names.filter((name) => /\P{ASCII}/u.test(name)));
  const title = t("The character encoding was guessed: {charset}. Check the spelling.", {
    charset: CHARSETS[charset] ?? charset,
  });
  return (
    <Alert color="yellow" variant="light" className="wrap" title={title}>
      {[...affected].slice(0, MAX_NAMES).join(", ")}
    </Alert>
  );
}
