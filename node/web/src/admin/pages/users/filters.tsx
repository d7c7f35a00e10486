// The filters of the user list.

import { Checkbox, Group, Select } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api } from "../../../shared/api/client";
import type { paths } from "../../../shared/api/schema";
import { t } from "../../../shared/language";
import { useRights } from "../../../shared/session";
import { type Filters, FilterSelect, type FilterState } from "../../parts/list-filter";
import { useSites } from "../sites/site-select";

type UserQuery = NonNullable<paths["/users"]["get"]["parameters"]["query"]>;

/** The number of days without a sign-in after which a user may have left. */
const IDLE_DAYS = 90;

const STATUSES = [
  { value: "enabled", label: t("enabled") },
  { value: "disabled", label: t("disabled") },
  { value: "locked", label: t("locked out") },
  { value: "expired", label: t("expired") },
  { value: "shared", label: t("shared mailbox") },
];

export function userQuery({ status, group, source, site, idle }: Filters): UserQuery {
  return {
    status: status as UserQuery["status"],
    group,
    source,
    site,
    search_job: true,
    idle_days: idle ? IDLE_DAYS : undefined,
  };
}

export function UserFilters(state: FilterState): ReactElement {
  const rights = useRights();
  const sites = useSites()?.sites ?? [];
  const sources =
    useQuery({ queryKey: ["sources"], queryFn: () => api("get", "/sources"), enabled: rights.read })
      .data ?? [];
  const origins = [
    { value: "local", label: t("Local") },
    { value: "directory", label: t("Directory") },
    ...(sources.length > 1
      ? sources.map((source) => ({ value: source.id, label: source.name }))
      : []),
  ];
  return (
    <>
      <FilterSelect
        {...state}
        name="status"
        label={t("Filter by status")}
        placeholder={t("Any status")}
        data={STATUSES}
      />
      {rights.seeAccounts && <GroupFilter {...state} />}
      <FilterSelect
        {...state}
        name="source"
        label={t("Filter by source")}
        placeholder={t("All sources")}
        data={origins}
      />
      {sites.length > 1 && (
        <FilterSelect
          {...state}
          name="site"
          label={t("Filter by site")}
          placeholder={t("All sites")}
          data={sites}
        />
      )}
      <Group h={36} align="center">
        <Checkbox
          label={t("No sign-in for {days} days", { days: IDLE_DAYS })}
          checked={Boolean(state.filters.idle)}
          onChange={(e) => state.change({ idle: e.currentTarget.checked ? "yes" : undefined })}
        />
      </Group>
    </>
  );
}

/** Searches on the server, because there may be thousands of groups. */
function GroupFilter({ filters: { group, groupName }, change }: FilterState): ReactElement {
  const [typed, setTyped] = useState("");
  const [search] = useDebouncedValue(typed === groupName ? "" : typed.trim(), 200);
  const found = useQuery({
    queryKey: ["groups", "choice", search],
    queryFn: () => api("get", "/groups", { query: { search, limit: 20 } }),
    placeholderData: keepPreviousData,
  });
  const others = (found.data?.items ?? [])
    .filter(({ id }) => id !== group)
    .map(({ id, name }) => ({ value: id, label: name }));
  return (
    <Select
      aria-label={t("Filter by group")}
      placeholder={t("All groups")}
      w={160}
      clearable
      searchable
      value={group ?? null}
      data={group ? [{ value: group, label: groupName ?? "" }, ...others] : others}
      filter={({ options }) => options}
      onSearchChange={setTyped}
      nothingFoundMessage={t("No matching groups")}
      onChange={(id, option) => change({ group: id ?? undefined, groupName: option?.label })}
    />
  );
}
