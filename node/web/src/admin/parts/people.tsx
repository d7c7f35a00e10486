import { CloseButton, Combobox, Group, Paper, Stack, Text, TextInput, useCombobox } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { searchForm } from "../../shared/search-form";
import { useSaveBlocker } from "../../shared/parts/form";
import { inSentence } from "./casing";
import { useChangeableFilter } from "./permissions";

/** An account that was chosen. */
export interface Chosen {
  id: string;
  name: string;
  /** What tells it from others of that name. */
  about?: string;
}

export type Kind = "user" | "group" | "contact";

const ALL: Kind[] = ["user", "group", "contact"];
/** A longer list gets a filter. */
const UNFILTERED_MAX = 8;
/** Rendering thousands of rows would block the page. */
const SHOWN_MAX = 300;
const KIND_NAMES: Record<string, string> = { user: t("user"), group: t("group"), contact: t("contact") };

export function chosenAccount(account: { id: string; name: string; display_name: string; mail: string }, kind: string): Chosen {
  return { id: account.id, name: account.display_name || account.name, about: account.mail || (KIND_NAMES[kind] ?? kind) };
}

async function candidates(search: string, kinds: Kind[]): Promise<Chosen[]> {
  const query = { search, limit: 8 };
  const load = async (kind: Kind): Promise<Schemas["AccountView"][]> =>
    ({ user: () => api("get", "/users", { query }), group: () => api("get", "/groups", { query }), contact: () => api("get", "/contacts", { query }) })[kind]()
      .then((found) => found.items);
  const found = await Promise.all(kinds.map(async (kind) => (await load(kind)).map((account) => chosenAccount(account, kind))));
  return found.flat();
}

/** The error for text that was typed into a search field without selecting a result, if there is such text. */
export function unselected(label: string, search: string): string | false {
  return search.trim() !== "" && t("The field “{label}” contains “{text}”, but no entry was selected. Select one from the list or clear the field.", { label, text: search.trim() });
}

/** Accounts that belong to something: found by typing, removed one by one. */
export function People(props: {
  /** What the list is called. */
  title: string;
  /** What the field is called in which they are looked for. */
  add: string;
  description?: string;
  /** What the list says without any. */
  none: string;
  kinds?: Kind[];
  people: Chosen[];
  set: (people: Chosen[]) => void;
  readOnly: boolean;
  /** Most that can be chosen. */
  most?: number;
  /** Who is not offered. */
  self?: string;
  /** Offers only accounts that the administrator may change. */
  changeableOnly?: boolean;
  error?: string;
}) {
  const combobox = useCombobox({ onDropdownClose: () => combobox.resetSelectedOption() });
  const kinds = props.kinds ?? ALL;
  const [search, setSearch] = useState("");
  const [wanted] = useDebouncedValue(search.trim(), 200);
  const keepChangeable = useChangeableFilter();
  const found = useQuery({
    queryKey: ["candidates", wanted, kinds, props.changeableOnly],
    queryFn: () => candidates(wanted, kinds).then((all) => (props.changeableOnly ? keepChangeable(all) : all)),
    enabled: wanted !== "",
  });
  useSaveBlocker(unselected(props.add, search));
  const taken = new Set([props.self, ...props.people.map((one) => one.id)]);
  const options = (found.data ?? []).filter((one) => !taken.has(one.id));
  const [filter, setFilter] = useState("");
  const needle = searchForm(filter.trim());
  const matching = props.people.filter((one) => searchForm(`${one.name}\n${one.about ?? ""}`).includes(needle));
  const shown = matching.slice(0, SHOWN_MAX);
  const add = (id: string) => {
    const one = options.find((option) => option.id === id);
    if (one) props.set([...props.people, one]);
    setSearch("");
    combobox.closeDropdown();
  };
  return (
    <Stack gap="xs">
      {!props.readOnly && props.people.length < (props.most ?? Infinity) && (
        <Combobox store={combobox} onOptionSubmit={add}>
          <Combobox.Target>
            <TextInput label={props.add} description={props.description} placeholder={t("Search by name or address")} value={search} error={props.error}
              onChange={(e) => {
                setSearch(e.currentTarget.value);
                combobox.openDropdown();
                combobox.updateSelectedOptionIndex();
              }}
              onFocus={() => combobox.openDropdown()} onBlur={() => combobox.closeDropdown()} />
          </Combobox.Target>
          <Combobox.Dropdown hidden={wanted === ""}>
            <Combobox.Options>
              {options.map((one) => (
                <Combobox.Option key={one.id} value={one.id}>
                  {one.name} <Text span size="sm" c="dimmed">{one.about}</Text>
                </Combobox.Option>
              ))}
              {options.length === 0 && <Combobox.Empty>{found.isFetching ? t("Searching …") : t("No matches")}</Combobox.Empty>}
            </Combobox.Options>
          </Combobox.Dropdown>
        </Combobox>
      )}
      {(props.people.length > UNFILTERED_MAX || filter !== "") && (
        <Group wrap="nowrap">
          <TextInput type="search" size="xs" flex={1} aria-label={t("Filter {list}", { list: inSentence(props.title) })} placeholder={t("Filter by name or address")} value={filter}
            onChange={(e) => setFilter(e.currentTarget.value)} onKeyDown={(e) => e.key === "Enter" && e.preventDefault()} />
          <Text size="xs" c="dimmed" role="status">{t("{shown} of {total} shown", { shown: shown.length, total: props.people.length })}</Text>
        </Group>
      )}
      <Paper withBorder mah={260} p="xs" component="ul" aria-label={props.title} m={0} className="members">
        {props.people.length === 0 && <Text size="sm" c="dimmed" component="li">{props.none}</Text>}
        {shown.map((one) => (
          <Group key={one.id} component="li" justify="space-between" wrap="nowrap">
            <Text size="sm" className="wrap">{one.name} <Text span c="dimmed">{one.about}</Text></Text>
            {!props.readOnly && (
              <CloseButton aria-label={t("Remove {name} from {list}", { name: one.name, list: inSentence(props.title) })}
                onClick={() => props.set(props.people.filter((other) => other.id !== one.id))} />
            )}
          </Group>
        ))}
      </Paper>
    </Stack>
  );
}
