import { Button, Group, Stack, Text, Textarea } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";

import { type Base, useBase } from "../../shared/api/base";
import type { Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { useDraft, useSection, useUnsavedWarning } from "../../shared/parts/form";

type Script = Schemas["ScriptText"];

/** A script that sorts mail before the rules of users do. */
export function ScriptForm(props: { of: string; label: string; readOnly: boolean; load: () => Promise<Script>; save: (script: Script, base: Base) => Promise<Script> }) {
  const script = useQuery({ queryKey: ["script", props.of], queryFn: props.load });
  return <Loaded query={script}>{(found) => <Form {...props} found={found} />}</Loaded>;
}

function Form(props: Parameters<typeof ScriptForm>[0] & { found: Script }) {
  const queries = useQueryClient();
  const [text, setText, changed] = useDraft(props.found.text);
  const base = useBase(props.found, { isEdited: changed });
  const save = useMutation({ mutationFn: () => props.save({ text }, base), onSuccess: (saved) => queries.setQueryData(["script", props.of], saved) });
  const inDialog = useSection(changed, save.mutateAsync);
  useUnsavedWarning(changed && !save.isSuccess && !inDialog);
  const isField = fieldError(save.error, "text");
  return (
    <Stack gap="xs">
      <Textarea label={props.label} description={t("This script runs before the users' own rules.")} autosize minRows={2} maxRows={20} value={text} readOnly={props.readOnly} error={isField} className="script"
        onChange={(e) => { save.reset(); setText(e.currentTarget.value); }} autoCapitalize="none" spellCheck={false} />
      {!isField && !inDialog && <ProblemAlert error={save.error} />}
      {!props.readOnly && !inDialog && <Group><Button variant="default" loading={save.isPending} onClick={() => save.mutate()}>{t("Save script")}</Button>{save.isSuccess && <Text size="sm" role="status">{t("Saved")}</Text>}</Group>}
    </Stack>
  );
}
