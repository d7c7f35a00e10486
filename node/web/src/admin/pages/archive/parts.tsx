// What the pages of the archive have in common.

import { Button, Group, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { api } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { useRights } from "../../../shared/session";

export const DIRECTIONS = [
  { value: "in", label: t("Incoming") },
  { value: "out", label: t("Outgoing") },
  { value: "internal", label: t("Internal") },
  { value: "relayed", label: t("Relayed") },
];

export const directionsInWords = (all: string[]) => DIRECTIONS.filter((one) => all.includes(one.value)).map((one) => one.label).join(", ");

/** The midnight, by this computer's clock, so many days after a day of a date field. */
export function midnight(day: string, later = 0): number | undefined {
  if (!day) return undefined;
  const date = new Date(`${day}T00:00`);
  date.setDate(date.getDate() + later);
  return Math.max(0, date.getTime());
}

export function useDomainNames(): string[] {
  return useQuery({ queryKey: ["domains"], queryFn: () => api("get", "/domains") }).data?.map((domain) => domain.name) ?? [];
}

/** Saves, closes the dialog and shows what is new. */
export function useSave(save: () => Promise<unknown>, close: () => void) {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: save,
    onSuccess: async () => {
      await queries.invalidateQueries();
      close();
    },
  });
}

export function Section(props: { title: string; about: string; add: string; onAdd: () => void; children: ReactNode }) {
  return (
    <Stack gap="xs">
      <Group justify="space-between">
        <Title order={2} size="h4">{props.title}</Title>
        {useRights().full && <Button variant="default" onClick={props.onAdd}>{props.add}</Button>}
      </Group>
      <Text size="sm" maw={720}>{props.about}</Text>
      {props.children}
    </Stack>
  );
}
