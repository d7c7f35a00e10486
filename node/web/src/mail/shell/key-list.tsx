import "../more-styles";

import { Kbd, Modal, SimpleGrid, Switch, Table } from "@mantine/core";

import { t } from "../../shared/language";
import { prefer, usePreferences } from "../preferences";
import { useFocusBack } from "./focus";

const groups = (): [string, [string, string][]][] => [
  [t("Navigation"), [
    ["j", t("Next conversation")], ["k", t("Previous conversation")], ["o", t("Open")], ["Shift Enter", t("Open in new window")], ["u", t("Back to the list")], ["/", t("Search")],
    ["g i", t("Inbox")], ["g d", t("Drafts")], ["g t", t("Sent")], ["g s", t("Starred")], ["g a", t("Archive|folder")], ["g c", t("Contacts")], ["g l", t("Calendar")],
    ["g k", t("Tasks")], ["?", t("This list")],
  ]],
  [t("Actions"), [
    ["x", t("Select")], ["e", t("Archive")], ["#", t("Delete")], ["!", t("Report as junk")], ["v", t("Move to…")], ["b", t("Snooze…")], ["s", t("Star")], ["l", t("Labels…")],
    ["Shift I", t("Mark as read")], ["Shift U", t("Mark as unread")], ["z", t("Undo")], ["c", t("New message")], ["r", t("Reply")],
    ["a", t("Reply all")], ["f", t("Forward")], ["Ctrl Enter", t("Send")],
  ]],
  [t("Calendar"), [["n", t("New event")], ["t", t("Today")], ["j", t("Later")], ["k", t("Earlier")], ["d", t("Day")], ["w", t("Week")], ["m", t("Month")], ["l", t("List")]]],
];

export default function KeyList({ onClose }: { onClose: () => void }) {
  const { keys } = usePreferences();
  useFocusBack();
  return (
    <Modal opened onClose={onClose} title={t("Keyboard shortcuts")} size="lg" closeButtonProps={{ "aria-label": t("Close") }}>
      <Switch mb="md" label={t("Enable single-key shortcuts")} checked={keys} onChange={(event) => void prefer({ keys: event.currentTarget.checked })} />
      <SimpleGrid cols={{ base: 1, xs: 2 }} style={{ alignItems: "start" }}>
        {groups().map(([title, rows]) => (
          <Table key={title} captionSide="top" verticalSpacing={4} withRowBorders={false}>
            <Table.Caption ta="start" fw={600}>{title}</Table.Caption>
            <Table.Tbody>
              {rows.map(([names, meaning]) => (
                <Table.Tr key={names}>
                  <Table.Td w={110}>{names.split(" ").map((name) => <Kbd key={name} me={4}>{name}</Kbd>)}</Table.Td>
                  <Table.Td>{meaning}</Table.Td>
                </Table.Tr>
              ))}
            </Table.Tbody>
          </Table>
        ))}
      </SimpleGrid>
    </Modal>
  );
}
