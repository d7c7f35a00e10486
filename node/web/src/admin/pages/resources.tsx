import { NumberInput, Select, SimpleGrid, Stack, Switch, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { AccountFields, AccountsPage, accountForm, accountInput, newAccount, PublishedSwitch } from "../parts/accounts";
import { AddressFields, useAddresses } from "../parts/addresses";
import { fieldError } from "../../shared/parts/feedback";
import { Editor } from "../../shared/parts/editor";
import { useFound } from "../parts/found";
import { useTakeOver } from "../parts/override";
import { People } from "../parts/people";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";
import { AccountSiteSelect, useSiteColumns } from "./sites/site-select";

type Resource = Schemas["ResourceView"];

export function ResourcesPage() {
  const siteColumns = useSiteColumns();
  return (
    <AccountsPage<Resource>
      title={t("Rooms and equipment")}
      about={t("Users book rooms and equipment for meetings. Resources from an external directory are added automatically, and you assign their booking delegates here.")}
      kind="resources"
      add={t("Add a room or equipment")}
      empty={{ title: t("There are no rooms or equipment yet"), about: t("Resources from an external directory are added automatically.") }}
      load={(query) => api("get", "/resources", { query })}
      columns={[
        { title: t("Name"), cell: (resource) => resource.display_name || resource.name, by: "display_name" },
        { title: t("Address"), cell: (resource) => resource.mail || "—", by: "mail" },
        { title: t("Type"), cell: (resource) => (resource.unavailable ? t("{kind} (not available)", { kind: kind(resource) }) : kind(resource)) },
        { title: t("Location"), cell: (resource) => resource.place || "—", by: "place" },
        ...siteColumns,
        { title: t("Booking delegates"), cell: (resource) => resource.manager_names.join(", ") || t("None") },
      ]}
      editor={(opened, close) => <Loader id={opened.id} close={close} />}
    />
  );
}

function kind({ room, capacity }: Resource): string {
  if (!room) return t("Equipment");
  return capacity ? t("Room for {capacity}", { capacity }) : t("Room");
}

function Loader({ id, close }: { id?: string; close: () => void }) {
  const found = useFound("resources", id, (at) => api("get", "/resources/{id}", { at }), t("Room or equipment"), close);
  if (!id) return <ResourceEditor close={close} />;
  return found.data ? <ResourceEditor before={found.data} close={close} /> : found.waiting;
}

function ResourceEditor({ before, close }: { before?: Resource; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().changeAccounts;
  const fixed = readOnly || Boolean(before?.mapped);
  const [account, setAccount] = useState(before ? accountForm(before) : newAccount);
  const addresses = useAddresses(account, before);
  const [room, setRoom] = useState(before?.room ?? true);
  const [capacity, setCapacity] = useState<number | string>(before?.capacity ?? "");
  const [place, setPlace] = useState(before?.place ?? "");
  const [managers, setManagers] = useState((before?.managers ?? []).map((id, at) => ({ id, name: before?.manager_names[at] ?? "" })));
  const [days, setDays] = useState<number | string>(before?.window_days ?? "");
  const [conflicts, setConflicts] = useState<number | string>(before?.max_conflicts ?? 0);
  const [open, setOpen] = useState(before?.open_to_all ?? true);
  const [bookers, setBookers] = useState((before?.bookers ?? []).map((id, at) => ({ id, name: before?.booker_names[at] ?? "" })));
  const [ask, setAsk] = useState(before?.ask_managers ?? false);
  const [unavailable, setUnavailable] = useState(before?.unavailable ?? false);
  const [reason, setReason] = useState(before?.unavailable_reason ?? "");
  const [site, setSite] = useState(before?.site ?? "");
  const takeOver = useTakeOver();
  const save = useMutation({
    mutationFn: () => {
      const about = { room, capacity: room && capacity !== "" ? Number(capacity) : null, place, site, managers: managers.map((one) => one.id) };
      const terms = { window_days: days === "" ? null : Number(days), open_to_all: open, bookers: bookers.map((one) => one.id), ask_managers: ask, max_conflicts: Number(conflicts), unavailable, unavailable_reason: reason };
      const body = { ...accountInput(account, before), ...addresses.input, ...about, ...terms };
      return takeOver.send((take_over) => (before ? api("put", "/resources/{id}", { at: { id: before.id }, body: { ...body, take_over } }) : api("post", "/resources", { body: { ...body, take_over } })));
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before ? before.display_name || before.name : t("Add a room or equipment")} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !fixed && (
        <RemoveButton label={t("Delete resource")} what={before.display_name || before.name} consequence={t("The resource can no longer be booked, and mail to its address will be rejected.")} onRemoved={close}
          remove={() => api("delete", "/resources/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel={t("Name")} movable>
          <AddressFields state={addresses} error={save.error} readOnly={readOnly} />
        </AccountFields>
        <SimpleGrid cols={{ base: 1, xs: 3 }}>
          <Select label={t("Type")} data={[{ value: "room", label: t("Room") }, { value: "equipment", label: t("Equipment") }]} value={room ? "room" : "equipment"}
            allowDeselect={false} disabled={fixed} onChange={(value) => setRoom(value !== "equipment")} />
          {room && (
            <NumberInput label={t("Capacity")} value={capacity} onChange={setCapacity} min={0} max={100000} allowDecimal={false} readOnly={fixed}
              error={fieldError(save.error, "capacity")} />
          )}
          <TextInput label={t("Location")} value={place} readOnly={fixed} error={fieldError(save.error, "place")} onChange={(e) => setPlace(e.currentTarget.value)} />
        </SimpleGrid>
        <AccountSiteSelect exists={Boolean(before)} value={site} onChange={setSite} readOnly={readOnly} error={fieldError(save.error, "site")} />
        <Text size="sm">{t("Ordinary mail to the resource is delivered to its booking delegates, or rejected if it has none. Meeting requests are answered in either case.")}</Text>
        <People title={t("Booking delegates")} add={t("Add a booking delegate")} description={t("Select users or groups.")} none={t("None (ordinary mail is rejected)")} kinds={["user", "group"]}
          people={managers} set={setManagers} readOnly={readOnly} error={fieldError(save.error, "managers")} />
        <Switch label={t("Not available for booking")} description={t("New bookings are declined. Existing bookings are kept.")} checked={unavailable}
          disabled={readOnly} onChange={(e) => setUnavailable(e.currentTarget.checked)} />
        {unavailable && <TextInput label={t("Reason that organisers are given")} value={reason} readOnly={readOnly} error={fieldError(save.error, "unavailable_reason")} onChange={(e) => setReason(e.currentTarget.value)} />}
        <NumberInput label={t("Booking window (days)")} placeholder="180" value={days} onChange={setDays} min={1} max={1080} allowDecimal={false}
          readOnly={readOnly} error={fieldError(save.error, "window_days")} />
        <NumberInput label={t("Allowed conflicts in a recurring booking")} description={t("The free occurrences are booked and the conflicting ones are declined. A series with more conflicts is declined as a whole.")}
          value={conflicts} onChange={setConflicts} min={0} max={50} allowDecimal={false} readOnly={readOnly} error={fieldError(save.error, "max_conflicts")} />
        <Switch label={t("Allow all users to book")} checked={open} disabled={readOnly} onChange={(e) => setOpen(e.currentTarget.checked)} />
        {!open && (
          <People title={t("Users who can book")} add={t("Add a user who can book")} description={t("Select users or groups.")} none={t("Booking delegates only")} kinds={["user", "group"]}
            people={bookers} set={setBookers} readOnly={readOnly} error={fieldError(save.error, "bookers")} />
        )}
        <Switch label={t("Send out-of-policy requests to the delegates for approval")} description={t("These are requests from other users or beyond the booking window. If this is off, they are declined.")} checked={ask}
          disabled={readOnly} onChange={(e) => setAsk(e.currentTarget.checked)} />
        <PublishedSwitch form={account} set={setAccount} readOnly={readOnly} />
      </Stack>
      {takeOver.dialog}
    </Editor>
  );
}
