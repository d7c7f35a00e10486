// The list of all forwards.

import { Checkbox, Group, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Empty, Loaded } from "../../shared/parts/feedback";
import { Pages } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { ForwardTable, IncompleteForwards } from "../parts/forward-table";

const PAGE_SIZE = 50;

export function ForwardingPage(): ReactElement {
  const [filter, setFilter] = useState({ search: "", external: false, page: 1 });
  const [{ search, external, page }] = useDebouncedValue(filter, 250);
  const query = { search, external, offset: (page - 1) * PAGE_SIZE, limit: PAGE_SIZE };
  const list = useQuery({ queryKey: ["forwards", query], queryFn: () => api("get", "/forwards", { query }), placeholderData: keepPreviousData });
  return (
    <Page title={t("Forwarding")} about={t("These forwards send some or all of a mailbox’s mail to other addresses.")}>
      <Group>
        <TextInput type="search" aria-label={t("Search")} placeholder={t("Search")} flex={1} miw={180} maw={420} value={filter.search}
          onChange={(event) => setFilter({ ...filter, search: event.currentTarget.value, page: 1 })} />
        <Checkbox label={t("Only to external addresses")} checked={filter.external}
          onChange={(event) => setFilter({ ...filter, external: event.currentTarget.checked, page: 1 })} />
      </Group>
      <Loaded query={list}>
        {({ items, total, incomplete }) => (
          <>
            {incomplete && <IncompleteForwards />}
            {total === 0 ? <Empty title={t("No forwards were found")} /> : <ForwardTable forwards={items} />}
            {total > 0 && <Pages total={total} size={PAGE_SIZE} page={filter.page} onPage={(next) => setFilter({ ...filter, page: next })} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}
