import { Card, Checkbox, Group, Pagination, Paper, Stack, Table, Text, UnstyledButton } from "@mantine/core";
import { useMediaQuery } from "@mantine/hooks";
import type { ReactNode } from "react";

import { plural, t } from "../language";

export interface Column<T> {
  title: string;
  cell: (row: T) => ReactNode;
  /** In place of the title above a table. */
  head?: ReactNode;
  sorted?: "ascending" | "descending";
}

/** Whether the window is as narrow as a phone. */
export function useIsPhone(): boolean {
  return useMediaQuery("(max-width: 47.99em)", false, { getInitialValueInEffect: false }) ?? false;
}

/** Which rows are chosen, to do something with all of them. */
export interface Choice<T> {
  /** What a row is called. */
  name: (row: T) => string;
  isChosen: (row: T) => boolean;
  /** Rows for which this is false have no checkbox. */
  canChoose?: (row: T) => boolean;
  choose: (rows: T[], on: boolean) => void;
}

/** Rows as a table; as cards where the window is narrow. The first column is the name, and opens the row. */
export function Listing<T>(props: {
  label: string;
  columns: Column<T>[];
  rows: T[];
  rowKey: (row: T) => string | number;
  onOpen?: (row: T) => void;
  /** Rows for which this is false do not open. */
  canOpen?: (row: T) => boolean;
  choice?: Choice<T>;
  /** Reduces the spacing of the table, for long lists. */
  dense?: boolean;
}) {
  const { choice } = props;
  const phone = useIsPhone();
  const [first, ...others] = props.columns;
  if (!first) return null;
  const name = (row: T) =>
    props.onOpen && props.canOpen?.(row) !== false ? (
      <UnstyledButton onClick={() => props.onOpen?.(row)} className="wrap" fz={props.dense && !phone ? "sm" : undefined}>
        <Text component="span" fw={600} fz="inherit" c="var(--mantine-color-anchor)">{first.cell(row)}</Text>
      </UnstyledButton>
    ) : (
      first.cell(row)
    );
  const choosable = choice?.canChoose ? props.rows.filter(choice.canChoose) : props.rows;
  const box = (row: T) => choice && choice.canChoose?.(row) !== false && (
    <Checkbox aria-label={t("Select {name}", { name: choice.name(row) })} checked={choice.isChosen(row)} onChange={(e) => choice.choose([row], e.currentTarget.checked)} />
  );
  const chosen = choice ? choosable.filter(choice.isChosen).length : 0;
  const all = choice && (
    <Checkbox aria-label={t("Select all on this page")} checked={chosen > 0 && chosen === choosable.length} indeterminate={chosen > 0 && chosen < choosable.length} disabled={choosable.length === 0}
      onChange={(e) => choice.choose(choosable, e.currentTarget.checked)} />
  );
  if (phone) {
    return (
      <Stack gap="sm" role="list" aria-label={props.label}>
        {props.rows.map((row) => (
          <Card key={props.rowKey(row)} withBorder padding="sm" role="listitem">
            {choice ? <Group gap="sm" wrap="nowrap">{box(row)}{name(row)}</Group> : name(row)}
            {others.map((column) => (
              <Group key={column.title} gap="xs" wrap="nowrap" align="baseline">
                <Text size="sm" c="dimmed" miw={92}>{column.title}</Text>
                <Text size="sm" component="div" className="wrap">{column.cell(row)}</Text>
              </Group>
            ))}
          </Card>
        ))}
      </Stack>
    );
  }
  return (
    <Paper withBorder>
      <Table.ScrollContainer minWidth={560} scrollAreaProps={{ viewportProps: { tabIndex: props.onOpen || choice ? undefined : 0 } }}>
        <Table verticalSpacing={props.dense ? 4 : "sm"} horizontalSpacing="md" highlightOnHover={Boolean(props.onOpen)} aria-label={props.label}>
          <Table.Thead>
            <Table.Tr>
              {choice && <Table.Th w={20}>{all}</Table.Th>}
              {props.columns.map((column) => <Table.Th key={column.title} aria-sort={column.sorted}>{column.head ?? column.title}</Table.Th>)}
            </Table.Tr>
          </Table.Thead>
          <Table.Tbody>
            {props.rows.map((row) => (
              <Table.Tr key={props.rowKey(row)}>
                {choice && <Table.Td>{box(row)}</Table.Td>}
                <Table.Td className="wrap">{name(row)}</Table.Td>
                {others.map((column) => <Table.Td key={column.title} className="wrap">{column.cell(row)}</Table.Td>)}
              </Table.Tr>
            ))}
          </Table.Tbody>
        </Table>
      </Table.ScrollContainer>
    </Paper>
  );
}

/** Leafs through a long list. */
export function Pages(props: { total: number; size: number; page: number; onPage: (page: number) => void }) {
  const pages = Math.ceil(props.total / props.size);
  return (
    <Group justify="space-between">
      <Text size="sm" c="dimmed" role="status">{plural(props.total, "{n} entry", "{n} entries")}</Text>
      {pages > 1 && (
        <Pagination
          total={pages}
          value={props.page}
          onChange={props.onPage}
          getControlProps={(control) => ({ "aria-label": `${control} page`, "data-repeats": true })}
          getItemProps={(page) => ({ "aria-label": `page ${page}` })}
        />
      )}
    </Group>
  );
}
