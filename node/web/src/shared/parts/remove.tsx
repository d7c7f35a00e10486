import { Button, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { t } from "../language";
import { Confirm } from "./feedback";

/** A button that removes something after a confirmation. */
export function RemoveButton(props: {
  what: string;
  consequence: ReactNode;
  remove: () => Promise<unknown>;
  onRemoved: () => void;
  label?: string;
  /** The question, if it is not the label followed by `what`. */
  title?: string;
  /** Prevents the confirmation while `consequence` is still loading. */
  isLoading?: boolean;
}) {
  const [asking, setAsking] = useState(false);
  const queries = useQueryClient();
  const removal = useMutation({
    mutationFn: props.remove,
    onSuccess: async () => {
      setAsking(false);
      props.onRemoved();
      await queries.invalidateQueries();
    },
  });
  const question = props.label ? t("{action} {what}?", { action: props.label, what: props.what }) : t("Remove {name}?", { name: props.what });
  return (
    <>
      <Button color="red" variant="light" flex="none" onClick={() => { removal.reset(); setAsking(true); }}>{props.label ?? t("Remove")}</Button>
      <Confirm opened={asking} title={props.title ?? question} action={props.label ?? t("Remove")} busy={removal.isPending || props.isLoading}
        error={removal.error} onConfirm={() => removal.mutate()} onClose={() => setAsking(false)}>
        <Text component="div">{props.consequence}</Text>
      </Confirm>
    </>
  );
}
