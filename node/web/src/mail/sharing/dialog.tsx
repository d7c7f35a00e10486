import "../more-styles";

import { Button, Combobox, Group, Modal, NativeSelect, Paper, Stack, Text, TextInput, useCombobox } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useMutation, useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { t } from "../../shared/language";
import { ConfirmButton } from "../../shared/parts/confirm-button";
import { ProblemAlert } from "../../shared/parts/feedback";
import { call, calls, from, type Got, type Queried } from "../jmap/client";
import { ownAccount } from "../jmap/session";
import { useFocusBack } from "../shell/focus";

export type Level = "busy" | "read" | "write" | "manage";
/** What each principal may do. */
export type Shares = Record<string, Level>;

interface Principal { id: string; name: string; email: string | null; type: string }

const properties = ["name", "email", "type"];
const words = (): Record<Level, string> => ({ busy: t("Can see free/busy"), read: t("Can view"), write: t("Can edit"), manage: t("Can manage and share") });

interface FinderProps { text: string; setText: (text: string) => void; error?: string; without: string[]; choose: (principal: Principal) => void }

function Finder({ text, setText, error, without, choose }: FinderProps) {
  const [asked] = useDebouncedValue(text.trim(), 120);
  const combobox = useCombobox();
  const found = useQuery({
    queryKey: ["principals", asked],
    queryFn: async () => (await calls<[Queried, Got<Principal>]>([
      ["Principal/query", { filter: { text: asked }, limit: 20 }],
      ["Principal/get", { "#ids": from(0, "Principal/query", "/ids"), properties }],
    ]))[1].list,
    enabled: asked !== "",
    placeholderData: keepPreviousData,
  });
  // outside contacts and rooms do not sign on
  const offered = (found.data ?? []).filter(({ id, type }) => !without.includes(id) && ["individual", "group"].includes(type));
  const take = (id: string) => {
    choose(offered.find((one) => one.id === id)!);
    setText("");
    combobox.closeDropdown();
  };
  return (
    <Combobox store={combobox} onOptionSubmit={take}>
      <Combobox.Target withExpandedAttribute>
        <TextInput label={t("Share with")} description={t("Name or address of a user or group")} value={text} data-autofocus
          autoCapitalize="none" spellCheck={false} error={found.error?.message ?? error} onBlur={() => combobox.closeDropdown()}
          onChange={(event) => {
            setText(event.currentTarget.value);
            combobox.resetSelectedOption();
            if (event.currentTarget.value.trim()) combobox.openDropdown();
            else combobox.closeDropdown();
          }}
          onKeyDown={(event) => {
            const isSettled = asked !== "" && asked === text.trim() && !found.isPlaceholderData;
            if (event.key === "Enter" && isSettled && offered.length === 1 && combobox.getSelectedOptionIndex() < 0) take(offered[0].id);
          }} />
      </Combobox.Target>
      <Combobox.Dropdown hidden={!found.data}>
        <Combobox.Options aria-label={t("Share with")} mah={260} style={{ overflowY: "auto" }}>
          {offered.map(({ id, name, email }) => <Combobox.Option key={id} value={id}><bdi>{name}</bdi> <Text span size="xs">{email}</Text></Combobox.Option>)}
        </Combobox.Options>
        {offered.length === 0 && <Combobox.Empty>{t("No other user has this name.")}</Combobox.Empty>}
      </Combobox.Dropdown>
    </Combobox>
  );
}

interface Props {
  /** Of the folder, calendar or address book. */
  name: string;
  /** Whose it is; one's own if left out. */
  accountId?: string;
  /** Those that this kind of folder has; `busy` is for calendars. */
  levels: Level[];
  shares: Shares;
  /** Stores the level of one principal; `null` ends the share. What it fails with is shown. */
  save: (id: string, level: Level | null) => Promise<unknown>;
  onClose: () => void;
  /** Shown below the list. */
  note?: ReactNode;
}

interface ShareChange { id: string; level: Level | null }

function changed(shares: Shares, { id, level }: ShareChange): Shares {
  return level ? { ...shares, [id]: level } : Object.fromEntries(Object.entries(shares).filter(([other]) => other !== id));
}

/** Who else sees a folder of any kind. Each change is stored at once. */
export default function SharingDialog({ name, accountId = ownAccount(), levels, shares: first, save, onClose, note }: Props) {
  useFocusBack();
  const [stored, setStored] = useState(first);
  const [chosen, setChosen] = useState<Principal[]>([]);
  const [text, setText] = useState("");
  const [error, setError] = useState<string>();
  const [ids] = useState(Object.keys(first));
  const known = useQuery({
    queryKey: ["principals", ids],
    queryFn: async () => (await call<Got<Principal>>("Principal/get", { ids, properties })).list,
    enabled: ids.length > 0,
  });
  const change = useMutation({
    mutationFn: (one: ShareChange) => save(one.id, one.level),
    onSuccess: (_, one) => setStored((all) => changed(all, one)),
    scope: { id: "sharing" },
    networkMode: "always",
  });
  const shares = change.isPending ? changed(stored, change.variables) : stored;
  const add = (principal: Principal) => {
    setChosen([...chosen, principal]);
    change.mutate({ id: principal.id, level: "read" });
  };
  const done = () => (text.trim() ? setError(t("Select an entry from the list or clear this field.")) : onClose());
  return (
    <Modal opened onClose={onClose} title={t("Share “{name}”", { name })} size="lg" closeButtonProps={{ "aria-label": t("Close") }}>
      <Stack>
        <Finder text={text} setText={(next) => { setText(next); setError(undefined); }} error={error} without={[accountId, ...Object.keys(shares)]} choose={add} />
        {Object.keys(shares).length === 0 && <Text size="sm" c="dimmed">{t("Not shared.")}</Text>}
        <Stack gap="xs" role="list" aria-label={t("Shared with")} aria-busy={change.isPending}>
          {Object.entries(shares).map(([id, level]) => {
            const who = [...chosen, ...(known.data ?? [])].find((one) => one.id === id);
            const called = who?.name ?? (known.isPending ? "…" : t("Unknown"));
            return (
              <Paper key={id} withBorder p="xs" role="listitem">
                <Group justify="space-between" gap="xs">
                  <div style={{ overflowWrap: "anywhere" }}><Text size="sm" fw={500}><bdi>{called}</bdi></Text><Text size="xs" c="dimmed">{who?.email}</Text></div>
                  <Group gap="xs">
                    <NativeSelect aria-label={t("Permission for {name}", { name: called })} value={level} data={levels.map((value) => ({ value, label: words()[value] }))}
                      onChange={(event) => change.mutate({ id, level: event.currentTarget.value as Level })} />
                    <ConfirmButton label={t("Remove")} aria-label={t("Remove {name}", { name: called })} question={t("Stop sharing with {name}", { name: called })}
                      consequence={t("{name} loses the access that this share grants.", { name: called })} onConfirm={() => change.mutate({ id, level: null })} />
                  </Group>
                </Group>
              </Paper>
            );
          })}
        </Stack>
        {note}
        <ProblemAlert error={change.error ?? known.error} />
        <Group justify="flex-end"><Button onClick={done} loading={change.isPending}>{t("Done")}</Button></Group>
      </Stack>
    </Modal>
  );
}
