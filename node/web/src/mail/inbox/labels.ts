// A label is an IMAP keyword. Its name and colour are stored in the user's preferences, or else derived from the keyword.
import { type Label, preferences } from "../preferences";
import type { Account, Email } from "./data/account";
import { LABEL_PREFIX, nameForKeyword } from "./label-keywords";

const DEFAULT_COLOUR = "#667280";

export const labelNamed = (name: string, labels = preferences().labels): Label | undefined => labels.find((label) => label.name.toLowerCase() === name.toLowerCase());
export const labelWithKeyword = (keyword: string): Label | undefined => preferences().labels.find((label) => label.keyword === keyword);

/** Also describes a label that the user has not defined, such as a colleague's. */
export function labelFor(keyword: string): Label | undefined {
  return labelWithKeyword(keyword) ?? (keyword.startsWith(LABEL_PREFIX) ? { keyword, name: nameForKeyword(keyword), colour: DEFAULT_COLOUR } : undefined);
}

function labelsFor(keywords: string[]): Label[] {
  return [...new Set(keywords)].flatMap((keyword) => labelFor(keyword) ?? []).sort((a, b) => a.name.localeCompare(b.name));
}

export const labelsOn = (emails: Email[]): Label[] => labelsFor(emails.flatMap(({ keywords }) => Object.keys(keywords).filter((keyword) => keywords[keyword])));

/** Returns the user's labels and those on the loaded messages. JMAP cannot list the keywords of a mailbox. */
export const labelsIn = (account: Account): Label[] => labelsFor([...preferences().labels.map(({ keyword }) => keyword), ...account.customKeywords()]);
