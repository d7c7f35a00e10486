// One person of a move: how far, what did not come, and the sign-on there.

import { Alert, Button, Group, PasswordInput, Progress, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { plural, said, t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { Loaded } from "../../../shared/parts/feedback";
import { RemoveButton } from "../../../shared/parts/remove";
import { Sortable } from "../../parts/sortable";
import { Counts } from "./counts";
import type { Plan } from "./source";

export type Mover = Schemas["MigrationUserView"];
type Amount = Schemas["MigrationAmount"];

const DOING = { survey: t("Testing connection"), rehearsal: t("Dry run"), copy: t("Copying") };
const DONE = { survey: t("Connection tested"), rehearsal: t("Dry run completed"), copy: t("Copied|migration") };

export const isBusy = ({ progress }: Mover) => progress.activity === "waiting" || progress.activity === "working";
const things = (amount?: Amount) => (amount?.messages ?? 0) + (amount?.objects ?? 0);

export function amountText({ messages = 0, bytes: size = 0, objects = 0 }: Partial<Amount> = {}): string {
  const parts = [messages > 0 && `${plural(messages, "{n} message", "{n} messages")} (${bytes(size)})`, objects > 0 && plural(objects, "{n} event or contact", "{n} events and contacts")];
  return parts.filter(Boolean).join(", ") || t("nothing");
}

export function stageText(one: Mover): string {
  if (one.stage !== "before") return one.stage === "switched" ? t("This server") : t("This server (final run pending)");
  return one.mail_goes_there ? t("Source server (mail is routed there)") : t("Source server");
}

export function RunState({ one }: { one: Mover }) {
  const { activity = "none", job = "survey", done, new: fresh, problems } = one.progress;
  if (activity === "done" && job === "copy" && problems) return t("Partially copied");
  if (activity !== "working") return { none: "—", waiting: t("Waiting"), done: DONE[job], failed: t("Failed"), stopped: t("Stopped") }[activity];
  return (
    <Stack gap={2}>
      {t("{activity}: {done} of {total}", { activity: DOING[job], done: things(done), total: things(fresh) })}
      <Progress aria-label={t("Progress of {address}", { address: one.address })} value={(100 * things(done)) / Math.max(1, things(fresh))} />
    </Stack>
  );
}

export function PersonEditor({ plan, one, close }: { plan: Plan; one: Mover; close: () => void }) {
  const queries = useQueryClient();
  const at = { id: plan.id, user: one.account };
  const users = [one.account];
  const [typed, setLogin] = useState<string>();
  const login = typed ?? one.login;
  const [password, setPassword] = useState("");
  const { ended, failure, copied } = one.progress;
  // asked once for each run: asking is a line of the audit log
  const report = useQuery({ queryKey: ["move-report", at, ended], queryFn: () => api("get", "/migrations/{id}/people/{user}/report", { at }), enabled: Boolean(ended), staleTime: Infinity });
  const act = useMutation({
    mutationFn: async (then?: () => Promise<Schemas["MigrationUserList"]>) => {
      if (then && typed === undefined && !password) return then();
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
      extra={<RemoveButton label={t("Remove")} what={one.address} consequence={t("The user is removed from this migration. Migrated items are kept, and new mail is delivered to this server.")} onRemoved={close} remove={() => api("delete", "/migrations/{id}/people/{user}", { at })} />}>
      <Text>{t("Active server: {server}.", { server: stageText(one) })}{copied ? ` ${t("Last copied {time}.", { time: when(copied) })}` : ""}</Text>
      {failure && <Alert color="red" variant="light" title={t("The last run did not complete")} className="wrap">{said(sentence(failure))}</Alert>}
      {isOpen && (
        <>
          <Group grow align="flex-start">
            <TextInput label={t("Source username")} description={t("The name that the user signs in with on the source server")} value={login} onChange={(e) => setLogin(e.currentTarget.value)} autoCapitalize="none" autoComplete="off" spellCheck={false} />
            <PasswordInput label={t("Source password")} description={one.has_password ? t("Leave empty to keep the stored password.") : t("Required if no administrator account is used")} value={password} onChange={(e) => setPassword(e.currentTarget.value)} autoComplete="new-password" />
          </Group>
          <Group>
            <Button variant="default" onClick={() => act.mutate(() => api("post", "/migrations/{id}/runs", { at, body: { job: "copy", users } }))}>{t("Copy now")}</Button>
            <Button variant="default" onClick={() => act.mutate(() => api("post", "/migrations/{id}/switch", { at, body: { users, domain: null, back } }))}>{back ? t("Revert cutover") : t("Cut over")}</Button>
          </Group>
        </>
      )}
      {Boolean(ended) && <Loaded query={report}>{(found) => <Report report={found} />}</Loaded>}
    </Editor>
  );
}

function Report({ report }: { report: Schemas["MigrationReport"] }) {
  const remarks = report.remarks.map((remark, at) => ({ ...remark, at }));
  const title = report.job === "copy" ? t("Items that were skipped or altered") : t("Items that would be skipped or altered");
  return (
    <>
      <Counts label={t("Items of this user")} counts={report.counts ?? []} />
      {remarks.length > 0 && (
        <>
          <Title order={3} size="h5">{title}</Title>
          <Sortable label={title} rows={remarks} rowKey={(one) => String(one.at)} columns={[
            { title: t("Item"), cell: (one) => [one.folder, one.what].filter(Boolean).join(": "), by: true },
            { title: t("Reason"), cell: (one) => said(sentence(one.why)), by: true },
            { title: t("Skipped"), cell: (one) => (one.is_missing ? t("Yes") : t("No")), by: true },
          ]} />
          {report.more > 0 && <Text size="sm">{t("And {n} more.", { n: report.more })}</Text>}
        </>
      )}
      {report.folders.length > 0 && (
        <Sortable label={t("Folders")} rows={report.folders.map((folder, at) => ({ ...folder, at }))} rowKey={(one) => String(one.at)} columns={[
          { title: t("Source folder"), cell: (one) => one.there, by: true },
          { title: t("Target folder"), cell: (one) => one.here, by: true },
          { title: t("Found"), cell: (one) => amountText(one.found), by: (one) => things(one.found) },
          { title: t("New in this run"), cell: (one) => amountText(one.new), by: (one) => things(one.new) },
        ]} />
      )}
    </>
  );
}
