import { Button, Checkbox, Group, Paper, Select, Stack, Text, TextInput, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, request, type Schemas } from "../../api/client";
import { t } from "../../language";
import { Editor } from "../editor";
import { fieldError, Loaded, ProblemAlert } from "../feedback";
import { Listing } from "../listing";
import { Address, CalendarEditor } from "./calendar";
import { type Home, OWN, sharedWith, useChange } from "./home";
import { MAY } from "./shares";

type Kind = Schemas["CalendarKind"];

const KINDS: Record<Kind, string> = { calendar: t("Calendar"), tasks: t("Tasks"), notes: t("Notes"), contacts: t("Contacts") };

/** Calendars and address books: own ones, and those of others. */
export function Calendars({ home }: { home: Home }) {
  const calendars = useQuery({ queryKey: ["calendars", home], queryFn: () => request<Schemas["CalendarList"]>("get", `${home}/calendars`) });
  const [opened, setOpened] = useState<string | null>(null);
  const [adding, setAdding] = useState(false);
  return (
    <Paper withBorder p="md">
      <Stack>
        <Group justify="space-between">
          <Title order={2} size="h4">{t("Calendars and contacts")}</Title>
          <Button variant="default" onClick={() => setAdding(true)}>{t("Add")}</Button>
        </Group>
        <Text size="sm">
          {home === OWN
            ? t("Open an entry to share, publish, import or export it, or to see its URL for other clients.")
            : t("Open an entry to share, publish, import or export it.")}
        </Text>
        <Loaded query={calendars}>
          {(found) => {
            const open = found.items.find((one) => one.id === opened);
            return (
              <Stack>
                {found.items.length > 0 && <Listing label={home === OWN ? t("Your calendars and address books") : t("Calendars and address books")} rows={found.items} rowKey={(one) => one.id} onOpen={(one) => setOpened(one.id)}
                  columns={[
                    { title: t("Name"), cell: (one) => one.name },
                    { title: t("Type"), cell: (one) => KINDS[one.kind] },
                    { title: t("Items"), cell: (one) => one.objects },
                    { title: t("Shared with"), cell: (one) => sharedWith(one.shares) },
                  ]} />}
                {home === OWN && found.others.length > 0 && <Others calendars={found.others} />}
                {home === OWN && found.silent.length > 0 && (
                  <Text size="sm" c="dimmed">{t("The items shared by {names} are temporarily unavailable.", { names: found.silent.map((one) => one.name).join(", ") })}</Text>
                )}
                {open && <CalendarEditor home={home} calendar={open} close={() => setOpened(null)} />}
              </Stack>
            );
          }}
        </Loaded>
        {adding && <NewCalendar home={home} close={() => setAdding(false)} />}
      </Stack>
    </Paper>
  );
}

/** What others share. */
function Others({ calendars }: { calendars: Schemas["SharedCalendarView"][] }) {
  const [opened, setOpened] = useState<Schemas["SharedCalendarView"] | null>(null);
  const show = useChange(({ one, subscribed }: { one: Schemas["SharedCalendarView"]; subscribed: boolean }) =>
    api("put", "/session/subscriptions/{owner}/{folder}", { at: { owner: one.owner.id, folder: one.id }, body: { subscribed } }));
  return (
    <>
      <Title order={3} size="h5">{t("Shared with you")}</Title>
      <Listing label={t("Shared calendars and address books")} rows={calendars} rowKey={(one) => `${one.owner.id} ${one.id}`} onOpen={setOpened}
        columns={[
          { title: t("Name"), cell: (one) => one.name },
          { title: t("Owner"), cell: (one) => one.owner.name },
          { title: t("Type"), cell: (one) => KINDS[one.kind] },
          { title: t("Your permission"), cell: (one) => MAY[one.access].you },
          { title: t("Show in clients"), cell: (one) => (
            <Checkbox aria-label={t("Show {name} of {owner} in your clients", { name: one.name, owner: one.owner.name })} checked={one.subscribed}
              onChange={(e) => show.mutate({ one, subscribed: e.currentTarget.checked })} />
          ) },
        ]} />
      <ProblemAlert error={show.error} />
      {opened && (
        <Editor title={`${opened.name} (${opened.owner.name})`} opened onClose={() => setOpened(null)}>
          <Address address={opened.address} />
        </Editor>
      )}
    </>
  );
}

function NewCalendar({ home, close }: { home: Home; close: () => void }) {
  const [name, setName] = useState("");
  const [kind, setKind] = useState<Kind>("calendar");
  const make = useChange(() => request("post", `${home}/calendars`, { name, kind } satisfies Schemas["CalendarInput"]), close);
  return (
    <Editor title={t("Add a calendar or an address book")} opened onClose={close} busy={make.isPending} error={make.error} save={t("Add")} onSave={() => make.mutate()}>
      <TextInput label={t("Name")} required value={name} onChange={(e) => setName(e.currentTarget.value)} error={fieldError(make.error, "name")} data-autofocus />
      <Select label={t("Content type")} allowDeselect={false} value={kind} data={Object.entries(KINDS).map(([value, label]) => ({ value, label }))}
        onChange={(value) => setKind((value ?? "calendar") as Kind)} />
    </Editor>
  );
}
