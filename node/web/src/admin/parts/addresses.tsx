import { Textarea, TextInput } from "@mantine/core";
import { useState } from "react";

import type { Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { fieldError } from "../../shared/parts/feedback";
import { type AccountForm, useDomains } from "./accounts";

type Account = Schemas["AccountView"];

const SPELLINGS: Record<string, string> = { ä: "ae", ö: "oe", ü: "ue", ß: "ss" };

/** Derives a local part from a name, which may contain spaces and accents: "Büro Süd" becomes "buero-sued". */
function localPart(name: string): string {
  const plain = name.toLowerCase().replace(/[äöüß]/g, (letter) => SPELLINGS[letter]).normalize("NFKD").replace(/\p{M}/gu, "");
  return plain.replace(/\.*[^a-z0-9._-][^a-z0-9_]*|\.{2,}/g, "-").replace(/^[.-]+|[.-]+$/g, "");
}

/** Divides the stored addresses into the spellings of the chosen primary address and the others. */
export function splitAddresses({ addresses, primary_address: chosen, domain_name: domain }: Account): { primary: string[]; additional: string[] } {
  const full = (address: string) => (address.includes("@") ? address : `${address}@${domain}`).toLowerCase();
  const isPrimary = (address: string) => full(address) === full(chosen ?? "");
  return { primary: addresses.filter(isPrimary), additional: addresses.filter((address) => !isPrimary(address)) };
}

/** The explanation of the primary address of a synchronised account. */
export const directoryPrimaryHelp = (): string => t("If this is empty, the primary address follows the directory.");

/** The address fields of a group or resource, which receives no mail without an address. The address of a new one follows its name until it is edited. */
export function useAddresses(account: AccountForm, before?: Account) {
  const domains = useDomains().data ?? [];
  const domain = domains.find((one) => (account.domain ? one.id === account.domain : one.primary)) ?? domains[0];
  const suffix = domain ? `@${domain.name}` : "";
  const stored = before && splitAddresses(before);
  const [typed, setEmail] = useState<string>();
  const [additional, setAdditional] = useState(stored?.additional.join("\n") ?? "");
  const initial = before ? before.primary_address ?? "" : localPart(account.name);
  const email = typed ?? (initial === "" || initial.includes("@") ? initial : initial + suffix);
  // An address without its domain follows the account to another domain.
  const first = typed === undefined ? [initial] : lines(typed).map((address) => (suffix && address.endsWith(suffix) ? address.slice(0, -suffix.length) : address));
  // The former primary address of a synchronised account may come from its directory entry.
  const kept = stored && (before.mapped || typed === undefined) ? stored.primary : [];
  const entered = before && typed === undefined ? [] : first;
  const addresses = [...new Set([...kept, ...entered, ...lines(additional)])].filter((address) => address !== "");
  return { input: { addresses, primary_address: first[0] ?? "" }, before, email, setEmail, additional, setAdditional };
}

export function AddressFields({ state, error, readOnly }: { state: ReturnType<typeof useAddresses>; error: unknown; readOnly: boolean }) {
  const problem = fieldError(error, "addresses") ?? fieldError(error, "primary_address");
  const isAboutAdditional = lines(state.additional).some((address) => problem?.includes(address));
  const input = { readOnly, autoCapitalize: "none", spellCheck: false };
  return (
    <>
      <TextInput {...input} label={t("Email address")} description={state.before?.mapped ? directoryPrimaryHelp() : t("Without an address, no mail is received.")} inputMode="email" value={state.email}
        placeholder={state.before?.mapped && !state.before.primary_address ? state.before.mail : undefined}
        onChange={(e) => state.setEmail(e.currentTarget.value)} error={!isAboutAdditional && problem} />
      <Textarea {...input} label={t("Additional addresses")} description={t("One per line: a name in the same domain, or a full address.")} autosize minRows={1} value={state.additional}
        onChange={(e) => state.setAdditional(e.currentTarget.value)} error={isAboutAdditional && problem} />
    </>
  );
}
