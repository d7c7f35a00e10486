import { Anchor, Group, NativeSelect, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type ReactElement, useState } from "react";

import { api } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { DeviceList, REFRESH_INTERVAL_MS } from "../../../shared/parts/devices/list";
import { ACCESS_STATES, type Device } from "../../../shared/parts/devices/state";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { Pages } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";
import { AdminActions } from "./actions";

const PAGE_SIZE = 25;
const FILTERS = [{ value: "", label: t("All devices") }, ...Object.entries(ACCESS_STATES).map(([value, [, label]]) => ({ value, label }))];

export function DevicesPage(): ReactElement {
  const [search, setSearch] = useState("");
  const [contains] = useDebouncedValue(search.trim(), 300);
  const [access, setAccess] = useState<Device["access"]>();
  const [page, setPage] = useState(1);
  const query = { access, contains, offset: (page - 1) * PAGE_SIZE, limit: PAGE_SIZE };
  const list = useQuery({
    queryKey: ["devices", query],
    queryFn: () => api("get", "/devices", { query }),
    refetchInterval: REFRESH_INTERVAL_MS,
    staleTime: 0,
    placeholderData: keepPreviousData,
  });
  // The last page disappears with its last device.
  if (page > 1 && !list.isPlaceholderData && list.data?.items.length === 0) setPage(page - 1);
  return (
    <Page title={t("Mobile devices")} about={t("These phones, tablets and other clients synchronise with Exchange ActiveSync. Open a device to allow, block or wipe it.")}>
      <Group align="flex-end">
        <TextInput type="search" label={t("Search")} placeholder={t("User, device, model or device ID")} flex="1 1 14rem" maw={420} autoCapitalize="none"
          value={search} onChange={(event) => { setSearch(event.currentTarget.value); setPage(1); }} />
        <NativeSelect label={t("Show|filter")} data={FILTERS} value={access ?? ""}
          onChange={(event) => { setAccess((event.currentTarget.value || undefined) as typeof access); setPage(1); }} />
      </Group>
      <Loaded query={list}>
        {({ items, total }) => total === 0 ? <Empty title={access || contains ? t("No devices match") : t("No device has connected yet")} /> : (
          <>
            <DeviceList devices={items} withUser actions={(device) => <><AdminActions device={device} /><UserLink device={device} /></>} />
            <Pages total={total} size={PAGE_SIZE} page={page} onPage={setPage} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function UserLink({ device }: { device: Device }): ReactElement {
  if (device.user_deleted) return <Text size="sm">{t("The user has been deleted. The device stays in this list for a year, so that it can receive its wipe.")}</Text>;
  return (
    <Anchor size="sm" w="fit-content" renderRoot={(props) => <Link {...props} to="/users/$id" params={{ id: device.user }} search={{ tab: "devices" }} />}>
      {t("Show the user’s devices and protocol trace")}
    </Anchor>
  );
}
