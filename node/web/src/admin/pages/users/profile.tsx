// The fields of a user that one request stores. The dialog for a new user and the user's page share them.

import { NumberInput, Select, Stack, Switch, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes } from "../../../shared/format";
import { plural, t } from "../../../shared/language";
import { fieldError } from "../../../shared/parts/feedback";
import { useSection } from "../../../shared/parts/form";
import { rightsLabel } from "../../../shared/session";
import { AccountFields, type AccountForm, accountForm, accountInput, newAccount, useDomains } from "../../parts/accounts";
import { directoryPrimaryHelp, splitAddresses } from "../../parts/addresses";
import { useTakeOver } from "../../parts/override";
import { useRoleChoices } from "../../parts/permissions";
import { newPerson } from "../../parts/person";
import { AccountSiteSelect } from "../sites/site-select";

type User = Schemas["UserView"];
/** The value of a number field, which is an empty string if the field is empty. */
type Amount = number | string;

const MIB = 1048576;

export interface Profile {
  account: AccountForm;
  /** It is empty if the primary address follows the username or the directory. */
  primaryAddress: string;
  person: Schemas["PersonView"];
  rights: Schemas["AdminRole"];
  quotaMib: Amount;
  quotaItems: Amount;
  maxMessageMib: Amount;
  ownDomainOnly: boolean;
  site: string;
  protocols: Record<string, boolean>;
  /** 0 means never. */
  expires: number;
}

export interface ProfileForm {
  profile: Profile;
  change: (fields: Partial<Profile>) => void;
  error: unknown;
  /** Asks whether an address is taken from its owner. */
  question: ReactNode;
}

export const newProfile: Profile = { account: newAccount, primaryAddress: "", person: newPerson, rights: "none", quotaMib: "", quotaItems: "", maxMessageMib: "", ownDomainOnly: false, site: "", protocols: {}, expires: 0 };

function profileOf(user: User): Profile {
  return {
    account: accountForm({ ...user, addresses: splitAddresses(user).additional }),
    primaryAddress: user.primary_address ?? "",
    person: user.person,
    rights: user.rights,
    quotaMib: user.quota_bytes == null ? "" : user.quota_bytes / MIB,
    quotaItems: user.quota_items ?? "",
    maxMessageMib: user.max_message_bytes ? user.max_message_bytes / MIB : "",
    ownDomainOnly: user.own_domain_only,
    site: user.site,
    protocols: user.protocols ?? {},
    expires: user.expires ?? 0,
  };
}

export function profileInput(profile: Profile, before?: User): Schemas["UserInput"] {
  const account = accountInput(profile.account);
  const scaled = (amount: Amount, unit: number) => (amount === "" ? null : Math.round(Number(amount) * unit));
  return {
    ...account,
    // A former primary address keeps working.
    addresses: [...new Set([...(before ? splitAddresses(before).primary : []), ...account.addresses])],
    primary_address: profile.primaryAddress.trim(),
    person: profile.person,
    rights: profile.rights,
    quota_bytes: scaled(profile.quotaMib, MIB),
    quota_items: scaled(profile.quotaItems, 1),
    max_message_bytes: scaled(profile.maxMessageMib, MIB),
    own_domain_only: profile.ownDomainOnly,
    site: profile.site,
    protocols: profile.protocols,
    expires: profile.expires,
  };
}

const isSame = (one: Profile, other: Profile) => JSON.stringify(one) === JSON.stringify(other);

/** The form of an existing user, which the page's Save button stores. It follows `user` until it is edited. */
export function useProfileSection(user: User): ProfileForm {
  const queries = useQueryClient();
  // `base` is the version of the user on which the edit is based.
  const [edit, setEdit] = useState<{ base: User; profile: Profile }>();
  const { base, profile } = edit ?? { base: user, profile: profileOf(user) };
  const takeOver = useTakeOver();
  const save = useMutation({
    mutationFn: async () => {
      const at = { id: user.id };
      // A new photo or state also advances `changed`. Only a change to the fields of this form is a conflict.
      const current = await api("get", "/users/{id}", { at });
      const { changed } = isSame(profileOf(current), profileOf(base)) ? current : base;
      return takeOver.send((take_over) => api("put", "/users/{id}", { at, body: { ...profileInput(profile, base), changed, take_over } }));
    },
    // If a later section fails, the next attempt must start from this version, which has the old address after a rename.
    onSuccess: (saved) => {
      queries.setQueryData(["users", user.id], { ...user, ...saved });
      setEdit(undefined);
    },
  });
  useSection(!isSame(profile, profileOf(base)), save.mutateAsync);
  return { profile, change: (fields) => setEdit({ base, profile: { ...profile, ...fields } }), error: save.error, question: takeOver.dialog };
}

export function NameFields({ form, user, readOnly }: { form: ProfileForm; user?: User; readOnly: boolean }) {
  const { account, primaryAddress } = form.profile;
  const domain = useDomains().data?.find((one) => (account.domain ? one.id === account.domain : one.primary));
  const byName = domain && account.name ? `${account.name}@${domain.name}` : undefined;
  const byDirectory = user?.primary_address ? undefined : user?.mail;
  return (
    <AccountFields form={account} set={(next) => form.change({ account: next })} before={user} error={form.error} readOnly={readOnly} nameLabel={t("Username")} movable={user?.purpose !== "public"}
      nameHelp={user ? t("If you rename the user, the old address keeps working.") : t("This is also the part of the email address before the @.")}
      withAddresses={t("One per line: a name in the same domain, or a full address.")}>
      <TextInput label={t("Primary address")} value={primaryAddress} readOnly={readOnly} error={fieldError(form.error, "primary_address")}
        description={user?.mapped ? directoryPrimaryHelp() : t("The user sends mail from this address. If it is empty, the username is used.")}
        placeholder={user?.mapped ? byDirectory : byName} onChange={(e) => form.change({ primaryAddress: e.currentTarget.value })}
        inputMode="email" autoCapitalize="none" spellCheck={false} />
      {form.question}
    </AccountFields>
  );
}

export function SiteField({ form, user, readOnly }: { form: ProfileForm; user?: User; readOnly: boolean }) {
  return <AccountSiteSelect exists={Boolean(user)} value={form.profile.site} onChange={(site) => form.change({ site })} readOnly={readOnly} error={fieldError(form.error, "site")} />;
}

function quotaHelp(user?: User): string {
  if (user?.used_items == null) return t("0 means unlimited.");
  return plural(user.used_items, "0 means unlimited. Used: {size} in {n} message.", "0 means unlimited. Used: {size} in {n} messages.", { size: bytes(user.used_bytes) });
}

export function LimitFields({ form: { profile, change }, user, readOnly }: { form: ProfileForm; user?: User; readOnly: boolean }) {
  const roles = useRoleChoices(profile.rights);
  return (
    <Stack>
      <Select label={t("Admin role")} data={roles} value={profile.rights} allowDeselect={false} disabled={readOnly}
        onChange={(value) => change({ rights: (value ?? "none") as Profile["rights"] })} />
      {user && user.effective_rights !== user.rights && (
        <Text size="sm" c="dimmed">{t("Effective role, including groups: {role}.", { role: rightsLabel(user.effective_rights) })}</Text>
      )}
      <NumberInput label={t("Mailbox quota (MB)")} description={quotaHelp(user)} placeholder={t("default")} value={profile.quotaMib} min={0} readOnly={readOnly}
        onChange={(quotaMib) => change({ quotaMib })} />
      <NumberInput label={t("Maximum number of messages")} placeholder={t("unlimited")} value={profile.quotaItems} min={0} allowDecimal={false} readOnly={readOnly}
        onChange={(quotaItems) => change({ quotaItems })} />
      <NumberInput label={t("Maximum outgoing message size (MB)")} placeholder={t("default")} value={profile.maxMessageMib} min={0} readOnly={readOnly}
        onChange={(maxMessageMib) => change({ maxMessageMib })} />
      <Switch label={t("Restrict mail to the user’s own domain")} description={t("The user cannot send mail to other domains or receive mail from them.")}
        checked={profile.ownDomainOnly} disabled={readOnly} onChange={(e) => change({ ownDomainOnly: e.currentTarget.checked })} />
      {user?.effective_own_domain_only && !user.own_domain_only && (
        <Text size="sm" c="dimmed">{t("One of the user’s groups restricts mail to the user’s own domain.")}</Text>
      )}
    </Stack>
  );
}
