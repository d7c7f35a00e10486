import { Badge, Button, Group, Select, Stack, Switch, Text, Textarea, TextInput, VisuallyHidden } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useLocation } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { Empty, fieldError, Loaded } from "../../shared/parts/feedback";
import { type Choice, Pages } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import type { paths } from "../../shared/api/schema";
import { useRights } from "../../shared/session";
import { AllMatchesButton, type LoadRange } from "./all-matches";
import { inSentence } from "./casing";
import { domainOption } from "./domain-name";
import type { Filters, FilterState } from "./list-filter";
import { type Order, type SortColumn, Sorted } from "./sortable";

/** Fields that all accounts have, as a form holds them. */
export interface AccountForm {
  domain: string;
  name: string;
  display_name: string;
  addresses: string;
  published: boolean;
  description: string;
  /** The version that the form was filled from. */
  changed?: Account["changed"];
}

type Account = Schemas["AccountView"];

export const newAccount: AccountForm = {
  domain: "", name: "", display_name: "", addresses: "", published: true, description: "",
};

export function accountForm(account: Account): AccountForm {
  return {
    domain: account.domain,
    name: account.name,
    display_name: account.display_name,
    addresses: account.addresses.join("\n"),
    published: account.published,
    description: account.description,
    changed: account.changed,
  };
}

export function accountInput(form: AccountForm, before?: Account) {
  return {
    domain: form.domain || undefined,
    name: form.name.trim(),
    display_name: form.display_name,
    addresses: lines(form.addresses),
    published: form.published,
    description: form.description,
    changed: before && form.changed,
  };
}

export function useDomains() {
  return useQuery({ queryKey: ["domains"], queryFn: () => api("get", "/domains") });
}

/** The fields that all accounts have. */
export function AccountFields(props: {
  form: AccountForm;
  set: (form: AccountForm) => void;
  before?: Account;
  error: unknown;
  nameLabel: string;
  nameHelp?: string;
  withDisplayName?: boolean;
  withAddresses?: string;
  /** Whether an existing account can move to another domain. */
  movable?: boolean;
  readOnly: boolean;
  /** Fields that follow the names. */
  children?: ReactNode;
}) {
  const domains = useDomains().data ?? [];
  const { form, set, before, error, readOnly } = props;
  const fixed = readOnly || Boolean(before?.mapped);
  const shown = domains.find((domain) => (form.domain ? domain.id === form.domain : domain.primary)) ?? domains[0];
  return (
    <>
      {before?.mapped && (
        <Badge variant="light" color="blue" size="lg" tt="none" maw="100%">{t("Managed in an external directory")}</Badge>
      )}
      <TextInput label={props.nameLabel} description={props.nameHelp} value={form.name} readOnly={fixed} required
        rightSection={shown && domains.length === 1 ? undefined : null}
        onChange={(e) => set({ ...form, name: e.currentTarget.value })} error={fieldError(error, "name")}
        autoCapitalize="none" spellCheck={false} data-autofocus={!before || undefined} />
      {domains.length > 1 && (
        <Select label={t("Domain")} data={domains.map(domainOption)}
          value={shown?.id ?? null} onChange={(id) => set({ ...form, domain: id ?? "" })} allowDeselect={false}
          description={before && form.domain !== before.domain ? t("The account moves to this domain. Its existing addresses keep working.") : undefined}
          readOnly={readOnly || (before && !props.movable)} error={fieldError(error, "domain")} />
      )}
      {props.withDisplayName !== false && (
        <TextInput label={t("Full name")} value={form.display_name} readOnly={fixed}
          onChange={(e) => set({ ...form, display_name: e.currentTarget.value })} error={fieldError(error, "display_name")} />
      )}
      {props.children}
      {props.withAddresses && (
        <Textarea label={t("Additional addresses")} description={props.withAddresses} value={form.addresses} readOnly={readOnly} autosize minRows={2}
          onChange={(e) => set({ ...form, addresses: e.currentTarget.value })} error={fieldError(error, "addresses")}
          autoCapitalize="none" spellCheck={false} />
      )}
      <TextInput label={t("Description")} value={form.description} readOnly={readOnly}
        onChange={(e) => set({ ...form, description: e.currentTarget.value })} error={fieldError(error, "description")} />
    </>
  );
}

/** Whether the address book shows the account. */
export function PublishedSwitch({ form, set, readOnly }: { form: AccountForm; set: (form: AccountForm) => void; readOnly: boolean }) {
  return (
    <Switch label={t("Show in the global address list")} checked={form.published} disabled={readOnly}
      onChange={(e) => set({ ...form, published: e.currentTarget.checked })} />
  );
}

const SIZE = 50;

type ListQuery = Omit<NonNullable<paths["/groups"]["get"]["parameters"]["query"]>, "kind">;

/** The view of the list from which an account's page was last opened. The browser's Back button returns to it. */
let lastView: { historyKey?: string; search: string; domain: string | null; filters: Filters; page: number; order?: Order } | undefined;

export interface RowContext {
  /** Call this before opening another page, so that Back restores the search and the order. */
  rememberView: () => void;
  deselect: (ids: string[]) => void;
}

/** A page that lists accounts of a kind, with search, sorting and leafing. */
export function AccountsPage<T extends { id: string; name: string; display_name: string; changeable?: boolean | null }>(props: {
  title: string;
  about: string;
  kind: string;
  /** What the button says that makes one; without it there is none. */
  add?: string;
  /** What is said when there are none, if the title will not do. */
  empty?: { title: string; about: string };
  /** Further actions beside the button that adds an account. */
  more?: ReactNode;
  /** Shown above the search. */
  notice?: ReactNode;
  columns: SortColumn<T, ListQuery["sort"]>[];
  /** Controls beside the search. `load` receives their values. */
  filters?: (state: FilterState) => ReactNode;
  searchHint?: string;
  load: (query: ListQuery, filters: Filters) => Promise<{ items: T[]; total: number }>;
  /** Opens an account on its own page. `editor` is then used only for new accounts. */
  open?: (id: string) => void;
  editor: (opened: { id?: string }, close: () => void) => ReactNode;
  /** A dialog that changes all that were chosen; without it there is nothing to choose. Told who is done, they are chosen no more. */
  several?: (chosen: T[], close: () => void, done: (ids: string[]) => void) => ReactNode;
  /** Further buttons for the selected accounts. */
  selectionActions?: (chosen: T[], done: (ids: string[]) => void) => ReactNode;
  rowMenu?: (row: T, context: RowContext) => ReactNode;
  /** Saves all accounts that match the search and the filters as a file. */
  exportList?: (rows: T[]) => void;
}) {
  const rights = useRights();
  const domains = useDomains().data ?? [];
  const historyKey = useLocation().state.key;
  const restored = lastView?.historyKey === historyKey ? lastView : undefined;
  const [search, setSearch] = useState(restored?.search ?? "");
  const [domain, setDomain] = useState(restored?.domain ?? null);
  const [filters, setFilters] = useState<Filters>(restored?.filters ?? {});
  const filtered = Object.values(filters).some(Boolean);
  const [page, setPage] = useState(restored?.page ?? 1);
  const [order, setOrder] = useState(restored?.order);
  const sorting = order && { sort: props.columns.find((column) => column.title === order.title)?.by, descending: order.descending };
  const [opened, setOpened] = useState<{ id?: string } | null>(null);
  // chosen ones stay chosen while others are looked for
  const [chosen, setChosen] = useState<ReadonlyMap<string, T>>(new Map());
  const [changing, setChanging] = useState<T[] | null>(null);
  const [wanted] = useDebouncedValue(search.trim(), 250);
  const loadRange: LoadRange<T> = (offset, limit) => props.load({ search: wanted, domain: domain ?? undefined, offset, limit, ...sorting }, filters);
  const query = useQuery({
    queryKey: [props.kind, "list", wanted, domain, page, filters, sorting],
    queryFn: () => loadRange((page - 1) * SIZE, SIZE),
    placeholderData: keepPreviousData,
  });
  const total = query.data?.total ?? 0;
  // A deletion can empty the last page, and a list with one page has no pagination to leave it.
  const lastPage = Math.max(1, Math.ceil(total / SIZE));
  if (query.isSuccess && !query.isFetching && !query.isPlaceholderData && page > lastPage) setPage(lastPage);
  // the rows of the search before stay until the new ones have come: nobody shall open one of them by mistake
  const old = search.trim() !== wanted || query.isPlaceholderData;
  // but the heading that sorts them keeps the focus: they are the same list
  const [sorted, setSorted] = useState(false);
  if (sorted && !old) setSorted(false);
  const canChoose = (row: T) => row.changeable !== false;
  const choose = (ids: string[], rows: T[]) => {
    setChosen((before) => new Map([...[...before].filter(([id]) => !ids.includes(id)), ...rows.filter(canChoose).map((row) => [row.id, row] as const)]));
  };
  const choice: Choice<T> | undefined = props.several && rights.changeAccounts ? {
    name: (row) => row.display_name || row.name,
    isChosen: (row) => chosen.has(row.id),
    canChoose,
    choose: (rows, on) => choose(rows.map((row) => row.id), on ? rows : []),
  } : undefined;
  const rememberView = () => void (lastView = { historyKey, search, domain, filters, page, order });
  const menuColumn: SortColumn<T, never> = {
    title: t("Actions"),
    head: <VisuallyHidden>{t("Actions")}</VisuallyHidden>,
    cell: (row) => props.rowMenu?.(row, { rememberView, deselect: (ids) => choose(ids, []) }),
  };
  const open = ({ id }: T) => {
    if (!props.open) return setOpened({ id });
    rememberView();
    props.open(id);
  };
  const add = <>{props.more}{rights.changeAccounts && props.add && <Button onClick={() => setOpened({})}>{props.add}</Button>}</>;
  return (
    <Page title={props.title} about={props.about} actions={add}>
      {props.notice}
      <Group align="flex-end">
        <TextInput type="search" aria-label={t("Search")} placeholder={props.searchHint ?? t("Search name, address, phone")} flex={1} miw={180} maw={420} value={search}
          onChange={(e) => { setSearch(e.currentTarget.value); setPage(1); }} />
        {domains.length > 1 && (
          <Select aria-label={t("Domain")} placeholder={t("All domains")} clearable value={domain} onChange={(id) => { setDomain(id); setPage(1); }}
            data={domains.map(domainOption)} w={200} />
        )}
        {props.filters?.({ filters, change: (changed) => { setFilters({ ...filters, ...changed }); setPage(1); } })}
        {props.exportList && <Group ms="auto"><AllMatchesButton load={loadRange} onLoaded={props.exportList} disabled={old || total === 0}>{t("Export this list")}</AllMatchesButton></Group>}
      </Group>
      {chosen.size > 0 && (
        <Group role="region" aria-label={t("Selection")}>
          <Text size="sm" role="status">{t("{n} selected", { n: chosen.size })}</Text>
          {lastPage > 1 && <AllMatchesButton size="xs" load={loadRange} onLoaded={(rows) => choose([], rows)} disabled={old}>{t("Select all {n} matches", { n: total })}</AllMatchesButton>}
          <Button size="xs" onClick={() => setChanging([...chosen.values()])}>{t("Edit selected")}</Button>
          {props.selectionActions?.([...chosen.values()], (ids) => choose(ids, []))}
          <Button size="xs" variant="default" onClick={() => setChosen(new Map())}>{t("Clear selection")}</Button>
        </Group>
      )}
      <Loaded query={query}>
        {(found) =>
          found.total === 0 ? (
            <Empty title={wanted || domain || filtered ? t("Nothing matches") : props.empty?.title ?? t("There are no {accounts} yet", { accounts: inSentence(props.title) })}>
              {wanted ? t("Try a shorter search term.") : domain || filtered ? undefined : props.empty?.about}
            </Empty>
          ) : (
            <Stack inert={old && !sorted} aria-busy={old} opacity={old ? 0.6 : 1}>
              <Sorted dense label={props.title} columns={props.rowMenu ? [...props.columns, menuColumn] : props.columns} rows={found.items} rowKey={(row) => row.id}
                onOpen={open} choice={choice} order={order} onOrder={(order) => { setOrder(order); setPage(1); setSorted(true); }} />
              <Pages total={found.total} size={SIZE} page={page} onPage={setPage} />
            </Stack>
          )
        }
      </Loaded>
      {opened && props.editor(opened, () => setOpened(null))}
      {changing && props.several?.(changing, () => setChanging(null), (ids) => choose(ids, []))}
    </Page>
  );
}
