import { Checkbox, Paper, SimpleGrid, Stack, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";

import { api } from "../api/client";
import { t } from "../language";
import { ProblemAlert } from "../parts/feedback";
import { useChange } from "../parts/sharing/home";

/** Rooms and things that the user may book: whose calendars the own programs show. */
export function Rooms() {
  const rooms = useQuery({ queryKey: ["own-rooms"], queryFn: () => api("get", "/session/rooms") }).data ?? [];
  const show = useChange(({ owner, subscribed }: { owner: string; subscribed: boolean }) =>
    api("put", "/session/subscriptions/{owner}/{folder}", { at: { owner, folder: 0 }, body: { subscribed } }));
  if (rooms.length === 0) return null;
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Rooms and equipment")}</Title>
        <Text size="sm">{t("To book a room or equipment, invite it to an event. Select the ones whose calendars your calendar apps should show.")}</Text>
        <SimpleGrid cols={{ base: 1, xs: 2, sm: 4 }}>
          {rooms.map(({ room, subscribed, managed }) => (
            <Checkbox key={room.id} label={room.name} checked={subscribed} disabled={managed} description={managed ? t("You manage it") : undefined}
              onChange={(e) => show.mutate({ owner: room.id, subscribed: e.currentTarget.checked })} />
          ))}
        </SimpleGrid>
        <ProblemAlert error={show.error} />
      </Stack>
    </Paper>
  );
}
