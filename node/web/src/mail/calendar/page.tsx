import "../more-styles";

export default function CalendarPage() {
  return null;
}
