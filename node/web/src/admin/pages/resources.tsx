import { NumberInput, Select, SimpleGrid, Stack, Switch, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { AccountFields, AccountsPage, accountForm, accountInput, newAccount, PublishedSwitch } from "../parts/accounts";
import { fieldError } from "../../shared/parts/feedback";
import { Editor } from "../../shared/parts/editor";
import { useFound } from "../parts/found";
import { People } from "../parts/people";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";

type Resource = Schemas["ResourceView"];

export function ResourcesPage() {
  return (
    <AccountsPage<Resource>
      title="Rooms and equipment"
      about="What people book for meetings. Those of a directory appear here by themselves; who looks after them is said here."
      kind="resources"
      add="Add a room or equipment"
      empty={{ title: "There are no rooms yet, and no equipment", about: "Those of a directory appear by themselves." }}
      load={(query) => api("get", "/resources", { query })}
      columns={[
        { title: "Name", cell: (resource) => resource.display_name || resource.name, by: "display_name" },
        { title: "Address", cell: (resource) => resource.mail || "—", by: "mail" },
        { title: "Kind", cell: kind },
        { title: "Place", cell: (resource) => resource.place || "—", by: "place" },
        { title: "Looked after by", cell: (resource) => resource.manager_names.join(", ") || "Nobody" },
      ]}
      editor={(opened, close) => <Loader id={opened.id} close={close} />}
    />
  );
}

function kind({ room, capacity }: Resource): string {
  if (!room) return "Equipment";
  return capacity ? `Room for ${capacity}` : "Room";
}

function Loader({ id, close }: { id?: string; close: () => void }) {
  const found = useFound("resources", id, (at) => api("get", "/resources/{id}", { at }), "Room or equipment", close);
  if (!id) return <ResourceEditor close={close} />;
  return found.data ? <ResourceEditor before={found.data} close={close} /> : found.waiting;
}

function ResourceEditor({ before, close }: { before?: Resource; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().changeAccounts;
  const fixed = readOnly || Boolean(before?.mapped);
  const [account, setAccount] = useState(before ? accountForm(before) : newAccount);
  const [room, setRoom] = useState(before?.room ?? true);
  const [capacity, setCapacity] = useState<number | string>(before?.capacity ?? "");
  const [place, setPlace] = useState(before?.place ?? "");
  const [managers, setManagers] = useState((before?.managers ?? []).map((id, at) => ({ id, name: before?.manager_names[at] ?? "" })));
  const [days, setDays] = useState<number | string>(before?.window_days ?? "");
  const [open, setOpen] = useState(before?.open_to_all ?? true);
  const [bookers, setBookers] = useState((before?.bookers ?? []).map((id, at) => ({ id, name: before?.booker_names[at] ?? "" })));
  const [ask, setAsk] = useState(before?.ask_managers ?? false);
  const save = useMutation({
    mutationFn: () => {
      const about = { room, capacity: room && capacity !== "" ? Number(capacity) : null, place, managers: managers.map((one) => one.id) };
      const terms = { window_days: days === "" ? null : Number(days), open_to_all: open, bookers: bookers.map((one) => one.id), ask_managers: ask };
      const body = { ...accountInput(account, before), ...about, ...terms };
      return before ? api("put", "/resources/{id}", { at: { id: before.id }, body }) : api("post", "/resources", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before ? before.display_name || before.name : "Add a room or equipment"} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !fixed && (
        <RemoveButton what={before.display_name || before.name} consequence="It can no longer be booked, and mail to its address is refused." onRemoved={close}
          remove={() => api("delete", "/resources/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel="Name"
          withAddresses="One in each line. Without an address it gets no mail." />
        <SimpleGrid cols={{ base: 1, xs: 3 }}>
          <Select label="Kind" data={[{ value: "room", label: "Room" }, { value: "equipment", label: "Equipment" }]} value={room ? "room" : "equipment"}
            allowDeselect={false} disabled={fixed} onChange={(value) => setRoom(value !== "equipment")} />
          {room && (
            <NumberInput label="Seats" value={capacity} onChange={setCapacity} min={0} max={100000} allowDecimal={false} readOnly={fixed}
              error={fieldError(save.error, "capacity")} />
          )}
          <TextInput label="Place" value={place} readOnly={fixed} error={fieldError(save.error, "place")} onChange={(e) => setPlace(e.currentTarget.value)} />
        </SimpleGrid>
        <Text size="sm">Mail to the address goes to those who look after it, such as questions. Without anybody, it is refused; invitations are answered all the same.</Text>
        <People title="Looked after by" add="Add somebody who looks after it" description="Users, or a group whose members do" none="Nobody: mail is refused" kinds={["user", "group"]}
          people={managers} set={setManagers} readOnly={readOnly} error={fieldError(save.error, "managers")} />
        <NumberInput label="Can be booked so many days ahead" placeholder="180" value={days} onChange={setDays} min={1} max={1080} allowDecimal={false}
          readOnly={readOnly} error={fieldError(save.error, "window_days")} />
        <Switch label="All colleagues book it" checked={open} disabled={readOnly} onChange={(e) => setOpen(e.currentTarget.checked)} />
        {!open && (
          <People title="Booked by" add="Add somebody who books it" description="Users, or a group whose members do" none="Only those who look after it" kinds={["user", "group"]}
            people={bookers} set={setBookers} readOnly={readOnly} error={fieldError(save.error, "bookers")} />
        )}
        <Switch label="In doubt, those who look after it decide" description="What others ask for, and what lies further ahead; else that is declined" checked={ask}
          disabled={readOnly} onChange={(e) => setAsk(e.currentTarget.checked)} />
        <PublishedSwitch form={account} set={setAccount} readOnly={readOnly} />
      </Stack>
    </Editor>
  );
}
