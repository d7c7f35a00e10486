import { Button, Group, Paper, SimpleGrid, Stack, Text, Textarea, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";

import { type Base, useBase } from "../api/base";
import type { Schemas } from "../api/client";
import { lines } from "../format";
import { t } from "../language";
import { Loaded, ProblemAlert } from "./feedback";
import { useDraft, useSection, useUnsavedWarning } from "./form";

type Lists = Schemas["SenderList"];

/** Whose mail is always or never wanted: of all, of a domain, or one's own. */
export function Senders(props: { of: string; load: () => Promise<Lists>; save: (lists: Lists, base: Base) => Promise<Lists>; readOnly?: boolean; text: string }) {
  const lists = useQuery({ queryKey: ["senders", props.of], queryFn: props.load });
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Title order={2} size="h4">{t("Senders")}</Title>
        <Text size="sm">{props.text}</Text>
        <Loaded query={lists}>{(found) => <SendersForm {...props} found={found} />}</Loaded>
      </Stack>
    </Paper>
  );
}

function SendersForm(props: { of: string; save: (lists: Lists, base: Base) => Promise<Lists>; found: Lists; readOnly?: boolean }) {
  const queries = useQueryClient();
  const [allow, setAllow, allowChanged] = useDraft((props.found.allow ?? []).join("\n"));
  const [block, setBlock, blockChanged] = useDraft((props.found.block ?? []).join("\n"));
  const base = useBase(props.found, { isEdited: allowChanged || blockChanged });
  const save = useMutation({
    mutationFn: () => props.save({ allow: lines(allow), block: lines(block) }, base),
    onSuccess: (saved) => {
      queries.setQueryData(["senders", props.of], saved);
      setAllow((saved.allow ?? []).join("\n"));
      setBlock((saved.block ?? []).join("\n"));
      base.follow(saved);
    },
  });
  const changed = (allowChanged || blockChanged) && !save.isSuccess;
  const inDialog = useSection(changed, save.mutateAsync);
  useUnsavedWarning(changed && !inDialog);
  const isOwn = props.of.startsWith("/session");
  const field = { autosize: true, minRows: 3, maxRows: 12, readOnly: props.readOnly, autoCapitalize: "none", spellCheck: false } as const;
  return (
    <Stack>
      <SimpleGrid cols={{ base: 1, sm: 2 }}>
        <Textarea {...field} label={t("Safe senders (allow list)")} description={isOwn ? t("Enter one address or domain per line. An entry applies only if the sender can be verified.") : t("Enter one address, domain or IP network per line. An address or domain counts only if the message passes SPF or DKIM.")} value={allow} onChange={(e) => { save.reset(); setAllow(e.currentTarget.value); }} />
        <Textarea {...field} label={t("Blocked senders (block list)")} description={isOwn ? t("Enter one address or domain per line.") : t("Enter one address, domain or IP network per line.")} value={block} onChange={(e) => { save.reset(); setBlock(e.currentTarget.value); }} />
      </SimpleGrid>
      {!inDialog && <ProblemAlert error={save.error} />}
      {!props.readOnly && !inDialog && <Group><Button loading={save.isPending} onClick={() => save.mutate()}>{t("Save")}</Button>{save.isSuccess && <Text size="sm" role="status">{t("Saved")}</Text>}</Group>}
    </Stack>
  );
}
