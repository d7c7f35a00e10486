// The filters above a list of accounts.

import { Select, type SelectProps } from "@mantine/core";
import type { ReactElement } from "react";

/** The selected value of each filter, by name. */
export type Filters = Record<string, string | undefined>;

export interface FilterState {
  filters: Filters;
  /** Changes the given filters, and keeps the others. */
  change: (changed: Filters) => void;
}

export function FilterSelect({
  name,
  label,
  filters,
  change,
  ...select
}: FilterState & { name: string; label: string } & Pick<
    SelectProps,
    "placeholder" | "data"
  >): ReactElement {
  return (
    <Select
      {...select}
      aria-label={label}
      clearable
      w={160}
      comboboxProps={{ width: "max-content", position: "bottom-start" }}
      value={filters[name] ?? null}
      onChange={(value) => change({ [name]: value ?? undefined })}
    />
  );
}
