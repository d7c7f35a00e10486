import { Button } from "@mantine/core";
import { useMutation, type UseMutationResult } from "@tanstack/react-query";

import { api, type Schemas } from "../../shared/api/client";
import { saveText } from "../../shared/format";
import { t } from "../../shared/language";
import { ProblemAlert } from "../../shared/parts/feedback";

/** Saves all users, or the members of a group, in the format of the import. */
export function useUserExport(group?: { id: string; name: string }): UseMutationResult<Schemas["UserTable"], Error, void> {
  return useMutation({
    mutationFn: () => api("get", "/users/export", { query: { group: group?.id } }),
    // office programs know UTF-8 by the mark in front
    onSuccess: ({ table }) => saveText(`${group?.name ?? "users"}-${new Date().toISOString().slice(0, 10)}.csv`, `\uFEFF${table}`),
  });
}

/** Saves all users, or the members of a group, as a table for office programs. */
export function ExportButton({ group, label = t("Export") }: { group?: { id: string; name: string }; label?: string }) {
  const save = useUserExport(group);
  return (
    <>
      <Button variant="default" loading={save.isPending} onClick={() => save.mutate()}>{label}</Button>
      <ProblemAlert error={save.error} />
    </>
  );
}
