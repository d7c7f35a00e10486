import { Alert, Button, Divider, Group, NativeSelect, NumberInput, Stack, Switch, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { fieldError, ProblemAlert } from "../../shared/parts/feedback";
import { RemoveButton } from "../../shared/parts/remove";
import { PollScheduleFields } from "./poll-schedule";

export type Account = Schemas["CollectionAccountView"];
type Settings = Required<Schemas["CollectionSettings"]>;
type Sorting = Required<Schemas["CollectionSorting"]>;

const DEFAULTS: Settings = {
  protocol: "pop3", host: "", port: 0, tls: "tls", fingerprint: "", user: "", apop: false, folders: [], deliver_to: "", sorting: null,
  drop_duplicates: false, sender_hop: 1, max_messages: 0, max_megabytes: 0, leave_on_server: false, remove_after_days: 0,
  every: 5, at: "", during: "", description: "", disabled: false,
};
const DEFAULT_SORTING: Sorting = { field: "Delivered-To", position: 1, prefix: "", use_to_and_cc: false, rules: [] };

export const settingsOf = (account?: Account): Settings => ({ ...DEFAULTS, ...account?.settings });
export const accountLabel = (account: Account) => `${account.settings.user} (${account.settings.host})`;

type KeyOfType<V, T> = { [K in keyof V]: V[K] extends T ? K : never }[keyof V] & string;

/** Returns functions that bind an input to one property of `value`, and to the server's error for it. */
function bindings<V>(value: V, set: (change: Partial<V>) => void, error: unknown) {
  const change = (name: string, to: unknown) => set({ [name]: to } as Partial<V>);
  return {
    text: (name: KeyOfType<V, string>) => ({
      value: value[name] as string, error: fieldError(error, name),
      onChange: (e: { currentTarget: { value: string } }) => change(name, e.currentTarget.value),
    }),
    /** Zero is shown as an empty field, whose placeholder says what it means. */
    number: (name: KeyOfType<V, number>) => ({
      value: (value[name] as number) || "", error: fieldError(error, name), allowNegative: false, allowDecimal: false,
      onChange: (to: number | string) => change(name, Number(to)),
    }),
    flag: (name: KeyOfType<V, boolean>) => ({
      checked: value[name] as boolean,
      onChange: (e: { currentTarget: { checked: boolean } }) => change(name, e.currentTarget.checked),
    }),
  };
}

/** A line without a target is sent as it is, so that the server reports it. */
function parseRule(line: string): Schemas["CollectionRule"] {
  const [, address = line, target = ""] = /^([^@]*@[^=]*?)\s*=\s*(.*)$/.exec(line) ?? [];
  return { address, deliver_to: target };
}

/** Drops the values of the fields that the chosen options hide. */
function toSettings(draft: Settings, folders: string, rules: string): Settings {
  const isImap = draft.protocol === "imap";
  return {
    ...draft,
    apop: draft.apop && !isImap,
    folders: isImap ? lines(folders) : [],
    remove_after_days: draft.leave_on_server ? draft.remove_after_days : 0,
    sorting: draft.sorting && { ...draft.sorting, rules: lines(rules).map(parseRule) },
  };
}

export function CollectionEditor({ before, close }: { before?: Account; close: () => void }) {
  const base = useBase(before, { listedBy: "id" });
  const queries = useQueryClient();
  const [draft, setDraft] = useState(settingsOf(before));
  const [password, setPassword] = useState("");
  const [folders, setFolders] = useState(draft.folders.join("\n") || "INBOX");
  const [rules, setRules] = useState((draft.sorting?.rules ?? []).map((rule) => `${rule.address} = ${rule.deliver_to}`).join("\n"));
  const body = { settings: toSettings(draft, folders, rules), password: password || null };
  const save = useMutation({
    mutationFn: () => (before ? api("put", "/collection/{id}", { at: { id: before.id }, body, base }) : api("post", "/collection", { body })),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  const test = useMutation({ mutationFn: () => api("post", "/collection/test", { body: { id: before?.id, account: body } }), onMutate: () => save.reset() });
  const error = save.error ?? test.error;
  const set = (change: Partial<Settings>) => setDraft({ ...draft, ...change });
  const { text, number, flag } = bindings(draft, set, error);
  const sorting = draft.sorting && { ...DEFAULT_SORTING, ...draft.sorting };
  const remove = before && (
    <RemoveButton what={accountLabel(before)} onRemoved={close} remove={() => api("delete", "/collection/{id}", { at: { id: before.id } })}
      consequence={t("Mail is no longer collected from this mailbox. If you add it again, the mail that remains there is delivered again.")} />
  );
  return (
    <Editor title={before ? accountLabel(before) : t("Add a provider mailbox")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()} extra={remove}>
      <Group align="flex-start" grow>
        <TextInput label={t("Server")} required autoCapitalize="none" {...text("host")} />
        <NumberInput label={t("Port")} placeholder={t("Standard port")} max={65535} {...number("port")} />
      </Group>
      <Group align="flex-start" grow>
        <NativeSelect label={t("Protocol")} data={[{ value: "pop3", label: "POP3" }, { value: "imap", label: "IMAP" }]} {...text("protocol")} />
        <NativeSelect label={t("Encryption")} {...text("tls")}
          data={[{ value: "tls", label: "TLS" }, { value: "starttls", label: "STARTTLS" }, { value: "none", label: t("No encryption") }]} />
      </Group>
      <Group align="flex-start" grow>
        <TextInput label={t("Username")} required autoCapitalize="none" autoComplete="off" {...text("user")} />
        <TextInput label={t("Password")} type="password" autoComplete="new-password" required={!before} placeholder={before && t("Stored password")}
          value={password} error={fieldError(error, "password")} onChange={(e) => setPassword(e.currentTarget.value)} />
      </Group>
      {draft.protocol === "imap"
        ? <Textarea label={t("Folders to collect")} description={t("One per line")} autosize value={folders} error={fieldError(error, "folders")} onChange={(e) => setFolders(e.currentTarget.value)} />
        : <Text size="sm">{t("POP3 collects only the inbox. Use IMAP to collect the provider’s spam folder as well.")}</Text>}
      <TextInput label={sorting ? t("Deliver unsorted mail to") : t("Deliver to")} type="email" required {...text("deliver_to")} />
      <Group><Button variant="default" loading={test.isPending} onClick={() => test.mutate()}>{t("Test connection")}</Button></Group>
      <ProblemAlert error={test.error} />
      {test.data && <TestResult test={test.data} choose={(change) => set({ sorting: { ...DEFAULT_SORTING, ...sorting, ...change } })} />}

      <Divider />
      <Switch label={t("Sort a catch-all mailbox by recipient")} checked={sorting !== null} onChange={(e) => set({ sorting: e.currentTarget.checked ? DEFAULT_SORTING : null })} />
      {sorting && <SortingFields value={sorting} error={error} rules={rules} setRules={setRules} set={(change) => set({ sorting: { ...sorting, ...change } })} />}
      <Switch label={t("Deliver identical copies for the same recipients only once")} {...flag("drop_duplicates")} />
      <Switch label={t("Leave collected messages on the server")} description={t("Otherwise, each message is deleted at the provider after it has been delivered.")} {...flag("leave_on_server")} />
      {draft.leave_on_server && <NumberInput label={t("Days until they are deleted")} placeholder={t("Never delete")} {...number("remove_after_days")} />}
      <PollScheduleFields value={draft} error={error} onChange={set} />
      <Switch label={t("Enabled")} checked={!draft.disabled} onChange={(e) => set({ disabled: !e.currentTarget.checked })} />

      <Divider />
      <Group align="flex-start" grow>
        <NumberInput label={t("Messages per run")} placeholder={t("No limit")} {...number("max_messages")} />
        <NumberInput label={t("Megabytes per run")} placeholder={t("No limit")} {...number("max_megabytes")} />
      </Group>
      <NumberInput label={t("Position of the sending server")} max={20} placeholder={t("No sender checks")} {...number("sender_hop")}
        description={t("SPF and the DNS block lists check this public address in the Received fields, counted from the top.")} />
      <TextInput label={t("Certificate fingerprint (SHA-256)")} description={t("Enter it only if the provider’s certificate is not issued by a public CA.")} {...text("fingerprint")} />
      {draft.protocol === "pop3" && <Switch label={t("Authenticate with APOP")} {...flag("apop")} />}
      <TextInput label={t("Description")} {...text("description")} />
    </Editor>
  );
}

function SortingFields(props: { value: Sorting; error: unknown; set: (change: Partial<Sorting>) => void; rules: string; setRules: (text: string) => void }) {
  const { text, number, flag } = bindings(props.value, props.set, props.error);
  return (
    <>
      <Group align="flex-start" grow>
        <TextInput label={t("Envelope field")} required {...text("field")} />
        <NumberInput label={t("Position from the top")} required max={255} {...number("position")} />
        <TextInput label={t("Prefix to remove")} {...text("prefix")} />
      </Group>
      <Textarea label={t("Sorting rules")} description={t("One per line. Addresses in your own domains need no rule.")} placeholder="*@old.example = *@example.com"
        autosize minRows={2} spellCheck={false} value={props.rules} error={fieldError(props.error, "rules")} onChange={(e) => props.setRules(e.currentTarget.value)} />
      <Switch label={t("Use To and Cc if the envelope field names no recipient")} description={t("These fields do not name the recipients of blind copies and list mail.")} {...flag("use_to_and_cc")} />
    </>
  );
}

function TestResult({ test, choose }: { test: Schemas["CollectionTest"]; choose: (change: Partial<Sorting>) => void }) {
  return (
    <Alert color={test.error ? "red" : "green"} title={test.error ? t("The connection test failed") : t("The login succeeded. Messages in the mailbox: {count}", { count: test.messages })}>
      <Stack gap="xs" style={{ overflowWrap: "anywhere" }}>
        {test.error && <Text size="sm">{test.error}</Text>}
        {test.has_old_mail && <Alert color="yellow">{t("The mailbox contains mail older than seven days. Collected mail arrives unread and with today's time. To keep its flags and times, copy it with a migration and remove it at the provider first.")}</Alert>}
        {test.folders.length > 0 && <Text size="sm">{t("Folders on the server: {list}", { list: test.folders.join(", ") })}</Text>}
        {test.envelope_fields.length > 0 && <Text size="sm">{t("For a catch-all mailbox, choose the field that names the real recipient of the newest message:")}</Text>}
        {test.envelope_fields.map(({ field, position, address }) => (
          <Button key={`${field} ${position}`} variant="default" size="xs" justify="start" onClick={() => choose({ field, position })}>{`${field} (${position}): ${address}`}</Button>
        ))}
      </Stack>
    </Alert>
  );
}
