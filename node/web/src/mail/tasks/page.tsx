import "../more-styles";

export default function TasksPage() {
  return null;
}
