import { Text } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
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
    <Editor title="Take the users of a directory once" opened onClose={close} busy={read.isPending} error={read.error} save="Read it" onSave={() => read.mutate()}>
      <Text size="sm">They become users of this cluster, with passwords of their own; what changes in the directory later is not followed. To keep them current, add it on the page Directories instead.</Text>
      <DirectoryFields form={directory} set={setDirectory} readOnly={false} error={read.error} />
    </Editor>
  );
}
