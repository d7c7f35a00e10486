import { Alert, Button, Checkbox, Code, CopyButton, FileButton, Group, Stack, Text, TextInput } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useRef, useState } from "react";

import { request, type Schemas, staleSave } from "../../api/client";
import { readText } from "../../file-text";
import { said, t } from "../../language";
import { ConfirmButton } from "../confirm-button";
import { CharsetChoice, CharsetGuess } from "../charset";
import { Editor } from "../editor";
import { fieldError, ProblemAlert } from "../feedback";
import { RemoveButton } from "../remove";
import { type Home, useChange } from "./home";
import { Shares } from "./shares";

type Calendar = Schemas["CalendarView"];
interface Upload { file: File; charset?: string }

/** One calendar or address book: its name, its address, who sees it, and whole files. */
export function CalendarEditor({ home, calendar, close }: { home: Home; calendar: Calendar; close: () => void }) {
  const [name, setName] = useState(calendar.name);
  const path = `${home}/calendars/${calendar.id}`;
  const save = useChange(() => request("put", path, { name } satisfies Schemas["CalendarName"]), close);
  const events = calendar.kind === "calendar";
  const deleted = t("All of its contents are deleted, also for the users it is shared with.");
  const cancelled = t("Its upcoming meetings are cancelled or declined.");
  const consequence = events ? `${deleted} ${cancelled}` : deleted;
  return (
    <Editor title={calendar.name} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={<RemoveButton what={calendar.name} consequence={consequence} onRemoved={close}
        remove={() => request("delete", path)} />}>
      <TextInput label={t("Name")} required value={name} onChange={(e) => setName(e.currentTarget.value)} error={fieldError(save.error, "name")} />
      {home === "/session" && <Address address={calendar.address} />}
      <Shares home={home} folder={calendar.id} shares={calendar.shares} events={events} />
      {events && <Publication home={home} id={calendar.id} known={calendar.publication} />}
      <Files path={path} calendar={calendar} />
    </Editor>
  );
}

/** Where programs find it. */
export function Address({ address, title = t("URL for clients") }: { address: string; title?: string }) {
  return (
    <Stack gap="xs">
      <Text fw={600} size="sm">{title}</Text>
      <Code block className="pre" aria-label={title}>{address}</Code>
      <Group>
        <CopyButton value={address}>
          {({ copied, copy }) => <Button size="xs" variant="default" onClick={copy} aria-live="polite">{copied ? t("Copied") : t("Copy")}</Button>}
        </CopyButton>
      </Group>
    </Stack>
  );
}

/** An address at which people outside read a calendar. Administrators are told it only when they ask, which the audit log says. */
function Publication({ home, id, known }: { home: Home; id: string; known?: Schemas["PublicationView"] | null }) {
  const path = `${home}/calendars/${id}/publication`;
  // The options are read again, so that an outdated dialog does not publish what has been withdrawn.
  const publish = useChange(async (change: Partial<Schemas["PublicationInput"]>) => {
    const current = (await request<Schemas["CalendarList"]>("get", `${home}/calendars`)).items.find((one) => one.id === id)?.publication;
    if (known && !current) throw staleSave();
    return request<Schemas["PublicationView"]>("put", path, { busy_only: current?.busy_only ?? true, descriptions: current?.descriptions, ...change });
  });
  const withdraw = useChange(() => request("delete", path), () => publish.reset());
  const address = known && (known.address ?? publish.data?.address);
  return (
    <Stack gap="xs">
      {address ? <Address title={t("Published at")} address={address} /> : <Text fw={600} size="sm">{t("Public link")}</Text>}
      <Text size="sm">{t("Anyone who has the link can read a published calendar without signing in.")}</Text>
      <Group>
        {!address && <Button variant="default" loading={publish.isPending} onClick={() => publish.mutate({})}>{known ? t("Show link") : t("Publish")}</Button>}
        {known && <Checkbox label={t("Free/busy only")} checked={known.busy_only} onChange={(e) => publish.mutate({ busy_only: e.currentTarget.checked })} />}
        {known && !known.busy_only && <Checkbox label={t("Include descriptions")} checked={!!known.descriptions} onChange={(e) => publish.mutate({ descriptions: e.currentTarget.checked })} />}
        {known && <ConfirmButton variant="subtle" color="red" loading={withdraw.isPending} label={t("Stop publishing")} onConfirm={() => withdraw.mutate()} />}
      </Group>
      <ProblemAlert error={publish.error ?? withdraw.error} />
    </Stack>
  );
}

/** Takes files in, and gives it out as one. */
export function Files({ path, calendar, afterImport }: { path: string; calendar: Pick<Calendar, "kind">; afterImport?: ReactNode }) {
  // the same file may come twice
  const again = useRef<() => void>(null);
  const ending = calendar.kind === "contacts" ? ".vcf, .csv" : ".ics";
  const send = ({ file, charset }: Upload, dryRun: boolean) =>
    request<Schemas["CalendarImport"]>("post", `${path}/import?dry_run=${dryRun}${charset ? `&charset=${charset}` : ""}`, file);
  const take = useChange((upload: Upload) => send(upload, false));
  const preview = useMutation({ mutationFn: (upload: Upload) => send(upload, true) });
  // The columns of a table and the encoding of a file that is not Unicode can be misread, so the result is shown before anything is stored.
  const choose = async (file: File): Promise<void> => {
    take.reset();
    preview.reset();
    const isUnicode = await readText(file).then((text) => !/[\0\uFFFD]/.test(text), () => false);
    (/\.(csv|tsv|txt)$/i.test(file.name) || !isUnicode ? preview : take).mutate({ file });
  };
  const confirm = (upload: Upload): void => {
    preview.reset();
    take.mutate(upload);
  };
  const guess = preview.data?.guess;
  const previewed = preview.variables;
  const charset = previewed?.charset ?? guess?.charset;
  return (
    <Stack gap="xs">
      <Text fw={600} size="sm">{t("Import and export")}</Text>
      <Text size="sm">{t("Importing adds the items in a file ({ending}). No invitations are sent, and existing items are replaced only by newer versions.", { ending })}</Text>
      <Group>
        <FileButton resetRef={again} onChange={(file) => { if (file) void choose(file); again.current?.(); }} accept={ending} inputProps={{ "aria-label": t("File to import") }}>
          {(button) => <Button {...button} variant="default" loading={take.isPending || preview.isPending}>{t("Import a file")}</Button>}
        </FileButton>
        <Button component="a" href={`/api/v1${path}/export`} variant="default">{t("Export")}</Button>
      </Group>
      <ProblemAlert error={take.error ?? preview.error} />
      {previewed && charset && <CharsetChoice charset={charset} onChange={(other) => preview.mutate({ file: previewed.file, charset: other })} />}
      {guess && <CharsetGuess {...guess} />}
      {preview.isSuccess && (
        <>
          <Text size="sm">{t("Nothing has been imported yet. The file would have this result:")}</Text>
          <Taken found={preview.data} />
          <Group>
            <Button onClick={() => confirm(preview.variables)}>{t("Import this file")}</Button>
            <Button variant="default" onClick={() => preview.reset()}>{t("Cancel")}</Button>
          </Group>
        </>
      )}
      {take.data && <Taken found={take.data} />}
      {take.data && afterImport}
    </Stack>
  );
}

/** What became of a file. */
function Taken({ found }: { found: Schemas["CalendarImport"] }) {
  const whole = found.refused === 0 && found.left === 0 && found.warnings.length === 0;
  return (
    <Alert color={whole ? "green" : "yellow"} variant="light" role="status"
      title={t("{added} new, {changed} updated, {same} unchanged, {refused} rejected", { added: found.new, changed: found.changed, same: found.same, refused: found.refused })}>
      {found.left > 0 && <Text size="sm">{t("The import timed out with {n} items left. Import the file again to continue.", { n: found.left })}</Text>}
      {found.reasons.map((one, index) => <Text key={index} size="sm" className="wrap">{one.what || t("Unnamed")}: {said(one.why)}</Text>)}
      {found.refused > found.reasons.length && <Text size="sm">…</Text>}
      {found.warnings.map((one, index) => <Text key={index} size="sm" className="wrap">{one.what || t("Unnamed")}: {said(one.why)}</Text>)}
    </Alert>
  );
}
