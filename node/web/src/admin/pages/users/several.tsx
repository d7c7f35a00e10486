import { NumberInput, Select, SimpleGrid, Stack, Text, TextInput } from "@mantine/core";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { plural, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { type Chosen, People } from "../../parts/people";
import { useRoleChoices } from "../../parts/permissions";
import { SiteSelect } from "../sites/site-select";
import { BulkStatus, useBulkAction } from "./bulk";
import { ProtocolChanges, type Protocols } from "./protocols";

type User = Schemas["UserView"];
type Change = Schemas["UserChange"];

const SAME = t("no change");

/** Fields of the person that several have in common. */
const COMMON: [string, string][] = [
  ["title", t("Job title")], ["department", t("Department")], ["company", t("Company")], ["office", t("Office")], ["phone", t("Phone")], ["fax", t("Fax")],
];

/** What the form holds; `null` and empty texts leave everybody as he is. */
interface Form {
  enabled: string | null;
  because: string;
  published: string | null;
  mustChange: string | null;
  rights: string | null;
  quota: number | string;
  items: number | string;
  description: string;
  person: Record<string, string>;
  join: Chosen[];
  leave: Chosen[];
  site: string;
  protocols: Protocols;
}

const UNTOUCHED: Form = {
  enabled: null, because: "", published: null, mustChange: null, rights: null, quota: "", items: "", description: "", person: {}, join: [], leave: [], site: "", protocols: {},
};

function changeOf(form: Form): Partial<Change> {
  const chosen = (value: string | null) => (value === null ? undefined : value === "yes");
  const person = Object.fromEntries(Object.entries(form.person).filter(([, text]) => text.trim() !== ""));
  const ids = (groups: Chosen[]) => (groups.length ? groups.map((group) => group.id) : undefined);
  const change = {
    enabled: chosen(form.enabled),
    because: form.enabled === "no" && form.because ? form.because : undefined,
    published: chosen(form.published),
    must_change_password: chosen(form.mustChange),
    rights: (form.rights as Schemas["AdminRole"] | null) ?? undefined,
    quota_bytes: form.quota === "" ? undefined : Math.round(Number(form.quota) * 1048576),
    quota_items: form.items === "" ? undefined : Number(form.items),
    description: form.description.trim() || undefined,
    person: Object.keys(person).length ? person : undefined,
    join: ids(form.join),
    leave: ids(form.leave),
    site: form.site || undefined,
    protocols: Object.keys(form.protocols).length ? form.protocols : undefined,
  };
  return Object.fromEntries(Object.entries(change).filter(([, value]) => value !== undefined));
}

/** Changes values of several users, one after the other; whoever was not changed is named with the reason. */
export function SeveralEditor({ users, close, done }: { users: User[]; close: () => void; done: (ids: string[]) => void }) {
  const [form, setForm] = useState(UNTOUCHED);
  const roles = useRoleChoices();
  const action = useBulkAction(users, done, close);
  const { left, failed } = action;
  const set = (change: Partial<Form>) => setForm({ ...form, ...change });
  const body = changeOf(form);
  const busy = action.tried !== null;
  const save = async () => {
    if (Object.keys(body).length > 0) await action.run((user) => api("patch", "/users/{id}", { at: { id: user.id }, body: body as Change }));
  };
  const failedTitle = users.length > failed.length
    ? plural(failed.length, "{n} user was not changed; all others were", "{n} users were not changed; all others were")
    : plural(failed.length, "{n} user was not changed", "{n} users were not changed");
  const yesNo = (label: string, value: string | null, choose: (value: string | null) => void, yes: string, no: string) => (
    <Select label={label} placeholder={SAME} clearable value={value} onChange={choose} data={[{ value: "yes", label: yes }, { value: "no", label: no }]} />
  );
  return (
    <Editor title={plural(left.length, "Edit {n} user", "Edit {n} users")} opened onClose={() => { if (!busy) close(); }} busy={busy} onSave={() => void save()}
      save={failed.length > 0 ? t("Try again") : t("Save")}>
      <Text size="sm">{t("Fields that you leave empty are not changed.")}</Text>
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        {yesNo(t("Account status"), form.enabled, (enabled) => set({ enabled }), t("Enabled|account"), t("Disabled"))}
        {form.enabled === "no" && <TextInput label={t("Reason for disabling")} value={form.because} onChange={(e) => set({ because: e.currentTarget.value })} />}
        {yesNo(t("Global address list"), form.published, (published) => set({ published }), t("Shown"), t("Hidden"))}
        {yesNo(t("Password"), form.mustChange, (mustChange) => set({ mustChange }), t("Require a change at next sign-in"), t("Do not require a change"))}
        <Select label={t("Admin role")} placeholder={SAME} clearable data={roles} value={form.rights} onChange={(rights) => set({ rights })} />
        <NumberInput label={t("Mailbox quota (MB)")} description={t("0 means unlimited.")} placeholder={SAME} value={form.quota} onChange={(quota) => set({ quota })} min={0} />
        <NumberInput label={t("Maximum number of messages")} description={t("0 means unlimited.")} placeholder={SAME} value={form.items} onChange={(items) => set({ items })} min={0} allowDecimal={false} />
        {COMMON.map(([field, label]) => (
          <TextInput key={field} label={label} placeholder={SAME} value={form.person[field] ?? ""}
            onChange={(e) => set({ person: { ...form.person, [field]: e.currentTarget.value } })} />
        ))}
        <TextInput label={t("Description")} placeholder={SAME} value={form.description} onChange={(e) => set({ description: e.currentTarget.value })} />
        <SiteSelect placeholder={SAME} value={form.site} onChange={(site) => set({ site })} />
        <ProtocolChanges value={form.protocols} set={(protocols) => set({ protocols })} />
      </SimpleGrid>
      <Stack>
        <People title={t("Groups to join")} add={t("Add to a group")} none={t("No groups selected")} kinds={["group"]} changeableOnly people={form.join} set={(join) => set({ join })} readOnly={busy} />
        <People title={t("Groups to leave")} add={t("Remove from a group")} none={t("No groups selected")} kinds={["group"]} changeableOnly people={form.leave} set={(leave) => set({ leave })} readOnly={busy} />
      </Stack>
      <BulkStatus action={action} failedTitle={failedTitle} />
    </Editor>
  );
}
