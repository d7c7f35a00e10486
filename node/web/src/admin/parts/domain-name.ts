// Shows internationalised domains, which are stored in their `xn--` form, as people write them.

const DIGITS = "abcdefghijklmnopqrstuvwxyz0123456789";
const BASE = DIGITS.length;
const PREFIX = "xn--";

/** The bias adaptation of RFC 3492, section 6.1. */
function adapt(delta: number, length: number, isFirst: boolean): number {
  let rest = Math.floor(delta / (isFirst ? 700 : 2));
  rest += Math.floor(rest / length);
  let bias = 0;
  for (; rest > 455; bias += BASE) rest = Math.floor(rest / (BASE - 1));
  return bias + Math.floor((BASE * rest) / (rest + 38));
}

/** Decodes Punycode (RFC 3492, section 6.2), for which browsers have no function. */
function decode(text: string): string | undefined {
  const delimiter = text.lastIndexOf("-");
  const output = text.slice(0, Math.max(delimiter, 0)).split("");
  let [position, codePoint, index, bias] = [delimiter + 1, 128, 0, 72];
  while (position < text.length) {
    const start = index;
    for (let weight = 1, step = BASE; ; step += BASE) {
      const digit = DIGITS.indexOf(text[position++] ?? "-");
      if (digit < 0) return undefined;
      index += digit * weight;
      const threshold = Math.min(Math.max(step - bias, 1), 26);
      if (digit < threshold) break;
      weight *= BASE - threshold;
    }
    const length = output.length + 1;
    bias = adapt(index - start, length, start === 0);
    codePoint += Math.floor(index / length);
    if (codePoint > 0x10_ff_ff) return undefined;
    index %= length;
    output.splice(index++, 0, String.fromCodePoint(codePoint));
  }
  return output.join("");
}

/** Use this only for hosted domains, because a stranger's can imitate another name in Unicode. */
export function readableDomain(name: string): string {
  return name
    .split(".")
    .map((label) => (label.startsWith(PREFIX) && decode(label.slice(PREFIX.length))) || label)
    .join(".");
}

/** Applies {@link readableDomain} to the domain of an address. */
export function readableAddress(address: string): string {
  return address.replace(/@([^@]+)$/u, (_, domain: string) => `@${readableDomain(domain)}`);
}

export function domainOption(domain: { id: string; name: string }): {
  value: string;
  label: string;
} {
  return { value: domain.id, label: readableDomain(domain.name) };
}
