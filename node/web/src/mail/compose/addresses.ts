// Addresses as people type and paste them.
import type { Address } from "./open";

export const isAddress = (email: string) => /^[^\s<>(),;:"\\@]+@[^\s<>(),;:"\\@]+\.[^\s<>(),;:"\\@.]+$/.test(email);
export const isSame = (one: Address, other: Address) => one.email.toLowerCase() === other.email.toLowerCase();
/** `anna+shop@` is `anna@`, too. */
export const leadsTo = (one: Address, own: Address) => isSame(one, own) || isSame({ email: one.email.replace(/\+[^@]*@/, "@") }, own);
export const written = ({ name, email }: Address) => (name ? `${/[,;<>@]/.test(name) ? `"${name}"` : name} <${email}>` : email);

/** Each once. */
export function distinct(all: Address[]): Address[] {
  const seen = new Set<string>();
  return all.filter(({ email }) => seen.size < seen.add(email.toLowerCase()).size);
}

/** A list with commas, semicolons, lines or spaces. What is not understood stays as an entry, to be corrected. */
export function readAddresses(text: string): Address[] {
  const found: Address[] = [];
  // the first half of `Lee, Ann <ann@example.com>`
  let before = "";
  const flush = () => {
    if (before) found.push({ email: before });
    before = "";
  };
  for (const part of text.match(/(?:"[^"\n]{0,200}"|[^,;\t\n\r>])+>?/g) ?? []) {
    const piece = part.trim();
    const bracket = piece.endsWith(">") ? piece.lastIndexOf("<") : -1;
    if (bracket >= 0) {
      const name = [before, piece.slice(0, bracket).trim()].filter(Boolean).join(", ").replace(/^["']|["']$/g, "");
      found.push({ name: name || null, email: piece.slice(bracket + 1, -1).trim().replace(/^mailto:/i, "") });
      before = "";
    } else if (piece.includes("@")) {
      const words = piece.split(/\s+/).map((word) => word.replace(/^mailto:|^['"(]|['")]$/gi, ""));
      const [emails, names] = [words.filter((word) => word.includes("@")), words.filter((word) => !word.includes("@"))];
      flush();
      found.push(...emails.map((email) => ({ name: (emails.length === 1 && names.join(" ")) || null, email })));
    } else if (piece) {
      flush();
      before = piece;
    }
  }
  flush();
  return found;
}

/** RFC 6068. A link cannot attach files or set other fields. */
export function readMailto(url: string) {
  const decoded = (text: string) => {
    try {
      return decodeURIComponent(text);
    } catch {
      return text;
    }
  };
  const [path, ...query] = url.replace(/^mailto:/i, "").split(/[?&]/);
  const pairs = [`to=${path}`, ...query].map((pair) => [pair.split("=")[0].toLowerCase(), decoded(pair.slice(pair.indexOf("=") + 1))]);
  const all = (wanted: string) => pairs.filter(([name]) => name === wanted).map(([, value]) => value);
  const [to, cc, bcc] = ["to", "cc", "bcc"].map((name) => all(name).flatMap(readAddresses));
  return { to, cc, bcc, subject: (all("subject")[0] ?? "").replace(/\s+/g, " "), text: (all("body")[0] ?? "").replace(/\r\n?/g, "\n") };
}
