// Predicts what the user's own block list does with a message.

interface SenderLists {
  allow?: string[];
  block?: string[];
}

/** `from` is the text of a From field. An entry is an address, or a domain with its subdomains. */
export function isBlocked(from: string, { allow = [], block = [] }: SenderLists): boolean {
  const address = (/<([^<>]*)>$/.exec(from)?.[1] ?? from).toLowerCase();
  const covers = (entry: string): boolean =>
    entry.includes("@")
      ? address === entry
      : address.endsWith(`@${entry}`) || address.endsWith(`.${entry}`);
  return block.some(covers) && !allow.some(covers);
}
