import { Alert, Button, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useMutation, useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { Editor } from "../../shared/parts/editor";
import { Empty, fieldError, Loaded } from "../../shared/parts/feedback";
import { Failures } from "../../shared/parts/failures";
import { Page } from "../../shared/parts/page";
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
