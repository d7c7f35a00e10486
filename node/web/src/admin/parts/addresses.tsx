import { Alert, Textarea, TextInput } from "@mantine/core";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { fieldError } from "../../shared/parts/feedback";
import { useSection } from "../../shared/parts/form";
import { type AccountForm, useDomains } from "./accounts";

const SPELLINGS: Record<string, string> = { ä: "ae", ö: "oe", ü: "ue", ß: "ss" };

/** Derives a local part from a name, which may contain spaces and accents: "Büro Süd" becomes "buero-sued". */
function localPart(name: string): string {
  const plain = name.toLowerCase().replace(/[äöüß]/g, (letter) => SPELLINGS[letter]).normalize("NFKD").replace(/\p{M}/gu, "");
  return plain.replace(/\.*[^a-z0-9._-][^a-z0-9_]*|\.{2,}/g, "-").replace(/^[.-]+|[.-]+$/g, "");
}

/**
 * The address fields of a group or resource, which receives no mail without an address. The address of a new one follows its name until it is edited.
 * `stored` holds the addresses of an existing account.
 */
export function useAddresses(account: AccountForm, stored?: string[]) {
  const domains = useDomains().data ?? [];
  const domain = domains.find((one) => (account.domain ? one.id === account.domain : one.primary)) ?? domains[0];
  const suffix = domain ? `@${domain.name}` : "";
  const [typed, setEmail] = useState<string>();
  const [additional, setAdditional] = useState(stored?.slice(1).join("\n") ?? "");
  const initial = stored ? stored[0] ?? "" : localPart(account.name);
  const email = typed ?? (initial === "" || initial.includes("@") ? initial : initial + suffix);
  // An address without its domain follows the domain when that is renamed.
  const first = typed === undefined ? [initial] : lines(typed).map((address) => (suffix && address.endsWith(suffix) ? address.slice(0, -suffix.length) : address));
  const addresses = [...new Set([...first, ...lines(additional)])].filter((address) => address !== "");
  const isNew = Boolean(first[0]) && !first[0].includes("@") && !stored?.includes(first[0]);
  return { addresses, newAddress: isNew && suffix ? first[0] + suffix : undefined, email, setEmail, additional, setAdditional };
}

/** Interrupts the first Save if the address is in use. A group may share an address, and its members would then receive another account's mail. */
function useInUseWarning(address: string | undefined): string | undefined {
  const [warning, setWarning] = useState<{ address: string; text: string }>();
  const current = warning?.address === address ? warning?.text : undefined;
  useSection(address !== undefined && current === undefined, async () => {
    if (address === undefined) return true;
    const { accepted, targets } = await api("get", "/resolve", { query: { address } });
    const recipients = targets.slice(0, 3).map((target) => target.address).join(", ") + (targets.length > 3 ? ", …" : "");
    if (accepted) setWarning({ address, text: t("Mail for this address is already delivered to {recipients}. Change the address, or save again to use it anyway.", { recipients }) });
    return !accepted;
  });
  return current;
}

const reveal = (element: HTMLElement | null) => void element?.scrollIntoView({ block: "nearest" });

export function AddressFields({ state, error, readOnly }: { state: ReturnType<typeof useAddresses>; error: unknown; readOnly: boolean }) {
  const problem = fieldError(error, "addresses");
  const isAboutAdditional = lines(state.additional).some((address) => problem?.includes(address));
  const warning = useInUseWarning(state.newAddress);
  const input = { readOnly, autoCapitalize: "none", spellCheck: false };
  return (
    <>
      <TextInput {...input} label={t("Email address")} description={t("Without an address, no mail is received.")} inputMode="email" value={state.email}
        onChange={(e) => state.setEmail(e.currentTarget.value)} error={!isAboutAdditional && problem} />
      {warning && <Alert color="yellow" variant="light" role="alert" className="wrap" ref={reveal}>{warning}</Alert>}
      <Textarea {...input} label={t("Additional addresses")} description={t("One per line: a name in the same domain, or a full address.")} autosize minRows={1} value={state.additional}
        onChange={(e) => state.setAdditional(e.currentTarget.value)} error={isAboutAdditional && problem} />
    </>
  );
}
