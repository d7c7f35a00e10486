// One person of a move: how far, what did not come, and the sign-on there.

import { Alert, Button, Group, PasswordInput, Progress, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { Editor } from "../../../shared/parts/editor";
import { Loaded } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { Sortable } from "../../parts/sortable";
import type { Plan } from "./source";

export type Mover = Schemas["Mover"];
type Amount = Schemas["MigrationAmount"];

const DOING = { survey: "Testing connection", rehearsal: "Dry run", copy: "Copying" };
const DONE = { survey: "Connection tested", rehearsal: "Dry run completed", copy: "Copied" };

export const counted = (count: number, one: string, many = `${one}s`) => `${count.toLocaleString("en")} ${count === 1 ? one : many}`;
export const isBusy = ({ progress }: Mover) => progress.activity === "waiting" || progress.activity === "working";
const things = (amount?: Amount) => (amount?.messages ?? 0) + (amount?.objects ?? 0);

export function amountText({ messages = 0, bytes: size = 0, objects = 0 }: Partial<Amount> = {}): string {
  const parts = [messages > 0 && `${counted(messages, "message")} (${bytes(size)})`, objects > 0 && counted(objects, "event or contact", "events and contacts")];
  return parts.filter(Boolean).join(", ") || "nothing";
}

export function stageText(one: Mover): string {
  if (one.stage !== "before") return one.stage === "switched" ? "This server" : "This server (final run pending)";
  return one.mail_goes_there ? "Source server (mail is routed there)" : "Source server";
}

export function RunState({ one }: { one: Mover }) {
  const { activity = "none", job = "survey", done, new: fresh, problems } = one.progress;
  if (activity === "done" && job === "copy" && problems) return "Partially copied";
  if (activity !== "working") return { none: "—", waiting: "Waiting", done: DONE[job], failed: "Failed", stopped: "Stopped" }[activity];
  return (
    <Stack gap={2}>
      {DOING[job]}: {things(done).toLocaleString("en")} of {things(fresh).toLocaleString("en")}
      <Progress aria-label={`Progress of ${one.address}`} value={(100 * things(done)) / Math.max(1, things(fresh))} />
    </Stack>
  );
}

export function PersonEditor({ plan, one, close }: { plan: Plan; one: Mover; close: () => void }) {
  const queries = useQueryClient();
  const at = { id: plan.id, user: one.account };
  const users = [one.account];
  const [login, setLogin] = useState(one.login);
  const [password, setPassword] = useState("");
  const { ended, failure, copied } = one.progress;
  // asked once for each run: asking is a line of the audit log
  const report = useQuery({ queryKey: ["move-report", at, ended], queryFn: () => api("get", "/migrations/{id}/people/{user}/report", { at }), enabled: Boolean(ended), staleTime: Infinity });
  const act = useMutation({
    mutationFn: async (then?: () => Promise<Schemas["MoverList"]>) => {
      const saved = await api("post", "/migrations/{id}/people", { at, body: { people: [{ user: one.account, login, password: password || null }] } });
      return then ? then() : saved;
    },
    onSuccess: (all) => {
      queries.setQueryData(["movers", plan.id], all);
      close();
    },
  });
  const isOpen = plan.state !== "finished";
  const back = one.stage !== "before";
  return (
    <Editor title={one.address} opened onClose={close} onSave={isOpen ? () => act.mutate(undefined) : undefined} busy={act.isPending} error={act.error}
      extra={<RemoveButton label="Remove" what={one.address} consequence="The user is removed from this migration. Migrated items are kept, and new mail is delivered to this server." onRemoved={close} remove={() => api("delete", "/migrations/{id}/people/{user}", { at })} />}>
      <Text>Active server: {stageText(one)}.{copied ? ` Last copied ${when(copied)}.` : ""}</Text>
      {failure && <Alert color="red" variant="light" title="The last run did not complete" className="wrap">{sentence(failure)}</Alert>}
      {isOpen && (
        <>
          <Group grow align="flex-start">
            <TextInput label="Source username" description="The name that the user signs in with on the source server" value={login} onChange={(e) => setLogin(e.currentTarget.value)} autoCapitalize="none" autoComplete="off" spellCheck={false} />
            <PasswordInput label="Source password" description={one.has_password ? "Leave empty to keep the stored password." : "Required if no administrator account is used"} value={password} onChange={(e) => setPassword(e.currentTarget.value)} autoComplete="new-password" />
          </Group>
          <Group>
            <Button variant="default" onClick={() => act.mutate(() => api("post", "/migrations/{id}/runs", { at, body: { job: "copy", users } }))}>Copy now</Button>
            <Button variant="default" onClick={() => act.mutate(() => api("post", "/migrations/{id}/switch", { at, body: { users, domain: null, back } }))}>{back ? "Revert cutover" : "Cut over"}</Button>
          </Group>
        </>
      )}
      {Boolean(ended) && <Loaded query={report}>{(found) => <Report report={found} />}</Loaded>}
    </Editor>
  );
}

function Report({ report }: { report: Schemas["MigrationReport"] }) {
  const remarks = report.remarks.map((remark, at) => ({ ...remark, at }));
  const title = report.job === "copy" ? "Items that were skipped or altered" : "Items that would be skipped or altered";
  return (
    <>
      {remarks.length > 0 && (
        <>
          <Title order={3} size="h5">{title}</Title>
          <Sortable label={title} rows={remarks} rowKey={(one) => String(one.at)} columns={[
            { title: "Item", cell: (one) => [one.folder, one.what].filter(Boolean).join(": "), by: true },
            { title: "Reason", cell: (one) => sentence(one.why), by: true },
            { title: "Skipped", cell: (one) => (one.is_missing ? "Yes" : "No"), by: true },
          ]} />
          {report.more > 0 && <Text size="sm">And {report.more.toLocaleString("en")} more.</Text>}
        </>
      )}
      {report.folders.length > 0 && (
        <Sortable label="Folders" rows={report.folders.map((folder, at) => ({ ...folder, at }))} rowKey={(one) => String(one.at)} columns={[
          { title: "Source folder", cell: (one) => one.there, by: true },
          { title: "Target folder", cell: (one) => one.here, by: true },
          { title: "Found", cell: (one) => amountText(one.found), by: (one) => things(one.found) },
          { title: "New in this run", cell: (one) => amountText(one.new), by: (one) => things(one.new) },
        ]} />
      )}
    </>
  );
}
