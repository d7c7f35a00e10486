import { Accordion, Alert, Anchor, Badge, Button, Group, List, Stack, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useMutation, useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { when } from "../format";
import { fieldError } from "../parts/accounts";
import { Editor } from "../parts/editor";
import { Empty, Loaded } from "../parts/feedback";
import { Page } from "../parts/page";
import { useRights } from "../../shared/session";

export function FailuresPage() {
  const [name, setName] = useState("");
  const [wanted] = useDebouncedValue(name.trim(), 300);
  const failures = useQuery({
    queryKey: ["failures", wanted],
    queryFn: () => api("get", "/failures", { query: { name: wanted || undefined } }),
    refetchInterval: 10_000,
  });
  return (
    <Page title="Failed sign-ons" about="The newest failures on all nodes: why, and what to do about it. Whoever tried is told nothing of this."
      actions={<><Unlock /><Button component={Link} to="/causes" variant="default">All causes</Button></>}>
      <TextInput type="search" aria-label="Name" placeholder="Only of this name or principal" maw={420} value={name}
        onChange={(e) => setName(e.currentTarget.value)} autoCapitalize="none" />
      <Loaded query={failures}>
        {({ items, silent }) => (
          <>
            {silent.length > 0 && (
              <Alert color="yellow" variant="light" role="status" title="Some nodes do not answer">
                What failed there is missing: {silent.join(", ")}
              </Alert>
            )}
            {items.length === 0 ? <Empty title="No sign-on has failed" /> : <Failures failures={items} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** Ends a lock-out: of a user, or of an address behind which many people may sit. */
function Unlock() {
  const rights = useRights();
  const [asking, setAsking] = useState(false);
  const [name, setName] = useState("");
  const unlock = useMutation({ mutationFn: () => api("post", "/unlock", { body: { name: name.trim() } }) });
  const close = () => { setAsking(false); setName(""); unlock.reset(); };
  if (!rights.full) return null;
  return (
    <>
      <Button variant="default" onClick={() => setAsking(true)}>End a lock-out</Button>
      {asking && (
        <Editor title="End a lock-out" opened onClose={close} busy={unlock.isPending} error={unlock.error} save="End it" onSave={unlock.isSuccess ? undefined : () => unlock.mutate()}>
          <Text size="sm">After too many failures a user, or everybody behind an address, is refused for some minutes. This ends it at once, on all nodes.</Text>
          <TextInput label="User or address" description="Such as anna or 192.0.2.7" required value={name} readOnly={unlock.isSuccess} onChange={(e) => setName(e.currentTarget.value)}
            error={fieldError(unlock.error, "name")} autoCapitalize="none" spellCheck={false} data-autofocus />
          {unlock.isSuccess && <Alert color="green" variant="light" role="status" title={`${name.trim()} is not locked out`} />}
        </Editor>
      )}
    </>
  );
}

/** Failed sign-ons, each to unfold. */
export function Failures({ failures }: { failures: Schemas["FailureView"][] }) {
  return (
    <Accordion variant="contained" multiple>
      {failures.map((failure, index) => (
        <Accordion.Item key={`${failure.at}-${index}`} value={`${failure.at}-${index}`}>
          <Accordion.Control>
            <Group justify="space-between" gap="xs">
              <Text fw={600} className="wrap">{failure.name || "unknown"}</Text>
              <Text size="sm" c="dimmed">{when(failure.at)}</Text>
            </Group>
            <Text size="sm" className="wrap">{failure.reason}</Text>
          </Accordion.Control>
          <Accordion.Panel>
            <Stack gap="sm">
              <Group gap="xs">
                <Badge variant="light" tt="none">{failure.service}</Badge>
                <Badge variant="light" tt="none">{failure.mechanism}</Badge>
                <Badge variant="light" color="gray" tt="none">from {failure.address}</Badge>
                <Badge variant="light" color="gray" tt="none">at {failure.node}</Badge>
              </Group>
              {failure.findings.length > 0 && (
                <div><Text fw={600} size="sm">What was found</Text>
                  <List size="sm">{failure.findings.map((text) => <List.Item key={text} className="wrap">{text}</List.Item>)}</List></div>
              )}
              {failure.remedies.length > 0 && (
                <div><Text fw={600} size="sm">What to do</Text>
                  <List size="sm">{failure.remedies.map((text) => <List.Item key={text} className="wrap">{text}</List.Item>)}</List></div>
              )}
              {failure.codes.length > 0 && (
                <Text size="sm">
                  In the guide: {failure.codes.map((code, at) => (
                    <span key={code}>{at > 0 && ", "}<Anchor component={Link} to="/causes" hash={code} inherit ff="monospace">{code}</Anchor></span>
                  ))}
                </Text>
              )}
            </Stack>
          </Accordion.Panel>
        </Accordion.Item>
      ))}
    </Accordion>
  );
}
