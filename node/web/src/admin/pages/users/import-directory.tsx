import { Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { DirectoryFields, type DirectoryForm, directoryInput, newDirectory } from "../../parts/directory";
import { Editor } from "../../../shared/parts/editor";

/** Reads the users of a directory once, as tables. */
export function FromDirectory({ take, close }: { take: (name: string, found: Schemas["DirectoryTable"]) => void; close: () => void }) {
  const [directory, setDirectory] = useState<DirectoryForm>({ ...newDirectory, kind: "ldap" });
  const read = useMutation({
    mutationFn: () => api("post", "/users/import/directory", { body: { ...directoryInput(directory), name: directory.directory_domain.trim() } }),
    onSuccess: (found) => take(directory.directory_domain.trim(), found),
  });
  return (
    <Editor title={t("One-time import from a directory")} opened onClose={close} busy={read.isPending} error={read.error} save={t("Read directory")} onSave={() => read.mutate()}>
      <Text size="sm">{t("The users are created as local users with their own passwords. Later changes in the directory are not synchronised. To keep users synchronised, add the directory under Authentication › Directories instead.")}</Text>
      <DirectoryFields form={directory} set={setDirectory} readOnly={false} error={read.error} />
    </Editor>
  );
}
