// A label is an IMAP keyword. Its name and colour are stored with the mailbox, or else derived from the keyword.
import { type Label, preferences } from "../preferences";
import type { Account, Email } from "./data/account";
import { LABEL_PREFIX, nameForKeyword } from "./label-keywords";

const DEFAULT_COLOUR = "#667280";

/** The user's own labels also serve for a mailbox that shares none. */
export const definedLabels = (account: Account): Label[] => account.labels ?? preferences().labels;

export const labelNamed = (name: string, labels: Label[]): Label | undefined => labels.find((label) => label.name.toLowerCase() === name.toLowerCase());
export const labelWithKeyword = (keyword: string, labels: Label[]): Label | undefined => labels.find((label) => label.keyword === keyword);

/** Also describes a label that the mailbox does not define, such as one that a mail client has set. */
export function labelFor(keyword: string, account: Account): Label | undefined {
  return labelWithKeyword(keyword, [...definedLabels(account), ...preferences().labels])
    ?? (keyword.startsWith(LABEL_PREFIX) ? { keyword, name: nameForKeyword(keyword), colour: DEFAULT_COLOUR } : undefined);
}

function labelsFor(keywords: string[], account: Account): Label[] {
  return [...new Set(keywords)].flatMap((keyword) => labelFor(keyword, account) ?? []).sort((a, b) => a.name.localeCompare(b.name));
}

export const labelsOn = (emails: Email[], account: Account): Label[] => labelsFor(emails.flatMap(({ keywords }) => Object.keys(keywords).filter((keyword) => keywords[keyword])), account);

/** Returns the labels of a mailbox and those on the loaded messages. JMAP cannot list the keywords of a mailbox. */
export const labelsIn = (account: Account): Label[] => labelsFor([...definedLabels(account).map(({ keyword }) => keyword), ...account.customKeywords()], account);
