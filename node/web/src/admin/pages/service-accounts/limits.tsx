import { MultiSelect, Radio, Stack, Textarea } from "@mantine/core";

import type { Schemas } from "../../../shared/api/client";
import { lines } from "../../../shared/format";
import { useDomains } from "../../parts/accounts";
import { domainOption } from "../../parts/domain-name";
import { t } from "../../../shared/language";
import { fieldError } from "../../../shared/parts/feedback";
import { type Chosen, People } from "../../parts/people";
import { chosen, FOR_OTHERS, ServiceChoice, ticked } from "../../../shared/parts/services";

/** Whom a service account may act as, for what, and from where, as a form holds it. */
export interface Limits {
  /** Only some users; without this, everybody. */
  some: boolean;
  accounts: Chosen[];
  domains: string[];
  services: string[];
  networks: string;
}

export function limits(of?: Schemas["ProxyView"]): Limits {
  return {
    some: Boolean(of && of.accounts.length + of.domains.length > 0),
    accounts: (of?.accounts ?? []).map((id, at) => ({ id, name: of?.account_names[at] || t("deleted account") })),
    domains: of?.domains ?? [],
    services: ticked(of?.services ?? [], FOR_OTHERS),
    networks: (of?.networks ?? "").split(",").map((one) => one.trim()).join("\n"),
  };
}

export function limitsInput(form: Limits): Schemas["ProxyInput"] {
  return {
    networks: lines(form.networks).join(", "),
    services: chosen(form.services, FOR_OTHERS),
    accounts: form.some ? form.accounts.map((one) => one.id) : [],
    domains: form.some ? form.domains : [],
  };
}

/** Without anybody chosen the limit would be none: that is never sent. */
export function isComplete(form: Limits): boolean {
  return form.services.length > 0 && (!form.some || form.accounts.length + form.domains.length > 0);
}

export function LimitFields(props: { form: Limits; set: (form: Limits) => void; readOnly: boolean; tried: boolean; error: unknown }) {
  const { form, set, readOnly, error } = props;
  const domains = useDomains().data ?? [];
  const nobody = props.tried && form.some && form.accounts.length + form.domains.length === 0;
  return (
    <Stack>
      <Radio.Group label={t("Can impersonate")} value={form.some ? "some" : "all"} onChange={(value) => set({ ...form, some: value === "some" })}
        error={nobody && t("Choose at least one user, group or domain")}>
        <Stack gap={6} mt={6} mb={4}>
          <Radio value="some" label={t("Selected users")} disabled={readOnly} />
          <Radio value="all" label={t("All users")} disabled={readOnly} />
        </Stack>
      </Radio.Group>
      {form.some && (
        <People title={t("Users and groups")} add={t("Add a user or a group")} description={t("A group includes all its members.")} none={t("None")} kinds={["user", "group"]} people={form.accounts}
          set={(accounts) => set({ ...form, accounts })} readOnly={readOnly} error={fieldError(error, "accounts")} />
      )}
      {form.some && (domains.length > 1 || form.domains.length > 0) && (
        <MultiSelect label={t("All users in these domains")} data={domains.map(domainOption)} value={form.domains} disabled={readOnly}
          onChange={(chosenDomains) => set({ ...form, domains: chosenDomains })} error={fieldError(error, "domains")} />
      )}
      <ServiceChoice label={t("Services")} of={FOR_OTHERS} ticks={form.services} set={(services) => set({ ...form, services })} readOnly={readOnly} error={fieldError(error, "services")} />
      <Textarea label={t("Allowed networks")} description={t("One per line, such as 192.0.2.7 or 10.0.0.0/8. Leave empty to allow any IP address.")} value={form.networks} readOnly={readOnly} autosize
        minRows={1} onChange={(e) => set({ ...form, networks: e.currentTarget.value })} error={fieldError(error, "networks")} autoCapitalize="none" spellCheck={false} />
    </Stack>
  );
}
