import { Alert, Button, CloseButton, Group, NumberInput, SimpleGrid, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useRef } from "react";

import { useBase } from "../../shared/api/base";
import { request, type Schemas } from "../../shared/api/client";
import { locale, plural, t } from "../../shared/language";
import { Confirm, fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { useDraft, useSaveBlocker, useSection, useUnsavedWarning } from "../../shared/parts/form";
import { Listing } from "../../shared/parts/listing";
import { PurgedItems } from "./erasure";

type View = Schemas["RetentionView"];
type Rules = Schemas["RetentionRules"];
type Days = number | string;
/** For all, for a domain, or for a user. */
export type KeepingAt = "" | `/domains/${string}` | `/users/${string}`;

const SPECIAL = [["trash", t("Trash")], ["junk", t("Junk")], ["sent", t("Sent")], ["all", t("All other folders")]] as const;

const inWords = (days?: number | null) => (days ? plural(days, "{n} day", "{n} days") : t("never"));

/** How long deleted items stay and what is cleaned out by age. Nothing is saved before it is shown what would go. */
export function Keeping({ at, readOnly }: { at: KeepingAt; readOnly: boolean }) {
  const query = useQuery({ queryKey: ["keeping", at], queryFn: () => request<View>("get", `${at}/retention`), gcTime: 0 });
  return <Loaded query={query}>{(view) => <Form key={at} at={at} view={view} readOnly={readOnly} />}</Loaded>;
}

function Form({ at, view, readOnly }: { at: KeepingAt; view: View; readOnly: boolean }) {
  const queries = useQueryClient();
  const { set, inherited } = view;
  const [days, setDays, daysChanged] = useDraft<Record<string, Days>>({ bin: set.bin ?? "", ...Object.fromEntries(SPECIAL.map(([key]) => [key, set[key] ?? ""])) });
  const [folders, setFolders, foldersChanged] = useDraft<[string, Days][]>(Object.entries(set.folders ?? {}));
  // This tells the dialog's Save button, which waits for the preview, whether the user has confirmed it.
  const onAnswer = useRef<(confirmed: boolean) => void>(undefined);
  const rules = {
    ...Object.fromEntries(Object.entries(days).map(([key, value]) => [key, value === "" ? null : Number(value)])),
    folders: Object.fromEntries(folders.filter(([, value]) => value !== "").map(([name, value]) => [name, Number(value)])),
  } as Rules;
  const base = useBase(view, { part: "set", isEdited: daysChanged || foldersChanged });
  const trial = useMutation({ mutationFn: (wanted: Rules) => request<View>("put", `${at}/retention?dry_run=true`, wanted) });
  const save = useMutation({
    mutationFn: (wanted: Rules) => request<View>("put", `${at}/retention`, wanted, base),
    onSuccess: async () => {
      trial.reset();
      await queries.invalidateQueries({ queryKey: ["keeping"] });
      onAnswer.current?.(true);
    },
  });
  const incomplete = folders.some(([, value]) => value === "");
  useSaveBlocker(incomplete && t("Enter the number of days for each folder on the Retention tab, or remove the folder."));
  const saved = save.isSuccess && JSON.stringify(save.variables) === JSON.stringify(rules);
  const changed = (daysChanged || foldersChanged) && !saved;
  const inDialog = useSection(changed, async () => {
    save.reset();
    await trial.mutateAsync(rules);
    return new Promise<boolean>((resolve) => (onAnswer.current = resolve));
  });
  useUnsavedWarning(changed && !inDialog);
  const field = (key: string) => ({
    value: days[key], readOnly, min: 0, allowDecimal: false, allowNegative: false, hideControls: true, error: fieldError(trial.error, key),
    onChange: (value: Days) => setDays({ ...days, [key]: value }),
  });
  const setFolder = (index: number, row: [string, Days]) => setFolders(folders.map((old, place) => (place === index ? row : old)));
  const above = Object.entries(inherited.folders ?? {});
  const bin = trial.data?.set.bin ?? inherited.bin;
  return (
    <Stack>
      {!at.startsWith("/users") && (
        <NumberInput label={t("Keep recoverable items for (days)")} maw={420} placeholder={String(inherited.bin)} {...field("bin")}
          description={t("The maximum is 365. With 0, deleted items cannot be recovered.")} />
      )}
      <div>
        <Title order={2} size="h5">{t("Automatic deletion")}</Title>
        <Text size="sm" c="dimmed" maw={640}>
          {t("Messages are deleted this many days after they arrived in the folder. Subfolders inherit the value of their parent. 0 means never. An empty field uses the inherited value, shown in grey.")}
        </Text>
      </div>
      <SimpleGrid cols={{ base: 2, sm: 4 }} maw={640}>
        {SPECIAL.map(([key, label]) => (
          <NumberInput key={key} label={label} placeholder={inWords(inherited[key] ?? (days.all === "" ? inherited.all : Number(days.all)))} {...field(key)} />
        ))}
      </SimpleGrid>
      {above.length > 0 && <Text size="sm">{t("Inherited folder rules: {rules}.", { rules: above.map(([name, value]) => `${name}: ${inWords(value)}`).join(", ") })}</Text>}
      {folders.map(([name, value], index) => (
        <Group key={index} align="flex-end" wrap="nowrap" maw={640}>
          <TextInput label={t("Folder")} placeholder="Lists/News" flex={3} value={name} readOnly={readOnly} onChange={(e) => setFolder(index, [e.currentTarget.value, value])} />
          <NumberInput label={t("Days")} flex={1} value={value} readOnly={readOnly} min={0} allowDecimal={false} allowNegative={false} hideControls
            error={value === "" && t("Enter 0 for never")} onChange={(next) => setFolder(index, [name, next])} />
          {!readOnly && <CloseButton mb={4} aria-label={name ? t("Remove the rule for {name}", { name }) : t("Remove the rule for this folder")} onClick={() => setFolders(folders.filter((_, place) => place !== index))} />}
        </Group>
      ))}
      {!readOnly && (
        <Group>
          <Button variant="default" onClick={() => setFolders([...folders, ["", 90]])}>{t("Add a folder")}</Button>
          {!inDialog && <Button loading={trial.isPending} disabled={incomplete} onClick={() => { save.reset(); trial.mutate(rules); }}>{t("Preview and save")}</Button>}
        </Group>
      )}
      {!inDialog && <ProblemAlert error={trial.error} />}
      {saved && <Alert color="green" role="status">{t("The retention policy has been saved.")}</Alert>}
      {trial.data?.preview && (
        <Confirm opened title={t("Save this retention policy?")} action={t("Save policy")} busy={save.isPending} error={save.error}
          onConfirm={() => save.mutate(trial.variables)} onClose={() => { trial.reset(); onAnswer.current?.(false); }}>
          <Preview preview={trial.data.preview} bin={bin} isShorter={Boolean(bin && bin < (set.bin ?? inherited.bin ?? 0))} />
        </Confirm>
      )}
    </Stack>
  );
}

function Preview({ preview, bin, isShorter }: { preview: Schemas["ExpiryPreview"]; bin?: number | null; isShorter: boolean }) {
  const mailboxes = plural(preview.mailboxes, "{n} mailbox", "{n} mailboxes");
  return (
    <Stack gap="xs">
      <Text>
        {preview.messages === 0 ? t("No messages would be deleted now.")
          : plural(preview.messages, "{n} message in {mailboxes} would be deleted within the next few hours.", "{n} messages in {mailboxes} would be deleted within the next few hours.", { mailboxes })}
        {" "}{bin ? plural(bin, "Deleted items can be recovered for {n} day.", "Deleted items can be recovered for {n} days.") : t("Deleted items cannot be recovered, and all existing recoverable items will be purged.")}
        {isShorter && ` ${t("Older recoverable items will be purged.")}`}
      </Text>
      {Boolean(preview.recoverable_items) && <PurgedItems count={preview.recoverable_items ?? 0} />}
      {preview.held > 0 && <Text>{plural(preview.held, "A legal hold protects {n} other message.", "A legal hold protects {n} other messages.")}</Text>}
      {preview.not_seen > 0 && <Text c="red">{plural(preview.not_seen, "{n} mailbox could not be scanned, so more messages may be deleted.", "{n} mailboxes could not be scanned, so more messages may be deleted.")}</Text>}
      {preview.folders.length > 0 && (
        <Listing label={t("Most affected folders")} rows={preview.folders} rowKey={(line) => `${line.user}/${line.folder}`}
          columns={[
            { title: t("Messages"), cell: (line) => line.messages.toLocaleString(locale) },
            { title: t("Folder"), cell: (line) => `${line.user}: ${line.folder}` },
          ]} />
      )}
    </Stack>
  );
}
