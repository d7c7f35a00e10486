import { Alert, List, NumberInput, Progress, Select, SimpleGrid, Stack, Text, TextInput } from "@mantine/core";
import { useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, Problem, type Schemas } from "../../../shared/api/client";
import { Editor } from "../../../shared/parts/editor";
import { type Chosen, People } from "../../parts/people";
import { RIGHTS } from "../../../shared/session";

type User = Schemas["UserView"];
type Change = Schemas["UserChange"];

const SAME = "no change";

/** Fields of the person that several have in common. */
const COMMON: [string, string][] = [
  ["title", "Job title"], ["department", "Department"], ["company", "Company"], ["office", "Office"], ["phone", "Phone"], ["fax", "Fax"],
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
}

const UNTOUCHED: Form = {
  enabled: null, because: "", published: null, mustChange: null, rights: null, quota: "", items: "", description: "", person: {}, join: [], leave: [],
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
    rights: (form.rights as Schemas["RightsName"] | null) ?? undefined,
    quota_bytes: form.quota === "" ? undefined : Math.round(Number(form.quota) * 1048576),
    quota_items: form.items === "" ? undefined : Number(form.items),
    description: form.description.trim() || undefined,
    person: Object.keys(person).length ? person : undefined,
    join: ids(form.join),
    leave: ids(form.leave),
  };
  return Object.fromEntries(Object.entries(change).filter(([, value]) => value !== undefined));
}

/** Changes values of several users, one after the other; whoever was not changed is named with the reason. */
export function SeveralEditor({ users, close, done }: { users: User[]; close: () => void; done: (ids: string[]) => void }) {
  const queries = useQueryClient();
  const [form, setForm] = useState(UNTOUCHED);
  const [left, setLeft] = useState(users);
  const [failed, setFailed] = useState<{ user: User; problem: Problem }[]>([]);
  const [tried, setTried] = useState<number | null>(null);
  const set = (change: Partial<Form>) => setForm({ ...form, ...change });
  const body = changeOf(form);
  const busy = tried !== null;
  const save = async () => {
    if (busy || Object.keys(body).length === 0) return;
    const failures: typeof failed = [];
    let cut: Problem | undefined;
    for (const [at, user] of left.entries()) {
      setTried(at);
      try {
        // without a connection or a session the others would only fail one by one
        if (cut) throw cut;
        await api("patch", "/users/{id}", { at: { id: user.id }, body: body as Change });
      } catch (error) {
        const problem = error instanceof Problem ? error : new Problem(0, "unknown", String(error));
        if (problem.status === 0 || problem.status === 401) cut = problem;
        failures.push({ user, problem });
      }
    }
    const open = new Set(failures.map((one) => one.user.id));
    done(left.filter((user) => !open.has(user.id)).map((user) => user.id));
    setTried(null);
    setFailed(failures);
    setLeft(failures.map((one) => one.user));
    if (failures.length === 0) close();
    // whoever is signed off would be led to the sign-on page, away from what is said here
    if (!cut) await queries.invalidateQueries();
  };
  const yesNo = (label: string, value: string | null, choose: (value: string | null) => void, yes: string, no: string) => (
    <Select label={label} placeholder={SAME} clearable value={value} onChange={choose} data={[{ value: "yes", label: yes }, { value: "no", label: no }]} />
  );
  return (
    <Editor title={left.length === 1 ? "Edit 1 user" : `Edit ${left.length} users`} opened onClose={() => { if (!busy) close(); }} busy={busy} onSave={() => void save()}
      save={failed.length > 0 ? "Try again" : "Save"}>
      <Text size="sm">Fields that you leave empty are not changed.</Text>
      <SimpleGrid cols={{ base: 1, xs: 2 }}>
        {yesNo("Account status", form.enabled, (enabled) => set({ enabled }), "Enabled", "Disabled")}
        {form.enabled === "no" && <TextInput label="Reason for disabling" value={form.because} onChange={(e) => set({ because: e.currentTarget.value })} />}
        {yesNo("Global address list", form.published, (published) => set({ published }), "Shown", "Hidden")}
        {yesNo("Password", form.mustChange, (mustChange) => set({ mustChange }), "Require a change at next sign-in", "Do not require a change")}
        <Select label="Admin role" placeholder={SAME} clearable data={RIGHTS} value={form.rights} onChange={(rights) => set({ rights })} />
        <NumberInput label="Mailbox quota (MB)" description="0 means unlimited." placeholder={SAME} value={form.quota} onChange={(quota) => set({ quota })} min={0} />
        <NumberInput label="Maximum number of messages" description="0 means unlimited." placeholder={SAME} value={form.items} onChange={(items) => set({ items })} min={0} allowDecimal={false} />
        {COMMON.map(([field, label]) => (
          <TextInput key={field} label={label} placeholder={SAME} value={form.person[field] ?? ""}
            onChange={(e) => set({ person: { ...form.person, [field]: e.currentTarget.value } })} />
        ))}
        <TextInput label="Description" placeholder={SAME} value={form.description} onChange={(e) => set({ description: e.currentTarget.value })} />
      </SimpleGrid>
      <Stack>
        <People title="Groups to join" add="Add to a group" none="No groups selected" kinds={["group"]} people={form.join} set={(join) => set({ join })} readOnly={busy} />
        <People title="Groups to leave" add="Remove from a group" none="No groups selected" kinds={["group"]} people={form.leave} set={(leave) => set({ leave })} readOnly={busy} />
      </Stack>
      {failed.length > 0 && !busy && (
        <Alert color="red" variant="light" role="alert" title={`${failed.length === 1 ? "1 user was" : `${failed.length} users were`} not changed${users.length > failed.length ? "; all others were" : ""}`}>
          <List size="sm">
            {failed.map(({ user, problem }) => <List.Item key={user.id}><b>{user.mail || user.name}</b>: {problem.message} {problem.remedy}</List.Item>)}
          </List>
        </Alert>
      )}
      {busy && (
        <div>
          <Progress value={(tried / left.length) * 100} aria-label="Update progress" />
          <Text size="sm" c="dimmed" mt={4} role="status">{tried} of {left.length} processed</Text>
        </div>
      )}
    </Editor>
  );
}
