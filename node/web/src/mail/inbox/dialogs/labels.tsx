import { Button, Checkbox, Group, NativeSelect, Stack, Text, TextInput } from "@mantine/core";
import { type FormEvent, useState } from "react";

import { t } from "../../../shared/language";
import { colours } from "../../groupware/folders";
import { type Label, usePreferences } from "../../preferences";
import { setLabel, type Target } from "../actions";
import { ask } from "../asking";
import { type Account, accountOf, version } from "../data/account";
import { Listing } from "../data/listing";
import { keywordForName } from "../label-keywords";
import { definedLabels, labelNamed, labelsIn, labelWithKeyword } from "../labels";
import { go, place } from "../place";
import { close, Dialog, Form } from "./dialog";
import { editLabels } from "./label-store";

const MAX_NAME_LENGTH = 40;

function newKeyword(name: string, labels: Label[]): string {
  const base = keywordForName(name);
  let keyword = base;
  for (let number = 2; labelWithKeyword(keyword, labels); number++) keyword = `${base}-${number}`;
  return keyword;
}

const nextColour = (account: Account): string => colours()[definedLabels(account).length % colours().length][0];

const without = (labels: Label[], label: Label): Label[] => labels.filter(({ keyword }) => keyword !== label.keyword);

/** Defines a label unless it exists, and applies `changes` to it. */
function saveLabel(account: Account, label: Label, changes: Partial<Label> = {}): Promise<boolean> {
  return editLabels(account, (labels) => {
    const saved = { ...(labelWithKeyword(label.keyword, labels) ?? label), ...changes };
    return [...without(labels, label), saved].sort((a, b) => a.name.localeCompare(b.name));
  });
}

/** Adds labels to messages and removes them. Each change takes effect immediately. */
export function ChooseLabels({ target }: { target: Target }) {
  version.use();
  const own = usePreferences().labels;
  const defined = definedLabels(target.account);
  // A colleague's label stays in the dialog after it has been removed from its last message.
  const [initial] = useState(() => labelsIn(target.account));
  const labels = [...defined, ...own, ...initial].filter((label, at, all) => all.findIndex(({ keyword }) => keyword === label.keyword) === at);
  const [name, setName] = useState("");
  const [changes, setChanges] = useState<Record<string, boolean>>({});
  /** The state is `undefined` if the messages differ, or if they are too many to be loaded. */
  const stateOf = ({ keyword }: Label): boolean | undefined => {
    const states = new Set("emails" in target ? target.emails.map(({ keywords }) => !!keywords[keyword]) : []);
    return changes[keyword] ?? (states.size === 1 ? states.has(true) : undefined);
  };
  const change = (label: Label, value: boolean) => {
    setChanges((before) => ({ ...before, [label.keyword]: value }));
    const { account } = target;
    // Colleagues see the name and the colour of a personal label once the mailbox defines it.
    if (value && own.includes(label) && !labelWithKeyword(label.keyword, definedLabels(account))) void saveLabel(account, label);
    void setLabel("emails" in target ? { account, emails: target.emails.map((email) => account.email(email.id) ?? email) } : target, label.keyword, value);
  };
  const add = async (event: FormEvent) => {
    event.preventDefault();
    const label = labelNamed(name.trim(), labels) ?? { keyword: newKeyword(name, labels), name: name.trim(), colour: nextColour(target.account) };
    if (!label.name || !(await saveLabel(target.account, label))) return;
    setName((typed) => (typed === name ? "" : typed));
    change(label, true);
  };
  return (
    <Dialog title={t("Labels")} size="sm">
      <Stack component="form" onSubmit={(event) => void add(event)}>
        {labels.map((label, at) => (
          <Checkbox key={label.keyword} label={<bdi>{label.name}</bdi>} color={label.colour} data-autofocus={at === 0 || undefined}
            checked={stateOf(label) === true} indeterminate={stateOf(label) === undefined} onChange={() => change(label, !stateOf(label))} />
        ))}
        <Group align="end" gap="xs">
          <TextInput label={t("New label")} dir="auto" flex={1} maxLength={MAX_NAME_LENGTH} data-autofocus value={name} onChange={(event) => setName(event.currentTarget.value)} />
          <Button type="submit" variant="default">{t("Add")}</Button>
        </Group>
        <Group justify="flex-end"><Button onClick={close}>{t("Done")}</Button></Group>
      </Stack>
    </Dialog>
  );
}

export function EditLabel({ label }: { label: Label }) {
  const account = accountOf(place.get().accountId);
  const [name, setName] = useState(label.name);
  const [colour, setColour] = useState(label.colour);
  const changes = { ...(name.trim() !== label.name && { name: name.trim() }), ...(colour !== label.colour && { colour }) };
  const isTaken = (labelNamed(name.trim(), definedLabels(account)) ?? label).keyword !== label.keyword;
  return (
    <Form title={t("Edit label")} action={t("Save")} run={() => saveLabel(account, label, changes)}>
      <TextInput label={t("Name")} dir="auto" required pattern=".*\S.*" maxLength={MAX_NAME_LENGTH} data-autofocus value={name} onChange={(event) => setName(event.currentTarget.value)}
        error={isTaken && t("Another label has this name.")} ref={(input) => input?.setCustomValidity(isTaken ? t("Another label has this name.") : "")} />
      <NativeSelect label={t("Colour")} value={colour} data={colours().map(([value, text]) => ({ value, label: text }))} onChange={(event) => setColour(event.currentTarget.value)} />
      {labelWithKeyword(label.keyword, definedLabels(account)) && <Group><Button variant="default" onClick={() => ask({ kind: "delete label", label })}>{t("Delete label…")}</Button></Group>}
    </Form>
  );
}

const labelledAnywhere = (account: Account, { keyword }: Label): Listing =>
  new Listing(account, { key: keyword, collapse: false, filter: () => ({ hasKeyword: keyword }), holds: () => true });

export function DeleteLabel({ label }: { label: Label }) {
  const open = accountOf(place.get().accountId);
  const account = open.labels ? open : accountOf();
  const run = async () => {
    await setLabel({ account, listing: labelledAnywhere(account, label), except: new Set() }, label.keyword, false);
    await editLabels(account, (labels) => without(labels, label));
    if (place.get().folder === label.keyword) go({ accountId: place.get().accountId, folder: "inbox" }, true);
  };
  return (
    <Form title={t("Delete “{name}”?", { name: label.name })} action={t("Delete")} isGrave run={run}>
      <Text>{account.labels ? t("The label will be removed from this mailbox for everybody. No message will be deleted.") : t("The label will be removed from your messages. No message will be deleted.")}</Text>
    </Form>
  );
}
