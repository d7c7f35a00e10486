// Lists whose headings sort them: here if all rows are here, by the node if they come in pages.

import { NativeSelect, UnstyledButton } from "@mantine/core";
import { type ComponentProps, useState } from "react";

import { t } from "../../shared/language";
import { type Column, Listing, useIsPhone } from "../../shared/parts/listing";
import { inSentence } from "./casing";

/** `by` is what a column sorts by; without it, it does not. */
export type SortColumn<T, By> = Column<T> & { by?: By };

export interface Order {
  title: string;
  descending: boolean;
}

type Props<T, By> = Omit<ComponentProps<typeof Listing<T>>, "columns"> & { columns: SortColumn<T, By>[] };

/** Shows an order and lets another be chosen. The rows come sorted. */
export function Sorted<T>({ order, onOrder, ...props }: Props<T, unknown> & { order?: Order; onOrder: (order: Order | undefined) => void }) {
  const columns = props.columns.map((column): Column<T> => {
    if (!column.by) return column;
    const sorted = order?.title !== column.title ? undefined : order.descending ? "descending" : "ascending";
    const head = (
      <UnstyledButton className="sorts" fw="inherit" fz="inherit" onClick={() => onOrder({ title: column.title, descending: sorted === "ascending" })}>{column.title}</UnstyledButton>
    );
    return { ...column, head, sorted };
  });
  // cards have no headings
  const orders = props.columns.filter((column) => column.by).flatMap(({ title }) => [false, true].map((descending) => ({ title, descending })));
  const words = ({ title, descending }: Order) => (descending ? t("By {column}, descending", { column: inSentence(title) }) : t("By {column}", { column: inSentence(title) }));
  return (
    <>
      {useIsPhone() && props.rows.length > 1 && (
        <NativeSelect aria-label={t("Sort order: {list}", { list: props.label })} data={[t("Default order"), ...orders.map(words)]} value={order ? words(order) : t("Default order")}
          onChange={(e) => onOrder(orders.find((one) => words(one) === e.currentTarget.value))} />
      )}
      <Listing {...props} columns={columns} />
    </>
  );
}

const ALPHABET = new Intl.Collator(undefined, { numeric: true });

/** Sorts its rows itself. `by: true` sorts by what the cell says, which is a text or a number then. */
export function Sortable<T>(props: Props<T, true | ((row: T) => string | number | boolean | null | undefined)>) {
  const [order, setOrder] = useState<Order>();
  const column = props.columns.find((one) => one.title === order?.title);
  const key = column?.by === true ? column.cell : column?.by;
  const compare = (one: unknown, other: unknown) =>
    typeof one === "number" && typeof other === "number" ? one - other : ALPHABET.compare(String(one ?? ""), String(other ?? ""));
  const rows = key ? [...props.rows].sort((one, other) => compare(key(one), key(other)) * (order?.descending ? -1 : 1)) : props.rows;
  return <Sorted {...props} rows={rows} order={order} onOrder={setOrder} />;
}
