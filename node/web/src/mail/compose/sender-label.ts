// Tells apart senders that have the same name and address.

export interface Sender {
  label: string;
  signature: string;
}

const MAX_HINT = 40;

/** Adds the first line that only this sender's signature has, or else a number. */
export function distinctLabel(sender: Sender, all: Sender[]): string {
  const twins = all.filter(({ label }) => label === sender.label);
  if (twins.length < 2) return sender.label;
  const isUnique = (line: string): boolean =>
    /\p{L}/u.test(line) &&
    twins.every((twin) => twin === sender || !twin.signature.split("\n").includes(line));
  const hint = sender.signature.split("\n").find(isUnique)?.slice(0, MAX_HINT);
  return `${sender.label} (${hint ?? twins.indexOf(sender) + 1})`;
}
