import { MultiSelect } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useRef, useState } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { useSaveBlocker } from "../../shared/parts/form";
import { unselected } from "./people";
import { useChangeableFilter } from "./permissions";

export interface ChosenGroup {
  id: string;
  name: string;
}

/** Groups, found by typing: there may be thousands. */
export function GroupChoice(props: {
  label: string;
  description?: string;
  placeholder?: string;
  groups: ChosenGroup[];
  set: (groups: ChosenGroup[]) => void;
  /** Most that can be chosen. */
  most?: number;
  /** Offers only groups whose members can be changed here. */
  localOnly?: boolean;
  readOnly?: boolean;
  error?: string;
}) {
  const [search, setSearch] = useState("");
  const [wanted] = useDebouncedValue(search.trim(), 200);
  const keepChangeable = useChangeableFilter();
  const found = useQuery({
    queryKey: ["groups", "offered", wanted, props.localOnly],
    queryFn: async () => {
      const { items } = await api("get", "/groups", { query: { search: wanted, limit: 20 } });
      return props.localOnly ? keepChangeable(items.filter((group) => !group.mapped && group.kind !== "dynamic")) : items;
    },
    placeholderData: keepPreviousData,
  });
  useSaveBlocker(unselected(props.label, search));
  // MultiSelect clears its text on blur. The text must stay, or clicking Save would store the form without the group.
  const blurring = useRef(false);
  const onSearchChange = (text: string) => {
    if (!blurring.current) setSearch(text);
    blurring.current = false;
  };
  const offered = (found.data ?? []).map(({ id, name }) => ({ id, name }));
  const known = [...props.groups, ...offered.filter((group) => !props.groups.some((one) => one.id === group.id))];
  return (
    <MultiSelect label={props.label} description={props.description} placeholder={props.groups.length === 0 ? props.placeholder : undefined}
      data={known.map((group) => ({ value: group.id, label: group.name || t("deleted group") }))} value={props.groups.map((group) => group.id)}
      onChange={(ids) => props.set(known.filter((group) => ids.includes(group.id)))} maxValues={props.most} disabled={props.readOnly} error={props.error}
      searchable searchValue={search} onSearchChange={onSearchChange} onBlur={() => (blurring.current = true)}
      filter={({ options }) => options} nothingFoundMessage={found.isFetching ? t("Searching …") : t("No matching groups")} />
  );
}
