import { Alert, Anchor, Button, List, Stack, Text, Title } from "@mantine/core";

import type { SetupDone } from "../../../shared/api/setup";

export function DoneStep({ done }: { done: SetupDone }) {
  return (
    <Stack>
      <Title order={1} size="h2">The node is set up</Title>
      <Alert color="green" variant="light" role="status" title="Everything is stored">
        This set-up is closed for good. The code is of no further use.
      </Alert>
      {done.joined && <Alert color="green" variant="light" title="The directory is joined">This cluster is {done.joined}. Its accounts are being mapped.</Alert>}
      {done.warnings.map((warning) => <Alert key={warning} color="yellow" variant="light" title="This is still to be done" className="wrap">{warning}</Alert>)}
      {done.next.length > 0 && (
        <div>
          <Text fw={600}>What comes next</Text>
          <List>{done.next.map((step) => <List.Item key={step} className="wrap">{step}</List.Item>)}</List>
        </div>
      )}
      <Text>
        Everybody’s mail is at <Anchor href={done.address}>{done.address}</Anchor>, and these pages are under <code>/admin</code> there. Until that name is known in the network’s DNS,
        use the address that you used for the set-up.
      </Text>
      <div><Button component="a" href="/admin/sign-on">Sign on</Button></div>
    </Stack>
  );
}
