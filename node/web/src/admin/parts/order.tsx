import { Alert, Button, type ButtonProps, Group, List, Loader, Stack, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { Dialog, useKeepOpen } from "../../shared/parts/dialog";
import { ProblemAlert } from "../../shared/parts/feedback";

export type Order = Schemas["ClusterOperation"];
export type Outcome = Schemas["ClusterOutcome"];

const give = (order: Order, dry_run: boolean) => api("post", "/cluster/orders", { body: { order, dry_run } });

/** What an order would do, step by step. */
function Plan({ plan }: { plan: Outcome }) {
  return (
    <Stack gap="sm">
      {plan.refuses.length > 0 && (
        <Alert color="red" variant="light" role="alert" title={t("This operation is not possible")}>
          <List size="sm">{plan.refuses.map((text) => <List.Item key={text} className="wrap">{said(sentence(text))}</List.Item>)}</List>
        </Alert>
      )}
      {plan.steps.length > 0 && (
        <div>
          <Text fw={600} size="sm">{t("Planned steps")}</Text>
          <List type="ordered" size="sm">{plan.steps.map((text) => <List.Item key={text} className="wrap">{said(sentence(text))}</List.Item>)}</List>
        </div>
      )}
      {plan.warnings.map((text) => <Alert key={text} color="yellow" variant="light" className="wrap">{said(sentence(text))}</Alert>)}
    </Stack>
  );
}

/** Shows what an order to the cluster would do before it is given. */
export function OrderDialog(props: {
  title: string;
  action: string;
  order: Order;
  /** Choices above the plan; a changed order is planned anew. */
  children?: ReactNode;
  /** What is shown when it is done, instead of closing. */
  after?: (outcome: Outcome) => ReactNode;
  onClose: () => void;
}) {
  const { order, after } = props;
  const queries = useQueryClient();
  const plan = useQuery({
    queryKey: ["plan", order], queryFn: () => give(order, true), gcTime: 0, staleTime: 0, retry: false, refetchOnWindowFocus: false,
  });
  const done = useMutation({
    mutationFn: () => give(order, false),
    onSuccess: async () => {
      if (!after) props.onClose();
      await queries.invalidateQueries({ queryKey: ["cluster"] });
      await queries.invalidateQueries({ queryKey: ["users"] });
    },
  });
  useKeepOpen(done.isPending && after !== undefined);
  const refused = (plan.data?.refuses.length ?? 0) > 0;
  return (
    <Dialog opened onClose={props.onClose} title={props.title} centered size="lg">
      {done.data && after ? (
        <Stack>
          {after(done.data)}
          <Group justify="flex-end"><Button onClick={props.onClose}>{t("Close")}</Button></Group>
        </Stack>
      ) : (
        <Stack>
          {props.children}
          <div aria-live="polite">
            {plan.isFetching && !plan.data && <Group role="status"><Loader size="sm" /><Text>{t("Planning the operation …")}</Text></Group>}
            {plan.data && <Plan plan={plan.data} />}
          </div>
          <ProblemAlert error={plan.error ?? done.error} />
          <Group justify="flex-end">
            <Button variant="default" onClick={props.onClose} data-autofocus>{t("Cancel")}</Button>
            <Button color="red" loading={done.isPending} disabled={!plan.data || plan.isFetching || refused} onClick={() => done.mutate()}>{props.action}</Button>
          </Group>
        </Stack>
      )}
    </Dialog>
  );
}

/** A button that opens an [OrderDialog]. */
export function OrderButton(props: {
  label: string;
  /** The label of the confirming button. The default is `label`. */
  action?: string;
  title: string;
  order: Order;
  button?: ButtonProps;
}) {
  const [opened, setOpened] = useState(false);
  return (
    <>
      <Button variant="default" {...props.button} onClick={() => setOpened(true)}>{props.label}</Button>
      {opened && <OrderDialog title={props.title} action={props.action ?? props.label} order={props.order} onClose={() => setOpened(false)} />}
    </>
  );
}
