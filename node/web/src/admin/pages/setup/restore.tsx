import { Button, FileInput, Group, NativeSelect, PasswordInput, Progress, Radio, Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";

import { Problem, request, type Schemas } from "../../../shared/api/client";
import type { SetupDone, SetupFetching, SetupRestore, SetupRestored } from "../../../shared/api/setup";
import { bytes, when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { NEW_PLACE, PlaceFields } from "../../parts/place";
import type { Answers } from "./answers";
import type { StepProps } from "./wizard";

/** Largest part of a file that the node takes at a time. */
const PART = 1 << 20;
/** How often a part is sent that got no answer, and the pause between, in milliseconds. */
const TRIES = 60;
const PAUSE = 2000;

function shown(point: Schemas["RestorePoint"]): string {
  const values = { time: when(point.at), n: point.mailboxes, size: bytes(point.bytes) };
  return point.complete ? t("{time}: {n} mailboxes, {size}", values) : t("{time}: {n} mailboxes, {size}, incomplete", values);
}

/** The file or the place, and what opens it. Nothing is changed before "Restore now". */
export function RestoreStep({ answers, set }: StepProps) {
  const { place, passphrase, points, point } = answers;
  const look = useMutation({ mutationFn: () => request<{ items: Schemas["RestorePoint"][] }>("post", "/setup/restore/points", { ...place, passphrase }) });
  const change = (part: Partial<Answers>) => {
    // an answer that is on its way is one to another question
    look.reset();
    set({ ...answers, ...part, points: null, point: null });
  };
  const find = () => look.mutate(undefined, { onSuccess: ({ items }) => set({ ...answers, points: items, point: items[0]?.id ?? null }) });
  return (
    <>
      <Text>{t("This node becomes the first node of the restored cluster and takes the host name of the node that made the backup. All nodes of the original cluster must be permanently shut down.")}</Text>
      <Radio.Group label={t("Restore from")} value={place ? "place" : "file"} onChange={(kind) => change({ place: kind === "place" ? NEW_PLACE : null })}>
        <Group mt={4}><Radio value="file" label={t("Backup file")} /><Radio value="place" label={t("Backup destination")} /></Group>
      </Radio.Group>
      {place
        ? <PlaceFields value={place} onChange={(place) => change({ place })} noTrial />
        : <FileInput label={t("File")} placeholder={t("Select a file")} value={answers.backup} onChange={(backup) => change({ backup })} required clearable />}
      <PasswordInput label={t("Backup passphrase")} value={passphrase} required onChange={(e) => change({ passphrase: e.currentTarget.value })} autoComplete="off" />
      {place && <Group><Button variant="default" loading={look.isPending} onClick={find}>{t("Find restore points")}</Button></Group>}
      <ProblemAlert error={look.error} />
      {points?.length === 0 && <Text role="status">{t("This destination contains no finished backup.")}</Text>}
      {points && point !== null && (
        <NativeSelect label={t("Restore point")} value={String(point)} data={points.map((one) => ({ value: String(one.id), label: shown(one) }))}
          onChange={(e) => set({ ...answers, point: Number(e.currentTarget.value) })} />
      )}
    </>
  );
}

export function Restoring({ percent }: { percent: number }) {
  return (
    <div role="status">
      <Progress value={percent} aria-label={t("Restore progress")} />
      <Text size="sm" mt={4}>{t("{n} % restored. Keep this page open.", { n: Math.floor(percent) })}</Text>
    </div>
  );
}

/** Asks again when the line breaks: the node knows how far it is. */
async function patiently<T>(method: string, path: string, body?: Blob): Promise<T> {
  for (let tries = 1; ; tries += 1) {
    try {
      return await request<T>(method, path, body);
    } catch (error) {
      const passes = error instanceof Problem && (error.status === 0 || error.status === 503);
      if (!passes || tries >= TRIES) throw error;
      await new Promise((resolve) => setTimeout(resolve, PAUSE));
    }
  }
}

const NEXT = [t("Sign in with an account and password that were valid at the time of the backup."), t("Keep the nodes of the original cluster shut down, and invite new nodes under System › Cluster.")];

/** The node fetches the point itself, and answers each question after two seconds at most. */
async function restorePoint({ place, passphrase, points, point }: Answers, told: (percent: number) => void): Promise<SetupDone> {
  const all = points?.find((one) => one.id === point)?.bytes || 1;
  let state = await request<SetupFetching>("post", "/setup/restore/point", { ...place, passphrase, point });
  while (!state.host) {
    state = await patiently<SetupFetching>("get", "/setup/restore/point");
    told((100 * state.bytes) / all);
  }
  const warnings = state.lost.slice(0, 20).map((what) => t("Missing or damaged at the backup destination: {what}", { what }));
  return { done: true, address: `https://${state.host}/`, warnings, next: [...NEXT, t("Take over the backup jobs under System › Backup. No backups run until you do.")] };
}

/** Sends the backup in parts, which the node reads as they come; `told` hears how much it has. */
export async function restore(answers: Answers, told: (percent: number) => void): Promise<SetupDone> {
  if (answers.place) return restorePoint(answers, told);
  const file = answers.backup;
  if (!file) throw new Error("no backup file was selected");
  const begin: SetupRestore = { passphrase: answers.passphrase, size: file.size };
  let state = await request<SetupRestored>("post", "/setup/restore", begin);
  while (!state.host) {
    state = await patiently<SetupRestored>("put", `/setup/restore/file?offset=${state.received}`, file.slice(state.received, state.received + PART));
    told((100 * state.received) / file.size);
  }
  return { done: true, address: `https://${state.host}/`, warnings: [], next: NEXT };
}
