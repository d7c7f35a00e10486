import { Alert, Button, CloseButton, Group, NumberInput, SimpleGrid, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useRef } from "react";

import { request, type Schemas } from "../../shared/api/client";
import { Confirm, fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { useDraft, useSaveBlocker, useSection, useUnsavedWarning } from "../../shared/parts/form";
import { Listing } from "../../shared/parts/listing";

type View = Schemas["KeepingView"];
type Rules = Schemas["KeepingRules"];
type Days = number | string;
/** For all, for a domain, or for a user. */
export type KeepingAt = "" | `/domains/${string}` | `/users/${string}`;

const SPECIAL = [["trash", "Trash"], ["junk", "Junk"], ["sent", "Sent"], ["all", "All other folders"]] as const;

const count = (n: number, one: string, other: string) => `${n.toLocaleString()} ${n === 1 ? one : other}`;
const inWords = (days?: number | null) => (days ? count(days, "day", "days") : "never");

/** How long deleted items stay and what is cleaned out by age. Nothing is saved before it is shown what would go. */
export function Keeping({ at, readOnly }: { at: KeepingAt; readOnly: boolean }) {
  const query = useQuery({ queryKey: ["keeping", at], queryFn: () => request<View>("get", `${at}/keeping`), gcTime: 0 });
  return <Loaded query={query}>{(view) => <Form key={at} at={at} view={view} readOnly={readOnly} />}</Loaded>;
}

function Form({ at, view: { set, inherited }, readOnly }: { at: KeepingAt; view: View; readOnly: boolean }) {
  const queries = useQueryClient();
  const [days, setDays, daysChanged] = useDraft<Record<string, Days>>({ bin: set.bin ?? "", ...Object.fromEntries(SPECIAL.map(([key]) => [key, set[key] ?? ""])) });
  const [folders, setFolders, foldersChanged] = useDraft<[string, Days][]>(Object.entries(set.folders ?? {}));
  // This tells the dialog's Save button, which waits for the preview, whether the user has confirmed it.
  const onAnswer = useRef<(confirmed: boolean) => void>(undefined);
  const rules = {
    ...Object.fromEntries(Object.entries(days).map(([key, value]) => [key, value === "" ? null : Number(value)])),
    folders: Object.fromEntries(folders.filter(([, value]) => value !== "").map(([name, value]) => [name, Number(value)])),
  } as Rules;
  const trial = useMutation({ mutationFn: (wanted: Rules) => request<View>("put", `${at}/keeping?dry_run=true`, wanted) });
  const save = useMutation({
    mutationFn: (wanted: Rules) => request<View>("put", `${at}/keeping`, wanted),
    onSuccess: async () => {
      trial.reset();
      await queries.invalidateQueries({ queryKey: ["keeping"] });
      onAnswer.current?.(true);
    },
  });
  const incomplete = folders.some(([, value]) => value === "");
  useSaveBlocker(incomplete && "Enter the number of days for each folder on the Retention tab, or remove the folder.");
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
        <NumberInput label="Keep recoverable items for (days)" maw={420} placeholder={String(inherited.bin)} {...field("bin")}
          description="The maximum is 365. With 0, deleted items cannot be recovered." />
      )}
      <div>
        <Title order={2} size="h5">Automatic deletion</Title>
        <Text size="sm" c="dimmed" maw={640}>
          Messages are deleted this many days after they arrived in the folder. Subfolders inherit the value of their parent.
          0 means never. An empty field uses the inherited value, shown in grey.
        </Text>
      </div>
      <SimpleGrid cols={{ base: 2, sm: 4 }} maw={640}>
        {SPECIAL.map(([key, label]) => (
          <NumberInput key={key} label={label} placeholder={inWords(inherited[key] ?? (days.all === "" ? inherited.all : Number(days.all)))} {...field(key)} />
        ))}
      </SimpleGrid>
      {above.length > 0 && <Text size="sm">Inherited folder rules: {above.map(([name, value]) => `${name}: ${inWords(value)}`).join(", ")}.</Text>}
      {folders.map(([name, value], index) => (
        <Group key={index} align="flex-end" wrap="nowrap" maw={640}>
          <TextInput label="Folder" placeholder="Lists/News" flex={3} value={name} readOnly={readOnly} onChange={(e) => setFolder(index, [e.currentTarget.value, value])} />
          <NumberInput label="Days" flex={1} value={value} readOnly={readOnly} min={0} allowDecimal={false} allowNegative={false} hideControls
            error={value === "" && "Enter 0 for never"} onChange={(next) => setFolder(index, [name, next])} />
          {!readOnly && <CloseButton mb={4} aria-label={`Remove the rule for ${name || "this folder"}`} onClick={() => setFolders(folders.filter((_, place) => place !== index))} />}
        </Group>
      ))}
      {!readOnly && (
        <Group>
          <Button variant="default" onClick={() => setFolders([...folders, ["", 90]])}>Add a folder</Button>
          {!inDialog && <Button loading={trial.isPending} disabled={incomplete} onClick={() => { save.reset(); trial.mutate(rules); }}>Preview and save</Button>}
        </Group>
      )}
      {!inDialog && <ProblemAlert error={trial.error} />}
      {saved && <Alert color="green" role="status">The retention policy has been saved.</Alert>}
      {trial.data?.preview && (
        <Confirm opened title="Save this retention policy?" action="Save policy" busy={save.isPending} error={save.error}
          onConfirm={() => save.mutate(trial.variables)} onClose={() => { trial.reset(); onAnswer.current?.(false); }}>
          <Preview preview={trial.data.preview} bin={bin} isShorter={Boolean(bin && bin < (set.bin ?? inherited.bin ?? 0))} />
        </Confirm>
      )}
    </Stack>
  );
}

function Preview({ preview, bin, isShorter }: { preview: Schemas["CleanOutPreview"]; bin?: number | null; isShorter: boolean }) {
  return (
    <Stack gap="xs">
      <Text>
        {preview.messages === 0 ? "No messages would be deleted now."
          : `${count(preview.messages, "message", "messages")} in ${count(preview.mailboxes, "mailbox", "mailboxes")} would be deleted within the next few hours.`}
        {" "}{bin ? `Deleted items can be recovered for ${inWords(bin)}.` : "Deleted items cannot be recovered, and all existing recoverable items will be purged."}
        {isShorter && " Older recoverable items will be purged."}
      </Text>
      {preview.held > 0 && <Text>A legal hold protects {count(preview.held, "other message", "other messages")}.</Text>}
      {preview.not_seen > 0 && <Text c="red">{count(preview.not_seen, "mailbox", "mailboxes")} could not be scanned, so more messages may be deleted.</Text>}
      {preview.folders.length > 0 && (
        <Listing label="Most affected folders" rows={preview.folders} rowKey={(line) => `${line.user}/${line.folder}`}
          columns={[
            { title: "Messages", cell: (line) => line.messages.toLocaleString() },
            { title: "Folder", cell: (line) => `${line.user}: ${line.folder}` },
          ]} />
      )}
    </Stack>
  );
}
