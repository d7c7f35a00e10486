// A label is an IMAP keyword. Its name and colour are stored in the user's preferences.
import { type Label, preferences } from "../preferences";
import type { Email } from "./data/account";

/** The prefix keeps labels apart from keywords that mail clients interpret, such as `junk`. */
export const LABEL_PREFIX = "label-";

export const labelNamed = (name: string): Label | undefined => preferences().labels.find((label) => label.name.toLowerCase() === name.toLowerCase());
export const labelWithKeyword = (keyword: string): Label | undefined => preferences().labels.find((label) => label.keyword === keyword);
export const labelsOn = (emails: Email[]): Label[] => preferences().labels.filter(({ keyword }) => emails.some(({ keywords }) => keywords[keyword]));
