import { Button } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";

import { api } from "../../shared/api/client";
import { saveText } from "../../shared/format";
import { t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";

/** Saves all users, or the members of a group, as a table for office programs. */
export function ExportButton({ group, label = t("Export") }: { group?: { id: string; name: string }; label?: string }) {
  const save = useMutation({
    mutationFn: () => api("get", "/users/export", { query: { group: group?.id } }),
    // office programs know UTF-8 by the mark in front
    onSuccess: ({ table }) => saveText(`${group?.name ?? "users"}-${new Date().toISOString().slice(0, 10)}.csv`, `\uFEFF${table}`),
  });
  return (
    <>
      <Button variant="default" loading={save.isPending} onClick={() => save.mutate()}>{label}</Button>
      <ProblemAlert error={save.error} />
    </>
  );
}
