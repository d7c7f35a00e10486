// Shows internationalised domains, which are stored in their `xn--` form, as people write them.
import punycode from "punycode.js";

/** Use this only for hosted domains, because an external one can imitate another name in Unicode. */
export function readableDomain(name: string): string {
  try {
    return punycode.toUnicode(name);
  } catch {
    // A name that is being typed may not be valid Punycode.
    return name;
  }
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
